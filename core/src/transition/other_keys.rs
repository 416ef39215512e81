//! Whether a once blocked key may run again, as another key with its label (say, an order number)
//! may have paid.

/// Whether a key that was held for an operator may run, given the other keys with its label. See
/// [`crate::label::recheck`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OtherKeysVerdict {
    /// The key may run.
    #[default]
    Run,
    /// Another key may be paying for the same label, so the key waits.
    Wait,
    /// Another key with the label has paid, or may have and cannot be checked. The key is held for
    /// an operator again.
    Hold,
}
