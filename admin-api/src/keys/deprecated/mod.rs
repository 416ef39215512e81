//! Calls and members of 0.1.0 that newer versions have replaced. `docs/from-0.1.0.md` lists them.
//! `unindexed` finds keys that versions up to 0.5.0 left out of the search index.

use std::sync::Arc;

use axum::Router;
use axum::routing::get;
use latchkey_api::PREFIX;
use latchkey_api::problem::Code;

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::ApiError;

pub(super) mod cursor;
pub(super) mod find;
pub(super) mod unindexed;

/// Routes that only name their successor. The OpenAPI document leaves them out.
pub(crate) fn routes() -> Router<Arc<Admin>> {
    Router::new().route(&format!("{PREFIX}/keys/{{identity}}/body"), get(body))
}

async fn body(_viewer: Viewer) -> ApiError {
    let why = "Responses are encrypted with the client's key. Send this key to \
               POST /api/v1/keys/{identity}/response.";
    ApiError::new(Code::Gone, why)
}
