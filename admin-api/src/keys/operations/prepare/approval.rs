//! Under `second_person`, turns a decision into a proposal, or into the approval of the proposal
//! that waits for the key.
//!
//! A rule with `second_person` needs two operators for a change: the first one's is only stored as
//! a proposal, and the second one approves it by making the same change. A *rerun* deletes a key
//! that replays a stored error, so that its retry runs.
//!
//! A *doubt* is a fact that speaks against a change, such as another key that has paid the same
//! order. A service can be the first operator too, if the server has asked it about the key.

use latchkey_api::audit::Action;
use latchkey_api::keys::doubts;
use latchkey_api::keys::operations::Proposal;
use latchkey_core::operation::{OperatorEvent, Reply};
use latchkey_core::record::State;

use super::decision::PendingDecision;
use crate::auth::names;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::doubts::against_rerun;
use crate::keys::operations::change::Step;
use crate::keys::operations::grounds::Grounds;
use crate::keys::operations::proposal::{Draft, Lookup};
use crate::keys::operations::{outcome, proposal, proposal_pointers, supplied};
use crate::keys::view::View;

impl PendingDecision<'_> {
    /// Returns the step for the store: the change itself if it approves another operator's
    /// proposal, and otherwise a proposal.
    ///
    /// `unchanged` is the key's reply if the decision would change nothing, such as "already
    /// released". That reply is then the result, and nothing is proposed.
    pub(super) async fn propose_or_approve(&mut self, unchanged: Option<Reply>) -> ApiResult<Step> {
        let lookup = proposal::find(self.admin, self.change.identity, self.record).await?;
        if let Some(first) = &lookup.waiting {
            self.refuse_service_after_person(first)?;
        }

        // An operator approves a rerun by deleting the key, so that delete needs a rerun's checks.
        let mut is_rerun = matches!(self.grounds, Grounds::StoredError { .. });
        let is_plain_delete = self.change.action == Action::Forget && !is_rerun;
        let is_rerun_proposed = lookup.waiting.as_ref().is_some_and(|first| first.is_rerun);
        if is_rerun_proposed && is_plain_delete && unchanged.is_none() {
            if let Some(objection) = self.turn_into_rerun().await {
                return Ok(objection);
            }
            is_rerun = true;
        }

        // Lists read only stuck and running keys. They find a proposal for any other key through
        // its *pointer*, an entry in an index.
        self.change.needs_pointer =
            proposal_pointers::needs_pointer(View::now(self.admin), self.record);
        if let Some(reply) = unchanged {
            return Ok(Step::Skip(Ok(reply)));
        }

        let own = self.to_proposal(is_rerun);
        self.compare_with_waiting(own, lookup).await
    }

    /// A service neither approves nor replaces what a person has proposed. A lookup does neither to
    /// any proposal.
    fn refuse_service_after_person(&self, first: &Proposal) -> ApiResult<()> {
        let is_lookup = matches!(self.grounds, Grounds::Lookup(_));
        if is_lookup || (self.is_by_service() && !names::is_service(&first.actor)) {
            let why = format!("A proposal of {} already waits for this key.", first.actor);
            return Err(ApiError::unprocessable(why));
        }
        Ok(())
    }

    /// Approves the waiting proposal if it is the same change as `own`, by another author.
    /// Otherwise returns the proposal to store.
    async fn compare_with_waiting(&mut self, own: Proposal, lookup: Lookup) -> ApiResult<Step> {
        let Lookup { stored_id, waiting } = lookup;
        if proposal::has_changed(self.change.seen_proposal.as_deref(), waiting.as_ref(), &own) {
            return Ok(Step::ProposalChanged(waiting.map(Box::new)));
        }

        let (proposal, detail) = match waiting {
            None => (own, outcome::PROPOSED),
            Some(first) if !proposal::is_same_change(&first, &own) => (own, outcome::REPLACED),
            Some(first) if proposal::is_same_author(&first, &own) => (first, outcome::REPEATED),
            Some(first) => {
                // Mark the proposal in the store, so that its author cannot withdraw it now.
                let still_waits =
                    proposal::begin_approval(self.admin, self.change.identity, &first).await?;
                if still_waits {
                    self.change.proposed_by = Some(first.actor);
                    return Ok(Step::Apply(self.guarded_event()));
                }

                let waiting = proposal::read(self.admin, self.change.identity, self.record).await?;
                return Ok(Step::ProposalChanged(waiting.map(Box::new)));
            }
        };
        Ok(Step::Propose(Box::new(Draft { proposal, replaces: stored_id, detail })))
    }

    /// Gives a plain delete the checks and the event of the rerun that it approves. Returns the
    /// objection if a doubt forbids that rerun.
    ///
    /// Anna proposes a rerun on Friday, and the client pays with a new key on Saturday. Ben's
    /// approval on Monday is a plain delete, which would not look at that key.
    async fn turn_into_rerun(&mut self) -> Option<Step> {
        let namespaces = self.by.actor.sees();
        let doubts =
            against_rerun(self.admin, &namespaces, self.change.identity, self.record).await;
        let weighed = self.grounds.weigh(doubts, self.change.force);
        if !weighed.standing.is_empty() {
            return Some(self.objection(weighed));
        }

        for doubt in weighed.overridden {
            if !self.change.despite.contains(&doubt) {
                self.change.despite.push(doubt);
            }
        }

        // Under `once_per`, one record has all keys ("tries") of an order. Anna has proposed to
        // delete one try, and a plain delete would take the whole order.
        if self.record.is_order()
            && let State::Completed { outcome, .. } = &self.record.state
        {
            // A stored redirect is deleted only if the event has the digest of its `Location`.
            let location = outcome.location.as_deref().copied();
            self.event = OperatorEvent::ForgetError { location };
        }
        None
    }

    fn to_proposal(&self, is_rerun: bool) -> Proposal {
        Proposal {
            id: String::new(),
            actor: self.by.actor.name.clone(),
            reason: self.by.reason.to_owned(),
            action: self.change.action,
            seen: self.change.seen,
            force: self.change.force,
            status: self.change.status,
            response: self.what.outcome().and_then(supplied::as_supplied),
            despite: doubts::kinds(&self.change.despite),
            is_rerun,
            upstream_key: None,
        }
    }
}
