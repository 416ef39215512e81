//! Whether a key that an unknown outcome had blocked may run again. Meanwhile its customer may have
//! paid with another key. Both keys then have the same *label*, such as an order number.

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
