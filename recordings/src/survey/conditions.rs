//! Turns a header or field of a recorded response into a JSON condition that users can paste into a rule, for example
//! to recognise a declined card. Ids and secrets are left out.

use serde_json::{Value, json};

use crate::call::{reads_like_words, template};
use crate::parts::{has_any, last_name};
use crate::response_kind::is_result;
use crate::secrets::{Secrets, is_secret_part, printable};

/// A longer text is printed only if it looks like a result.
const WORD_BYTES_MAX: usize = 16;

pub(super) fn on(name: &str, value: &str, host: &str, secrets: &Secrets) -> Value {
    let is_word = value.len() <= WORD_BYTES_MAX
        && reads_like_words(value)
        && !has_any(last_name(name), &["id", "key", "name"]);
    let is_code =
        has_any(last_name(name), &["code"]) && value.len() <= 6 && printable(value) == value;
    let is_message = has_any(last_name(name), &["message", "msg"]) && reads_like_words(value);
    match value {
        "true" | "false" => json!(value == "true"),
        _ if name == "header:location" => address(on_own_host(value, host), secrets),
        _ if is_secret_part(name) => json!({"present": true}),
        _ if has_any(last_name(name), &["redirect", "url", "location"]) && !value.is_empty() => {
            address(value, secrets)
        }
        _ if !secrets.are_in(value)
            && !value.contains(char::is_control)
            && (value.is_empty() || is_word || is_code || is_message || is_result(name, value)) =>
        {
            serde_json::from_str::<i16>(value).map_or_else(|_| json!(value), Value::from)
        }
        _ => json!({"present": true}),
    }
}

/// In `Location`, a path means the request's own host.
fn on_own_host<'a>(address: &'a str, host: &str) -> &'a str {
    let path = address.split_once("//").and_then(|(_, rest)| rest.strip_prefix(host));
    path.filter(|path| path.starts_with('/')).unwrap_or(address)
}

/// The address up to its first id.
fn address(address: &str, secrets: &Secrets) -> Value {
    let origin_end = if address.starts_with("http") {
        address.match_indices('/').nth(2).map_or(0, |(at, _)| at)
    } else {
        0
    };
    let (origin, rest) = address.split_at(origin_end);
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut shown =
        format!("{origin}{}", template(path, secrets).0.split('{').next().unwrap_or_default());
    if shown.len() == origin.len() + path.len() {
        let is_plain = |pair: &&str| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, "1"));
            reads_like_words(name)
                && !is_secret_part(name)
                && !has_any(name, &["id", "key", "code"])
                && (reads_like_words(value) || value.len() == 1 && is_result(name, value))
        };
        for (index, pair) in query.split('&').take_while(is_plain).enumerate() {
            shown.extend([if index == 0 { "?" } else { "&" }, pair]);
        }
    }
    if shown.is_empty()
        || origin.contains(['@', '?', '#'])
        || secrets.are_in(&shown)
        || printable(&shown) != shown
    {
        json!({"present": true})
    } else if shown == address {
        json!(shown)
    } else {
        json!({"prefix": shown})
    }
}
