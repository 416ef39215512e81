//! Finds out which changes of a settlement need a second operator, and which proposals they meet.
//!
//! Under `second_person`, a line only proposes its change, unless another operator has proposed the
//! same one. The preview says which, and `keys::operations` decides it when the settlement runs. A
//! line is skipped if its key's proposal has changed in between.

use latchkey_api::audit::Action;
use latchkey_api::keys::operations::Proposal;

use super::Plan;
use super::ruling::Ruling;
use crate::Admin;
use crate::auth::Actor;
use crate::http::problem::ApiResult;
use crate::keys::operations::proposal;

/// How many proposals are read at once. Claims get their turn in between.
const KEYS_AT_ONCE: usize = 200;

/// What a line does to a key that needs two operators.
pub(crate) struct Approval {
    pub(super) effect: Effect,
    /// The id of the proposal that waits for the key. Empty if none does.
    pub(crate) waiting_id: String,
}

pub(super) enum Effect {
    /// The line proposes its change, or repeats the operator's own proposal.
    Proposes,
    /// It proposes its change in place of a different one.
    Replaces { author: String },
    /// It makes the change that another operator has proposed.
    Approves { author: String },
}

/// Gives each change under `second_person` its [`Approval`], as it is for `actor` now.
pub(crate) async fn note_approvals(admin: &Admin, actor: &Actor, plan: &mut Plan) -> ApiResult<()> {
    let mut changes = Vec::new();
    for ruling in &mut plan.rulings {
        if let Some(index) = ruling.changed_key()
            && plan.keys[index].record.terms.second_person
        {
            changes.push((ruling, &plan.keys[index]));
        }
    }

    for chunk in changes.chunks_mut(KEYS_AT_ONCE) {
        let mut keys = Vec::new();
        for (_, key) in chunk.iter() {
            keys.push((key.identity, &key.record));
        }
        let mut proposals = proposal::read_all(admin, &keys).await?;

        for (ruling, key) in chunk {
            let waiting = proposals.remove(&key.identity).flatten();
            let waiting_id = waiting.as_ref().map(|first| first.id.clone()).unwrap_or_default();
            ruling.approval = Some(Approval { effect: effect(ruling, actor, waiting), waiting_id });
        }
    }
    Ok(())
}

/// What `ruling` does to a key with this `waiting` proposal.
fn effect(ruling: &Ruling, actor: &Actor, waiting: Option<Proposal>) -> Effect {
    let Some(first) = waiting else { return Effect::Proposes };

    let paid = ruling.paid.as_ref();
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
        Effect::Replaces { author: first.actor }
    } else if proposal::is_same_author(&first, &own) {
        Effect::Proposes
    } else {
        Effect::Approves { author: first.actor }
    }
}

impl Approval {
    /// Whether the key stays as it is for now.
    pub(super) const fn is_proposal(&self) -> bool {
        !matches!(self.effect, Effect::Approves { .. })
    }

    /// The sentence in the line's row.
    pub(super) fn sentence(&self) -> String {
        match &self.effect {
            Effect::Proposes => "A second operator must approve.".to_owned(),
            Effect::Replaces { author } => {
                format!(
                    "Replaces a different proposal of {author}. A second operator must approve."
                )
            }
            Effect::Approves { author } => format!("Approves the proposal of {author}."),
        }
    }
}
