//! Takes a recorded request and its response apart, and tells words from ids.

use std::iter::once;

use latchkey_core::request::misses::is_words;

use crate::har::Exchange;
use crate::parts::{Parts, decoded, has_any};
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

    /// `mutation save pay` for `mutation Buy($id: ID!) { save { id } result: pay(id: $id) { state } }`.
    pub(crate) fn graphql(&self) -> Option<String> {
        let places = ["body:query", "body:0.query", "query:query"];
        let document = places.iter().find_map(|part| self.request.get(part))?;
        let unescaped = document.replace(r"\\", "").replace(r#"\""#, "");
        let code = String::from_iter(unescaped.split('"').step_by(2));
        let is_gap = |character: char| !character.is_ascii_alphanumeric() && character != '_';
        let has = |keyword: &&str| code.split(is_gap).any(|word| word == *keyword);
        let shorthand = code.trim_start().starts_with('{').then_some("query");
        let kind = shorthand.or_else(|| ["mutation", "query"].into_iter().find(has))?;
        let start = if shorthand.is_some() { 0 } else { code.find(kind)? };
        let mut words = vec![kind];
        let mut depth = 0;
        for token in code[start..].split_once('{')?.1.split_inclusive(is_gap) {
            if depth == 0 && !token.starts_with(is_gap) && !token.ends_with(':') {
                words.push(token.trim_end_matches(is_gap));
            }
            match token.chars().last() {
                Some('}') if depth == 0 => break,
                Some('(' | '{') => depth += 1,
                Some(')' | '}') => depth -= 1,
                _ => {}
            }
        }
        Some(self.secrets.shown(&words.join(" ")))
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
    let segments = path.split('/').zip(once("").chain(path.split('/'))).map(|(segment, before)| {
        let text = decoded(segment);
        let is_typed = has_lower_case && !is_identifier(&text) && typed.is_in(&text);
        if is_typed || has_any(before, "customers users members") { "{id}" } else { segment }
    });
    Vec::from_iter(segments).join("/")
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

/// Whether a programmer may have chosen `text`, as `pay`, `PlaceOrder` or `Invoice.pay`. A buyer writes `York` or `Ann Lee`.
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
