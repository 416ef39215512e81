//! Sends the filter's own responses, each with the headers for its client.

use latchkey_core::request::cors::allow_error;
use latchkey_core::request::headers::{ALLOW_CREDENTIALS, ALLOW_ORIGIN};
use latchkey_core::request::replay::doubled;

use super::host::{Host, Map, response};
use crate::request::Headers;
use crate::responses::HttpResponse;

/// The name of the filter state that holds the CORS origin for error responses.
const READER: &str = "latchkey_reader";

/// Answers the active stream. Other streams may get `answer` next, so its CORS headers are restored afterwards.
pub(super) fn send(host: &dyn Host, answer: &mut HttpResponse) {
    send_and_note(host, answer, |_| ());
}

/// Sends a local reply on the active stream. First adds this client's CORS headers and the headers echoed from
/// its request, and passes the result to the callback `note`.
pub(super) fn send_and_note(
    host: &dyn Host,
    answer: &mut HttpResponse,
    note: impl FnOnce(&HttpResponse),
) {
    let request = || host.map(Map::RequestHeaders);
    answer.repeat(request);
    let for_all = answer.headers_for(request).map(|it| std::mem::replace(&mut answer.headers, it));
    note(answer);
    host.answer(answer);
    if let Some(headers) = for_all {
        answer.headers = headers;
    }
}

/// Saves the request's CORS origin for [`replace`]. Envoy hides a request's headers once it has forwarded the request.
pub(super) fn keep_reader(host: &dyn Host) {
    let mut permissions = Vec::new();
    allow_error(&mut permissions, &host.map(Map::RequestHeaders));
    if let Some((_, origin)) = permissions.iter().find(|(name, _)| name == ALLOW_ORIGIN) {
        host.set_property(READER, origin);
    }
}

/// Replaces the active stream's paused response with `answer`. No filter sees the replacement,
/// so [`keep_one_permission`] cannot repair its CORS headers.
pub(super) fn replace(host: &dyn Host, answer: &mut HttpResponse) {
    if let Some(origin) = host.property(&[READER]).filter(|it| answer.is_problem && !it.is_empty())
        && Headers(host.map(Map::ResponseHeaders)).first(ALLOW_ORIGIN).is_none()
    {
        answer.headers.push((ALLOW_ORIGIN.to_owned(), origin));
        answer.headers.push((ALLOW_CREDENTIALS.to_owned(), b"true".to_vec()));
    }
    answer.repeat(|| host.map(Map::RequestHeaders));
    host.answer(answer);
}

/// Removes the duplicate headers that the route and later filters have added to a replay. `sent` has the
/// replay's original headers.
pub(super) fn undo_doubling(host: &dyn Host, sent: &[(String, Vec<u8>)]) {
    let (_, now) = response(host.map(Map::ResponseHeaders));
    for name in doubled(sent, &now) {
        set_lines(host, name, sent);
    }
}

/// Replaces the active stream's response header `name` with all its values in `headers`.
pub(super) fn set_lines(host: &dyn Host, name: &str, headers: &[(String, Vec<u8>)]) {
    host.remove_header(Map::ResponseHeaders, name);
    for (_, value) in headers.iter().filter(|(other, _)| other == name) {
        host.add_header(Map::ResponseHeaders, name, value);
    }
}

/// Keeps one value of each CORS header. A route's `response_headers_to_add` can add a second, which browsers reject.
pub(super) fn keep_one_permission(host: &dyn Host) {
    let headers = Headers(host.map(Map::ResponseHeaders));
    for name in [ALLOW_ORIGIN, ALLOW_CREDENTIALS] {
        let mut values = headers.all(name).flat_map(|line| line.split(|byte| *byte == b','));
        if let (Some(first), Some(_)) = (values.next(), values.next()) {
            host.set_header(Map::ResponseHeaders, name, first);
        }
    }
}
