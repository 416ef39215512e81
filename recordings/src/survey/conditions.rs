//! Turns a header or field of a recorded response into a JSON condition that users can paste into a rule, for example
//! to recognise a declined card. Ids, secrets and the buyer's details are left out.

use serde_json::{Value, json};

use crate::call::{is_identifier, is_public, reads_like_words, template, without_typed};
use crate::har::Exchange;
use crate::parts::has_any;
use crate::response_kind::{FAILURE_WORDS, is_result};
use crate::secrets::{Secrets, Typed, is_secret_part, printable};

/// Bounds the memory for each part of a recording.
const COMPARED_CHARACTERS_MAX: usize = 512;

/// `None` if only the presence of the part may be shown.
pub(super) fn on(
    part: &str,
    value: &str,
    exchange: &Exchange,
    secrets: &Secrets,
    typed: &Typed,
) -> Option<Value> {
    let is_result = is_result(part, value);
    // A GET can read the buyer's profile, and a receipt has it in nested fields.
    let is_word = is_public(part, value) || !part.contains('.') && reads_like_words(value);
    let may_have_name = value.contains(',') || value.chars().skip(1).any(char::is_uppercase);
    let is_shown = match value {
        "true" | "false" => return Some(json!(value == "true")),
        _ if part == "header:location" => {
            return address(on_own_host(value, &exchange.host), secrets, typed);
        }
        _ if is_secret_part(part) => false,
        _ if value.starts_with('/') || value.contains("://") => {
            return address(value, secrets, typed);
        }
        _ if secrets.are_in(value) || printable(value) != value => false,
        _ if value.contains(' ') && (!is_result || may_have_name || typed.is_in(value)) => {
            let mut words = value.split(|character: char| !character.is_alphabetic());
            return Some(json!({"contains": words.find(|word| has_any(word, FAILURE_WORDS))?}));
        }
        "" | "0" | "00" => true,
        _ => is_result || exchange.method != "GET" && is_word && !typed.is_in(value),
    };
    is_shown.then(|| serde_json::from_str::<i16>(value).map_or_else(|_| json!(value), Value::from))
}

/// The text of a part that the conditions of other responses are tried on.
pub(super) fn compared_text(part: &str, value: &str, exchange: &Exchange) -> String {
    let text = if part == "header:location" { on_own_host(value, &exchange.host) } else { value };
    text.chars().take(COMPARED_CHARACTERS_MAX).collect()
}

/// In `Location`, a path means the request's own host.
fn on_own_host<'a>(address: &'a str, host: &str) -> &'a str {
    let path = address.split_once("//").and_then(|(_, rest)| rest.strip_prefix(host));
    path.filter(|path| path.starts_with('/')).unwrap_or(address)
}

/// The address up to its first id.
fn address(address: &str, secrets: &Secrets, typed: &Typed) -> Option<Value> {
    let (page, query) = address.split_once('?').unwrap_or((address, ""));
    let origin_end = page.match_indices('/').nth(2).filter(|_| page.starts_with("http"));
    let (origin, path) = page.split_at(origin_end.map_or(0, |(at, _)| at));
    let template = without_typed(&template(path, secrets).0, typed);
    let mut shown = format!("{origin}{}", template.split('{').next()?);
    let is_plain = |pair: &&str| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, pair));
        let is_choice = is_public(name, value) && !value.contains('+') && !typed.is_in(value);
        is_identifier(name) && !is_secret_part(name) && (is_choice || is_result(name, value))
    };
    if shown == page {
        for (index, pair) in query.split('&').take_while(is_plain).enumerate() {
            shown.extend([if index == 0 { "?" } else { "&" }, pair]);
        }
    }
    let is_safe =
        !shown.is_empty() && !origin.contains(['@', '#']) && secrets.shown(&shown) == shown;
    is_safe.then(|| if shown == address { json!(shown) } else { json!({"prefix": shown}) })
}
