//! The safeguards outside the transitions. Tests remove them one by one.

use crate::transition::Safeguard;

/// Any safeguard that can be removed.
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
    /// A fenced execution answers its client from the record, not with its own response.
    FencedReturnsRecord,
    /// An execution that ends without being forwarded reports that until it gets an answer.
    NeverSentIsReported,
    /// An execution whose claim gets `Spent` reports "never sent", because the answer to an earlier copy was lost.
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
    /// Once the store has answered, only the clock in its answer counts.
    ClockOfAnswer,
    /// Only the store decides that an operation came too late.
    StoreDecidesVoid,
    /// A write expires soon after the clock reading that it is based on.
    WritesAreShortLived,
    /// An operator's write also expires soon after it was decided.
    OperatorsWritesToo,
    /// A server that just started treats every lease as live for one whole lease.
    StartsWithLiveLeases,
    /// Counters are updated atomically with the write.
    CountsWithTheWrite,
    /// Only an explicit "not done" lets a retry run. "Not found" does not.
    OnlyNotDoneReleases,
    /// The service's answer about an attempt counts only while the record still has that attempt's fence.
    AnswersCountForTheirFence,
}

/// What stores promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StoreSafeguard {
    /// The store never reuses a version number for an entry, even after a delete.
    UniqueVersions,
    /// A write cannot take effect after its deadline, `void_after`.
    VoidWritesFail,
    /// A request from before a failover never runs after it.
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
