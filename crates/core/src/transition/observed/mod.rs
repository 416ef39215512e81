//! Requests that ran while their rule was in observe mode, and so enforced nothing.
//!
//! A gateway reports such a request after its response, with the claim and the result that it would
//! have sent. The record keeps the latest reports in its [`Journal`], and two things follow from
//! them:
//!
//! | file | derives |
//! |---|---|
//! | `attempt` | What has really happened. Each request is an ordinary attempt without a response. |
//! | `forecast` | What enforcing would have answered. It asks the real transitions. |
//! | `session` | Whether a request under `one_at_a_time` was a duplicate. |
//!
//! A report that comes late changes both, just as if it had come in time.

pub(crate) mod attempt;
mod enforcing;
mod forecast;
mod session;

pub(super) use enforcing::{SetAside, replay_only_stored_responses};
pub use forecast::{Answer, Forecast};
pub use latchkey_basics::ObservedAs;

use super::Env;
use crate::operation::Claim;
use crate::record::journal::{Journal, ObservedRun, RUNS_MAX};
use crate::record::{Fence, Record};

/// A new or changed forecast of what enforcing would have answered to a request. A gateway's late
/// report can change the forecasts of other requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct News {
    /// What enforce mode would have answered, given all requests that gateways have reported so
    /// far.
    pub forecast: Forecast,
    /// The previous forecast of what enforce mode would have answered to the same request.
    pub replaces: Option<Forecast>,
}

/// Adds the observe-mode request `run` to `record`. Returns the forecasts that are new or have
/// changed. A repeated report changes nothing.
pub fn note(record: &mut Option<Record>, run: ObservedRun, env: &Env) -> Vec<News> {
    if let Some(stored) = record
        && let Some(journal) = &stored.journal
        && journal.runs.iter().any(|known| known.claim.execution == run.claim.execution)
    {
        return Vec::new();
    }

    let stored_fence = record.as_ref().map_or(Fence(0), |stored| stored.fence);
    let stored_revision = record.as_ref().map_or(0, |stored| stored.revision);

    // Replay the journal without and with the new request, to see which forecasts change.
    let mut journal = journal_for(record.take(), &run.claim, env);
    let before = forecast::replay(&journal, env).forecasts;
    let index = journal.runs.partition_point(|earlier| earlier.began_at <= run.began_at);
    journal.runs.insert(index, run);
    let after = forecast::replay(&journal, env);

    if let Some(mut noted) = after.record {
        // The record was rebuilt from the journal, which can give it a lower revision or fencing
        // token than before. Neither may fall.
        noted.revision = noted.revision.max(stored_revision).saturating_add(1);
        if noted.is_observed() && !noted.is_order() {
            noted.fence = noted.fence.max(stored_fence);
        }
        if !noted.is_order() {
            // The client's key decrypts the outcome. If the record has erased the key, erase it
            // from the list of observe-mode requests too.
            set_key(&mut journal, &noted.subject.key);
        }
        noted.journal = Some(Box::new(journal));
        *record = Some(noted);
    }

    changed_forecasts(&before, after.forecasts)
}

fn changed_forecasts(before: &[Forecast], after: Vec<Forecast>) -> Vec<News> {
    let mut news = Vec::new();
    for forecast in after {
        if before.contains(&forecast) {
            continue;
        }
        let replaces =
            before.iter().find(|earlier| earlier.execution == forecast.execution).cloned();
        news.push(News { forecast, replaces });
    }
    news
}

/// The list of observe-mode requests in `record`, with room for the request of `claim`. A full list
/// moves its oldest request into `base`, the record from before the listed requests.
fn journal_for(mut record: Option<Record>, claim: &Claim, env: &Env) -> Journal {
    // If the rule's `outcomes` setting has changed, restart the list of observe-mode requests from
    // this record.
    let stored = record.as_mut().and_then(|record| record.journal.take());
    let has_same_outcomes = |run: &ObservedRun| run.claim.terms.outcomes == claim.terms.outcomes;
    let mut journal = match stored {
        Some(journal) if journal.runs.iter().all(has_same_outcomes) => *journal,
        Some(_) | None => Journal { base: record, runs: Vec::new() },
    };

    if journal.runs.len() >= RUNS_MAX {
        let oldest = journal.runs.remove(0);
        journal.base = attempt::add(journal.base, &oldest, env);
    }
    if !claim.subject.is_order() {
        set_key(&mut journal, &claim.subject.key);
    }
    journal
}

/// Sets the client's idempotency key in all listed requests. An empty `key` erases it.
fn set_key(journal: &mut Journal, key: &str) {
    for run in &mut journal.runs {
        key.clone_into(&mut run.claim.subject.key);
    }
}
