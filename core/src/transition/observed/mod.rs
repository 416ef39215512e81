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
mod enforcing;
mod forecast;
mod session;

pub(super) use enforcing::{SetAside, replay_only_stored_responses};
pub use forecast::{Answer, Finding, Forecast};

use super::Env;
use crate::operation::Claim;
use crate::record::Record;
use crate::record::journal::{Journal, ObservedRun, RUNS_MAX};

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
    deprecated::fingerprints::complete_fingerprint(&mut run, record.as_ref());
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
