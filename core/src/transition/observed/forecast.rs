//! In observe mode, a rule lets every request pass. To show operators what enforcing would have answered (the
//! *forecast*), this plays those requests through [`apply`], as enforcing gateways would.

use std::collections::{BTreeMap, BTreeSet};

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

/// How statistics count a request in observe mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The request ran twice. Enforcing would have prevented that.
    Prevented,
    /// The request ran twice. Enforcing would have allowed that, because the first outcome was unknown.
    Allowed,
    /// Not a known duplicate, but enforcing would have rejected the request, or replayed an error
    /// instead of its success.
    Blocked,
    /// The request's key belongs to a different request.
    KeyReused,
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
    /// What enforcing would have answered. `None` if the request's claim would not have reached this record.
    pub answer: Option<Answer>,
    /// Why `answer`, the response that enforce mode would have given, is only a guess. `None` if it is no guess.
    pub cannot_tell: Option<CannotTell>,
    /// The request's category in observe-mode statistics, such as a duplicate or a reused key.
    pub finding: Option<Finding>,
    /// Whether the request has paid an order that was paid already.
    pub pays_again: bool,
    /// Whether Envoy itself has retried the request, and the service has answered that retry.
    /// Only programs for 0.7.0 read this field.
    pub is_resent: bool,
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
            Verdict::Mismatch => Kind::KeyReused,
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
    /// Compares what `run` did with the `answer` that enforcing would have given. `before` is the actual record before
    /// that request, not the simulated record.
    #[must_use]
    pub fn new(run: &ObservedRun, answer: Option<Answer>, before: Option<&Record>) -> Self {
        let subject = &run.claim.subject;
        let mut tries = before.into_iter().flat_map(Record::tries);
        let same_key = tries.rfind(|tried| {
            !tried.is_order() || tried.try_key().is_some() && is_own(tried, &run.claim)
        });
        let has_run = run.has_run();
        let has_run_twice = has_run && same_key.is_some_and(has_run_before);
        let was_paid = before.is_some_and(|order| order.is_order() && order.paid_try().is_some());
        let pays_again = was_paid && run.fate() == Fate::Succeeded;
        let finding = match answer {
            // See `judge_in_session`.
            _ if subject.is_session => None,
            Some(Answer::Error(Kind::KeyReused)) => Some(Finding::KeyReused),
            Some(Answer::Runs(_)) => has_run_twice.then_some(Finding::Allowed),
            _ if has_run_twice => Some(Finding::Prevented),
            Some(Answer::Error(_)) if !pays_again => Some(Finding::Blocked),
            Some(Answer::Replay) if has_run && !was_paid => Some(Finding::Blocked),
            Some(Answer::Error(_) | Answer::Replay) | None => None,
        };
        Self {
            execution: run.claim.execution,
            subject: subject.clone(),
            began_at: run.began_at,
            answer,
            cannot_tell: None,
            finding,
            pays_again,
            is_resent: run.is_resent,
            earlier_request_id: same_key
                .or(before)
                .map(|tried| tried.subject.request_id.clone())
                .unwrap_or_default(),
        }
    }
}

fn has_run_before(tried: &Record) -> bool {
    let is_unanswered =
        |attempt: &Attempt| attempt.counted_fate().may_be_success() && attempt.status.is_none();
    tried.may_have_stored_receipt()
        || matches!(tried.state, State::InProgress { .. })
        || tried.attempts.iter().any(is_unanswered)
}

/// The record after the observe-mode requests in `journal`, and what enforcing would have answered to each.
pub(super) fn replay(journal: &Journal, env: &Env) -> (Option<Record>, Vec<Forecast>) {
    let answers = Rehearsal { record: journal.base.clone(), cannot_tell: None, env: *env }
        .play(&journal.runs);
    let (mut record, mut forecasts) = (journal.base.clone(), Vec::new());
    for (place, run) in journal.runs.iter().enumerate() {
        let (answer, cannot_tell) = answers.get(&place).copied().unwrap_or_default();
        let before = record
            .as_ref()
            .filter(|record| !record.has_expired(run.began_at, env.is_clock_in_doubt));
        let mut forecast = Forecast { cannot_tell, ..Forecast::new(run, answer, before) };
        let earlier = journal.runs.get(..place).unwrap_or_default();
        if run.claim.subject.is_session {
            forecast.judge_in_session(run, earlier);
        } else if earlier.iter().any(ObservedRun::may_be_unsent)
            && !earlier.iter().any(ObservedRun::has_run)
            && !journal.base.iter().flat_map(Record::tries).any(Record::may_have_stored_receipt)
        {
            // The service was down, so this may be the first request that has reached it.
            forecast.finding = forecast.finding.filter(|_| cannot_tell.is_none());
        }
        forecasts.push(forecast);
        record = attempt::add(record, run, env);
    }
    (record, forecasts)
}

/// Orders simulated events with the same time: one request's result comes before another request's claim.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Report,
    Claim,
}

/// The record as it would be if its rule had enforced.
struct Rehearsal {
    record: Option<Record>,
    /// Why observe mode cannot tell what enforcing would have done. Set once the simulation depends on a guess.
    cannot_tell: Option<CannotTell>,
    env: Env,
}

impl Rehearsal {
    /// Simulates `runs` in time order, and returns their answers by index. Rejected runs have no answer.
    fn play(
        mut self,
        runs: &[ObservedRun],
    ) -> BTreeMap<usize, (Option<Answer>, Option<CannotTell>)> {
        let claiming = runs.iter().enumerate().filter(|(_, run)| !run.is_rejected);
        let mut schedule: BTreeSet<_> =
            claiming.map(|(place, run)| (run.began_at, Phase::Claim, place)).collect();
        let (mut answers, mut running, mut waiting) =
            (BTreeMap::new(), BTreeMap::new(), Vec::new());
        while let Some((now, _, place)) = schedule.pop_first()
            && let Some(run) = runs.get(place)
        {
            self.env.now = now;
            if let Some(claimed) = running.remove(&place) {
                self.report(run, claimed);
                let still_waiting = waiting.drain(..).filter(|(deadline, _)| now < *deadline);
                schedule.extend(still_waiting.map(|(_, waiter)| (now, Phase::Claim, waiter)));
                continue;
            }
            let answer = match self.claim(run, answers.contains_key(&place)) {
                (Reply::Claimed(claimed), budget) => {
                    running.insert(place, claimed);
                    schedule.insert((
                        now.plus(run.ended_at.since(run.began_at)),
                        Phase::Report,
                        place,
                    ));
                    (Some(Answer::Runs(budget)), self.cannot_tell.or(run.cannot_tell))
                }
                (Reply::NotClaimed(verdict), _) => {
                    if matches!(verdict, Verdict::InProgress { .. }) {
                        waiting.push((run.began_at.plus(u64::from(run.wait_ms) * 1_000), place));
                    }
                    (Some(Answer::of(&verdict)), self.cannot_tell)
                }
                // The simulation cannot change and resend a claim as a gateway would, because it lacks the original
                // request.
                _ => (None, Some(CannotTell::RuleChanged)),
            };
            answers.insert(place, answer);
        }
        answers
    }

    /// The reply to the claim of `run`, and the budgets from which the claim would have needed a retry token.
    fn claim(&mut self, run: &ObservedRun, waited: bool) -> (Reply, Budget) {
        let mut claim =
            Claim { waited, age_us: self.env.now.since(run.began_at), ..run.claim.clone() };
        // The gateway would have renewed its lease.
        claim.terms.lease_us =
            claim.terms.lease_us.saturating_add(run.ended_at.since(run.began_at));
        let reply = self.apply(FilterEvent::Claim(claim.clone()));
        let Reply::NeedsRetryToken(budget) = reply else { return (reply, Budget::default()) };
        (self.apply(FilterEvent::Claim(Claim { budget: Budget::default(), ..claim })), budget)
    }

    fn report(&mut self, run: &ObservedRun, claimed: Claimed) {
        self.cannot_tell = self.cannot_tell.or(run.cannot_tell);
        if let (Some(CannotTell::HungUp), Some(record)) = (run.cannot_tell, &mut self.record) {
            // In enforce mode, the request would have continued after its client hung up, so no retry would have run.
            record.terms.on_ambiguous = OnAmbiguous::Hold;
        }
        let earlier_may_have_succeeded = claimed.earlier_may_have_succeeded;
        let ticket = run.claim.ticket(claimed);
        let is_still_running =
            run.may_mean_running && (earlier_may_have_succeeded || ticket.follows_unknown());
        let (kind, retry_after_us) = match &run.result {
            Ok(_) if is_still_running => (FailKind::SendAgain, 0),
            Ok(outcome) => {
                return drop(
                    self.apply(FilterEvent::Complete { ticket, outcome: outcome.clone() }),
                );
            }
            Err(fail) => (fail.kind, fail.retry_after_us),
        };
        self.apply(FilterEvent::Fail(Fail {
            execution: ticket.execution,
            fence: Some(ticket.fence),
            fingerprint: Some(ticket.candidate.fingerprint),
            kind,
            status: run.status(),
            retry_after_us,
            subject: ticket.subject,
            timing: Timing::InTime,
        }));
    }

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
