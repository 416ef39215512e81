//! What every request passes before its handler: a request id, then checks of the host, the origin
//! and the token or session. And the headers that every response gets.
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
use latchkey_state::endpoint::{Caller, bearer};
use tracing::{Instrument as _, debug, info_span};

use crate::auth::sessions::Use;
use crate::auth::{Actor, tokens};
use crate::http::cookie::SESSION;
use crate::http::problem::{ApiResult, Refusal};
use crate::http::visitor::{Visitor, without_port};
use crate::{Admin, LOCAL_NAME, Peer};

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
        .fallback(async || Refusal::not_found("page"))
        .method_not_allowed_fallback(async || {
            Refusal::new(
                Code::MethodNotAllowed,
                "The OpenAPI document lists the methods of each path.",
            )
        })
        .layer(from_fn_with_state(admin, guard))
}

async fn guard(State(admin): State<Arc<Admin>>, mut request: Request, next: Next) -> Response {
    let id = tokens::random_hex::<8>();
    // Only the path: a query may contain a sign-in code.
    let path: String = request.uri().path().chars().take(PATH_LOGGED_MAX).collect();
    let span = info_span!("admin", request = id, method = %request.method(), path);
    async move {
        let peer = request.extensions().get::<Peer>().and_then(|peer| peer.0);
        let visitor = Visitor::new(peer, request.headers(), &admin.settings, &id);
        request.extensions_mut().insert(visitor.clone());
        let has_credentials = request.headers().contains_key(AUTHORIZATION)
            || SESSION.read(&admin, &visitor, request.headers()).is_some();
        let checked = check(&admin, &mut request, &visitor).await;
        let actor = request.extensions().get::<Actor>().map(|actor| actor.name.clone());
        let is_checked = checked.is_ok();
        let mut response = match checked {
            Ok(()) => next.run(request).await,
            Err(refusal) => refusal.into_response(),
        };
        if let Some(refusal) = response.extensions_mut().remove::<Refusal>() {
            let what = match refusal.code.status() {
                // The guard lets you sign in without credentials.
                401 if is_checked => Some("sign-in failed"),
                401 if has_credentials => Some("invalid token or session"),
                403 | 429 => Some("request rejected"),
                _ => None,
            };
            if let Some(what) = what {
                admin.access_log.rejected(what, &refusal, &visitor, actor.as_deref());
            }
            response = refusal.problem(&id);
        }
        // It holds for all ports, and other programs on loopback need plain HTTP (RFC 6797, 8.3).
        if visitor.is_secure && !LOOPBACK.contains(&without_port(&visitor.host)) {
            let year = HeaderValue::from_static("max-age=31536000");
            response.headers_mut().insert(STRICT_TRANSPORT_SECURITY, year);
        }
        debug!(status = response.status().as_u16(), "answered");
        finish(response, &id)
    }
    .instrument(span)
    .await
}

async fn check(admin: &Admin, request: &mut Request, visitor: &Visitor) -> ApiResult<()> {
    let headers = request.headers();
    check_host(admin, headers, request.uri())?;
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        check_origin(headers)?;
    }
    let path = request.uri().path().strip_prefix(&admin.settings.base_path).unwrap_or_default();
    let Some(path) = path.strip_prefix(PREFIX).map(str::to_owned) else { return Ok(()) };
    // Browsers open event streams again on their own.
    let is_idle = headers.contains_key(IDLE_HEADER) || path == "/events";
    let is_public = PUBLIC.contains(&path.as_str());
    let actor =
        match who(admin, headers, visitor, if is_idle { Use::Check } else { Use::Request }).await {
            // An expired token is no worse than none.
            Err(refusal) if is_public && refusal.code == Code::Unauthenticated => None,
            actor => actor?,
        };
    if let Some(actor) = actor {
        request.extensions().get::<Arc<Caller>>().inspect(|it| it.accept());
        request.extensions_mut().insert(actor);
    } else if !is_public {
        let why = "Send a token as `Authorization: Bearer`, or sign in.";
        return Err(Refusal::new(Code::Unauthenticated, why));
    }
    Ok(())
}

fn check_host(admin: &Admin, headers: &HeaderMap, uri: &Uri) -> ApiResult<()> {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = host.or_else(|| uri.authority().map(|it| it.as_str())).unwrap_or_default();
    let name = without_port(host).to_ascii_lowercase();
    if LOOPBACK.contains(&name.as_str()) || admin.settings.hosts.contains(&name) {
        return Ok(());
    }
    let why = format!(
        "This server does not answer as {name:?}. To allow the name, add it to admin_hosts."
    );
    Err(Refusal::new(Code::WrongHost, why))
}

fn check_origin(headers: &HeaderMap) -> ApiResult<()> {
    let text = |name: HeaderName| headers.get(name).and_then(|it| it.to_str().ok());
    let refused = || {
        let why = "Only this server's own pages and programs can make changes.";
        Err(Refusal::new(Code::CrossOrigin, why))
    };
    match text(HeaderName::from_static("sec-fetch-site")) {
        Some("same-origin" | "none") => return Ok(()),
        Some(_) => return refused(),
        None => {}
    }
    // Browsers without `Sec-Fetch-Site` send `Origin`.
    let Some(origin) = headers.get(ORIGIN) else { return Ok(()) };
    let origin = origin.to_str().ok().and_then(|it| it.split_once("://"));
    if origin.is_some_and(|(_, authority)| Some(authority) == text(HOST)) {
        Ok(())
    } else {
        refused()
    }
}

/// Who sends the token or session in `headers`.
pub(crate) async fn who(
    admin: &Admin,
    headers: &HeaderMap,
    visitor: &Visitor,
    use_of: Use,
) -> ApiResult<Option<Actor>> {
    let driver = &admin.driver;
    let actor = if let Some(authorization) = headers.get(AUTHORIZATION) {
        let Some(token) = bearer(authorization.as_bytes()) else { return Ok(None) };
        admin.access.by_token(driver, token).await?.map(Actor::from)
    } else if let Some(session) = SESSION.read(admin, visitor, headers) {
        // Limit the reads from the store that made-up sessions cause.
        let (known, unknown) = (&admin.access.sessions, &admin.rates.sessions);
        if !known.know(&session) && !unknown.allow(visitor.address) {
            return Ok(None);
        }
        let actor = admin.access.by_session(driver, &session, use_of).await?;
        if actor.is_none() {
            unknown.count(visitor.address);
        }
        actor
    } else {
        None
    };
    Ok(actor.map(|actor| actor.at(visitor)))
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
