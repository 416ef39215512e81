//! Metrics of the filters' calls since the server started: operations, batches and store latency.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use latchkey_core::operation::{Event, FilterEvent, Operation, Reply, Verdict};

/// The upper bounds of the histogram of store latency, in ms. One more bucket has the slower
/// batches.
pub const STORE_BOUNDS_MS: [u64; 12] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000];
const BUCKETS: usize = STORE_BOUNDS_MS.len() + 1;

/// Defines an enum whose variants are counted in metrics, together with each variant's name in
/// those metrics.
macro_rules! counted {
    ($(#[$doc:meta])* $name:ident { $($(#[$value_doc:meta])* $value:ident = $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$value_doc])* $value,)* }

        impl $name {
            /// All values.
            pub const ALL: &'static [Self] = &[$(Self::$value),*];

            /// This variant's name in metrics.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$value => $text,)* }
            }
        }
    };
}

counted! {
    /// The kind of a filter's operation.
    OperationKind {
        /// Claims a key.
        Claim = "claim",
        /// Renews a lease.
        Renew = "renew",
        /// Reports a final outcome.
        Complete = "complete",
        /// Reports that an execution ended without a final outcome.
        Fail = "fail",
        /// An invalid operation.
        Invalid = "invalid",
    }
}

counted! {
    /// The server's reply to an operation.
    ResultKind {
        /// The claim was granted.
        Claimed = "claimed",
        /// Another execution is running.
        InProgress = "in_progress",
        /// The key is finished, and the reply has its stored outcome.
        Completed = "completed",
        /// The retry came too early.
        RetryLater = "retry_later",
        /// No attempts are left.
        Exhausted = "exhausted",
        /// The outcome is unknown.
        Held = "held",
        /// The outcome is unknown, and the server asks the upstream service whether the request
        /// took effect.
        Asking = "asking",
        /// The key was already used for a different request.
        Mismatch = "mismatch",
        /// A late copy of a claim whose execution has already ended.
        Spent = "spent",
        /// The retry budget is used up.
        OverBudget = "over_budget",
        /// The lease was renewed.
        Renewed = "renewed",
        /// The execution's completion or failure was recorded.
        Settled = "settled",
        /// The execution no longer owns the key.
        Fenced = "fenced",
        /// The key has no record in the store.
        Gone = "gone",
        /// The operation missed its deadline, and had no effect.
        Void = "void",
        /// The record cannot be understood.
        Unreadable = "unreadable",
        /// The key was stored under a different configuration of its rule.
        RuleChanged = "rule_changed",
        /// The gateway must send the claim again, for example under another storage name of the
        /// key.
        ClaimAgain = "claim_again",
        /// The result did not fit the batch's reply, so the filter must resend the operation alone.
        Alone = "alone",
        /// The operation was invalid, or the store failed or refused it.
        Failed = "failed",
    }
}

counted! {
    /// The result of a batch.
    BatchResult {
        /// Each operation has its answer.
        Answered = "answered",
        /// The batch could not be understood, or was too large.
        Invalid = "invalid",
        /// The call's token was missing or invalid.
        Unauthorised = "unauthorised",
        /// The store, or the server, could not serve the batch in time.
        Unavailable = "unavailable",
    }
}

/// The metrics of the filters' calls since the server started: operations, batches and store
/// latency.
#[derive(Debug, Default)]
pub struct Meters {
    operations: [[AtomicU64; ResultKind::ALL.len()]; OperationKind::ALL.len()],
    batches: [AtomicU64; BatchResult::ALL.len()],
    /// A histogram of the store's latency: the number of batches in each bucket.
    store_times: [AtomicU64; BUCKETS],
    store_us: AtomicU64,
}

// === impl Meters ===

impl Meters {
    /// How many operations of `kind` were answered with `result`. Excludes batches that failed as a
    /// whole.
    #[must_use]
    pub fn operations(&self, kind: OperationKind, result: ResultKind) -> u64 {
        self.operation_counter(kind, result).map_or(0, |count| count.load(Ordering::Relaxed))
    }

    /// How many batches ended with `result`.
    #[must_use]
    pub fn batches(&self, result: BatchResult) -> u64 {
        self.batches.get(result as usize).map_or(0, |count| count.load(Ordering::Relaxed))
    }

    /// The cumulative number of batches for each latency bucket, and their total time.
    #[must_use]
    pub fn store_times(&self) -> ([u64; BUCKETS], Duration) {
        let mut sum = 0;
        let times = self.store_times.each_ref().map(|count| {
            sum += count.load(Ordering::Relaxed);
            sum
        });
        (times, Duration::from_micros(self.store_us.load(Ordering::Relaxed)))
    }

    pub(super) fn store_took(&self, took: Duration) {
        let bucket = STORE_BOUNDS_MS.partition_point(|ms| Duration::from_millis(*ms) < took);
        if let Some(count) = self.store_times.get(bucket) {
            count.fetch_add(1, Ordering::Relaxed);
        }

        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.store_us.fetch_add(us, Ordering::Relaxed);
    }

    pub(super) fn operation(&self, kind: OperationKind, result: ResultKind) {
        if let Some(count) = self.operation_counter(kind, result) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn operation_counter(&self, kind: OperationKind, result: ResultKind) -> Option<&AtomicU64> {
        self.operations.get(kind as usize)?.get(result as usize)
    }

    pub(super) fn batch(&self, result: BatchResult) {
        if let Some(count) = self.batches.get(result as usize) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }
}

// === impl OperationKind ===

impl OperationKind {
    /// The kind under which metrics count `operation`.
    pub(super) fn of(operation: &Operation) -> Self {
        match &operation.event {
            Event::Filter { event, .. } => match event {
                FilterEvent::Claim(_) => Self::Claim,
                FilterEvent::Renew(_) => Self::Renew,
                FilterEvent::Complete { .. } | FilterEvent::Unstored(_) => Self::Complete,
                FilterEvent::Fail(_) => Self::Fail,
            },
            Event::Operator { .. } => Self::Invalid,
        }
    }
}

// === impl ResultKind ===

impl ResultKind {
    /// The result under which metrics count `reply`.
    pub(super) fn of(reply: &Reply) -> Self {
        match reply {
            Reply::Claimed(_) => Self::Claimed,
            Reply::NotClaimed(verdict) => match verdict {
                Verdict::InProgress { .. } => Self::InProgress,
                Verdict::Asking { .. } => Self::Asking,
                Verdict::Completed(_)
                | Verdict::Observed { .. }
                | Verdict::MayHavePaid
                | Verdict::OrderCompleted { .. } => Self::Completed,
                Verdict::RetryLater { .. } => Self::RetryLater,
                Verdict::Exhausted { .. } => Self::Exhausted,
                Verdict::Held { .. } => Self::Held,
                Verdict::Mismatch(_) => Self::Mismatch,
                Verdict::RuleChanged => Self::RuleChanged,
                Verdict::Spent => Self::Spent,
                Verdict::OverBudget { .. } => Self::OverBudget,
            },
            Reply::Renewed { .. } => Self::Renewed,
            Reply::ClaimAgain(_) | Reply::NeedsRetryToken(_) => Self::ClaimAgain,
            Reply::Reported => Self::Settled,
            Reply::Fenced(_) => Self::Fenced,
            Reply::Gone => Self::Gone,
            Reply::Void => Self::Void,
            Reply::Suspended | Reply::Full | Reply::Operator(_) => Self::Failed,
        }
    }
}
