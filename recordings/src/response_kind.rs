//! Compares a shop's recorded responses, to tell a declined payment from a receipt without knowing which is which.
//!
//! Two receipts differ too, in their numbers and products. So only the parts that usually hold a result count.

use std::collections::{BTreeMap, BTreeSet};

use crate::call::{Call, reads_like_words, template};
use crate::har::Exchange;
use crate::parts::{has_any, last_name};
use crate::secrets::is_secret_part;

const RESULT_NAMES: [&str; 9] =
    ["status", "state", "result", "outcome", "error", "success", "paid", "approved", "typename"];
/// Only these hold a result that has digits. Another `code` or `result` with digits may be an order's number.
const CODE_NAMES: [&str; 6] =
    ["status", "statuscode", "resultcode", "responsecode", "returncode", "errorcode"];
const FAILURE_WORDS: [&str; 7] =
    ["declin", "refus", "reject", "fail", "denied", "error", "insufficient"];
const FEATURES_MAX: usize = 64;

/// The parts of a response that say how its request has ended.
#[derive(Default)]
pub(crate) struct ResponseKind {
    features: BTreeMap<String, String>,
    has_body: bool,
    /// Whether a field or the redirect says in English that the request has failed.
    pub(crate) reads_like_failure: bool,
}

impl ResponseKind {
    pub(crate) fn of(exchange: &Exchange, call: &Call) -> Self {
        let mut features = BTreeMap::new();
        let (mut has_fields, mut reads_like_failure) = (false, false);
        // From the end, so that the status and the headers come before a large body.
        for (name, value) in
            call.response.0.iter().rev().filter(|(name, _)| !call.secrets.are_in(name))
        {
            let is_field = name.starts_with("body:");
            has_fields |= is_field;
            let is_address =
                name == "header:location" || is_field && has_any(last_name(name), &["redirect"]);
            let is_outermost = is_field && !name.contains('.');
            let feature = if is_address {
                page_of(value, call)
            } else if name == "status" || is_field && is_result(name, value) {
                value.clone()
            } else if is_outermost || is_field && has_any(name, &FAILURE_WORDS) {
                String::new()
            } else {
                continue;
            };
            let is_set = !["", "0", "false", "none", "ok", "no error"]
                .contains(&value.to_ascii_lowercase().as_str());
            reads_like_failure |= is_set
                && (has_any(&feature, &FAILURE_WORDS)
                    || name.split([':', '.']).any(|word| matches!(word, "error" | "errors")));
            if features.len() < FEATURES_MAX {
                features.insert(name.clone(), feature);
            }
        }
        if !has_fields {
            let page = String::from_utf8_lossy(exchange.response.bytes()).to_ascii_lowercase();
            let words: String =
                FAILURE_WORDS.into_iter().filter(|word| page.contains(word)).collect();
            features.insert("body".to_owned(), words);
        }
        Self { features, has_body: exchange.response.body.is_some(), reads_like_failure }
    }

    /// The names of the parts in which the two responses differ.
    pub(crate) fn differences<'a>(&'a self, other: &'a Self) -> Vec<&'a str> {
        let names: BTreeSet<_> =
            self.features.keys().chain(other.features.keys()).map(String::as_str).collect();
        let is_known = |name: &&str| self.has_body && other.has_body || !name.starts_with("body");
        names
            .into_iter()
            .rev()
            .filter(is_known)
            .filter(|name| self.features.get(*name) != other.features.get(*name))
            .collect()
    }
}

/// Whether a field looks like a result, such as `"state": "Declined"` or `"ok": false`.
pub(crate) fn is_result(name: &str, value: &str) -> bool {
    let own_name = last_name(name).to_ascii_lowercase().replace(['_', '-'], "");
    let ends_with = |ends: &[&str]| {
        ends.iter().any(|end| own_name.ends_with(end)) && !has_any(name, &["address"])
    };
    match value {
        "true" | "false" => ends_with(&RESULT_NAMES) || own_name == "ok" || !name.contains('.'),
        _ if is_secret_part(name) => false,
        _ if ends_with(&CODE_NAMES) && value.len() <= 24 => true,
        _ if value.parse::<i16>().is_ok() => {
            value.len() <= 3 && (name == "body:code" || ends_with(&["error", "success"]))
        }
        _ => {
            reads_like_words(value) && (ends_with(&RESULT_NAMES) || has_any(value, &FAILURE_WORDS))
        }
    }
}

/// An address without what differs between two orders. A short code of an order can read like a word, so only
/// segments in lower case stay.
fn page_of(address: &str, call: &Call) -> String {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let template = template(path, &call.secrets).0;
    let pieces = template.split('/').chain(query.split(['&', '=']).take(32));
    pieces.filter(|piece| reads_like_words(piece) && *piece == piece.to_ascii_lowercase()).collect()
}
