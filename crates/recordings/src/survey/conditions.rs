//! Turns a header or field of a recorded response into a JSON condition that users can paste into a
//! rule, for example to recognise a declined card. Ids, secrets and the buyer's details are left
//! out.

use serde_json::{Value, json};

use crate::call::{is_identifier, is_public, reads_like_words, template, without_typed};
use crate::har::Exchange;
use crate::parts::has_any;
use crate::response_kind::{FAILURE_WORDS, is_result};
use crate::secrets::{Secrets, Typed, is_secret_part, printable};

/// Bounds the memory for each part of a recording.
const COMPARED_CHARACTERS_MAX: usize = 512;

/// The condition that matches `value` in the response's `part`: the value itself, `{"prefix": …}`
/// or `{"contains": …}`. `None` if nothing of the value is safe to show.
///
/// `typed` has the words in the bodies of all requests, which may be the buyer's details.
pub(super) fn on(
    part: &str,
    value: &str,
    exchange: &Exchange,
    secrets: &Secrets,
    typed: &Typed,
) -> Option<Value> {
    if matches!(value, "true" | "false") {
        return Some(json!(value == "true"));
    }
    if part == "header:location" {
        return url_condition(on_own_host(value, &exchange.host), secrets, typed);
    }
    if is_secret_part(part) {
        return None;
    }
    if value.starts_with('/') || value.contains("://") {
        return url_condition(value, secrets, typed);
    }
    if secrets.are_in(value) || printable(value) != value {
        return None;
    }

    // Of a sentence that may name the buyer, show only a word such as `declined`.
    let is_result = is_result(part, value);
    let may_have_name = value.contains(',') || value.chars().skip(1).any(char::is_uppercase);
    if value.contains(' ') && (!is_result || may_have_name || typed.is_in(value)) {
        let mut words = value.split(|character: char| !character.is_alphabetic());
        let failure_word = words.find(|word| has_any(word, FAILURE_WORDS))?;
        return Some(json!({"contains": failure_word}));
    }

    let is_empty_or_zero = matches!(value, "" | "0" | "00");
    let is_shown = is_empty_or_zero || is_result || is_public_word(part, value, exchange, typed);
    if !is_shown {
        return None;
    }

    // Show a small number, such as a result's code, as a JSON number.
    match serde_json::from_str::<i16>(value) {
        Ok(number) => Some(Value::from(number)),
        Err(_) => Some(json!(value)),
    }
}

/// Whether `value` is a word that is unlikely to describe the buyer.
fn is_public_word(part: &str, value: &str, exchange: &Exchange, typed: &Typed) -> bool {
    // A GET can read the buyer's profile.
    if exchange.method == "GET" || typed.is_in(value) {
        return false;
    }

    // Be stricter with nested fields, where a receipt has the buyer's details.
    let is_nested = part.contains('.');
    is_public(part, value) || (!is_nested && reads_like_words(value))
}

/// The text of a part that the conditions of other responses are tried on.
pub(super) fn compared_text(part: &str, value: &str, exchange: &Exchange) -> String {
    let text = if part == "header:location" { on_own_host(value, &exchange.host) } else { value };
    text.chars().take(COMPARED_CHARACTERS_MAX).collect()
}

/// Shortens a URL at the request's own `host` to its path, as a condition on `Location` writes it.
fn on_own_host<'a>(address: &'a str, host: &str) -> &'a str {
    if let Some((_, after_scheme)) = address.split_once("//")
        && let Some(path) = after_scheme.strip_prefix(host)
        && path.starts_with('/')
    {
        return path;
    }
    address
}

/// The condition for a URL or a path: all of it, or a prefix that ends before its first id or
/// private parameter. `None` if no prefix is safe to show.
fn url_condition(address: &str, secrets: &Secrets, typed: &Typed) -> Option<Value> {
    let (page, query) = address.split_once('?').unwrap_or((address, ""));
    // The third slash ends the origin, as in `https://shop.example/`.
    let origin_end = match page.match_indices('/').nth(2) {
        Some((index, _)) if page.starts_with("http") => index,
        _ => 0,
    };
    let (origin, path) = page.split_at(origin_end);

    let template = without_typed(&template(path, secrets).path, typed);
    let before_first_id = template.split('{').next()?;
    let mut shown = format!("{origin}{before_first_id}");
    if shown == page {
        let pairs = query.split('&').take_while(|pair| is_plain_parameter(pair, typed));
        for (index, pair) in pairs.enumerate() {
            shown.extend([if index == 0 { "?" } else { "&" }, pair]);
        }
    }

    let is_safe =
        !shown.is_empty() && !origin.contains(['@', '#']) && secrets.shown(&shown) == shown;
    if !is_safe {
        return None;
    }
    Some(if shown == address { json!(shown) } else { json!({"prefix": shown}) })
}

/// Whether a query's `name=value` is a programmer's choice or a result, and so is safe to show.
fn is_plain_parameter(pair: &str, typed: &Typed) -> bool {
    let (name, value) = pair.split_once('=').unwrap_or((pair, pair));
    let is_choice = is_public(name, value) && !value.contains('+') && !typed.is_in(value);
    is_identifier(name) && !is_secret_part(name) && (is_choice || is_result(name, value))
}
