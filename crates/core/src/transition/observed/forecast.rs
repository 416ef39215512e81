//! In observe mode, a rule lets every request pass. To show operators what enforcing would have
//! answered (the *forecast*), this plays those requests through [`apply`], as enforcing gateways
//! would.
//!
//! A *run* is one such request. A record's *journal* has its latest runs, and as its `base` the
//! record from before them. An order has one *try* for each key that has tried to pay it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::ObservedAs;
use super::attempt;
use crate::budget::Budget;
use crate::http::problem::Kind;
use crate::operation::{
    Claim, Claimed, Event, Fail, FailKind, FilterEvent, Reply, Timing, Verdict,
};
use crate::record::attempts::{Attempt, Fate};
use crate::record::journal::{CannotTell, Journal, ObservedRun};
use crate::record::{ExecutionId, OnAmbiguous, Record, State, Subject};
use crate::time::StoreTime;
use crate::transition::order::is_own;
use crate::transition::{Env, apply};

/// What the client of an observe-mode request would have got if the rule had enforced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The request would have run, provided that these retry budgets had allowed it.
    Runs(Budget),
    /// A replay of an earlier response.
    Replay,
    /// This error response from the gateway.
    Error(Kind),
}

/// What enforcing would have done with one request that passed in observe mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forecast {
    /// The execution id that identifies the request.
    pub execution: ExecutionId,
    /// How operators identify the request.
    pub subject: Subject,
    /// When the request began.
    pub began_at: StoreTime,
    /// What enforcing would have answered. `None` if the request's claim would not have reached
    /// this record.
    pub answer: Option<Answer>,
    /// Why `answer`, the response that enforce mode would have given, is only a guess. `None` if it
    /// is no guess.
    pub cannot_tell: Option<CannotTell>,
    /// The request's category in observe-mode statistics, such as a duplicate or a reused key.
    pub finding: Option<ObservedAs>,
    /// Whether the request has paid an order that was paid already.
    pub pays_again: bool,
    /// The id of the earlier request that used the same key or order. Empty if there is none.
    pub earlier_request_id: String,
}

impl Answer {
    /// What a client gets if the server refuses its claim with `verdict`.
    #[must_use]
    pub const fn of(verdict: &Verdict) -> Self {
        Self::Error(match verdict {
            Verdict::Completed(_) | Verdict::Observed { .. } => return Self::Replay,
            Verdict::InProgress { .. } | Verdict::Asking { .. } => Kind::RequestInProgress,
            Verdict::RetryLater { .. } | Verdict::Spent => Kind::RetryLater,
            Verdict::Exhausted { .. } => Kind::AttemptsExhausted,
            Verdict::Held { .. } => Kind::OutcomeUnknown,
            Verdict::Mismatch(_) => Kind::KeyReused,
            Verdict::MayHavePaid => Kind::MayHavePaid,
            Verdict::RuleChanged => Kind::RuleChanged,
            Verdict::OrderCompleted { .. } => Kind::OrderCompleted,
            Verdict::OverBudget { .. } => Kind::OverBudget,
        })
    }

    /// The error's code, or `replay`. `None` if the request would have run.
    #[must_use]
    pub const fn code(self) -> Option<&'static str> {
        match self {
            Self::Runs(_) => None,
            Self::Replay => Some("replay"),
            Self::Error(kind) => Some(kind.slug()),
        }
    }
}

impl Forecast {
    /// Compares what `run` did with the `answer` that enforcing would have given. `before` is the
    /// actual record before that request, not the simulated record.
    #[must_use]
    pub fn new(run: &ObservedRun, answer: Option<Answer>, before: Option<&Record>) -> Self {
        let subject = &run.claim.subject;
        let same_key = before.and_then(|record| record_of_same_key(record, &run.claim));

        let has_run = run.has_run();
        let has_run_twice = has_run && same_key.is_some_and(has_run_before);
        let was_paid = before.is_some_and(|order| order.is_order() && order.paid_try().is_some());
        let pays_again = was_paid && run.fate() == Fate::Succeeded;

        let finding = match answer {
            // A session has no key to compare, so `judge_in_session` sets its finding later.
            _ if subject.is_session() => None,
            Some(Answer::Error(Kind::KeyReused)) => Some(ObservedAs::KeyReused),
            Some(Answer::Runs(_)) => has_run_twice.then_some(ObservedAs::Allowed),
            // From here on, enforcing would not have run the request.
            _ if has_run_twice => Some(ObservedAs::Prevented),
            // A second payment of an order is no wrongly blocked request: `pays_again` reports it.
            Some(Answer::Error(_)) if !pays_again => Some(ObservedAs::Blocked),
            Some(Answer::Replay) if has_run && !was_paid => Some(ObservedAs::Blocked),
            Some(Answer::Error(_) | Answer::Replay) | None => None,
        };

        let earlier_request_id = match same_key.or(before) {
            Some(earlier) => earlier.subject.request_id.clone(),
            None => String::new(),
        };
        Self {
            execution: run.claim.execution,
            subject: subject.clone(),
            began_at: run.began_at,
            answer,
            cannot_tell: None,
            finding,
            pays_again,
            earlier_request_id,
        }
    }
}

/// The part of `record` that belongs to the key of `claim`. In an order, a request without a key
/// has none.
fn record_of_same_key<'a>(record: &'a Record, claim: &Claim) -> Option<&'a Record> {
    record
        .tries()
        .rfind(|tried| !tried.is_order() || (tried.try_key().is_some() && is_own(tried, claim)))
}

/// Whether an earlier request with this key counts as having run: it may have succeeded with a
/// response, is still running, or got no response at all.
fn has_run_before(tried: &Record) -> bool {
    let is_unanswered =
        |attempt: &Attempt| attempt.counted_fate().may_be_success() && attempt.status.is_none();
    tried.may_have_stored_receipt()
        || matches!(tried.state, State::InProgress { .. })
        || tried.attempts.iter().any(is_unanswered)
}

/// What follows from the observe-mode requests in a journal.
pub(super) struct Replayed {
    /// The record after all requests.
    pub(super) record: Option<Record>,
    /// What enforcing would have answered to each request.
    pub(super) forecasts: Vec<Forecast>,
}

/// Goes through the journal's requests twice: as enforcing would have treated them, for the
/// answers, and as they really ran, for the record.
pub(super) fn replay(journal: &Journal, env: &Env) -> Replayed {
    let simulation = Simulation { record: journal.base.clone(), cannot_tell: None, env: *env };
    let predictions = simulation.play(&journal.runs);

    let mut record = journal.base.clone();
    let mut forecasts = Vec::new();
    for (index, run) in journal.runs.iter().enumerate() {
        let Prediction { answer, cannot_tell } =
            predictions.get(&index).copied().unwrap_or_default();
        let before = record
            .as_ref()
            .filter(|record| !record.has_expired(run.began_at, env.is_clock_in_doubt));
        let mut forecast = Forecast { cannot_tell, ..Forecast::new(run, answer, before) };

        let earlier = journal.runs.get(..index).unwrap_or_default();
        if run.claim.subject.is_session() {
            forecast.judge_in_session(run, earlier);
        } else if cannot_tell.is_some() && may_all_be_unsent(journal.base.as_ref(), earlier) {
            // The service was down, so this may be the first request that has reached it.
            forecast.finding = None;
        }

        forecasts.push(forecast);
        record = attempt::add(record, run, env);
    }
    Replayed { record, forecasts }
}

/// Whether Envoy could not send one of the `earlier` requests, and neither they nor those in the
/// journal's `base` are known to have run.
fn may_all_be_unsent(base: Option<&Record>, earlier: &[ObservedRun]) -> bool {
    earlier.iter().any(ObservedRun::may_be_unsent)
        && !earlier.iter().any(ObservedRun::has_run)
        && !base.into_iter().flat_map(Record::tries).any(Record::may_have_stored_receipt)
}

/// What the simulation has answered to one request. See the same fields in [`Forecast`].
#[derive(Clone, Copy, Default)]
struct Prediction {
    answer: Option<Answer>,
    cannot_tell: Option<CannotTell>,
}

/// A simulated claim or report of the request at `index`. Events are ordered by these fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Scheduled {
    at: StoreTime,
    phase: Phase,
    index: usize,
}

/// The request at `index` is a duplicate that waits for a running request.
struct Waiter {
    deadline: StoreTime,
    index: usize,
}

/// Orders simulated events with the same time: one request's result comes before another request's
/// claim.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Report,
    Claim,
}

/// The result of a simulated claim.
struct ClaimResult {
    reply: Reply,
    /// The budgets from which the claim would have needed a retry token.
    budget: Budget,
}

/// The record as it would be if its rule had enforced.
struct Simulation {
    record: Option<Record>,
    /// Why observe mode cannot tell what enforcing would have done. Set once the simulation depends
    /// on a guess.
    cannot_tell: Option<CannotTell>,
    env: Env,
}

impl Simulation {
    /// Simulates `runs` in time order, and returns their answers by index. Rejected runs have no
    /// answer.
    fn play(mut self, runs: &[ObservedRun]) -> BTreeMap<usize, Prediction> {
        let mut schedule: BTreeSet<_> = runs
            .iter()
            .enumerate()
            .filter(|(_, run)| !run.is_rejected)
            .map(|(index, run)| Scheduled { at: run.began_at, phase: Phase::Claim, index })
            .collect();
        let mut predictions = BTreeMap::new();
        let mut running = BTreeMap::new();
        let mut waiters: Vec<Waiter> = Vec::new();

        while let Some(Scheduled { at: now, index, .. }) = schedule.pop_first()
            && let Some(run) = runs.get(index)
        {
            self.env.now = now;

            // This event is the end of a running request. Its waiting duplicates then claim again.
            if let Some(claimed) = running.remove(&index) {
                self.report(run, claimed);
                for Waiter { deadline, index } in waiters.drain(..) {
                    if now < deadline {
                        schedule.insert(Scheduled { at: now, phase: Phase::Claim, index });
                    }
                }
                continue;
            }

            // Otherwise the event is a claim. Only a duplicate that has waited claims a second
            // time.
            let has_waited = predictions.contains_key(&index);
            let ClaimResult { reply, budget } = self.claim(run, has_waited);
            let prediction = match reply {
                Reply::Claimed(claimed) => {
                    running.insert(index, claimed);
                    let ends_at = now.plus(run.ended_at.since(run.began_at));
                    schedule.insert(Scheduled { at: ends_at, phase: Phase::Report, index });
                    Prediction {
                        answer: Some(Answer::Runs(budget)),
                        cannot_tell: self.cannot_tell.or(run.cannot_tell),
                    }
                }
                Reply::NotClaimed(verdict) => {
                    if matches!(verdict, Verdict::InProgress { .. }) {
                        let deadline =
                            run.began_at.plus(Duration::from_millis(u64::from(run.wait_ms)));
                        waiters.push(Waiter { deadline, index });
                    }
                    Prediction { answer: Some(Answer::of(&verdict)), cannot_tell: self.cannot_tell }
                }
                // The simulation cannot change and resend a claim as a gateway would, because it
                // lacks the original request.
                Reply::ClaimAgain(_)
                | Reply::NeedsRetryToken(_)
                | Reply::Suspended
                | Reply::Full
                | Reply::Renewed { .. }
                | Reply::Reported
                | Reply::Fenced(_)
                | Reply::Gone
                | Reply::Void
                | Reply::Operator(_) => {
                    Prediction { answer: None, cannot_tell: Some(CannotTell::RuleChanged) }
                }
            };
            predictions.insert(index, prediction);
        }
        predictions
    }

    /// Claims the simulated record for `run`.
    fn claim(&mut self, run: &ObservedRun, waited: bool) -> ClaimResult {
        let mut claim =
            Claim { waited, age: self.env.now.since(run.began_at), ..run.claim.clone() };
        // The gateway would have renewed its lease.
        claim.terms.lease = claim.terms.lease.saturating_add(run.ended_at.since(run.began_at));

        let reply = self.apply(FilterEvent::Claim(claim.clone()));
        let Reply::NeedsRetryToken(budget) = reply else {
            return ClaimResult { reply, budget: Budget::default() };
        };

        // Assume that the budgets grant the token. An empty `Budget` needs none.
        let with_token = Claim { budget: Budget::default(), ..claim };
        ClaimResult { reply: self.apply(FilterEvent::Claim(with_token)), budget }
    }

    /// Reports the result of `run` to the simulated record, as its gateway would have after
    /// `claimed`.
    fn report(&mut self, run: &ObservedRun, claimed: Claimed) {
        self.cannot_tell = self.cannot_tell.or(run.cannot_tell);
        if run.cannot_tell == Some(CannotTell::HungUp)
            && let Some(record) = &mut self.record
        {
            // In enforce mode, the request would have continued after its client hung up, so no
            // retry would have run.
            record.terms.on_ambiguous = OnAmbiguous::Hold;
        }

        let earlier_may_have_succeeded = claimed.earlier_may_have_succeeded;
        let ticket = run.claim.ticket(claimed);
        // After an attempt with an unknown outcome, a response such as 409 can mean that the
        // service still works on that attempt. It is then no result.
        let is_still_running =
            run.may_mean_running && (earlier_may_have_succeeded || ticket.follows_unknown());

        let (kind, retry_after) = match &run.result {
            Ok(_) if is_still_running => (FailKind::SendAgain, Duration::ZERO),
            Ok(outcome) => {
                self.apply(FilterEvent::Complete { ticket, outcome: outcome.clone() });
                return;
            }
            Err(fail) => (fail.kind, fail.retry_after),
        };
        self.apply(FilterEvent::Fail(Fail {
            execution: ticket.execution,
            fence: Some(ticket.fence),
            fingerprint: Some(ticket.candidate.fingerprint),
            kind,
            status: run.status(),
            retry_after,
            subject: ticket.subject,
            timing: Timing::InTime,
        }));
    }

    /// Applies `event` to the simulated record. If the server would now ask the service, all later
    /// answers are guesses.
    fn apply(&mut self, event: FilterEvent) -> Reply {
        let Env { now, resumed_at, .. } = self.env;
        let step = apply(self.record.take(), &Event::Filter { void_after: now, event }, &self.env);
        self.record = step.record;
        if self.record.as_ref().is_some_and(|record| record.is_being_asked_about(now, resumed_at)) {
            self.cannot_tell.get_or_insert(CannotTell::ServiceDecides);
        }
        step.reply
    }
}
