//! What a server does to the stored record of a login session under `one_at_a_time`. Such a rule
//! lets a customer's requests, which have no key, run only one after the other.
//!
//! The record is in progress while the service may work. Each request starts the record again as a
//! first attempt, so no retry budget, pause or attempt limit applies.
//!
//! A request has an *unseen end* if the service may still work on it: no response came, or one such
//! as a proxy's 504. The session then stays locked until a late answer comes, or for five minutes.
//! So it never needs an operator. The record lists such requests in `trail.ended`, by their fencing
//! token (`fence`), a number that rises with each request.
//!
//! | file | decides |
//! |---|---|
//! | `claim` | Whether a request runs, waits, gets a double click's response, or is refused. |
//! | `report` | What the end of a request does to its session. |
//! | `earlier` | What a session remembers of its earlier requests. |
//! | `unknown` | Which requests go into the list of duplicates. |

mod claim;
pub(super) mod earlier;
mod report;
mod unknown;

pub use unknown::Entry;

use super::{Env, Step};
use crate::http::classify::Meaning;
use crate::operation::{Event, FilterEvent};
use crate::record::attempts::Fate;
use crate::record::session::Ended;
use crate::record::{ExecutionId, FinalKind, Record, State};

/// Classifies the service's response under a `one_at_a_time` rule. If the service has finished the
/// request, even an error response is stored, to be replayed after a double click.
///
/// `under_key_rule` is what the response would mean under a rule with keys. There, `Failed` means
/// that no response is stored.
#[must_use]
pub fn meaning(under_key_rule: Meaning, status: Option<u16>) -> Meaning {
    match under_key_rule {
        Meaning::Failed(kind) if status.is_some() => match Fate::of_failure(kind, status) {
            // A status such as 504 may come from a proxy while the service still works.
            Fate::MayRun => under_key_rule,
            Fate::NoEffect => Meaning::Final(FinalKind::Refused),
            // `of_failure` never returns `Declined` or `Succeeded`. With the other two, the request
            // has ended, and may have had an effect.
            Fate::Declined | Fate::Partial | Fate::Unknown | Fate::Succeeded => {
                Meaning::Final(FinalKind::Unclear)
            }
        },
        Meaning::Failed(_) | Meaning::Final(_) => under_key_rule,
    }
}

/// Applies a gateway's or an operator's `event` to a session's `record`, which is `None` if it does
/// not exist.
pub(super) fn apply(record: Option<Record>, event: &Event, env: &Env) -> Step {
    let Event::Filter { event, .. } = event else { return decide(record, event, env) };
    match event {
        FilterEvent::Claim(claim) => claim::claim(record, claim, env),
        FilterEvent::Renew(ticket) => super::report::renew(record, ticket, env),
        FilterEvent::Complete { ticket, outcome } => report::complete(record, ticket, outcome, env),
        FilterEvent::Fail(fail) => report::fail(record, fail, env),
        FilterEvent::Unstored(response) => report::unstored(record, response, env),
    }
}

/// Applies an operator's decision, such as a release, as for a key.
///
/// The decision may end the running request in the record, but the service can still be working on
/// it. So the request is listed as an unseen end, which lets the session accept its late answer.
fn decide(record: Option<Record>, event: &Event, env: &Env) -> Step {
    // The record, if its latest request is still in progress before the decision.
    let running = record.as_ref().filter(|record| is_running(record, record.execution));
    let unseen = running.map(|record| Ended::unseen(record, env.now));

    let mut step = super::apply_to_key(record, event, env);

    if let Some(record) = &mut step.record
        && let Some(unseen) = unseen
        && !is_running(record, unseen.execution)
    {
        let ended = &mut record.trail.get_or_insert_default().ended;
        // Replace the request's entry, if it has one.
        ended.retain(|earlier| earlier.fence != unseen.fence);
        ended.push(unseen);
    }
    step
}

/// Whether the record is in progress for `execution`, which is a gateway's work on one request.
fn is_running(record: &Record, execution: ExecutionId) -> bool {
    record.execution == execution && matches!(record.state, State::InProgress { .. })
}
