//! Checks an operator's decision about a key before the store gets it: a release (let a retry run),
//! a resolution (record a result) or a delete.
//!
//! A *doubt* is a fact that speaks against the decision. Many come from *other keys*: those with
//! the same label (a business reference, such as an order number), which may have made the same
//! payment. An *answer* is a decision by the upstream service, which the server has asked whether
//! the request took effect.

use latchkey_core::doubt::{Case, MatchBy, OtherKeys, is_order_taken};
use latchkey_core::operation::{Event, OperatorEvent, OperatorReply, Reply};
use latchkey_core::record::Record;

use super::reply_if_unchanged;
use crate::Admin;
use crate::http::problem::ApiResult;
use crate::keys::doubts::{Search, after_answer, of_case, other_keys};
use crate::keys::operations::change::{Change, Step};
use crate::keys::operations::command::{Requester, What};
use crate::keys::operations::grounds::{Grounds, Weighed};

/// A decision about one key, while it is being checked.
pub(super) struct PendingDecision<'a> {
    pub(super) admin: &'a Admin,
    pub(super) by: Requester<'a>,
    pub(super) record: &'a Record,
    pub(super) what: &'a What,
    /// What the decision rests on, such as one person's look at the key, or a provider's file.
    pub(super) grounds: &'a Grounds,
    /// What the store gets if the decision passes all checks.
    pub(super) event: OperatorEvent,
    pub(super) change: Change,
}

impl PendingDecision<'_> {
    /// Returns the step for the store: the event, a proposal for a second operator, or nothing and
    /// why. `others` are the other keys, if the caller has already searched for them.
    pub(super) async fn check(&mut self, others: Option<OtherKeys>) -> ApiResult<Step> {
        // A dry run on the record. It gives a reply only if the event would change nothing.
        let unchanged = reply_if_unchanged(self.admin, self.record, &self.guarded_event());

        // Stop here if the request still runs, or the key has only just changed. Both end with time
        // alone, so by the time that the store gets the event, it could make a change whose doubts
        // nobody has checked.
        if let Some(reply @ Reply::Operator(OperatorReply::Live | OperatorReply::TooSoon)) =
            unchanged
        {
            return Ok(Step::Skip(Ok(reply)));
        }

        // Doubts matter only if the change would be made. Otherwise the operator needs to hear why
        // it would not.
        if unchanged.is_none() {
            let others = match others {
                Some(others) => others,
                None => self.find_other_keys().await,
            };
            self.change.gap = others.gap;

            let weighed = self.weigh(&others);
            if !weighed.standing.is_empty() {
                return Ok(self.objection(weighed));
            }
            self.change.despite = weighed.overridden;

            if !self.is_by_service() && is_order_taken(self.record, &others) {
                note_taken_order(&mut self.event);
            }
        }

        if self.record.terms.second_person {
            return self.propose_or_approve(unchanged).await;
        }
        Ok(Step::Apply(self.guarded_event()))
    }

    /// Whether the service has decided, and not a person.
    pub(super) const fn is_by_service(&self) -> bool {
        matches!(self.grounds, Grounds::Answer)
    }

    /// The event, for the version of the key that the operator saw.
    pub(super) fn guarded_event(&self) -> Box<Event> {
        self.change.if_as_seen(self.event.clone())
    }

    /// The step that changes nothing, and shows the operator the doubts that forbid the decision.
    pub(super) fn objection(&self, weighed: Weighed) -> Step {
        let detail = self.grounds.objection(&weighed.standing);
        Step::Doubted { doubts: weighed.standing, detail }
    }

    async fn find_other_keys(&self) -> OtherKeys {
        // Other keys cannot speak against a service's "done". So search only if a second person has
        // to approve that answer, and must see them.
        let service_says_done = self.is_by_service() && self.what.outcome().is_some();
        if service_says_done && !self.record.terms.second_person {
            return OtherKeys::default();
        }

        let search = match self.grounds {
            // A stored error that is to run again has passed a stricter search already.
            Grounds::StoredError { .. } => return OtherKeys::default(),
            // The preview of a provider's file has searched the index. Only newer keys are left to
            // find, and each label's own list of keys has those.
            Grounds::File(_) => Search::LabelHistories,
            Grounds::OneKey { .. }
            | Grounds::Selection { .. }
            | Grounds::Lookup(_)
            | Grounds::Answer => Search::Whole(MatchBy::Label),
        };
        let keys = [(self.change.identity, self.record)];
        let found = other_keys(self.admin, &self.by.actor.sees(), &keys, search).await;
        found.into_iter().next().unwrap_or_default()
    }

    /// Finds the doubts, and splits them into those that are overridden and those that forbid the
    /// decision.
    fn weigh(&self, others: &OtherKeys) -> Weighed {
        let case = Case {
            record: self.record,
            decision: self.what.decision(&self.record.subject),
            evidence: self.grounds.evidence(),
            others,
        };
        if self.is_by_service() {
            return weigh_answer(self.admin, &case);
        }
        self.grounds.weigh(of_case(self.admin, &case), self.change.force)
    }
}

/// Writes into `event` that the operator decides although another key with the label has paid, or
/// may have. They have overridden that doubt, or none was raised.
///
/// A release then lets the retry run despite that key. A recorded failure is marked, so that nobody
/// takes it as proof that the order is unpaid.
fn note_taken_order(event: &mut OperatorEvent) {
    if let OperatorEvent::Release { accepts_other_keys, .. } = event {
        *accepts_other_keys = true;
    } else if let OperatorEvent::Resolve { outcome, .. } = event {
        outcome.yields_to_other_key = outcome.kind.is_failure();
    }
}

/// The doubts about a service's answer. A service cannot override a doubt, but its answer settles
/// some, such as "it may still be working". Only the rest forbid the decision.
///
/// Under `second_person`, the operator who approves the answer gets all doubts again, and can
/// approve only a proposal that names them. So the proposal lists them all as overridden.
fn weigh_answer(admin: &Admin, case: &Case<'_>) -> Weighed {
    let overridden =
        if case.record.terms.second_person { of_case(admin, case) } else { Vec::new() };
    Weighed { overridden, standing: after_answer(admin, case) }
}
