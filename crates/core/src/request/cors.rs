//! Which web pages may read replays and the gateway's own errors (Fetch, "CORS protocol").
//!
//! The gateway has no policy of its own. It only repeats what the page was already allowed.

use super::headers::{ALLOW_CREDENTIALS, ALLOW_ORIGIN, EXPOSE};
use crate::http::syntax::is_media_type;

/// A request's headers: their names, in lower case, and values.
type Request = [(Vec<u8>, Vec<u8>)];

/// Whether this is a CORS header that the service has set.
#[must_use]
pub fn is_permission((name, value): &(String, Vec<u8>)) -> bool {
    // `EXPOSE` is the name and the value of the one CORS header that the gateway itself adds.
    name.starts_with("access-control-") && value != EXPOSE.1.as_bytes()
}

/// Removes the CORS headers of a stored response, unless they allow the origin of `request`.
pub fn fit_replay(headers: &mut Vec<(String, Vec<u8>)>, request: &Request) {
    let mut allowed = headers.iter().filter(|(name, _)| name == ALLOW_ORIGIN);
    // Browsers accept only a single `Access-Control-Allow-Origin`.
    let fits = match (first_header(request, "origin"), allowed.next(), allowed.next()) {
        (Some(origin), Some((_, allowed)), None) => allowed == origin || allowed == b"*",
        _ => false,
    };
    headers.retain(|header| fits || !is_permission(header));
}

/// Lets a page read an error of the gateway if its `request` has passed a preflight. The service or
/// Envoy has then allowed this origin for this URL, with cookies if the request has any.
pub fn allow_error(headers: &mut Vec<(String, Vec<u8>)>, request: &Request) {
    if let Some(origin) = first_header(request, "origin")
        && is_preflighted(request)
    {
        headers.push((ALLOW_ORIGIN.to_owned(), origin.to_vec()));
        headers.push((ALLOW_CREDENTIALS.to_owned(), b"true".to_vec()));
    }
}

/// Whether the browser must have sent a preflight for this request (Fetch, "CORS-safelisted
/// request-header").
fn is_preflighted(request: &Request) -> bool {
    let is_json = |value| is_media_type(value, "application/json");
    first_header(request, "sec-fetch-mode") == Some(b"cors")
        && (first_header(request, crate::http::our_headers::KEY).is_some()
            || first_header(request, "content-type").is_some_and(is_json))
}

fn first_header<'a>(request: &'a Request, name: &str) -> Option<&'a [u8]> {
    let (_, value) = request.iter().find(|(header, _)| header == name.as_bytes())?;
    Some(value)
}
