//! What is stored of an upstream's response: all of it, only its status and `Location`, or only its
//! `Retry-After`.

use std::time::Duration;

use latchkey_core::config::{NoStore, StoreRule};
use latchkey_core::http::retry_after::requested_delay;
use latchkey_core::http::syntax::{connection_names, is_media_type, is_valid};
use latchkey_core::record::{Outcome, Response};
use latchkey_core::request::age::MADE_AT_HEADER;
use latchkey_core::request::headers::{answered, is_hop_by_hop, stored};
use latchkey_core::time::StoreTime;

use super::{RETRY_AFTER, first_header};

/// Media types whose clients read each JSON item as it arrives
/// (spec.openapis.org/registry/media-type, "Sequential JSON"), with their other usual spellings.
const SEQUENCES: [&str; 8] = [
    "application/x-ndjson",
    "application/ndjson",
    "application/jsonl",
    "application/jsonlines",
    "application/x-jsonlines",
    "application/json-seq",
    "application/geo+json-seq",
    "application/stream+json",
];

/// What to store for an upstream's final response. If the body is missing, too large or must not be
/// stored, the outcome is a tombstone: only status and `Location`. A stored response takes the
/// bytes out of `body`, and a tombstone leaves them there.
#[must_use]
pub fn outcome(
    status: u16,
    headers: &[(String, Vec<u8>)],
    body: Option<&mut Vec<u8>>,
    rule: &StoreRule,
) -> Outcome {
    let body_max_bytes = rule.response_body_max_bytes as usize;
    match body {
        Some(body) if body.len() <= body_max_bytes && may_store(headers, rule) => {
            let headers = stored_headers(headers, rule);
            Outcome::Response(Response::new(status, headers, std::mem::take(body)))
        }
        Some(_) | None => {
            let location = first_header(headers, "location").map(<[u8]>::to_vec);
            Outcome::Tombstone { status, location }
        }
    }
}

fn stored_headers(headers: &[(String, Vec<u8>)], rule: &StoreRule) -> Vec<(String, Vec<u8>)> {
    let connection = connection(headers);
    headers
        .iter()
        .filter(|(name, _)| is_stored_header(name, &connection, rule))
        .filter(|(name, value)| is_valid(name, value))
        .cloned()
        .collect()
}

/// `connection` has the header names that the response's `Connection` header lists.
fn is_stored_header(name: &str, connection: &[String], rule: &StoreRule) -> bool {
    // This header is the gateway's own, from which a replay gets its `Age`.
    if name == MADE_AT_HEADER {
        return true;
    }

    // Store a header only if a client would get it (`answered`), and a replay may have it
    // (`stored`).
    answered(name) && stored(name, rule.set_cookie) && !is_hop_by_hop(name, connection)
}

/// Whether a client reads this response while the service still writes it. A JSON sequence with
/// `Content-Length` is already complete, so it can be stored.
#[must_use]
pub fn is_stream(headers: &[(String, Vec<u8>)]) -> bool {
    if has_type(headers, "text/event-stream") {
        return true;
    }

    let has_length = headers.iter().any(|(name, _)| name == "content-length");
    !has_length && SEQUENCES.iter().any(|media_type| has_type(headers, media_type))
}

fn has_type(headers: &[(String, Vec<u8>)], media_type: &str) -> bool {
    headers.iter().any(|(name, value)| name == "content-type" && is_media_type(value, media_type))
}

fn may_store(headers: &[(String, Vec<u8>)], rule: &StoreRule) -> bool {
    match rule.no_store {
        NoStore::Ignore => true,
        NoStore::Tombstone => !headers
            .iter()
            .filter(|(name, _)| name == "cache-control")
            .flat_map(|(_, value)| value.split(|byte| *byte == b','))
            .any(|directive| directive.trim_ascii().eq_ignore_ascii_case(b"no-store")),
    }
}

/// How long an upstream's response asks its client to wait before a retry, up to `max_s`.
/// Only 429 and 503 mean the retry of the same request (RFC 6585 §4, RFC 9110 §15.6.4).
#[must_use]
pub fn retry_after(
    status: u16,
    headers: &[(String, Vec<u8>)],
    max_s: u32,
    now: Option<StoreTime>,
) -> Duration {
    if !matches!(status, 429 | 503) {
        return Duration::ZERO;
    }
    let Some(value) = first_header(headers, RETRY_AFTER) else { return Duration::ZERO };

    let requested =
        requested_delay(value, first_header(headers, "date"), now).unwrap_or(Duration::ZERO);
    requested.min(Duration::from_secs(max_s.into()))
}

/// The header names that `Connection` lists, which apply only to this hop.
fn connection(headers: &[(String, Vec<u8>)]) -> Vec<String> {
    headers
        .iter()
        .filter(|(name, _)| name == "connection")
        .flat_map(|(_, value)| connection_names(value))
        .collect()
}
