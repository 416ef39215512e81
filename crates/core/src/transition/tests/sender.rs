//! Test versions of two gateway rules: how long a claimed request may be forwarded, and which response a client gets.

use crate::operation::{Claimed, Reply, Verdict};
use crate::seal::Sealed;
use crate::time::StoreTime;

/// The deadline for forwarding a request without renewing its lease, if its claim was sent at `dispatched`.
/// Both times are on the same clock.
///
/// Counted from when the claim was sent, not from the server's reply: the lease began somewhere in between.
pub(super) fn good_until(dispatched: StoreTime, claimed: &Claimed) -> StoreTime {
    dispatched.plus(claimed.lease_left)
}

/// The response that a client gets after its gateway has reported an outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ClientGets {
    /// The outcome of the client's own execution.
    Own(Sealed),
    /// The stored response or current state from the key's record.
    Record(Verdict),
    /// No response yet: the gateway repeats its report.
    Nothing,
}

/// What a client gets if its execution reported `own` and got `reply`.
pub(super) fn client_gets(own: Sealed, reply: &Reply) -> ClientGets {
    match reply {
        Reply::Reported => ClientGets::Own(own),
        Reply::Fenced(verdict) | Reply::NotClaimed(verdict) => ClientGets::Record(verdict.clone()),
        Reply::Claimed(_)
        | Reply::Renewed { .. }
        | Reply::Gone
        | Reply::NeedsRetryToken(_)
        | Reply::Suspended
        | Reply::Full
        | Reply::ClaimAgain(_)
        | Reply::Void
        | Reply::Operator(_) => ClientGets::Nothing,
    }
}
