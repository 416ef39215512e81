//! The admin API's handlers with which operators list and end tokens and browsers' sessions. No
//! request creates a token.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use latchkey_api::access::{EndAccess, SessionInfo, SessionList, TokenInfo, TokenList};
use latchkey_api::audit::Action;
use latchkey_core::hex;
use latchkey_state::Name;

use crate::Admin;
use crate::audit::audited::{About, audited};
use crate::auth::extract::{Operator, OperatorRole};
use crate::auth::tokens;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};

/// Operators see the first bytes of a session's name in the store as its id. That name is a digest
/// of the cookie, so nobody can sign in with it.
const ID_BYTES: usize = 6;

/// List tokens, without their secrets
///
/// You need the role `operator` in all namespaces. You create tokens on the command line.
#[utoipa::path(
    get, path = "/tokens", tag = "access",
    responses((status = 200, body = TokenList), ApiError),
)]
pub(crate) async fn tokens(
    State(admin): State<Arc<Admin>>,
    OperatorRole(actor): OperatorRole,
) -> ApiResult<Json<TokenList>> {
    actor.check_everywhere()?;
    let signer = admin.settings.secrets.signer().await;
    let stored = tokens::all(&admin.driver, &signer).await?;
    let now = admin.driver.moment().now;
    let tokens = stored.into_iter().map(|token| token.listed(&signer, now)).collect();
    Ok(Json(TokenList { tokens }))
}

/// Revoke a token
///
/// All servers reject it and its sessions within two seconds. Its settlements stop, and its proposals and
/// links to reports end.
#[utoipa::path(
    post, path = "/tokens/{id}/revoke", tag = "access", request_body = EndAccess,
    params(("id" = String, Path)), responses((status = 200, body = TokenInfo), ApiError),
)]
pub(crate) async fn revoke_token(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(id): Path<String>,
    Body(EndAccess { reason }, _memory_permit): Body<EndAccess>,
) -> ApiResult<Json<TokenInfo>> {
    actor.check_everywhere()?;
    let token = tokens::infos(&admin.driver).await?.into_iter().find(|token| token.id == id);
    let token = token.ok_or_else(|| ApiError::not_found("token"))?;

    let about =
        About { action: Action::RevokeToken, subject: id.clone(), label: token.name.clone() };
    audited(&admin, &actor, &reason, about, tokens::remove(&admin.driver, &id)).await?;
    admin.access.refresh_tokens(&admin.driver).await;
    Ok(Json(token))
}

/// List the browsers that are signed in
///
/// You need the role `operator` in all namespaces.
#[utoipa::path(
    get, path = "/sessions", tag = "access",
    responses((status = 200, body = SessionList), ApiError),
)]
pub(crate) async fn list_sessions(
    State(admin): State<Arc<Admin>>,
    OperatorRole(actor): OperatorRole,
) -> ApiResult<Json<SessionList>> {
    actor.check_everywhere()?;
    let mut sessions: Vec<_> =
        sessions(&admin).await?.into_iter().map(|(_, session)| session).collect();
    sessions.sort_by_key(|session| Reverse(session.used_at_us));
    Ok(Json(SessionList { sessions }))
}

/// End a session
///
/// The user can sign in again, unless you revoke their token or take them out of their group.
#[utoipa::path(
    post, path = "/sessions/{id}/end", tag = "access", request_body = EndAccess,
    params(("id" = String, Path)), responses((status = 200, body = SessionInfo), ApiError),
)]
pub(crate) async fn end_session(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(id): Path<String>,
    Body(EndAccess { reason }, _memory_permit): Body<EndAccess>,
) -> ApiResult<Json<SessionInfo>> {
    actor.check_everywhere()?;
    let session = sessions(&admin).await?.into_iter().find(|(_, session)| session.id == id);
    let (name, session) = session.ok_or_else(|| ApiError::not_found("session"))?;
    let about = About { action: Action::EndSession, subject: id, label: session.actor.clone() };
    audited(&admin, &actor, &reason, about, admin.access.sessions.delete(&admin.driver, name))
        .await?;
    Ok(Json(session))
}

/// The open sessions whose users still have rights, each with its name in the store.
async fn sessions(Admin { access, driver, .. }: &Admin) -> ApiResult<Vec<(Name, SessionInfo)>> {
    let mut sessions = Vec::new();
    for session in access.sessions.list(driver).await? {
        let Some(actor) = access.by_proof(driver, session.proof).await? else { continue };
        let info = SessionInfo {
            id: hex::encode(&session.name.0[..ID_BYTES]),
            role: actor.role(),
            actor: actor.name,
            address: session.address,
            used_at_us: session.used_at,
        };
        sessions.push((session.name, info));
    }
    Ok(sessions)
}
