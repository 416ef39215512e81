//! Authenticates a request to the admin API by its bearer token or its session cookie.

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use latchkey_state::endpoint::bearer;

use super::Actor;
use super::sessions::Use;
use crate::Admin;
use crate::http::cookie::SESSION;
use crate::http::problem::ApiResult;
use crate::http::visitor::Visitor;

/// The *actor* (the caller with their rights) who sends the token or session in `headers`. `None`
/// without valid credentials. `use_of` says whether this request keeps an idle session open.
pub(crate) async fn authenticate(
    admin: &Admin,
    headers: &HeaderMap,
    visitor: &Visitor,
    use_of: Use,
) -> ApiResult<Option<Actor>> {
    let driver = &admin.driver;
    let actor = if let Some(authorization) = headers.get(AUTHORIZATION) {
        let Some(token) = bearer(authorization.as_bytes()) else { return Ok(None) };
        admin.access.by_token(driver, token).await?.map(Actor::from)
    } else if let Some(session) = SESSION.read(visitor, headers) {
        // Limit the reads from the store that made-up sessions cause.
        let rate_limit = &admin.rates.sessions;
        if !admin.access.sessions.know(&session) && !rate_limit.allow(visitor.address) {
            return Ok(None);
        }

        let actor = admin.access.by_session(driver, &session, use_of).await?;
        if actor.is_none() {
            rate_limit.count(visitor.address);
        }
        actor
    } else {
        None
    };

    Ok(actor.map(|actor| actor.at(visitor)))
}
