//! Why a client's requests are rejected, and what its developer can do. These are the texts of the
//! report that operators can share with that developer.

use latchkey_core::http::problem::Kind;
use latchkey_state::statistics::{RequestResult, Statistic};

/// A reason for rejections, in words for the client's developer.
pub(super) struct Cause {
    /// What counts these rejections.
    pub(super) statistic: Statistic,
    /// The error that the client gets.
    pub(super) kind: Kind,
    pub(super) cause: &'static str,
    pub(super) fix: &'static str,
}

/// These errors are no causes in the report. The server has already counted their requests as
/// attempts, as replays or as early retries, so they would count twice.
const COUNTED_OTHERWISE: [Kind; 3] =
    [Kind::UpstreamUnavailable, Kind::ReplayUnavailable, Kind::RuleChanged];

/// All causes. The server counts the first ones itself, with examples. Gateways report the others.
pub(super) fn causes() -> impl Iterator<Item = Cause> {
    let is_reported = |kind: &Kind| {
        !COUNTED_OTHERWISE.contains(kind)
            && COUNTED_BY_SERVER.iter().all(|cause| cause.kind != *kind)
    };
    COUNTED_BY_SERVER.into_iter().chain(Kind::ALL.into_iter().filter(is_reported).map(reported))
}

/// The cause for an error that gateways report. It has only a general text.
fn reported(kind: Kind) -> Cause {
    let (cause, fix) = if kind.retryable() {
        (
            "We could not run these requests at that time.",
            "Wait for `Retry-After`, then retry with the same key.",
        )
    } else {
        (
            "These requests did not run.",
            "The member `detail` of the error says why, and what to do.",
        )
    };
    let statistic = Statistic::Result(RequestResult::named(kind.slug()));
    Cause { statistic, kind, cause, fix }
}

const COUNTED_BY_SERVER: [Cause; Statistic::REJECTIONS.len()] = [
    Cause {
        statistic: Statistic::Mismatches,
        kind: Kind::KeyReused,
        cause: "You used one key for different requests.",
        fix: "Make a new key for each operation, such as a UUID, and store it with that operation. \
            Send the same bytes in each retry, without a new timestamp.",
    },
    Cause {
        statistic: Statistic::Conflicts,
        kind: Kind::RequestInProgress,
        cause: "You sent a request again while its first attempt was still running.",
        fix: "Raise your timeout, and let only one worker send each request. If this error is \
            retryable, wait for `Retry-After`, then retry with the same key.",
    },
    Cause {
        statistic: Statistic::Held,
        kind: Kind::OutcomeUnknown,
        cause: "You retried a request whose result we do not know yet.",
        fix: "Stop when `x-should-retry` is `false`, and ask us about the request. Keep its key, \
            because a new key can run it twice.",
    },
    Cause {
        statistic: Statistic::Exhausted,
        kind: Kind::AttemptsExhausted,
        cause: "You retried a request that had used all its attempts.",
        fix: "Wait longer before each retry. Stop when `x-should-retry` is `false`, keep the key, \
            and ask us about the request.",
    },
    Cause {
        statistic: Statistic::RetryLater,
        kind: Kind::RetryLater,
        cause: "You retried before the time in `Retry-After` was over.",
        fix: "Wait for `Retry-After`, plus a random time that doubles with each retry.",
    },
    Cause {
        statistic: Statistic::OverBudget,
        kind: Kind::OverBudget,
        cause: "You sent more retries than our service accepts while it fails.",
        fix: "Wait for `Retry-After`, plus a random time that doubles with each retry. If you give \
            up, keep the key and retry later.",
    },
    Cause {
        statistic: Statistic::OrderCompleted,
        kind: Kind::OrderCompleted,
        cause: "You sent a request for an order that another request had completed.",
        fix: "Look up the order. If you meant another order, send its own number. A new key does \
            not help.",
    },
];
