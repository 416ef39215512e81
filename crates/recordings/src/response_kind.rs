//! Compares a shop's recorded responses, to tell a declined payment from a receipt without knowing
//! which is which.
//!
//! Two receipts differ too, in their numbers and products. So only the parts that usually hold a
//! result count.
//!
//! A *part* is a named piece of a response, such as `status` or `body:result`. Its *feature* is the
//! text that is compared. `typed` has the words that the buyer may have entered.

use std::collections::{BTreeMap, BTreeSet};

use crate::call::{Call, is_identifier, reads_like_words, template};
use crate::har::Exchange;
use crate::parts::{has_any, last_name};
use crate::secrets::{Typed, is_secret_part};

// These words only add evidence. Without them, a decline in any language still shows in its status,
// its redirect, or its outermost fields.
const RESULT_NAMES: &[&str] = &[
    "status", "state", "result", "response", "outcome", "error", "success", "paid", "approved",
    "typename",
];
pub(crate) const FAILURE_WORDS: &[&str] =
    &["declin", "refus", "reject", "fail", "denied", "error", "insufficient"];

/// Bounds the memory for each request of a recording.
const FEATURES_MAX: usize = 64;

/// How many names and values of a URL's query are read.
const QUERY_PIECES_MAX: usize = 32;

/// The feature of a part whose value does not count.
const PRESENCE_ONLY: &str = "";

/// The parts of a response that say how its request has ended.
#[derive(Default)]
pub(crate) struct ResponseKind {
    /// What is compared of each part, by the part's name. See [`feature`].
    features: BTreeMap<String, String>,
    has_body: bool,
    /// Whether a field or the redirect says in English that the request has failed.
    pub(crate) reads_like_failure: bool,
}

impl ResponseKind {
    pub(crate) fn of(exchange: &Exchange, call: &Call, typed: &Typed) -> Self {
        let mut kind = Self { has_body: exchange.response.body.is_some(), ..Self::default() };
        // Parts are sorted by name. Going backwards, `status` and `header:…` come before `body:…`,
        // so a large body cannot crowd them out.
        for (part, value) in call.response.0.iter().rev() {
            let Some(feature) = feature(part, value, call, typed) else { continue };
            kind.reads_like_failure |= reports_failure(part, value, &feature);
            if kind.features.len() < FEATURES_MAX && !call.secrets.are_in(part) {
                kind.features.insert(part.clone(), feature);
            }
        }

        // A page has no fields, so compare which words of failure it contains.
        if !call.response.0.keys().any(|part| part.starts_with("body:")) {
            let page = String::from_utf8_lossy(exchange.response.bytes());
            let words = FAILURE_WORDS.iter().copied().filter(|word| has_any(&page, &[*word]));
            kind.features.insert("body".to_owned(), words.collect());
        }
        kind
    }

    /// The names of the parts in which the two responses differ. Bodies count only if the recording
    /// has both.
    pub(crate) fn differences<'a>(&'a self, other: &'a Self) -> Vec<&'a str> {
        let names: BTreeSet<_> =
            self.features.keys().chain(other.features.keys()).map(String::as_str).collect();
        let has_both_bodies = self.has_body && other.has_body;

        let mut differences = Vec::new();
        for name in names.into_iter().rev() {
            let is_comparable = has_both_bodies || !name.starts_with("body");
            if is_comparable && self.features.get(name) != other.features.get(name) {
                differences.push(name);
            }
        }
        differences
    }
}

/// Whether a part is an error that is set, or has a word such as `declined` in its `feature`.
fn reports_failure(part: &str, value: &str, feature: &str) -> bool {
    let is_set = !["", "0", "false", "none", "ok", "no error"].contains(&&*value.to_lowercase());
    let is_error = part.split([':', '.']).any(|name| matches!(name, "error" | "errors"));
    is_set && (is_error || has_any(feature, FAILURE_WORDS))
}

/// What is compared of a part: its value, or [`PRESENCE_ONLY`]. `None` if the part is ignored.
fn feature(part: &str, value: &str, call: &Call, typed: &Typed) -> Option<String> {
    let is_outermost = !part.contains('.');
    // In capitals, a word can be an order's code.
    let is_word = is_identifier(value) && value.starts_with(char::is_lowercase);
    match part {
        "status" => Some(value.to_owned()),
        "header:location" => Some(url_words(value, call)),
        _ if !part.starts_with("body:") => None,
        _ if has_any(last_name(part), &["redirect"]) => Some(url_words(value, call)),
        _ if is_result(part, value) => Some(value.to_owned()),
        _ if is_outermost && is_word && !typed.is_in(value) => Some(value.to_owned()),
        _ if is_outermost || has_any(part, FAILURE_WORDS) => Some(PRESENCE_ONLY.to_owned()),
        _ => None,
    }
}

/// Whether a field says that it is a result, such as `"state": "Declined"` or
/// `"response_code": 20051`.
pub(crate) fn is_result(part: &str, value: &str) -> bool {
    if is_secret_part(part) || has_any(part, &["addr", "billing", "shipping"]) {
        return false;
    }

    let name = last_name(part);
    let is_named = name == "ok" || has_any(name, RESULT_NAMES);
    if reads_like_words(value) {
        return is_named || has_any(value, FAILURE_WORDS);
    }

    // The value is no word, so it may be a numeric code. It may also be an order's number, so the
    // longer it is, the more the name must say: `code` for three digits, `response_code` for more.
    match value.len() {
        1..=3 => has_any(name, &["code", "status", "error", "success"]),
        4..=24 => is_named && has_any(name, &["code"]),
        _ => false,
    }
}

/// The words of a URL, joined, without what differs between two orders. A word in capitals alone
/// can be an order's code, so it stays only if it names a failure.
fn url_words(address: &str, call: &Call) -> String {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let template = template(path, &call.secrets).path;
    let pieces = template.split('/').chain(query.split(['&', '=']).take(QUERY_PIECES_MAX));

    let mut words = String::new();
    for word in pieces.filter(|piece| reads_like_words(piece)) {
        let is_in_capitals = word == word.to_uppercase();
        if !is_in_capitals || has_any(word, FAILURE_WORDS) {
            words.push_str(word);
        }
    }
    words
}
