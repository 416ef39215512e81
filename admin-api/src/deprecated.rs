//! Calls and members of older versions that newer ones have replaced. `docs/upgrading.md` lists them.

use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use latchkey_api::PREFIX;
use latchkey_api::problem::Code;

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::Refusal;

pub(super) mod command_line;
pub(super) mod cursor;
pub(super) mod find;
pub(super) mod unindexed;

/// The longest `key_prefix`, in characters.
const PREFIX_MAX: usize = 8;

/// Routes that only name their successor. The OpenAPI document leaves them out.
pub(super) fn routes() -> Router<Arc<Admin>> {
    Router::new().route(&format!("{PREFIX}/keys/{{identity}}/body"), get(body))
}

async fn body(_viewer: Viewer) -> Refusal {
    let why = "Responses are encrypted with the client's key. Send this key to \
               POST /api/v1/keys/{identity}/response.";
    Refusal::new(Code::Gone, why)
}

/// At most half of `key`, because scripts may publish it.
pub(super) fn key_prefix(key: &str) -> String {
    let length = key.chars().count();
    key.chars().take(if length >= 2 * PREFIX_MAX { PREFIX_MAX } else { length / 4 }).collect()
}
