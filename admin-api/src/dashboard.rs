//! The dashboard's files. They are public, because they contain no data.
//!
//! Every other path below the base path is a page of the dashboard.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, LOCATION};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;

use crate::Admin;
use crate::http::problem::{ApiError, ApiResult};

/// The placeholder for the base path.
const BASE: &str = "{{base}}";

/// The placeholder for whether users can sign in with SSO.
const SSO: &str = "{{sso}}";

/// The placeholder for whether this build has the manual.
const MANUAL: &str = "{{manual}}";

/// The routes of the dashboard, with the base path.
pub(super) fn routes(admin: Arc<Admin>) -> Router {
    let base = admin.settings.base_path.clone();
    let page = || get(page).fallback(async || ApiError::no_such_page());
    let routes = Router::new()
        .route(&format!("{base}/"), page())
        .route(&format!("{base}/{{*page}}"), page())
        .route(&format!("{base}/assets/{{name}}"), get(asset))
        .route(&format!("{base}/api/{{*path}}"), axum::routing::any(nothing));
    let routes = if base.is_empty() { routes } else { routes.route(&base, get(home)) };
    routes.with_state(admin)
}

async fn nothing() -> ApiError {
    ApiError::no_such_page()
}

async fn home(State(admin): State<Arc<Admin>>) -> Response {
    let to = format!("{}/", admin.settings.base_path);
    (StatusCode::PERMANENT_REDIRECT, [(LOCATION, to)]).into_response()
}

async fn page(State(admin): State<Arc<Admin>>) -> Response {
    // A base path contains no characters that are special in HTML.
    let text = admin.settings.dashboard.index.replace(BASE, &admin.settings.base_path);
    let text = text.replace(SSO, if admin.settings.sso.is_some() { "yes" } else { "no" });
    let has_manual = !(admin.settings.dashboard.manual)().is_empty();
    let text = text.replace(MANUAL, if has_manual { "yes" } else { "no" });
    ([(CONTENT_TYPE, "text/html; charset=utf-8")], text).into_response()
}

/// A file. Its name contains a hash of its content, so browsers can keep it.
async fn asset(State(admin): State<Arc<Admin>>, Path(name): Path<String>) -> ApiResult<Response> {
    let asset = admin.settings.dashboard.assets.iter().find(|(known, _)| *known == name);
    let (_, bytes) = *asset.ok_or_else(|| ApiError::not_found("file of this version"))?;
    let kind = match name.rsplit('.').next() {
        Some("wasm") => "application/wasm",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some(_) | None => "application/octet-stream",
    };
    let cached = (CACHE_CONTROL, "public, max-age=31536000, immutable");
    // All browsers can read gzip.
    Ok(([(CONTENT_TYPE, kind), (CONTENT_ENCODING, "gzip"), cached], bytes).into_response())
}
