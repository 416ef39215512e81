//! Ends a proposal (a change that waits for a second operator's approval) without changing its key:
//! its author withdraws it, or another operator declines it.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use latchkey_api::audit::{Action, AuditEntry};
use latchkey_api::keys::operations::{EndProposal, Proposal};
use latchkey_api::problem::Code;

use super::proposal::{self, Removal};
use crate::audit::audited::audited_as;
use crate::auth::extract::Operator;
use crate::auth::{Actor, names};
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::names::identity;
use crate::keys::record::visible_record;
use crate::{Admin, audit};

/// Withdraw your proposal
///
/// The key stays as it is.
#[utoipa::path(
    post, path = "/keys/{identity}/proposal/withdraw", operation_id = "withdraw_proposal",
    tag = "operations", request_body = EndProposal,
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses((status = 200, body = Proposal), ApiError),
)]
pub(crate) async fn withdraw(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(identity_hex): Path<String>,
    Body(request, _memory_permit): Body<EndProposal>,
) -> ApiResult<Json<Proposal>> {
    end(&admin, &actor, &identity_hex, Action::WithdrawProposal, &request).await.map(Json)
}

/// Decline another operator's proposal
///
/// The key stays as it is.
#[utoipa::path(
    post, path = "/keys/{identity}/proposal/decline", operation_id = "decline_proposal",
    tag = "operations", request_body = EndProposal,
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses((status = 200, body = Proposal), ApiError),
)]
pub(crate) async fn decline(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(identity_hex): Path<String>,
    Body(request, _memory_permit): Body<EndProposal>,
) -> ApiResult<Json<Proposal>> {
    end(&admin, &actor, &identity_hex, Action::DeclineProposal, &request).await.map(Json)
}

/// Removes the key's proposal between two entries of the audit log, and returns it. `action` is to
/// withdraw, which only the author may do, or to decline, which only others may.
async fn end(
    admin: &Admin,
    actor: &Actor,
    identity_hex: &str,
    action: Action,
    request: &EndProposal,
) -> ApiResult<Proposal> {
    let identity = identity(identity_hex)?;
    let reason = audit::reason(&request.reason)?;

    let record = visible_record(admin, actor, identity).await?;
    let namespace = &record.subject.namespace;
    if !actor.changes().has(namespace) {
        let why = format!("You can read the namespace {namespace:?}, but not end its proposals.");
        return Err(ApiError::new(Code::Forbidden, why));
    }

    let waiting = proposal::read(admin, identity, &record).await?;
    let waiting = waiting.filter(|waiting| waiting.id == request.proposal).ok_or_else(gone)?;

    let is_own = names::is_same_person(&waiting.actor, &actor.name);
    if is_own != (action == Action::WithdrawProposal) {
        let why = if is_own {
            "This is your own proposal. Withdraw it instead."
        } else {
            "Only its author can withdraw a proposal. Decline it instead."
        };
        return Err(ApiError::unprocessable(why));
    }

    let entry = AuditEntry {
        reason: reason.to_owned(),
        subject: Some(identity.to_hex()),
        label: Some(record.subject.label.clone()).filter(|label| !label.is_empty()),
        key: Some(super::change::audited_key(&record)),
        seen: Some(waiting.seen),
        proposed_by: (!is_own).then(|| waiting.actor.clone()),
        namespaces: vec![namespace.clone()],
        ..audit::entry(&admin.driver, actor, action)
    };
    let removing = async {
        match proposal::remove(admin, identity, &waiting).await? {
            Removal::Removed => Ok(()),
            Removal::Gone => Err(gone()),
            Removal::BeingApproved => {
                let why = "Too late: another operator has just approved this proposal. Check the \
                           key. If the proposal still waits in a minute, try again.";
                Err(ApiError::new(Code::NotFound, why))
            }
        }
    };
    audited_as(admin, entry, removing).await?;
    // A proposal can have a response for the key's retries. Leave it out: not every operator may
    // read responses, and nobody needs this one any more.
    Ok(Proposal { response: None, ..waiting })
}

fn gone() -> ApiError {
    let why = "This proposal no longer waits: it was approved, has ended, or was replaced. Check \
               the key.";
    ApiError::new(Code::NotFound, why)
}
