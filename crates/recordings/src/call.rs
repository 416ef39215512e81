//! Takes a browser's recorded request and its response apart, for `latchkey check --requests`.
//!
//! Its output may show what a programmer has chosen, such as `checkout` in a path, but no id,
//! secret or detail of the buyer. The functions here guess which is which. They build on the
//! filter's `is_words`, which tells a name from an id.

use latchkey_core::request::misses::is_words;

use crate::har::Exchange;
use crate::parts::{Parts, decoded, has_any};
use crate::secrets::{Secrets, Typed};

/// Bounds the work for one path. Later segments are left out.
const SEGMENTS_MAX: usize = 32;

/// A longer text does not count as words.
const PHRASE_BYTES_MAX: usize = 80;

/// The longest word that passes without the stricter test of `is_words`.
const WORD_BYTES_MAX: usize = 24;

/// A request and its response as lists of named parts, such as `body:order.id`.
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
        let (recorded_path, _) = exchange.path_and_query();
        let PathTemplate { path, ids } = template(recorded_path, &secrets);
        request.0.extend(ids);
        Self { path, request, response, secrets }
    }

    /// Names the request's GraphQL operation by its kind and its outermost fields, if it has one.
    /// `mutation Buy { save { id } result: pay { state } }` gives `mutation save pay`.
    pub(crate) fn graphql(&self) -> Option<String> {
        let parts = ["body:query", "body:0.query", "query:query"];
        let document = parts.iter().find_map(|part| self.request.get(part))?;

        // Drop the document's strings, which can have any text. They are every second piece
        // between quotes.
        let unescaped = document.replace(r"\\", "").replace(r#"\""#, "");
        let code = String::from_iter(unescaped.split('"').step_by(2));

        let (kind, operation) = graphql_operation(&code)?;
        let (_, selections) = operation.split_once('{')?;
        let mut words = vec![kind];
        words.extend(outermost_fields(selections));
        Some(self.secrets.shown(&words.join(" ")))
    }
}

/// `mutation` or `query`, and the `code` from there on.
fn graphql_operation(code: &str) -> Option<(&'static str, &str)> {
    // A query may leave out its keyword.
    if code.trim_start().starts_with('{') {
        return Some(("query", code));
    }

    let has_word = |keyword: &&str| code.split(is_delimiter).any(|word| word == *keyword);
    let kind = ["mutation", "query"].into_iter().find(has_word)?;
    Some((kind, &code[code.find(kind)?..]))
}

/// The names of a GraphQL operation's fields, without aliases. `selections` follows its first `{`.
fn outermost_fields(selections: &str) -> Vec<&str> {
    let mut fields = Vec::new();
    let mut depth = 0;
    for token in selections.split_inclusive(is_delimiter) {
        let is_name = !token.starts_with(is_delimiter);
        let is_alias = token.ends_with(':');
        if depth == 0 && is_name && !is_alias {
            fields.push(token.trim_end_matches(is_delimiter));
        }
        match token.chars().last() {
            Some('}') if depth == 0 => break,
            Some('(' | '{') => depth += 1,
            Some(')' | '}') => depth -= 1,
            _ => {}
        }
    }
    fields
}

/// Whether `character` cannot be in a GraphQL name.
fn is_delimiter(character: char) -> bool {
    !character.is_ascii_alphanumeric() && character != '_'
}

pub(crate) struct PathTemplate {
    /// The path as a rule's `paths` has it.
    pub(crate) path: String,
    /// The name and the value of the part for each `{id}` in `path`.
    ids: Vec<(String, String)>,
}

/// Replaces ids and secrets in a path: `/orders/4711/pay` gives `/orders/{id}/pay`.
pub(crate) fn template(path: &str, secrets: &Secrets) -> PathTemplate {
    let mut segments = Vec::new();
    let mut ids = Vec::new();
    for segment in path.split('/').take(SEGMENTS_MAX) {
        // Java's servers append `;jsessionid=…`.
        let segment = segment.split(';').next().unwrap_or(segment);
        if is_fixed_segment(segment, secrets) {
            segments.push(segment.to_owned());
            continue;
        }

        let name = if ids.is_empty() { "id".to_owned() } else { format!("id{}", ids.len() + 1) };
        segments.push(format!("{{{name}}}"));
        ids.push((format!("path:{name}"), segment.to_owned()));
    }
    PathTemplate { path: segments.join("/"), ids }
}

/// Whether a segment of a path is a name, and neither an id nor a secret.
fn is_fixed_segment(segment: &str, secrets: &Secrets) -> bool {
    let decoded = decoded(segment);
    if secrets.are_in(&decoded) {
        return false;
    }
    if is_words(segment.as_bytes()) {
        return true;
    }

    let may_be_order_code = segment.bytes().all(|byte| byte.is_ascii_uppercase());
    let may_be_buyers_text = decoded.contains(' ');
    let has_parameters = segment.contains(['=', '&']);
    if may_be_order_code || may_be_buyers_text || has_parameters {
        return false;
    }
    reads_like_words(&decoded) && !secrets.are_in(segment)
}

/// Hides a buyer's details in `path`: `/rates/York` gives `/rates/{id}` if `York` is among the
/// words that were `typed` into request bodies. Whatever follows a segment such as `users` is
/// hidden too.
pub(crate) fn without_typed(path: &str, typed: &Typed) -> String {
    // If even the first segment looks like a proper name, as in `/Checkout/Confirm`, the site
    // writes all paths that way. They stay, although a form may have sent `Confirm` as its button.
    let first_segment = path.split('/').nth(1);
    let proper_names_stand_out = first_segment.is_some_and(is_identifier);

    let mut segments = Vec::new();
    let mut previous = "";
    for segment in path.split('/') {
        let text = decoded(segment);
        let is_typed = proper_names_stand_out && !is_identifier(&text) && typed.is_in(&text);
        let is_id = is_typed || has_any(previous, &["customers", "users", "members"]);
        segments.push(if is_id { "{id}" } else { segment });
        previous = segment;
    }
    segments.join("/")
}

/// Such as `checkout/step2`, `CHARGE_FAILURE` or `Karte ungültig`, but no id, token or email
/// address.
pub(crate) fn reads_like_words(text: &str) -> bool {
    (1..=PHRASE_BYTES_MAX).contains(&text.len())
        && !text.contains('@')
        && text.split(|character: char| !character.is_alphanumeric()).all(reads_like_one_word)
}

/// Extends `is_words`, the filter's own test for a name that is no id, to words such as `v10`,
/// `3ds`, `step2` and `FAILED`.
fn reads_like_one_word(word: &str) -> bool {
    let bytes = word.as_bytes();
    let is_two_digit_version = matches!(bytes, [b'v', b'1'..=b'9', b'0'..=b'9']);
    let is_3d_secure = matches!(word, "3ds" | "3ds2" | "3DS");
    if is_two_digit_version || is_3d_secure {
        return true;
    }

    // A numbered word ends with a small letter and one digit. For `step2`, `start` is `ste`.
    if let [start @ .., b'a'..=b'z', b'0'..=b'9'] = bytes
        && start.len() > 2
    {
        return is_words(start);
    }
    if bytes.iter().all(u8::is_ascii_uppercase) {
        return is_words(&bytes.to_ascii_lowercase());
    }
    if bytes.iter().any(u8::is_ascii_digit) || bytes.len() > WORD_BYTES_MAX {
        return is_words(bytes);
    }

    // `is_words` refuses many real words: German has longer ones, and Russian has other letters. So
    // accept any word with capitals only among its first two letters, such as `Karte` or `iPhone`.
    let has_later_capital = word.chars().skip(2).any(char::is_uppercase);
    !has_later_capital || is_words(bytes)
}

/// Whether a programmer may have chosen `text`, as `pay`, `PlaceOrder` or `Invoice.pay`. A buyer
/// writes `York` or `Ann Lee`.
pub(crate) fn is_identifier(text: &str) -> bool {
    let is_proper_name = text.split(['-', '\'']).any(|word| {
        word.starts_with(char::is_uppercase) && word.chars().skip(1).all(char::is_lowercase)
    });
    reads_like_words(text) && text.bytes().all(|byte| byte.is_ascii_graphic()) && !is_proper_name
}

/// Whether `value` is safe to print as a programmer's word. A buyer's town in lower case looks like
/// one too, so the name of its `part` must not suggest an address or a person.
pub(crate) fn is_public(part: &str, value: &str) -> bool {
    is_identifier(value)
        && !has_any(
            part,
            &["addr", "billing", "shipping", "city", "town", "street", "first", "last", "user"],
        )
}
