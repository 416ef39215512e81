//! Why a client's requests are rejected, and what its developer can do.

use latchkey_core::http::problem::Kind;
use latchkey_state::statistics::Statistic;

/// A reason for rejections, in words for the client's developer.
pub(super) struct Cause {
    pub(super) statistic: Statistic,
    pub(super) kind: Kind,
    /// The heading of its column.
    pub(super) name: &'static str,
    pub(super) cause: &'static str,
    pub(super) fix: &'static str,
}

pub(super) const CAUSES: [Cause; Statistic::REJECTIONS.len()] = [
    Cause {
        statistic: Statistic::Mismatches,
        kind: Kind::KeyReused,
        name: "422 Key reused",
        cause: "You used one key for different requests.",
        fix: "Make a new key for each operation, such as a UUID, and store it with the order. Send the \
              same bytes in each retry, without a new timestamp.",
    },
    Cause {
        statistic: Statistic::Conflicts,
        kind: Kind::RequestInProgress,
        name: "409 Still running",
        cause: "You sent a request again while its first attempt was still running.",
        fix: "Raise your timeout, and let only one worker send an order. After this error, wait for \
              `Retry-After`, then retry with the same key.",
    },
    Cause {
        statistic: Statistic::Held,
        kind: Kind::OutcomeUnknown,
        name: "409 Unknown result",
        cause: "You retried a request whose result we do not know yet.",
        fix: "Stop when `x-should-retry` is `false`, and ask us about the order. Keep its key, because \
              a new key can run it twice.",
    },
    Cause {
        statistic: Statistic::Exhausted,
        kind: Kind::AttemptsExhausted,
        name: "409 Out of attempts",
        cause: "You retried a request that had used all its attempts.",
        fix: "Wait longer before each retry. Stop when `x-should-retry` is `false`, keep the key, and ask \
              us about the order.",
    },
    Cause {
        statistic: Statistic::RetryLater,
        kind: Kind::RetryLater,
        name: "503 Too early",
        cause: "You retried before the time in `Retry-After` was over.",
        fix: "Wait for `Retry-After`, plus a random time that doubles with each retry.",
    },
    Cause {
        statistic: Statistic::OverBudget,
        kind: Kind::OverBudget,
        name: "429 or 503 Over budget",
        cause: "You sent more retries than our service accepts while it fails.",
        fix: "Wait for `Retry-After`, plus a random time that doubles with each retry. If you give up, \
              keep the key and retry later.",
    },
];
