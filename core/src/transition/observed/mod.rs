//! Requests that ran while their rule was in observe mode, and so enforced nothing.
//!
//! A gateway reports such a request after its response, with the claim and the result that it would have sent. The
//! record keeps the latest reports in its [`Journal`], and two things follow from them:
//!
//! | file | derives |
//! |---|---|
//! | `attempt` | What has really happened. Each request is an ordinary attempt without a response. |
//! | `forecast` | What enforcing would have answered. It asks the real transitions. |
//! | `session` | Whether a request under `one_at_a_time` was a duplicate. |
//!
//! A report that comes late changes both, just as if it had come in time.

mod attempt;
pub mod deprecated;
mod forecast;
mod session;

pub use forecast::{Answer, Finding, Forecast};

use super::Env;
use super::order::rearrange;
use crate::operation::Claim;
use crate::record::attempts::Fate;
use crate::record::journal::{Journal, ObservedRun, RUNS_MAX};
use crate::record::{CompletedBy, ExecutionId, OnAmbiguous, Record, State};
use crate::time::StoreTime;

/// A new or changed forecast of what enforcing would have answered to a request. A gateway's late report can change the
/// forecasts of other requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct News {
    /// What enforce mode would have answered, given all requests that gateways have reported so far.
    pub forecast: Forecast,
    /// The previous forecast of what enforce mode would have answered to the same request.
    pub replaces: Option<Forecast>,
}

/// Adds the observe-mode request `run` to `record`. A repeated report changes nothing.
pub fn note(record: &mut Option<Record>, mut run: ObservedRun, env: &Env) -> Vec<News> {
    let is_known = |known: &ObservedRun| known.claim.execution == run.claim.execution;
    if record
        .iter()
        .flat_map(|record| &record.journal)
        .flat_map(|journal| &journal.runs)
        .any(is_known)
    {
        return Vec::new();
    }
    let (fence, revision) =
        record.as_ref().map(|record| (record.fence, record.revision)).unwrap_or_default();
    deprecated::complete_fingerprint(&mut run, record.as_ref());
    let mut journal = journal_for(record.take(), &run.claim, env);
    let (_, before) = forecast::replay(&journal, env);
    let place = journal.runs.partition_point(|earlier| earlier.began_at <= run.began_at);
    journal.runs.insert(place, run);
    let (noted, after) = forecast::replay(&journal, env);

    *record = noted.map(|mut record| {
        record.revision = record.revision.max(revision).saturating_add(1);
        if record.is_observed() && !record.is_order() {
            record.fence = record.fence.max(fence);
        }
        if !record.is_order() {
            // The client's key decrypts the outcome. If the record has erased the key, erase it from the list of
            // observe-mode requests too.
            set_key(&mut journal, &record.subject.key);
        }
        Record { journal: Some(Box::new(journal)), ..record }
    });
    let with_earlier = |forecast: Forecast| {
        let replaces =
            before.iter().find(|earlier| earlier.execution == forecast.execution).cloned();
        News { forecast, replaces }
    };
    after.into_iter().filter(|forecast| !before.contains(forecast)).map(with_earlier).collect()
}

/// The list of observe-mode requests in `record`, with room for the request of `claim`.
fn journal_for(mut record: Option<Record>, claim: &Claim, env: &Env) -> Journal {
    // If the rule's `outcomes` setting has changed, restart the list of observe-mode requests from this record.
    let has_same_outcomes = |journal: &Journal| {
        journal.runs.iter().all(|run| run.claim.terms.outcomes == claim.terms.outcomes)
    };
    let stored = record.as_mut().and_then(|record| record.journal.take()).map(|journal| *journal);
    let mut journal =
        stored.filter(has_same_outcomes).unwrap_or(Journal { base: record, runs: Vec::new() });
    if journal.runs.len() >= RUNS_MAX {
        let oldest = journal.runs.remove(0);
        journal.base = attempt::add(journal.base, &oldest, env);
    }
    if claim.subject.order.is_none() {
        set_key(&mut journal, &claim.subject.key);
    }
    journal
}

fn set_key(journal: &mut Journal, key: &str) {
    for run in &mut journal.runs {
        key.clone_into(&mut run.claim.subject.key);
    }
}

/// Prepares a `record` from observe mode for an enforced `claim`. `None` if nothing in it applies to that claim.
pub(super) fn as_found_by(mut record: Record, claim: &Claim) -> Option<Record> {
    let namespace = &claim.subject.namespace;
    if !record.is_order() {
        if record.unresolved() {
            record.subject.key.clone_from(&claim.subject.key);
        }
        prepare(&mut record, claim);
        return record.counts_in(namespace).then_some(record);
    }
    record.journal = None;
    rearrange(Some(record), |tries| {
        tries.retain(|tried| tried.try_counts_in(namespace));
        for tried in tries.iter_mut().filter(|tried| tried.is_observed()) {
            doubt_if_outcomes_changed(tried, claim);
            prepare(tried, claim);
        }
    })
}

fn prepare(observed: &mut Record, claim: &Claim) {
    deprecated::complete_record(observed, claim);
    // Count the observe-mode attempt only now that the rule enforces. With `attempts_max` 1, the key would
    // otherwise have run out of attempts in observe mode.
    if observed.is_only_observed() && observed.may_have_succeeded() {
        observed.sent = 1;
    }
}

/// Makes a success from observe mode unknown if the rule's `outcomes` have changed since. The old rule may have been
/// wrong, and taken a decline for a success.
fn doubt_if_outcomes_changed(tried: &mut Record, claim: &Claim) {
    let (then, now) = (tried.terms.outcomes, claim.terms.outcomes);
    let State::Completed { outcome, by: CompletedBy::Execution(ExecutionId::OBSERVED) } =
        &tried.state
    else {
        return;
    };
    if then == now || then == 0 || now == 0 || !outcome.is_success() {
        return;
    }
    let (last_status, not_before) = (Some(outcome.status), StoreTime(0));
    tried.state = State::Retryable { last_status, not_before, unknown: true, released: false };
    tried.attempts.set_fate(Fate::Unknown, |attempt| attempt.fate == Fate::Succeeded);
    tried.terms.on_ambiguous = OnAmbiguous::Hold;
}
