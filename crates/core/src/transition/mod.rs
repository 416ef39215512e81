//! Everything that can happen to a record, which is what the store has for one idempotency key, as
//! one pure function.
//!
//! A server calls [`apply`] on the record that it expects, and writes the result with
//! compare-and-swap. If the store has a different record, the server calls [`apply`] again with
//! that record. [`swap`] says when the server may reply.
//!
//! | file | decides |
//! |---|---|
//! | `claim` | Whether a request may run. |
//! | `report` | What an execution's renewal, outcome or failure does to its key. |
//! | `answer` | What a report says about its own attempt. [`crate::standing`] has the rule for that. |
//! | `operator` | What an operator's release, resolve, delete or keep does, and the service's answer to a question. |
//! | `handover`, `forgery` | When a key passes to a different request. |
//! | [`order`] | Which key of an order an event belongs to, and whether that key may run. |
//! | [`session`] | When the next request of a session may run. |
//! | [`observed`] | What a request that was only observed does to its record, and what enforcing would have answered. |
//! | [`names`] | Where the record is, if a key has several names in the store. |
//! | `safeguard` | Which of these rules the model checker proves. |
//!
//! # What each operation does
//!
//! The columns are the [states of a record](crate::record). If a lease is lost, the next claim
//! takes over under `reexecute`, or holds the key under `hold`, which here includes `ask`. "Own" is
//! the execution that has the claim.
//!
//! | operation | absent | in progress, live | lost | completed | retryable | held |
//! |---|---|---|---|---|---|---|
//! | Claim | Claimed | own: Claimed again; else `InProgress` | own: Claimed, lease restarted; reexecute: Claimed; hold: Held | Completed | own: Spent; unknown, and now under hold: Held; a call is still open: `InProgress`; too early: `RetryLater`; too often: Exhausted; else Claimed | own: Spent; a call is still open: `InProgress`; else Held |
//! | Renew | restored | own: extended; else Fenced | as live | Fenced | Fenced | own, by lost lease: in progress; else Fenced |
//! | Complete, a success | restored | completed | as live | replaces a failure; own: Reported; else Fenced | completed | completed |
//! | Complete, a failure | restored | own: completed, or held after a known success; else Fenced | as live | own: Reported; else Fenced | own, unless closed: completed; else Fenced | own: completed; else Fenced |
//! | Fail | Gone | own: retryable or held; else Fenced | as live | Fenced | own: Reported; else Fenced | own: Reported, or retryable by lost lease; else Fenced |
//! | Release | not found | live, or forced | retryable | already completed | retryable | retryable |
//! | Resolve | not found | live, or forced | completed | already completed | completed | completed |
//! | Forget | not found | wrong state | wrong state | absent | absent | wrong state |
//! | Forget error | not found | wrong state | wrong state | absent if it qualifies; else wrong state | wrong state | wrong state |
//! | Close | not found | live | retryable | already completed | wrong state | retryable |
//! | Stop asking | not found | `ask` becomes `hold` | as live | already completed | as live | as live |
//!
//! Three operations do not depend on these columns alone. Keep only extends the retention of a key
//! without a result. Note done records in any state that the service has confirmed an attempt.
//! Reopen makes a payment of an order declined.
//!
//! No transition checks an operation's `void_after`. The store does.

mod answer;
mod brief;
mod claim;
pub mod duplicates;
mod forgery;
mod handover;
pub mod names;
pub mod observed;
mod operator;
pub mod order;
mod other_keys;
mod placeholder;
mod report;
mod safeguard;
pub mod session;
pub mod stored_error;
pub mod swap;
#[cfg(test)]
mod tests;

pub use other_keys::OtherKeysVerdict;
pub use placeholder::apply_to_placeholder;
pub use safeguard::Safeguard;

use std::time::Duration;

use crate::key::identity::Identity;
use crate::operation::{Detour, Event, Fail, FilterEvent, Reply, Timing, Verdict};
use crate::record::counter::{Counter, Counts};
use crate::record::key_standing::{KeyStanding, Standing};
use crate::record::{FinalKind, OnAmbiguous, Record, State, SubjectKind};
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
    /// Whether the store has lost data, and no operator has acknowledged that.
    pub has_loss: bool,
    /// Whether the claim's rule has reached its limit of unauthenticated webhook events with
    /// blocked retries.
    pub is_full: bool,
    /// The target of a "moved to" pointer that the claim ignores, to break a cycle.
    ///
    /// Say that a key has two names in the store: `old` has "moved to `new`", and `new` has "moved
    /// to `old`". No claim could ever run. So [`names::locate`] chooses one name, say `old`, and
    /// the claim under `old` gets `Some(new)` here.
    pub void_mark: Option<Identity>,
    /// Whether a key that was held for an operator may run again, given the other keys with its
    /// label.
    pub other_keys: OtherKeysVerdict,
    /// The safeguard that the model checker or the simulation test disables. A server never sets
    /// this.
    pub without: Option<Safeguard>,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The key's record after the operation.
    pub record: Option<Record>,
    /// Whether the record has changed, so that the server has to write it.
    pub changed: bool,
    /// The reply to the sender.
    pub reply: Reply,
    /// The increments for the store's counters.
    pub counts: Counts,
}

/// Applies `event` to `record`, which is `None` if it does not exist.
#[must_use]
pub fn apply(record: Option<Record>, event: &Event, env: &Env) -> Step {
    if brief::is_too_brief(record.as_ref(), event) {
        return Step::unchanged(record, Reply::ClaimAgain(Detour::InFull));
    }

    let expiry_counts = record.as_ref().and_then(|record| expired(record, env));
    let mut record = if expiry_counts.is_some() { None } else { record };
    // A record from observe mode is adapted for the transition, and is restored below if the
    // transition changes nothing.
    let set_aside = observed::SetAside::take(&mut record, event);

    let mut step = match subject_kind(record.as_ref(), event) {
        SubjectKind::Key => apply_to_key(record, event, env),
        SubjectKind::Order { .. } => order::apply(record, event, env),
        SubjectKind::Session(_) => session::apply(record, event, env),
    };

    if !step.changed || step.record.is_none() {
        set_aside.put_back(&mut step.record);
    }
    observed::replay_only_stored_responses(&mut step.reply);

    // A repeated report changes nothing, so the resend counts once.
    if step.changed && step.counts.suspected_duplicates == 0 && event.resent_attempt().is_some() {
        step.counts.add(Counter::SuspectedDuplicates, 1);
    }

    if let Some(expiry_counts) = expiry_counts {
        // The expired record leaves the store, even if the event itself has changed nothing.
        step.changed = true;
        step.counts.add_all(&expiry_counts);
    }
    step
}

/// A stored record says what it is. Without one, the event does.
fn subject_kind<'a>(record: Option<&'a Record>, event: &'a Event) -> &'a SubjectKind {
    match (record, event) {
        (Some(record), _) => &record.subject.kind,
        (None, Event::Filter { event, .. }) => &event.subject().kind,
        (None, Event::Operator { .. }) => &SubjectKind::Key,
    }
}

/// Applies `event` to the record of one key, which may be part of an order.
fn apply_to_key(record: Option<Record>, event: &Event, env: &Env) -> Step {
    let event = match event {
        Event::Filter { event, .. } => event,
        Event::Operator { seen, event } => return operator::apply(record, *seen, event, env),
    };
    match event {
        FilterEvent::Claim(claim) => claim::claim(record, claim, env),
        FilterEvent::Renew(ticket) => report::renew(record, ticket, env),
        FilterEvent::Complete { ticket, outcome } => report::complete(record, ticket, outcome, env),
        FilterEvent::Fail(fail) => report::fail(record, fail, env),
        // Only a session has this report. A key's record stores at least the status.
        FilterEvent::Unstored(_) => Step::unchanged(record, Reply::Gone),
    }
}

/// What the client of `event` learns about its key after `step`. `None` unless the step has a
/// record, and its reply refuses the claim or the report. A reported timeout also gets "running" if
/// retries now wait for its late answer.
#[must_use]
pub fn standing_after(event: &Event, step: &Step) -> Option<KeyStanding> {
    let record = step.record.as_ref()?;

    match (&record.subject.kind, &step.reply, event) {
        (SubjectKind::Session(_), ..) => None,
        (
            SubjectKind::Order { .. },
            Reply::NotClaimed(verdict) | Reply::Fenced(verdict),
            Event::Filter { event, .. },
        ) => order::standing_for(record, event, verdict),
        (_, Reply::NotClaimed(_) | Reply::Fenced(_) | Reply::NeedsRetryToken(_), _) => {
            Some(KeyStanding::of(record))
        }
        (_, Reply::Reported, Event::Filter { event: FilterEvent::Fail(fail), .. }) => {
            standing_after_failure(record, fail)
        }
        _ => None,
    }
}

/// "Running" if `fail` is a timeout, and the key's retries now wait for its late answer.
fn standing_after_failure(record: &Record, fail: &Fail) -> Option<KeyStanding> {
    // An order has a record for each of its keys.
    let own = record.tries().find(|tried| tried.execution == fail.execution)?;
    let is_timeout = matches!(fail.timing, Timing::TimedOut { .. });
    // After an operator's release, a retry would not wait, but run next to the open call.
    let retries_wait = matches!(own.own_state(), State::Held { .. })
        && own.open_call_until(own.changed_at).is_some();
    if is_timeout && retries_wait {
        Some(KeyStanding { standing: Standing::Running, status: None })
    } else {
        None
    }
}

/// What a request gets from this record if it does not own the key, such as a replay or "in
/// progress". Changes nothing.
#[must_use]
pub fn verdict(record: &Record, env: &Env) -> Verdict {
    match &record.state {
        State::InProgress { claimed_at, .. } => Verdict::InProgress {
            age: env.now.since(*claimed_at),
            lease_left: lease_left(record, env),
        },
        State::Completed { outcome, .. } => match record.known_success() {
            // The service has said "done" after a failure was stored. That failure is no longer
            // replayed.
            Some(success) if !outcome.may_be_receipt() => {
                Verdict::Observed { status: success.said_done.unwrap_or(200) }
            }
            Some(_) | None => Verdict::Completed(outcome.clone()),
        },
        State::Retryable { not_before, .. } => {
            let retry_later = Verdict::RetryLater { after: not_before.since(env.now) };
            verdict_of_open_call(record, env).unwrap_or(retry_later)
        }
        State::Held { last_status, .. } if record.is_being_asked_about(env.now, env.resumed_at) => {
            let has_open_call = record.open_call_until(env.now).is_some();
            Verdict::Asking { last_status: *last_status, has_open_call }
        }
        State::Held { last_status, .. } => {
            verdict_of_open_call(record, env).unwrap_or(Verdict::Held { last_status: *last_status })
        }
    }
}

/// While a gateway listens for a late response, a retry is a duplicate of a running request.
fn verdict_of_open_call(record: &Record, env: &Env) -> Option<Verdict> {
    let until = record.open_call_until(env.now)?;
    // A fencing token is also the time of its claim.
    let age = env.now.since(StoreTime(record.fence.0));
    Some(Verdict::InProgress { age, lease_left: until.since(env.now) })
}

/// The counter increments for the record's expiry, or `None` if it has not expired. An expired
/// record is treated as absent.
#[must_use]
pub fn expired(record: &Record, env: &Env) -> Option<Counts> {
    if !record.has_expired(env.now, env.is_clock_in_doubt) {
        return None;
    }
    let mut counts = Counts::default();
    counts.add(Counter::ExpiredUnresolved, record.is_undecided().into());
    Some(counts)
}

/// The remaining lease as competing claims and operators see it. This includes the extension
/// after an outage of the store. 0 if the lease is lost or missing.
fn lease_left(record: &Record, env: &Env) -> Duration {
    let resumed_at = if env.is_enabled(Safeguard::OutageIsNotALostLease) {
        env.resumed_at
    } else {
        StoreTime(0)
    };
    record.lease_until(resumed_at).map_or(Duration::ZERO, |until| until.since(env.now))
}

// === impl Env ===

impl Env {
    /// The environment at `now`, for a store whose last outage ended at `resumed_at` (0 if it had
    /// none).
    #[must_use]
    pub fn new(now: StoreTime, resumed_at: StoreTime) -> Self {
        Self { now, resumed_at, ..Self::default() }
    }

    /// Always true in a server. Only tests disable a safeguard.
    fn is_enabled(&self, safeguard: Safeguard) -> bool {
        self.without != Some(safeguard)
    }
}

// === impl Step ===

impl Step {
    /// The result of an operation that has left the record unchanged, and so needs no write to the
    /// store.
    fn unchanged(record: Option<Record>, reply: Reply) -> Self {
        Self { record, changed: false, reply, counts: Counts::default() }
    }

    /// The result of an operation that has changed the record, and so needs a write to the store.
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
        self.note_unreported_attempt(env);
        let is_held = matches!(state, State::Held { .. });
        self.attempts.was_held |= is_held || self.needs_decision(env.now, env.resumed_at);
        self.enter_as_is(state, env);
    }

    /// Changes the record to `state`, without adding the attempt that was in progress to
    /// `attempts`.
    fn enter_as_is(&mut self, state: State, env: &Env) {
        if let State::Completed { by, outcome } = &state {
            // The result of a stuck or resolved key is kept for longer.
            self.protect_result(*by);

            // The rule's `outcomes` are stored to read the service's answer about an unclear key.
            // After a clear result they only take space.
            if let Some(outcomes) = &mut self.subject.outcomes
                && (outcome.is_success() || outcome.kind == FinalKind::Declined)
            {
                *outcomes = Box::default();
            }

            // Erase the client's key, because it decrypts the outcome. An order's payment from
            // observe mode keeps the key, which still identifies that payment.
            if !(self.is_order() && self.is_observed()) {
                self.subject.key = String::new();
            }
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

    /// From now on, the service is not asked whether this key's request took effect.
    pub(crate) fn leave_to_person(&mut self) {
        if self.terms.on_ambiguous == OnAmbiguous::Ask {
            self.terms.on_ambiguous = OnAmbiguous::Hold;
        }
    }

    fn holds_on_ambiguous(&self) -> bool {
        self.terms.on_ambiguous.holds()
    }
}
