//! Whether a stored result is a success, a failure, or unclear. [`crate::http::classify`] decides
//! that once.

/// What a final response means, such as succeeded or declined. Every kind is replayed to retries of
/// the same key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum FinalKind {
    /// The request is done.
    Succeeded,
    /// The request may still succeed, as after a 202. It counts as a success until its order is
    /// reopened.
    Pending,
    /// The request has failed, and no attempt of the key has moved money.
    Declined,
    /// This attempt was refused, as with a 422. That says nothing about earlier attempts.
    Refused,
    /// A redirect that only adds or removes the path's trailing slash, sent before the service did
    /// any work.
    Moved,
    /// A redirect that does more than fix a trailing slash. It may lead to a payment's receipt, or
    /// to a login page.
    Redirected,
    /// The response does not say what was done. A 409 can mean "paid already".
    #[default]
    Unclear,
}

impl FinalKind {
    /// Whether the result completes an order.
    #[must_use]
    pub const fn is_success(self) -> bool {
        matches!(self, Self::Succeeded | Self::Pending)
    }

    /// Whether the result says that its attempt has failed.
    #[must_use]
    pub const fn is_failure(self) -> bool {
        matches!(self, Self::Declined | Self::Refused)
    }

    /// Whether this can be the response to a successful payment. Such a response outranks the
    /// failures of other attempts.
    #[must_use]
    pub const fn may_be_receipt(self) -> bool {
        matches!(self, Self::Succeeded | Self::Pending | Self::Redirected)
    }
}
