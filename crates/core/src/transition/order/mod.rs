//! Everything that can happen to an [order](crate::record::order), which a rule with `once_per`
//! lets be paid only once.
//!
//! An order has one record, called a *try*, for each key that has tried to pay it. Each event
//! belongs to one try, and the transitions for keys decide it there. This module adds one rule: **a
//! try begins an attempt only while every other try [is not running and surely has not
//! paid](Record::frees_order).**
//!
//! | file | decides |
//! |---|---|
//! | `claim` | Which try a request belongs to, and what it gets if another try has the order. |
//! | `tries` | Which try is the current one, and how long earlier tries stay. |
//! | `reopen` | Whether the failure of a pending payment frees the order. |
//! | `stuck` | When an order needs a person although its try does not. |
//! | [`names`] | Whether a key belongs to the order that its request names. |

mod claim;
pub mod names;
mod reopen;
mod stuck;
mod tries;

use super::duplicates::Finding;
use super::{Env, Step, apply_to_key, verdict};
use crate::key::identity::Identity;
use crate::operation::{Event, FilterEvent, OperatorEvent, OperatorReply, Reply, Verdict};
use crate::record::counter::{Counter, Counts};
use crate::record::key_standing::{KeyStanding, Standing};
use crate::record::{Record, State};
#[cfg(test)]
pub(super) use claim::pause;
pub(super) use claim::{is_own, with_upstream_key_of};
use tries::Tries;
pub(crate) use tries::rearrange;

/// The result of an operation on an order: the reply, whether the order has changed, and what to
/// count.
struct Decided {
    reply: Reply,
    changed: bool,
    counts: Counts,
}

impl Decided {
    fn unchanged(reply: Reply) -> Self {
        Self { reply, changed: false, counts: Counts::default() }
    }

    /// The request does not run, and the order stays as it is.
    fn not_claimed(verdict: Verdict) -> Self {
        Self::unchanged(Reply::NotClaimed(verdict))
    }
}

/// Applies `event` to the `order`, which is `None` if it does not exist.
pub(super) fn apply(order: Option<Record>, event: &Event, env: &Env) -> Step {
    let was_paid_twice = is_paid_twice(order.as_ref(), env);

    let mut tries = Tries::unpack(order);
    let Decided { reply, changed, mut counts } = match event {
        Event::Filter { event: FilterEvent::Claim(claim), .. } => {
            claim::claim(&mut tries, claim, env)
        }
        Event::Filter { event: report, .. } => apply_report(&mut tries, report, event, env),
        Event::Operator { event: decision, .. } => apply_decision(&mut tries, decision, event, env),
    };
    if changed {
        // Choose which try stands for the order now, and drop expired tries.
        tries.settle(&mut counts, env);
    }
    let record = tries.pack();

    // Count a double payment once, when it first shows, unless the key's transition has counted it.
    if !was_paid_twice && counts.suspected_duplicates == 0 && is_paid_twice(record.as_ref(), env) {
        counts.add(Counter::SuspectedDuplicates, 1);
    }
    Step { record, changed, reply, counts }
}

fn is_paid_twice(order: Option<&Record>, env: &Env) -> bool {
    order.is_some_and(|order| Finding::of_order(order, env.now).is_some())
}

/// Applies a gateway's renewal, outcome or failure to its key's record within the order. An unknown
/// execution gets a new record: the store has lost the old one, and the execution's success must
/// still count.
fn apply_report(tries: &mut Tries, report: &FilterEvent, event: &Event, env: &Env) -> Decided {
    let index = tries.index_of(report.execution());
    if let Some(reopened) = tries.get(index).filter(|tried| tried.is_reopened()) {
        // The payment has failed after all. A late copy of its success report must not mark the
        // order as paid again.
        return Decided::unchanged(Reply::Fenced(verdict(reopened, env)));
    }

    tries.change(index, |tried| {
        let mut step = stuck::as_own_key_sees_it(tried, |own| apply_to_key(own, event, env));
        // Operators find a stuck order by the client's key. Storing the result erased that key, so
        // restore it.
        if let Some(tried) = &mut step.record
            && step.changed
            && stuck::has_unclear_result(tried)
        {
            tried.subject.key.clone_from(&report.subject().key);
        }
        step
    })
}

/// Applies an operator's decision or the service's answer. A reopen and a "done" name their try.
/// All others concern the *current* try, which stands for the order in the store.
fn apply_decision(
    tries: &mut Tries,
    decision: &OperatorEvent,
    event: &Event,
    env: &Env,
) -> Decided {
    let index = match decision {
        OperatorEvent::Reopen { upstream_key, fence } => {
            return reopen::reopen(tries, upstream_key, *fence, env);
        }
        OperatorEvent::NoteDone { execution, .. } => tries.index_of(*execution),
        OperatorEvent::Release { .. }
        | OperatorEvent::Resolve { .. }
        | OperatorEvent::Forget
        | OperatorEvent::ForgetError { .. }
        | OperatorEvent::Keep { .. }
        | OperatorEvent::Close
        | OperatorEvent::StopAsking => tries.current(),
    };

    let is_answer = matches!(decision, OperatorEvent::NoteDone { .. });
    // The payment has failed after all, so the service's late "done" must not mark it as paid
    // again.
    if is_answer && tries.get(index).is_some_and(Record::is_reopened) {
        return Decided::unchanged(Reply::Operator(OperatorReply::NotedDone));
    }

    let decided = tries.change(index, |tried| apply_decision_to_try(tried, event, env));

    // Deleting the current key deletes the whole order.
    if *decision == OperatorEvent::Forget && decided.changed {
        *tries = Tries::unpack(None);
    }
    decided
}

fn apply_decision_to_try(tried: Option<Record>, event: &Event, env: &Env) -> Step {
    let revision_before = tried.as_ref().map(|tried| tried.revision);
    let mut step = apply_to_key(tried, event, env);
    if let Some(tried) = &mut step.record
        && revision_before != Some(tried.revision)
    {
        // While an order is held only to block its other keys, this key's retries still see
        // `own_state`. The decision applies to them too, so drop that state.
        tried.order_fields().own_state = None;
    }
    step
}

/// Whether the request with `key` has taken effect, and its status. `None` if that key has not
/// tried to pay `order`.
#[must_use]
pub fn standing_of_key(order: &Record, key: Identity) -> Option<KeyStanding> {
    order.tries().rfind(|tried| tried.try_key() == Some(key)).map(stuck::own_standing)
}

/// The payment state of the client's own key, which the client of `event` gets together with
/// `verdict`.
///
/// `None` if that key has had no effect and is blocked by another key of the order. The client
/// would mistake the other key's state for its own.
pub(super) fn standing_for(
    order: &Record,
    event: &FilterEvent,
    verdict: &Verdict,
) -> Option<KeyStanding> {
    let own = match event {
        FilterEvent::Claim(claim) => order.tries().rfind(|tried| claim::is_own(tried, claim)),
        FilterEvent::Renew(_)
        | FilterEvent::Complete { .. }
        | FilterEvent::Fail(_)
        | FilterEvent::Unstored(_) => order.tries().rfind(|tried| tried.knows(event.execution())),
    };

    let is_replay = matches!(verdict, Verdict::Completed(_) | Verdict::Observed { .. });
    let has_own_result = own.is_some_and(|own| matches!(own.own_state(), State::Completed { .. }));
    // The client gets the replay of another key's payment, so it also gets that key's state.
    if is_replay && !has_own_result {
        return order.paid_try().or(own).map(stuck::own_standing);
    }

    // Do not tell the client "waits for retry" while another key blocks the order.
    let own = own?;
    if own.try_standing() == Standing::WaitsForRetry && !order.tries().all(Record::frees_order) {
        return None;
    }
    Some(stuck::own_standing(own))
}
