//! The safety rules of gateways, servers and stores. Tests disable them one by one in the model checker.

use crate::transition::Safeguard;

/// Any safety rule that a test can disable in the model checker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnySafeguard {
    Transitions(Safeguard),
    Gateways(GatewaySafeguard),
    Servers(ServerSafeguard),
    Stores(StoreSafeguard),
}

/// The safety rules that gateways follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GatewaySafeguard {
    /// An execution sends its next operation only when the last one was answered or is past its deadline.
    OneInFlight,
    /// An execution is forwarded only within its lease, counted from when its claim was sent.
    ForwardedWithinLease,
    /// After its lease has ended, an execution that was not forwarded claims again instead of renewing.
    ExpiredClaimsClaimAgain,
    /// An execution is forwarded only after its claim was acknowledged.
    AcknowledgedFirst,
    /// An execution that has lost its claim answers its client from the record, not with its own response.
    FencedReturnsRecord,
    /// An execution that ends without being forwarded reports "never sent" until the server replies.
    NeverSentIsReported,
    /// An execution whose claim is rejected as already used (`Spent`) reports that it never sent its request: an
    /// earlier copy of the claim was granted, but that reply was lost.
    SpentIsReported,
    /// A gateway resends an outcome until the server replies.
    OutcomesAreRepeated,
    /// Proxies do not repeat a claim that was refused.
    RefusedClaimsAreNotRepeated,
}

/// The safety rules that servers follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerSafeguard {
    /// A server uses a cached record only for the execution that owns it.
    RemembersForOwners,
    /// Once the store has replied, a server uses the time in that reply instead of its own estimate of the store's
    /// clock.
    ClockOfAnswer,
    /// Only the store, never a server, decides that an operation has missed its deadline.
    StoreDecidesVoid,
    /// A write expires soon after the clock reading that it is based on.
    WritesAreShortLived,
    /// An operator's write, like a gateway's, expires soon after the server has computed it.
    OperatorsWritesToo,
    /// For one lease duration after it starts, a server treats no lease as expired.
    StartsWithLiveLeases,
    /// The store's counters are updated atomically with the write of the record.
    CountsWithTheWrite,
    /// Only an explicit "not done" lets a retry run. "Not found" does not.
    OnlyNotDoneReleases,
    /// The service's answer about an attempt counts only while the record still has that attempt's fencing token.
    AnswersCountForTheirFence,
}

/// The safety guarantees that every store must provide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StoreSafeguard {
    /// The store never reuses a version number for a key's record, even after a delete.
    UniqueVersions,
    /// A write cannot take effect after its deadline, `void_after`.
    VoidWritesFail,
    /// A request sent to the store before a failover never runs after the failover.
    FailoversEndRequests,
}

// === impl AnySafeguard ===

impl From<Safeguard> for AnySafeguard {
    fn from(safeguard: Safeguard) -> Self {
        Self::Transitions(safeguard)
    }
}

impl From<GatewaySafeguard> for AnySafeguard {
    fn from(safeguard: GatewaySafeguard) -> Self {
        Self::Gateways(safeguard)
    }
}

impl From<ServerSafeguard> for AnySafeguard {
    fn from(safeguard: ServerSafeguard) -> Self {
        Self::Servers(safeguard)
    }
}

impl From<StoreSafeguard> for AnySafeguard {
    fn from(safeguard: StoreSafeguard) -> Self {
        Self::Stores(safeguard)
    }
}
