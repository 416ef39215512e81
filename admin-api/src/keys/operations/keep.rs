//! The admin API's handlers that delay the expiry of stuck keys: those that wait for an operator's
//! decision. After a key has expired, its retry would run as a new request.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::Response;
use latchkey_api::keys::operations::{BulkOperated, Operated, Selected};
use latchkey_api::keys::retention::{BulkKeep, KEEP_DAYS_MAX, Keep};

use super::command::Command;
use super::{What, change_one_key, change_several_keys};
use crate::Admin;
use crate::auth::extract::Operator;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};

/// Keep a stuck key longer
///
/// The key does not expire within `days` from now, even if you decide it meanwhile. Its `revision` stays the
/// same, and you need no second person.
#[utoipa::path(
    post, path = "/keys/{identity}/keep", tag = "operations", request_body = Keep,
    params(("identity" = String, Path, description = "64 hexadecimal digits", pattern = "^[0-9a-fA-F]{64}$")),
    responses(
        (status = 200, body = Operated), (status = 404, body = Operated),
        (status = 409, body = Operated), (status = 504, body = Operated), ApiError,
    ),
)]
pub(crate) async fn keep(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Path(identity_hex): Path<String>,
    Body(Keep { seen, reason, days }, _memory_permit): Body<Keep>,
) -> ApiResult<Response> {
    let key = Selected { identity: identity_hex, seen, proposal: None };
    change_one_key(admin, &actor, key, keep_command(reason, days)?).await
}

/// Keep several stuck keys longer
///
/// The server changes each key on its own, and only if it has not changed since you saw it. The
/// response has an outcome for each key, even if some of them failed.
#[utoipa::path(
    post, path = "/keys/keep", tag = "operations", request_body = BulkKeep,
    responses((status = 200, body = BulkOperated), ApiError),
)]
pub(crate) async fn bulk_keep(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(BulkKeep { keys, reason, days }, _memory_permit): Body<BulkKeep>,
) -> ApiResult<Json<BulkOperated>> {
    change_several_keys(admin, &actor, keys, keep_command(reason, days)?).await
}

fn keep_command(reason: String, days: u32) -> ApiResult<Command> {
    check_days(days)?;
    Ok(Command { reason, what: What::Keep { days } })
}

pub(crate) fn check_days(days: u32) -> ApiResult<()> {
    if !(1..=KEEP_DAYS_MAX).contains(&days) {
        let why = format!(
            "days: {days} is out of range. Use 1 to {KEEP_DAYS_MAX}. You can keep the key again \
             later."
        );
        return Err(ApiError::unprocessable(why));
    }
    Ok(())
}
