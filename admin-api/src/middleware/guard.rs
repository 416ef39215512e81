//! Checks each request's host, origin and token or session, and adds the security headers to each
//! response.
//!
//! Each request gets its id before these checks.
//!
//! A foreign page in an operator's browser must not act as the operator. So the guard rejects other
//! host names (DNS rebinding) and changes from other origins (`Sec-Fetch-Site` or `Origin`), and
//! the cookie is SameSite=Strict.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, HOST, ORIGIN, STRICT_TRANSPORT_SECURITY};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use latchkey_api::problem::Code;
use latchkey_api::{IDLE_HEADER, PREFIX};
use latchkey_state::endpoint::Caller;
use tracing::{Instrument as _, debug, info_span};

use crate::Admin;
use crate::auth::Actor;
use crate::auth::sender::authenticate;
use crate::auth::sessions::Use;
use crate::http::cookie::SESSION;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::visitor::{LOCAL_NAME, Peer, Site, Visitor, without_port};
use crate::secrets::random::random_hex;

/// Loopback's names.
const LOOPBACK: [&str; 4] = ["localhost", "127.0.0.1", "[::1]", LOCAL_NAME];

/// How many characters of a path are logged.
const PATH_LOGGED_MAX: usize = 200;

/// What needs no token: to sign in, and the API's description.
const PUBLIC: [&str; 2] = ["/session", "/openapi.json"];

/// Headers for every response. The dashboard may only load code from this server.
const HEADERS: [(&str, &str); 7] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self'; \
         connect-src 'self'; img-src 'self' data:; font-src 'self'; base-uri 'none'; \
         form-action 'self'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    ("referrer-policy", "no-referrer"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// `routes` behind the guard.
pub(crate) fn around(routes: Router, admin: Arc<Admin>) -> Router {
    routes
        .fallback(async || ApiError::no_such_page())
        .method_not_allowed_fallback(async || {
            ApiError::new(
                Code::MethodNotAllowed,
                "The OpenAPI document lists the methods of each path.",
            )
        })
        .layer(from_fn_with_state(admin, guard))
}

async fn guard(State(admin): State<Arc<Admin>>, request: Request, next: Next) -> Response {
    let id = random_hex::<8>();
    // Only the path: a query may contain a sign-in code.
    let path: String = request.uri().path().chars().take(PATH_LOGGED_MAX).collect();
    let span = info_span!("admin", request = id, method = %request.method(), path);
    handle(&admin, request, next, &id).instrument(span).await
}

async fn handle(admin: &Admin, mut request: Request, next: Next, id: &str) -> Response {
    let peer = request.extensions().get::<Peer>().and_then(|peer| peer.0);
    let site = Site {
        base_path: &admin.settings.base_path,
        trusted_proxies: &admin.settings.trusted_proxies,
        is_secure: admin.settings.secure,
    };
    let visitor = Visitor::new(peer, request.headers(), &site, id);
    request.extensions_mut().insert(visitor.clone());

    let has_credentials = request.headers().contains_key(AUTHORIZATION)
        || SESSION.read(&visitor, request.headers()).is_some();
    let checked = check(admin, &mut request, &visitor).await;
    let actor = request.extensions().get::<Actor>().map(|actor| actor.name.clone());
    let is_checked = checked.is_ok();
    let mut response = match checked {
        Ok(()) => next.run(request).await,
        Err(error) => error.into_response(),
    };

    // Handlers only attach their error. It becomes a body here, where the request's id is known.
    if let Some(error) = response.extensions_mut().remove::<ApiError>() {
        // How the server's log describes this rejection. Other errors are not logged.
        let what = match error.code.status() {
            // The guard has let the request pass, so the handler for signing in has rejected it.
            401 if is_checked => Some("sign-in failed"),
            401 if has_credentials => Some("invalid token or session"),
            403 | 429 => Some("request rejected"),
            _ => None,
        };
        if let Some(what) = what {
            admin.access_log.rejected(what, &error, &visitor, actor.as_deref());
        }
        response = error.problem(id);
    }

    // No HSTS for loopback: it holds for all ports of a host, and other programs on loopback need
    // plain HTTP (RFC 6797, 8.3).
    if visitor.is_secure && !LOOPBACK.contains(&without_port(&visitor.host)) {
        let year = HeaderValue::from_static("max-age=31536000");
        response.headers_mut().insert(STRICT_TRANSPORT_SECURITY, year);
    }
    debug!(status = response.status().as_u16(), "answered");
    finish(response, id)
}

/// Checks the host, the origin and the credentials, and adds the authenticated [`Actor`] to the
/// request.
async fn check(admin: &Admin, request: &mut Request, visitor: &Visitor) -> ApiResult<()> {
    let headers = request.headers();
    check_host(admin, headers, request.uri())?;
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        check_origin(headers)?;
    }

    let path = request.uri().path().strip_prefix(&admin.settings.base_path).unwrap_or_default();
    // Only the API needs credentials here. The dashboard's files and the manual are public, and the
    // pages for signing in and for reports check their own secrets.
    let Some(path) = path.strip_prefix(PREFIX).map(str::to_owned) else { return Ok(()) };
    // A request that the user has not caused must not keep the session open. Browsers open event
    // streams again on their own.
    let is_idle = headers.contains_key(IDLE_HEADER) || path == "/events";
    let is_public = PUBLIC.contains(&path.as_str());
    let session_use = if is_idle { Use::Check } else { Use::Request };
    let actor = match authenticate(admin, headers, visitor, session_use).await {
        // On a public path, an expired token counts as none, so that its owner can sign in again.
        Err(error) if is_public && error.code == Code::Unauthenticated => None,
        actor => actor?,
    };

    if let Some(actor) = actor {
        if let Some(caller) = request.extensions().get::<Arc<Caller>>() {
            // Mark the connection as authenticated.
            caller.accept();
        }
        request.extensions_mut().insert(actor);
    } else if !is_public {
        return Err(ApiError::no_credentials());
    }
    Ok(())
}

fn check_host(admin: &Admin, headers: &HeaderMap, uri: &Uri) -> ApiResult<()> {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host =
        host.or_else(|| uri.authority().map(|authority| authority.as_str())).unwrap_or_default();
    let name = without_port(host).to_ascii_lowercase();
    if LOOPBACK.contains(&name.as_str()) || admin.settings.hosts.contains(&name) {
        return Ok(());
    }
    let why = format!(
        "This server does not answer as {name:?}. To allow the name, add it to admin_hosts."
    );
    Err(ApiError::new(Code::WrongHost, why))
}

fn check_origin(headers: &HeaderMap) -> ApiResult<()> {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    let cross_origin = || {
        let why = "Only this server's own pages and programs can make changes.";
        Err(ApiError::new(Code::CrossOrigin, why))
    };

    match text(HeaderName::from_static("sec-fetch-site")) {
        Some("same-origin" | "none") => return Ok(()),
        Some(_) => return cross_origin(),
        None => {}
    }

    // Browsers without `Sec-Fetch-Site` send `Origin`.
    let Some(origin) = headers.get(ORIGIN) else { return Ok(()) };
    let origin = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
    if origin.is_some_and(|(_, authority)| Some(authority) == text(HOST)) {
        Ok(())
    } else {
        cross_origin()
    }
}

fn finish(mut response: Response, id: &str) -> Response {
    let headers = response.headers_mut();
    for (name, value) in HEADERS {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
    if let Ok(id) = HeaderValue::from_str(id) {
        headers.insert("x-request-id", id);
    }
    response
}
