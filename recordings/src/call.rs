//! Takes a recorded request and its response apart, and tells words from ids.

use latchkey_core::request::misses::is_words;

use crate::har::Exchange;
use crate::parts::{Parts, has_any};
use crate::secrets::{Secrets, Typed};

pub(crate) struct Call {
    /// The path without its ids.
    pub(crate) path: String,
    pub(crate) request: Parts,
    pub(crate) response: Parts,
    pub(crate) secrets: Secrets,
}

impl Call {
    pub(crate) fn of(exchange: &Exchange) -> Self {
        let mut request = Parts::of_request(exchange);
        let response = Parts::of_response(exchange);
        let secrets = Secrets::of([&request, &response]);
        let (path, ids) = template(exchange.path_and_query().0, &secrets);
        request.0.extend(ids);
        Self { path, request, response, secrets }
    }

    /// The kind and the first field of a GraphQL operation.
    pub(crate) fn graphql(&self) -> Option<(&'static str, String)> {
        let places = ["body:query", "body:0.query", "query:query"];
        let (kind, field) =
            graphql_operation(places.iter().find_map(|part| self.request.get(part))?)?;
        Some((kind, self.secrets.shown(field)))
    }
}

/// The path as a rule's `paths` has it, and the part for each `{id}` in it.
pub(crate) fn template(path: &str, secrets: &Secrets) -> (String, Vec<(String, String)>) {
    let (mut segments, mut ids) = (Vec::new(), Vec::new());
    for segment in path.split('/').take(32) {
        // Java's servers append `;jsessionid=…`.
        let segment = segment.split(';').next().unwrap_or(segment);
        let decoded = decoded(segment);
        // Capitals alone are an order's code, and only people write spaces.
        let is_name = reads_like_words(&decoded)
            && !decoded.contains(' ')
            && !secrets.are_in(segment)
            && !segment.contains(['=', '&'])
            && !segment.bytes().all(|byte| byte.is_ascii_uppercase());
        if (is_name || is_words(segment.as_bytes())) && !secrets.are_in(&decoded) {
            segments.push(segment.to_owned());
        } else {
            let name =
                if ids.is_empty() { "id".to_owned() } else { format!("id{}", ids.len() + 1) };
            segments.push(format!("{{{name}}}"));
            ids.push((format!("path:{name}"), segment.to_owned()));
        }
    }
    (segments.join("/"), ids)
}

/// `/rates/{id}` for `/rates/York`, if the buyer has typed that name. A path like `/Checkout/Confirm` stays, although
/// a form may have sent such a word as its button.
pub(crate) fn without_typed(path: &str, typed: &Typed) -> String {
    let has_lower_case = path.split('/').nth(1).is_some_and(is_identifier);
    let segments = path.split('/').map(|segment| {
        let text = decoded(segment);
        if has_lower_case && !is_identifier(&text) && typed.is_in(&text) { "{id}" } else { segment }
    });
    Vec::from_iter(segments).join("/")
}

fn decoded(segment: &str) -> String {
    form_urlencoded::parse(segment.as_bytes()).next().unwrap_or_default().0.into_owned()
}

/// Such as `checkout/step2`, `CHARGE_FAILURE` or `Karte ungültig`, but no id, token or email address.
pub(crate) fn reads_like_words(text: &str) -> bool {
    let is_word = |word: &str| match word.as_bytes() {
        [b'v', b'1'..=b'9', b'0'..=b'9'] | b"3ds" | b"3ds2" | b"3DS" => true,
        [start @ .., b'a'..=b'z', b'0'..=b'9'] if start.len() > 2 => is_words(start),
        bytes if bytes.iter().all(u8::is_ascii_uppercase) => is_words(&bytes.to_ascii_lowercase()),
        bytes if bytes.iter().any(u8::is_ascii_digit) => is_words(bytes),
        // German has longer words than `is_words` accepts, and Russian has other letters.
        bytes if bytes.len() <= 24 && !word.chars().skip(2).any(char::is_uppercase) => true,
        bytes => is_words(bytes),
    };
    (1..=80).contains(&text.len())
        && !text.contains('@')
        && text.split(|character: char| !character.is_alphanumeric()).all(is_word)
}

/// Whether a programmer has chosen `text`, as `pay`, `PlaceOrder` or `Invoice.pay`. A buyer writes `York` or `Ann Lee`.
pub(crate) fn is_identifier(text: &str) -> bool {
    let is_proper_name = text.split(['-', '\'']).any(|word| {
        word.starts_with(char::is_uppercase) && word.chars().skip(1).all(char::is_lowercase)
    });
    reads_like_words(text) && text.bytes().all(|byte| byte.is_ascii_graphic()) && !is_proper_name
}

/// In lower case, a buyer's town looks like an identifier. Only the name of its part can then give it away.
pub(crate) fn is_public(part: &str, value: &str) -> bool {
    is_identifier(value) && !has_any(part, "addr billing shipping city town street first last user")
}

/// `("mutation", "pay")` for `mutation Buy($id: ID!) { result: pay(id: $id) { state } }`.
fn graphql_operation(document: &str) -> Option<(&'static str, &str)> {
    let is_in_name = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let start_of = |keyword: &'static str| {
        let mut starts = document.match_indices(keyword).map(|(start, _)| start);
        Some((keyword, starts.find(|start| !document[..*start].ends_with(is_in_name))?))
    };
    let (kind, start) = match start_of("mutation") {
        None if document.trim_start().starts_with('{') => ("query", 0),
        mutation => mutation.or_else(|| start_of("query"))?,
    };
    let first = document[start..].split_once('{')?.1.split(['(', '{', '}']).next()?;
    Some((
        kind,
        first.rsplit(':').next()?.trim_start().split(|character| !is_in_name(character)).next()?,
    ))
}
