//! Under `one_at_a_time`, the requests of one login session run one after the other.
//!
//! The record is in progress while the service may work. Each request starts it anew as a first
//! attempt, so no budget, pause or limit applies. If nobody sees the end of a request, the session
//! stays taken until a late answer comes, or for five minutes. So it never needs an operator.
//!
//! | file | decides |
//! |---|---|
//! | `claim` | Whether a request runs, waits, gets a double click's response, or is refused. |
//! | `report` | What the end of a request does to its session. |
//! | `earlier` | What a session remembers of its earlier requests. |
//! | `unknown` | Which requests go into the list of duplicates. |

mod claim;
mod deprecated;
pub(super) mod earlier;
mod report;
mod unknown;

pub use deprecated::{Repeat, repeats};
pub use unknown::Entry;

use super::{Env, Step};
use crate::http::classify::Meaning;
use crate::operation::{Event, FilterEvent};
use crate::record::attempts::Fate;
use crate::record::session::Ended;
use crate::record::{ExecutionId, FinalKind, Record, State};

/// Classifies the service's response under a `one_at_a_time` rule. If the service has finished the
/// request, even an error response is stored, to be replayed after a double click.
#[must_use]
pub fn meaning(for_key: Meaning, status: Option<u16>) -> Meaning {
    match for_key {
        Meaning::Failed(kind) if status.is_some() => match Fate::of_failure(kind, status) {
            // A status such as 504 may come from a proxy while the service still works.
            Fate::MayRun => for_key,
            Fate::NoEffect => Meaning::Final(FinalKind::Refused),
            Fate::Declined | Fate::Partial | Fate::Unknown | Fate::Succeeded => {
                Meaning::Final(FinalKind::Unclear)
            }
        },
        Meaning::Failed(_) | Meaning::Final(_) => for_key,
    }
}

pub(super) fn apply(record: Option<Record>, event: &Event, env: &Env) -> Step {
    let Event::Filter { event, .. } = event else { return decide(record, event, env) };
    match event {
        FilterEvent::Claim(claim) => claim::claim(record, claim, env),
        FilterEvent::Renew(ticket) => super::report::renew(record, ticket, env),
        FilterEvent::Complete { ticket, outcome } => report::complete(record, ticket, outcome, env),
        FilterEvent::Fail(fail) => report::fail(record, fail, env),
    }
}

/// An operator's decision does not end the service's work, so the session still awaits that
/// request's answer.
fn decide(record: Option<Record>, event: &Event, env: &Env) -> Step {
    let running = record.as_ref().filter(|record| is_running(record, record.execution));
    let unseen = running.map(|record| Ended::unseen(record, env.now));

    let mut step = super::apply_to_key(record, event, env);

    if let Some(record) = &mut step.record
        && let Some(unseen) = unseen
        && !is_running(record, unseen.execution)
    {
        let ended = &mut record.trail.get_or_insert_default().ended;
        ended.retain(|earlier| earlier.fence != unseen.fence);
        ended.push(unseen);
    }
    step
}

fn is_running(record: &Record, execution: ExecutionId) -> bool {
    record.execution == execution && matches!(record.state, State::InProgress { .. })
}
