//! The rules that keep a request from running twice, each with a switch by which tests show that it
//! is needed.
//!
//! The model checker in `crates/core/tests/exhaustive` removes a variant of `Safeguard`, and shows what
//! then goes wrong. Its header lists what it does not model. The repository's `tests/simulation`
//! does the same for the variants that need times, labels or the list of duplicates.
//!
//! These rules protect money too, but **the model checker never reaches them**. Tests of single
//! cases check them, here and in the crates `state` and `plugin`:
//!
//! * A request that **waited** for a failed execution does not start the next one.
//! * A re-execution under a [retry budget](crate::budget) gets a **retry token** before it is
//!   claimed.
//! * After a **loss of data**, a claim with `heeds_loss` does not run.
//! * A retry does not run before the upstream's **`Retry-After`**.
//! * **`Idempotency-Outcome: declined`** makes a failure a plain decline.
//! * An **old record** without a list of attempts gets its attempts back.
//! * A **"done"** counts as a duplicate if another key with the label paid.
//! * A **forged event** does not keep the real event out.
//! * A request that ran in **observe mode** counts as an attempt. The service
//!   is not asked about it.

/// An invariant that keeps the transitions safe. The model checker or the simulation test disables
/// each one, to show that it is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Safeguard {
    /// A claim with a different fingerprint is a mismatch, unless the key is free or the claim
    /// follows the key's redirect.
    MismatchFirst,
    /// After an attempt that may have had an effect, the key is never free for another request.
    EffectsRemembered,
    /// The request that takes a free key replaces the fingerprint, so the old request cannot run
    /// too.
    FingerprintReplaced,
    /// An execution id claims once, so a late copy of its claim does nothing.
    ClaimsOnce,
    /// A key's fencing token never restarts, so an operator's stale view never matches a new record
    /// by chance.
    FenceNeverRestarts,
    /// An operator's change applies only if the record still has the revision that the operator
    /// saw. A matching fencing token is not enough.
    RevisionCompared,
    /// The strictest settings of all claims apply.
    StrictestTerms,
    /// An outage of the store does not end leases.
    OutageIsNotALostLease,
    /// After a store outage, only competing claims see the lease as extended. Its owner is told the
    /// stored lease.
    OwnLeaseByRecord,
    /// The number of attempts is limited.
    AttemptsLimited,
    /// A success after a lost lease completes a key that is retryable or held for an operator.
    LateSuccessKept,
    /// A late answer, which comes after the timeout, decides the key as if it had come in time.
    LateAnswerDecides,
    /// A success becomes the key's result even while a later attempt runs, or after a failure was
    /// stored.
    SuccessOutranks,
    /// Only the latest attempt's failure can become the key's result.
    FailureOfLatestOnly,
    /// An attempt's unknown outcome is remembered when the next attempt begins. So if the service
    /// rejects a later attempt, the payment does not count as declined.
    UnknownIsRemembered,
    /// An attempt may still be running at the service if no gateway has seen it end.
    UnseenEndMayRun,
    /// If the service's answer contradicts the key's stored result, the contradiction is recorded.
    ContradictionsKept,
    /// An attempt that the service has closed with "not done" does not count towards
    /// `attempts_max`.
    ClosedAttemptsAreFree,
    /// While a gateway waits for a response after the timeout, a retry is a duplicate of a running
    /// request.
    OpenCallBlocksRetries,
    /// A key that was held for an operator runs again only after a check that no other key with its
    /// label has paid.
    OtherKeysCount,
    /// A key begins an attempt to pay an order only while the order's other keys have surely not
    /// paid.
    OneTryAtATime,
    /// If retries are blocked only because a lease expired, its execution can still renew it or
    /// report an outcome.
    OwnerReturns,
    /// A record can be deleted only `REST` after its last change, so that the key's next fencing
    /// token, which comes from the clock, is higher.
    DeletedAtRest,
    /// A server replies without a write only if the store has just returned the record.
    RepliesAreCurrent,
    /// After a write, the key's owner is told the stored lease's remaining time, measured on the
    /// store's clock.
    LeaseOfRecord,
}
