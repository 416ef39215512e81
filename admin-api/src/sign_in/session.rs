//! The handlers that sign a browser in and out, with a token or by the link that the server
//! printed.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use axum::http::header::{LOCATION, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{AppendHeaders, IntoResponse as _, Response};
use latchkey_api::access::{Me, SignIn};
use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_api::problem::Code;
use serde::Deserialize;
use tracing::info;

use crate::auth::author::LOCAL_USER;
use crate::auth::extract::{SignInFrom, Viewer};
use crate::auth::sessions::LIFE;
use crate::auth::{Actor, Proof};
use crate::http::cookie::SESSION;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;
use crate::http::visitor::Visitor;
use crate::{Admin, audit};

/// The longest request to sign in, in bytes. Anyone can send it.
const SIGN_IN_BYTES_MAX: u32 = 4 << 10;

/// Begins a session for `actor` that lasts up to `life`, and returns the value of `Set-Cookie`.
/// `proof` is stored, to check their rights later. `how` is the same in words, for the logs.
pub(crate) async fn begin(
    admin: &Admin,
    visitor: &Visitor,
    actor: &Actor,
    proof: Proof,
    life: Duration,
    how: &str,
) -> ApiResult<String> {
    let counts_towards_limit = true;
    if !admin.rates.sign_ins_of_user.allow(&actor.name, counts_towards_limit) {
        let why = "You have signed in too often. Wait a minute. Scripts can send the token with \
                   each request.";
        return Err(ApiError::new(Code::TooManyRequests, why));
    }

    log(admin, actor, Action::SignIn, how).await?;
    let signer = admin.settings.secrets.signer().await;
    let session =
        admin.access.sessions.begin(&admin.driver, &signer, (proof, life), &actor.address).await?;
    info!(address = actor.address, actor = actor.name, "signed in {how}");
    Ok(SESSION.set(visitor, &session, life))
}

/// Sends the browser to another page.
pub(crate) fn redirect<const COOKIES: usize>(to: &str, cookies: [String; COOKIES]) -> Response {
    let cookies = AppendHeaders(cookies.map(|cookie| (SET_COOKIE, cookie)));
    (StatusCode::SEE_OTHER, [(LOCATION, to)], cookies).into_response()
}

async fn log(admin: &Admin, actor: &Actor, action: Action, reason: &str) -> ApiResult<()> {
    let entry = audit::entry(&admin.driver, actor, action);
    let entry = AuditEntry { phase: Phase::Outcome, reason: reason.to_owned(), ..entry };
    Ok(admin.log.append(&[entry]).await.map(drop)?)
}

/// Sign in with a token
///
/// For browsers. The response sets a session cookie.
#[utoipa::path(
    post, path = "/session", tag = "access", request_body = SignIn,
    responses((status = 200, body = Me), ApiError),
    security(()),
)]
pub(crate) async fn sign_in(
    State(admin): State<Arc<Admin>>,
    SignInFrom(visitor): SignInFrom,
    Body(SignIn { token }, _memory_permit): Body<SignIn, SIGN_IN_BYTES_MAX>,
) -> ApiResult<Response> {
    let Some(token) = admin.access.by_token(&admin.driver, token.trim().as_bytes()).await? else {
        admin.rates.sign_ins.count(visitor.address);
        let why = "Invalid or revoked token. Create one with `latchkey token create`.";
        return Err(ApiError::new(Code::Unauthenticated, why));
    };

    let proof = Proof::Token(token.info.id.clone());
    let actor = Actor::from(token).at(&visitor);
    let cookie = begin(&admin, &visitor, &actor, proof, LIFE, "with a token").await?;
    Ok((AppendHeaders([(SET_COOKIE, cookie)]), Json(me_of(&admin, actor).await)).into_response())
}

/// Sign out
#[utoipa::path(
    delete, path = "/session", tag = "access",
    responses((status = 204), ApiError),
    security(()),
)]
pub(crate) async fn sign_out(
    State(admin): State<Arc<Admin>>,
    Extension(visitor): Extension<Visitor>,
    actor: Option<Extension<Actor>>,
    headers: HeaderMap,
) -> ApiResult<Response> {
    if let Some(session) = SESSION.read(&visitor, &headers)
        && let Some(Extension(actor)) = actor
    {
        admin.access.sessions.end(&admin.driver, &session).await?;
        log(&admin, &actor, Action::SignOut, "").await?;
        info!(address = actor.address, actor = actor.name, "signed out");
    }
    let cookie = SESSION.set(&visitor, "", Duration::ZERO);
    Ok((StatusCode::NO_CONTENT, AppendHeaders([(SET_COOKIE, cookie)])).into_response())
}

#[derive(Deserialize)]
pub(crate) struct Once {
    once: String,
}

/// Signs a browser in with the link that the server printed. The link works once.
pub(crate) async fn login(
    State(admin): State<Arc<Admin>>,
    SignInFrom(visitor): SignInFrom,
    headers: HeaderMap,
    QueryParams(Once { once }): QueryParams<Once>,
) -> ApiResult<Response> {
    // Failed sign-ins are limited by IP address. Another site could otherwise lock you out, by
    // sending your browser here with wrong codes.
    if headers.get("sec-fetch-site").is_some_and(|site| site == "cross-site") {
        return Err(ApiError::new(Code::CrossOrigin, "Paste the link into the address bar."));
    }

    let base = &admin.settings.base_path;
    if !admin.access.take_sign_in_code(&admin.driver, &once).await? {
        admin.rates.sign_ins.count(visitor.address);
        // The page says why, unless you are signed in already.
        return Ok(redirect(&format!("{base}/?link=used"), []));
    }

    let actor = Actor::without_token(LOCAL_USER, "").at(&visitor);
    let proof = admin.access.sign_in_link_proof();
    let cookie = begin(&admin, &visitor, &actor, proof, LIFE, "with the one-time link").await?;
    Ok(redirect(&format!("{base}/"), [cookie]))
}

/// Get the current user and role
#[utoipa::path(
    get, path = "/me", tag = "access",
    responses((status = 200, body = Me), ApiError),
)]
pub(crate) async fn me(State(admin): State<Arc<Admin>>, Viewer(actor): Viewer) -> Json<Me> {
    Json(me_of(&admin, actor).await)
}

/// A recorded result is encrypted, even if it is only a status.
async fn why_cannot_resolve(admin: &Admin, actor: &Actor) -> Option<String> {
    if !admin.settings.secrets.signer().await.has_secret() {
        let why = "This server does not have the gateways' secret, so it cannot record a result. \
                   Set LATCHKEY_SECRET or secret_file.";
        return Some(why.to_owned());
    }
    actor.check_signed().err().map(|error| error.detail)
}

async fn me_of(admin: &Admin, actor: Actor) -> Me {
    Me {
        role: actor.role(),
        cannot_resolve_because: why_cannot_resolve(admin, &actor).await,
        may_see_bodies: actor.may_see_bodies(),
        namespaces: actor.sees().list(),
        actor: actor.name,
        read_only: admin.settings.read_only,
        environment: admin.settings.environment.clone(),
        links: admin.settings.tool_links.clone(),
        version: crate::VERSION.to_owned(),
    }
}
