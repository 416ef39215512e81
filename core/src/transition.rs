//! Everything that can happen to a record, as one pure function.
//!
//! A server takes the record that it expects, calls [`apply`], and swaps the record in the store
//! for the result. If the store has another record, the server asks again with that one. [`swap`]
//! says when the server may reply.
//!
//! [`Safeguard`] names these. The exhaustive model shows what goes wrong without each:
//!
//! * A claim with a different fingerprint is a **mismatch**, unless the key is free or the claim
//!   follows its redirect.
//! * Possible **effects are remembered**: after one, the key is never free.
//! * The request that takes a free key **replaces the fingerprint**, so the old one cannot run too.
//! * An execution id **claims once**, so a late copy of its claim does nothing.
//! * The **fence never restarts**, so an operator's old view never matches by chance.
//! * Operators compare **fence and revision**.
//! * The **strictest terms** of all claims apply.
//! * An **outage** does not end leases.
//! * An owner's **own lease** is what its record says. Outages extend it only for others.
//! * The number of **attempts** is limited.
//! * A request that **waited** for a failed execution does not start the next one.
//! * A re-execution under a budget is **paid** before it is claimed. Otherwise nothing changes.
//! * A success **after a lost lease** counts if nothing else is running or known.
//! * A **late answer**, which comes after the timeout, decides the key as if it had come in time.
//! * A **late success** also counts while a later attempt runs.
//! * If a record is held only because its lease was lost, its **owner can return**.
//! * Only records **at rest** can be deleted, so that a fence never falls.
//! * **Replies are current**: without a write, the store must have just returned the record.
//! * After a write, the owner gets the **lease of the record**, by the store's clock.
//!
//! The store checks `void_after`. Budgets are in [`crate::budget`].

mod claim;
mod forgery;
mod handover;
mod late;
pub mod names;
mod operator;
mod settle;
pub mod swap;
#[cfg(test)]
mod tests;

pub use operator::REST_US;

use crate::key::identity::Identity;
use crate::operation::{Event, FilterEvent, Reply, Timing, Verdict};
use crate::record::counter::{Counter, Counts};
use crate::record::listening::Listening;
use crate::record::mark::Mark;
use crate::record::{OnAmbiguous, Record, State};
use crate::time::StoreTime;

/// What a transition needs to know of the store.
#[derive(Clone, Copy, Debug, Default)]
pub struct Env {
    /// The store's clock.
    pub now: StoreTime,
    /// When the store's last outage ended, or 0.
    pub resumed_at: StoreTime,
    /// Whether the store's clock has made a large jump lately, so that `now` may be wrong.
    pub is_clock_in_doubt: bool,
    /// Whether the store has a loss that is not acknowledged.
    pub has_loss: bool,
    /// A mark that leads to this name does not count, since that one leads back.
    pub void_mark: Option<Identity>,
    /// The safeguard that the model removes.
    #[cfg(test)]
    pub(crate) without: Option<Safeguard>,
}

/// What keeps the transitions safe. Tests remove each safeguard to show that it is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Safeguard {
    MismatchFirst,
    EffectsRemembered,
    FingerprintReplaced,
    ClaimsOnce,
    FenceNeverRestarts,
    RevisionCompared,
    StrictestTerms,
    OutageIsNotALostLease,
    OwnLeaseByRecord,
    AttemptsLimited,
    LateSuccessKept,
    LateAnswerDecides,
    LateSuccessOvertakes,
    OwnerReturns,
    DeletedAtRest,
    RepliesAreCurrent,
    LeaseOfRecord,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The record afterwards.
    pub record: Option<Record>,
    /// Whether it differs from the one before, so that it has to be written.
    pub changed: bool,
    /// The reply to the sender.
    pub reply: Reply,
    /// What is counted.
    pub counts: Counts,
}

/// Applies `event` to `record`, which is `None` if it does not exist.
#[must_use]
pub fn apply(record: Option<Record>, event: &Event, env: &Env) -> Step {
    let expired = record.as_ref().and_then(|record| expired(record, env));
    let record = record.filter(|_| expired.is_none());
    let mut step = match event {
        Event::Filter { event: FilterEvent::Claim(claim), .. } => claim::claim(record, claim, env),
        Event::Filter { event: FilterEvent::Renew(ticket), .. } => {
            settle::renew(record, ticket, env)
        }
        Event::Filter { event: FilterEvent::Complete { ticket, outcome }, .. }
            if ticket.is_late =>
        {
            late::complete(record, ticket, outcome, env)
        }
        Event::Filter { event: FilterEvent::Complete { ticket, outcome }, .. } => {
            settle::complete(record, ticket, outcome, env)
        }
        Event::Filter { event: FilterEvent::Fail(fail), .. } if fail.timing == Timing::Late => {
            late::fail(record, fail, env)
        }
        Event::Filter { event: FilterEvent::Fail(fail), .. } => settle::fail(record, fail, env),
        Event::Operator { seen, event } => operator::apply(record, *seen, event, env),
    };
    if step.changed
        && let Some(record) = &mut step.record
    {
        record.raise_terms_for_older_servers();
    }
    step.changed |= expired.is_some();
    step.counts.add_all(&expired.unwrap_or_default());
    step
}

/// Applies `event` to a name that holds `mark`. The mark stays unless the step has a record.
#[must_use]
pub fn apply_marked(mark: &Mark, event: &Event, env: &Env) -> Step {
    if let Event::Filter { event: FilterEvent::Claim(claim), .. } = event
        && mark.counts(&claim.subject.namespace, env.now)
    {
        return claim::marked(&mark.kind, claim, env);
    }
    apply(None, event, env)
}

/// The verdict for any execution except the owner. Changes nothing.
#[must_use]
pub fn verdict(record: &Record, env: &Env) -> Verdict {
    match &record.state {
        State::InProgress { claimed_at, .. } => Verdict::InProgress {
            age_us: env.now.since(*claimed_at),
            lease_left_us: lease_left_us(record, env),
        },
        State::Completed { outcome, .. } => Verdict::Completed(outcome.clone()),
        State::Retryable { not_before, .. } => {
            Verdict::RetryLater { after_us: not_before.since(env.now) }
        }
        State::Held { last_status, .. } => Verdict::Held { last_status: *last_status },
    }
}

/// What is counted if the record's retention is over; `None` while it is not. A record
/// whose retention is over counts as absent.
#[must_use]
pub fn expired(record: &Record, env: &Env) -> Option<Counts> {
    record.has_expired(env.now, env.is_clock_in_doubt).then(|| {
        let mut counts = Counts::default();
        counts.add(Counter::ExpiredUnresolved, record.is_undecided().into());
        counts
    })
}

/// How long the current lease has left, in µs. 0 if it is lost or missing.
fn lease_left_us(record: &Record, env: &Env) -> u64 {
    let resumed_at =
        if env.holds(Safeguard::OutageIsNotALostLease) { env.resumed_at } else { StoreTime(0) };
    record.lease_until(resumed_at).map_or(0, |until| until.since(env.now))
}

// === impl Env ===

impl Env {
    /// At `now`, in a store that last resumed at `resumed_at` (0 if never).
    #[must_use]
    pub fn new(now: StoreTime, resumed_at: StoreTime) -> Self {
        Self {
            now,
            resumed_at,
            is_clock_in_doubt: false,
            has_loss: false,
            void_mark: None,
            #[cfg(test)]
            without: None,
        }
    }

    #[cfg(test)]
    fn holds(&self, safeguard: Safeguard) -> bool {
        self.without != Some(safeguard)
    }

    #[cfg(not(test))]
    #[expect(clippy::unused_self, reason = "only tests can remove a safeguard")]
    const fn holds(&self, _: Safeguard) -> bool {
        true
    }
}

// === impl Step ===

impl Step {
    /// A step that needs no write.
    fn unchanged(record: Option<Record>, reply: Reply) -> Self {
        Self { record, changed: false, reply, counts: Counts::default() }
    }

    /// A step that needs a write.
    fn changed(record: Option<Record>, reply: Reply) -> Self {
        Self { record, changed: true, reply, counts: Counts::default() }
    }

    fn counting(mut self, counter: Counter) -> Self {
        self.counts.add(counter, 1);
        self
    }
}

// === impl Record ===

impl Record {
    /// Enters `state`: every transition but a renewal goes through here.
    fn enter(&mut self, state: State, env: &Env) {
        if let State::Completed { by, .. } = state {
            self.protect_result(by);
            // The key decrypts the outcome, and is no longer needed.
            self.subject.key = String::new();
            self.listening = Listening::default();
            self.timed_out_at = None;
        }
        self.state = state;
        self.revision = self.revision.saturating_add(1);
        self.changed_at = env.now;
    }

    /// Counts the latest execution as a suspected duplicate, at most once.
    fn suspect_latest(&mut self, counts: &mut Counts) {
        if self.history.suspect(self.execution, self.fence) {
            counts.add(Counter::SuspectedDuplicates, 1);
        }
    }

    fn holds_on_ambiguous(&self) -> bool {
        match self.terms.on_ambiguous {
            OnAmbiguous::Hold => true,
            OnAmbiguous::Reexecute => false,
        }
    }
}
