//! Single sign-on (OIDC): the authorization code flow with PKCE.
//!
//! The browser keeps what a sign-in needs until it returns. So visitors cannot fill the memory, and
//! the browser can return to any server of the fleet.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Extension, State};
use axum::http::HeaderMap;
use axum::response::Response;
use latchkey_api::Named as _;
use latchkey_api::problem::Code;
use latchkey_core::hex;
use serde::{Deserialize, Serialize};

use super::session::{begin, redirect};
use crate::Admin;
use crate::auth::extract::SignInFrom;
use crate::auth::sessions::LIFE;
use crate::auth::{Actor, Proof};
use crate::http::cookie::SSO;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;
use crate::http::visitor::Visitor;

mod provider;

pub(crate) use provider::Provider;
use provider::{Started, User};

/// The most characters of the provider's error code that a message repeats.
const ERROR_CHARS_MAX: usize = 100;

/// How long a sign-in may take at the provider.
const SIGN_IN_LIFE: Duration = Duration::from_secs(600);

/// The longest address of a page to return to. A cookie has up to 4 KiB.
const PAGE_BYTES_MAX: usize = 1024;

/// The path of the redirect URI, after the base path.
pub(crate) const CALLBACK: &str = "/sso/callback";

/// What the browser keeps in a cookie until it returns.
#[derive(Serialize, Deserialize)]
struct SignIn {
    started: Started,
    page: String,
}

#[derive(Deserialize)]
pub(crate) struct Page {
    /// The page to return to, without the base path.
    #[serde(default)]
    page: String,
}

/// What the provider adds to the redirect URI.
#[derive(Deserialize)]
pub(crate) struct Returned {
    #[serde(default)]
    state: String,
    code: Option<String>,
    error: Option<String>,
}

struct SignedIn {
    /// The page to return to.
    page: String,
    session_cookie: String,
}

fn provider(admin: &Admin) -> ApiResult<&Provider> {
    admin.sso.as_ref().ok_or_else(ApiError::no_such_page)
}

/// The redirect URI, as the browser knows this server.
fn callback(admin: &Admin, visitor: &Visitor) -> String {
    let scheme = if visitor.is_secure { "https" } else { "http" };
    format!("{scheme}://{}{}{CALLBACK}", visitor.host, admin.settings.base_path)
}

/// Sends the browser to the provider.
pub(crate) async fn start(
    State(admin): State<Arc<Admin>>,
    Extension(visitor): Extension<Visitor>,
    QueryParams(Page { page }): QueryParams<Page>,
) -> ApiResult<Response> {
    let provider = provider(&admin)?;
    let (url, started) = match provider.start(callback(&admin, &visitor)).await {
        Ok(started) => started,
        Err(why) => return Ok(failed(&admin, &visitor, &ApiError::new(Code::Internal, why))),
    };

    let page = if is_page(&page) { page } else { "/".to_owned() };
    // Texts serialise.
    let sign_in = serde_json::to_vec(&SignIn { started, page }).unwrap_or_default();
    let cookie = SSO.set(&visitor, &hex::encode(&sign_in), SIGN_IN_LIFE);
    Ok(redirect(&url, [cookie]))
}

/// Whether a path is on this server. Two slashes would lead to another host.
fn is_page(path: &str) -> bool {
    path.starts_with('/')
        && !path.starts_with("//")
        && !path.contains('\\')
        && path.len() <= PAGE_BYTES_MAX
        && path.bytes().all(|byte| byte.is_ascii_graphic())
}

/// The provider has sent the browser back.
pub(crate) async fn finish(
    State(admin): State<Arc<Admin>>,
    SignInFrom(visitor): SignInFrom,
    headers: HeaderMap,
    QueryParams(returned): QueryParams<Returned>,
) -> ApiResult<Response> {
    let provider = provider(&admin)?;
    match sign_in(&admin, provider, &visitor, &headers, returned).await {
        Ok(SignedIn { page, session_cookie }) => {
            let used = SSO.set(&visitor, "", Duration::ZERO);
            Ok(redirect(&format!("{}{page}", admin.settings.base_path), [used, session_cookie]))
        }
        Err(error) => {
            // Failures count against the IP address's limit, and another site can send a browser
            // here, too. So count one only if this browser has begun a sign-in.
            if SSO.read(&visitor, &headers).is_some() {
                admin.rates.sign_ins.count(visitor.address);
            }
            Ok(failed(&admin, &visitor, &error))
        }
    }
}

/// Sends the browser to the sign-in page, which says what to do. The log has the reason.
fn failed(admin: &Admin, visitor: &Visitor, error: &ApiError) -> Response {
    admin.access_log.rejected("sign-in with SSO failed", error, visitor, None);
    let to = format!("{}/?sso={}", admin.settings.base_path, error.code.name());
    redirect(&to, [SSO.set(visitor, "", Duration::ZERO)])
}

/// Checks that this browser began the sign-in, gets the user from the provider, and begins a
/// session with the rights of their groups.
async fn sign_in(
    admin: &Admin,
    provider: &Provider,
    visitor: &Visitor,
    headers: &HeaderMap,
    returned: Returned,
) -> ApiResult<SignedIn> {
    let unauthenticated = |why: String| ApiError::new(Code::Unauthenticated, why);
    let begun = SSO.read(visitor, headers).and_then(|text| hex::decode(&text));
    let begun = begun.and_then(|text| serde_json::from_slice::<SignIn>(&text).ok());
    let Some(SignIn { started, page }) =
        begun.filter(|begun| begun.started.state == returned.state)
    else {
        let why = "The sign-in began in another browser, or more than 10 minutes ago.";
        return Err(unauthenticated(why.to_owned()));
    };

    let Some(code) = returned.code else {
        let error: String =
            returned.error.unwrap_or_default().chars().take(ERROR_CHARS_MAX).collect();
        return Err(unauthenticated(format!("The provider returned the error {error}.")));
    };

    let user = provider.finish(callback(admin, visitor), started, code).await;
    let User { id, name, mut groups, life } = user.map_err(unauthenticated)?;
    let rights = admin.access.rights(&groups);
    if rights.is_empty() {
        let why = format!("{name} is in no group of admin_oidc_groups.");
        return Err(ApiError::new(Code::Forbidden, why));
    }

    let name = crate::auth::names::of_sso_user(&name, &id);
    // The provider has vouched for the user, so they count like the owner of a signed token.
    let is_signed = true;
    let actor = Actor::new(name.clone(), rights, is_signed).at(visitor);
    // Store only the groups that give rights. A user can be in hundreds of others.
    groups.retain(|group| !admin.access.rights(std::slice::from_ref(group)).is_empty());
    let proof = Proof::Sso { name, groups };

    let how = "with SSO";
    let session_cookie = begin(admin, visitor, &actor, proof, life.min(LIFE), how).await?;
    Ok(SignedIn { page, session_cookie })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn browsers_return_to_this_server_only() {
        assert!(is_page("/") && is_page("/in-flight?state=held"));
        for other in
            ["", "x", "//evil.example", "/\\evil.example", "https://evil.example", "/\r\na"]
        {
            assert!(!is_page(other), "{other}");
        }
    }
}
