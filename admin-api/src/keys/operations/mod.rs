//! The handlers with which operators release a key (let its next retry run), resolve it (record a
//! result) or delete it.
//!
//! `prepare` checks a change, and `run` makes it between two entries of the audit log. Settlements
//! use both too, but this folder knows nothing of their files.
//!
//! A key's *identity* is its digest in the store. A *doubt* is a fact that speaks against a change,
//! and `despite` lists the kinds of doubts that the operator overrides. A change's *grounds* say
//! whether a person has looked at this one key, because only then can any doubt be overridden.

use std::slice::from_ref;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::operations::{
    BULK_MAX, BulkOperated, BulkRelease, BulkResolve, Forget, Operated, Release, Resolve, Selected,
};
use latchkey_api::problem::Code;
use tracing::Instrument as _;

use crate::Admin;
use crate::auth::Actor;
use crate::auth::extract::Operator;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};

mod change;
mod command;
pub(crate) mod end_proposal;
mod grounds;
pub(crate) mod keep;
mod outcome;
mod prepare;
pub(crate) mod proposal;
pub(crate) mod proposal_pointers;
pub(crate) mod proposed_keys;
pub(crate) mod reopen;
mod run;
pub(crate) mod stored_errors;
pub(crate) mod supplied;

pub(crate) use change::Change;
use command::Command;
pub(crate) use command::{Requester, Target, What};
pub(crate) use grounds::Grounds;
pub(crate) use prepare::{check_secret, prepare, prepare_with};
use run::run;
pub(crate) use run::{commit, search_others};

/// The longest request to resolve a key, in bytes: the longest response, escaped.
const RESOLVE_BYTES_MAX: u32 = 4 << 20;

/// Release a key: let the next retry run
///
/// If a request is still running, you need `force`. The service may then process both requests.
/// If the key has `doubts` against a release, you need `despite`.
#[utoipa::path(
    post, path = "/keys/{identity}/release", tag = "operations", request_body = Release,
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses(
        (status = 200, body = Operated), (status = 404, body = Operated),
        (status = 409, body = Operated), (status = 504, body = Operated), ApiError,
    ),
)]
pub(crate) async fn release(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(identity_hex): Path<String>,
    Body(Release { seen, proposal, reason, force, despite }, _memory_permit): Body<Release>,
) -> ApiResult<Response> {
    let what = What::Release { force, grounds: Grounds::OneKey { despite } };
    let key = Selected { identity: identity_hex, seen, proposal };
    change_one_key(admin, &actor, key, Command { reason, what }).await
}

/// Resolve a key: record its result
///
/// All retries get the response that you supply. Without a response, they get 409 and the status.
/// No further request with this key runs. If the key has `doubts` against this status, you need `despite`.
#[utoipa::path(
    post, path = "/keys/{identity}/resolve", tag = "operations", request_body = Resolve,
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses(
        (status = 200, body = Operated), (status = 404, body = Operated),
        (status = 409, body = Operated), (status = 504, body = Operated), ApiError,
    ),
)]
pub(crate) async fn resolve(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(identity_hex): Path<String>,
    Body(resolve, _memory_permit): Body<Resolve, RESOLVE_BYTES_MAX>,
) -> ApiResult<Response> {
    let Resolve { seen, proposal, reason, force, status, response, despite } = resolve;
    let grounds = Grounds::OneKey { despite };
    let key = Selected { identity: identity_hex, seen, proposal };
    let outcome = supplied::outcome_for(&admin, &actor, from_ref(&key), status, response).await?;
    let what = What::Resolve { outcome, force, grounds };
    change_one_key(admin, &actor, key, Command { reason, what }).await
}

/// Delete a finished key
///
/// The next request with this key runs as a new one. An order is deleted with all its tries. If the key has
/// `doubts` against a release, such as `order_paid`, you need `despite`.
#[utoipa::path(
    post, path = "/keys/{identity}/forget", tag = "operations", request_body = Forget,
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses(
        (status = 200, body = Operated), (status = 404, body = Operated),
        (status = 409, body = Operated), (status = 504, body = Operated), ApiError,
    ),
)]
pub(crate) async fn forget(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(identity_hex): Path<String>,
    Body(Forget { seen, proposal, reason, despite }, _memory_permit): Body<Forget>,
) -> ApiResult<Response> {
    let what = What::Forget { grounds: Grounds::OneKey { despite } };
    let key = Selected { identity: identity_hex, seen, proposal };
    change_one_key(admin, &actor, key, Command { reason, what }).await
}

/// Release several keys
///
/// The server changes each key on its own, and only if it has not changed since you saw it. The
/// response has an outcome for each key, even if some of them failed. Keys with `doubts` are refused.
#[utoipa::path(
    post, path = "/keys/release", tag = "operations", request_body = BulkRelease,
    responses((status = 200, body = BulkOperated), ApiError),
)]
pub(crate) async fn bulk_release(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(BulkRelease { keys, reason, force, despite }, _memory_permit): Body<BulkRelease>,
) -> ApiResult<Json<BulkOperated>> {
    let what = What::Release { force, grounds: grounds_of(&keys, despite)? };
    change_several_keys(admin, &actor, keys, Command { reason, what }).await
}

/// Resolve several keys with the same result
///
/// The server changes each key on its own, and only if it has not changed since you saw it. The
/// response has an outcome for each key, even if some of them failed. Keys with `doubts` are refused.
#[utoipa::path(
    post, path = "/keys/resolve", tag = "operations", request_body = BulkResolve,
    responses((status = 200, body = BulkOperated), ApiError),
)]
pub(crate) async fn bulk_resolve(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(resolve, _memory_permit): Body<BulkResolve, RESOLVE_BYTES_MAX>,
) -> ApiResult<Json<BulkOperated>> {
    let BulkResolve { keys, reason, force, status, response, despite } = resolve;
    let grounds = grounds_of(&keys, despite)?;
    let outcome = supplied::outcome_for(&admin, &actor, &keys, status, response).await?;
    let what = What::Resolve { outcome, force, grounds };
    change_several_keys(admin, &actor, keys, Command { reason, what }).await
}

/// The grounds of a bulk change. `force` overrides the doubt "the service may still be working"
/// only for a single key.
///
/// The command line sends a single key as a bulk change too, and its `--force` must count.
fn grounds_of(keys: &[Selected], despite: Vec<DoubtKind>) -> ApiResult<Grounds> {
    if despite.iter().any(|kind| *kind != DoubtKind::StillWorking) {
        let why = "despite: only `still_working` can be overridden for several keys. Change each \
                   key with another warning on its own.";
        return Err(ApiError::unprocessable(why));
    }

    Ok(if keys.len() == 1 {
        Grounds::OneKey { despite }
    } else {
        Grounds::Selection { has_service_stopped: !despite.is_empty() }
    })
}

/// Does `command` to each of `keys`, and returns an outcome for each.
async fn change_several_keys(
    admin: Arc<Admin>,
    actor: &Actor,
    keys: Vec<Selected>,
    command: Command,
) -> ApiResult<Json<BulkOperated>> {
    if keys.is_empty() || keys.len() > BULK_MAX {
        let why = format!("keys: {} is out of range. Select 1 to {BULK_MAX} keys.", keys.len());
        return Err(ApiError::unprocessable(why));
    }

    let selected = keys.into_iter().map(Target::selected).collect::<ApiResult<_>>()?;

    // A separate task continues if the operator closes the tab after confirming.
    let actor = actor.clone();
    let running = async move { run(admin, &actor, selected, command).await };
    let results = tokio::spawn(running.in_current_span()).await.map_err(|_| {
        let why = "We don't know whether the keys were changed. Check the audit log.";
        ApiError::new(Code::Internal, why)
    })??;
    Ok(Json(BulkOperated { results }))
}

/// Does `command` to one key, if it is still as the operator has seen it. The response's status
/// follows from the outcome, such as 409 if the key has changed.
async fn change_one_key(
    admin: Arc<Admin>,
    actor: &Actor,
    key: Selected,
    command: Command,
) -> ApiResult<Response> {
    let keys = vec![Target::selected(key)?];
    let mut results = run(admin, actor, keys, command).await?;
    let operated = results.pop().ok_or_else(|| ApiError::not_found("key"))?;
    let status =
        StatusCode::from_u16(operated.outcome.or_unknown().status()).unwrap_or(StatusCode::OK);
    Ok((status, Json(operated)).into_response())
}
