//! Finds out which changes of a settlement need a second operator, and which proposals they meet.
//!
//! Under `second_person`, a line only proposes its change, unless another operator has proposed the
//! same one. The preview says which, and `keys::operations` decides it when the settlement runs. A
//! line is skipped if its key's proposal has changed in between.

use latchkey_api::audit::Action;
use latchkey_api::keys::operations::Proposal;
use latchkey_settlements::{Approval, ApprovalEffect, Paid, Plan};

use crate::Admin;
use crate::auth::Actor;
use crate::http::problem::ApiResult;
use crate::keys::operations::proposal;

/// How many proposals are read at once. Claims get their turn in between.
const KEYS_AT_ONCE: usize = 200;

/// Gives each change under `second_person` its [`Approval`], as it is for `actor` now.
pub(super) async fn note_approvals(admin: &Admin, actor: &Actor, plan: &mut Plan) -> ApiResult<()> {
    let mut candidates = plan.candidates();
    candidates.retain(|candidate| plan.key(*candidate).record.terms.second_person);

    for chunk in candidates.chunks(KEYS_AT_ONCE) {
        let mut proposals = proposal::read_all(admin, &plan.records(chunk)).await?;

        for &candidate in chunk {
            let waiting = proposals.remove(&plan.key(candidate).identity).flatten();
            let waiting_id = waiting.as_ref().map(|first| first.id.clone()).unwrap_or_default();
            let effect = effect(plan.paid(candidate), actor, waiting);
            plan.set_approval(candidate, Approval { effect, waiting_id });
        }
    }
    Ok(())
}

/// What a change does to a key with this `waiting` proposal. Without `paid`, it is a release.
fn effect(paid: Option<&Paid>, actor: &Actor, waiting: Option<Proposal>) -> ApprovalEffect {
    let Some(first) = waiting else { return ApprovalEffect::Proposes };

    let own = Proposal {
        actor: actor.name.clone(),
        action: if paid.is_some() { Action::Resolve } else { Action::Release },
        status: paid.map(|paid| paid.status),
        response: paid.and_then(|paid| paid.response.clone()),
        // A file overrides nothing.
        force: false,
        despite: Vec::new(),
        ..first.clone()
    };

    if !proposal::is_same_change(&first, &own) {
        ApprovalEffect::Replaces { author: first.actor }
    } else if proposal::is_same_author(&first, &own) {
        ApprovalEffect::Proposes
    } else {
        ApprovalEffect::Approves { author: first.actor }
    }
}
