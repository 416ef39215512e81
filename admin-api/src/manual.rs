//! The manual's site at `/docs`. It is public, like the dashboard's files, and has the same
//! security policy.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION,
};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;

use crate::Admin;

const FIRST_PAGE: &str = "index.html";

/// The folders whose files are always sent as plain text. As a page or a script, an example would
/// run with the operator's session.
const TEXT_FOLDERS: [&str; 2] = ["examples/", "repository/"];

const TEXT: &str = "text/plain; charset=utf-8";
const SVG: &str = "image/svg+xml";

/// A diagram has its styles in its own file. It can load nothing, and run nothing.
const DIAGRAM_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; sandbox; frame-ancestors 'none'";

const NO_MANUAL: &str = "\
This build of Latchkey does not have the manual. The packages from `cargo xtask dist` have it.

You find the same pages in the folder `docs` of Latchkey's repository. `SUMMARY.md` lists them.
For a site with search, run `cargo xtask docs` in the repository, and open the file that it prints.
";

/// The routes of the manual, with the base path.
pub(super) fn routes(admin: Arc<Admin>) -> Router {
    let docs = format!("{}/docs", admin.settings.base_path);
    Router::new()
        .route(&docs, get(to_folder))
        .route(&format!("{docs}/"), get(first_page))
        .route(&format!("{docs}/{{*path}}"), get(any_file))
        .with_state(admin)
}

/// The links on the pages are relative, so the address needs its final slash.
async fn to_folder(State(admin): State<Arc<Admin>>) -> Response {
    redirect(&admin, "")
}

async fn first_page(State(admin): State<Arc<Admin>>) -> Response {
    file(&admin, FIRST_PAGE)
}

async fn any_file(State(admin): State<Arc<Admin>>, Path(path): Path<String>) -> Response {
    file(&admin, &path)
}

fn file(admin: &Admin, path: &str) -> Response {
    let files = (admin.settings.dashboard.manual)();
    if files.is_empty() {
        return no_manual(path);
    }

    if let Some(bytes) = files.get(path) {
        return with_headers(path, bytes);
    }
    if let Some(bytes) = files.get(&format!("{path}.gz")) {
        // Only browsers ask for such a file, and all of them can read gzip.
        return ([(CONTENT_ENCODING, "gzip")], with_headers(path, bytes)).into_response();
    }

    // Alerts and messages name a page as the repository does. The browser keeps the `#section`.
    let page = format!("{}.html", path.trim_end_matches(".md"));
    if files.contains_key(&page) {
        return redirect(admin, &page);
    }

    let base = &admin.settings.base_path;
    let text = format!("The manual has no such page. Its contents are at {base}/docs/\n");
    (StatusCode::NOT_FOUND, text).into_response()
}

fn redirect(admin: &Admin, path: &str) -> Response {
    let to = format!("{}/docs/{path}", admin.settings.base_path);
    (StatusCode::TEMPORARY_REDIRECT, [(LOCATION, to)]).into_response()
}

fn no_manual(path: &str) -> Response {
    let name = path.trim_end_matches(".html").trim_end_matches(".md");
    // Repeat only a plain name. Otherwise the author of a link could choose what this server says.
    let is_page_name =
        name.len() <= 32 && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-');
    let mut text = NO_MANUAL.to_owned();
    if is_page_name && path != FIRST_PAGE {
        text += &format!("\nThe page that you asked for is `{name}.md`.\n");
    }
    (StatusCode::NOT_FOUND, text).into_response()
}

fn with_headers(path: &str, bytes: &'static [u8]) -> Response {
    let (kind, caching) = kind_and_caching(path);
    let mut response = ([(CONTENT_TYPE, kind), (CACHE_CONTROL, caching)], bytes).into_response();
    if kind == SVG {
        let policy = HeaderValue::from_static(DIAGRAM_POLICY);
        response.headers_mut().insert(CONTENT_SECURITY_POLICY, policy);
    }
    response
}

fn kind_and_caching(path: &str) -> (&'static str, &'static str) {
    // The names of scripts and style sheets contain a hash of their content.
    const FOREVER: &str = "public, max-age=31536000, immutable";
    const NEVER: &str = "no-store";
    if TEXT_FOLDERS.iter().any(|folder| path.starts_with(folder)) {
        return (TEXT, NEVER);
    }
    match path.rsplit('.').next() {
        Some("js") => ("text/javascript; charset=utf-8", FOREVER),
        Some("css") => ("text/css; charset=utf-8", FOREVER),
        Some("html") => ("text/html; charset=utf-8", NEVER),
        Some("json") => ("application/json", NEVER),
        Some("png") => ("image/png", NEVER),
        Some("svg") => (SVG, NEVER),
        Some(_) | None => (TEXT, NEVER),
    }
}
