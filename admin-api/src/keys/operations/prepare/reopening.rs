//! Prepares the reopening of an order: a service or an operator reports that a pending payment has
//! failed, so that the client may pay the order again.
//!
//! A *try* is one key that was sent for the order, and the service knows it by its *upstream key*.
//! A *proposal* is a change that waits for a second operator, which rules with `second_person`
//! need.

use latchkey_api::audit::{Action, AuditedKey};
use latchkey_api::keys::operations::{Proposal, SeenKey};
use latchkey_core::operation::OperatorEvent;
use latchkey_core::record::{Fence, Record};

use super::reply_if_unchanged;
use crate::Admin;
use crate::http::problem::ApiResult;
use crate::keys::operations::change::{Change, Step, audited_key};
use crate::keys::operations::command::Requester;
use crate::keys::operations::proposal::{Draft, Lookup};
use crate::keys::operations::{outcome, proposal, proposal_pointers};
use crate::keys::view::View;

/// Sets the step of `change` that makes the try with `upstream_key` count as declined. `fence`
/// names the latest attempt that the caller knows of.
///
/// With `second_person`, the first caller only proposes that, and a second one approves it with the
/// same call. A service repeats its calls, so this one never replaces a different proposal.
pub(super) async fn prepare_reopening(
    admin: &Admin,
    Requester { actor, reason }: Requester<'_>,
    record: &Record,
    upstream_key: &str,
    fence: Option<Fence>,
    mut change: Change,
) -> ApiResult<Change> {
    change.key = Some(AuditedKey { upstream_key: upstream_key.to_owned(), ..audited_key(record) });
    // The caller names a try, and has seen no version of the order. So use the current one.
    change.seen = SeenKey { fence: record.fence.0, revision: record.revision };
    let event =
        change.if_as_seen(OperatorEvent::Reopen { upstream_key: upstream_key.to_owned(), fence });

    if !record.terms.second_person {
        return Ok(Change { step: Step::Apply(event), ..change });
    }
    if let Some(reply) = reply_if_unchanged(admin, record, &event) {
        return Ok(Change { step: Step::Skip(Ok(reply)), ..change });
    }

    let own = Proposal {
        id: String::new(),
        actor: actor.name.clone(),
        reason: reason.to_owned(),
        action: Action::Reopen,
        seen: change.seen,
        force: false,
        status: None,
        response: None,
        despite: Vec::new(),
        is_rerun: false,
        upstream_key: Some(upstream_key.to_owned()),
    };
    let Lookup { stored_id, waiting } = proposal::find(admin, change.identity, record).await?;
    if proposal::has_changed(change.seen_proposal.as_deref(), waiting.as_ref(), &own) {
        return Ok(Change { step: Step::ProposalChanged(waiting.map(Box::new)), ..change });
    }
    change.needs_pointer = proposal_pointers::needs_pointer(View::now(admin), record);

    let (proposal, detail) = match waiting {
        None => (own, outcome::PROPOSED),
        Some(first) if !proposal::is_same_change(&first, &own) => {
            let detail = format!(
                "A different proposal of {} waits for this order. Nothing was changed. Repeat the \
                 call when that proposal has ended.",
                first.actor
            );
            return Ok(Change { step: Step::Doubted { doubts: Vec::new(), detail }, ..change });
        }
        Some(first) if proposal::is_same_author(&first, &own) => (first, outcome::REPEATED),
        Some(first) => {
            // Mark the proposal in the store, so that its author cannot withdraw it now.
            let still_waits = proposal::begin_approval(admin, change.identity, &first).await?;
            if still_waits {
                change.proposed_by = Some(first.actor);
                return Ok(Change { step: Step::Apply(event), ..change });
            }

            let waiting = proposal::read(admin, change.identity, record).await?;
            return Ok(Change { step: Step::ProposalChanged(waiting.map(Box::new)), ..change });
        }
    };
    let draft = Draft { proposal, replaces: stored_id, detail };
    Ok(Change { step: Step::Propose(Box::new(draft)), ..change })
}
