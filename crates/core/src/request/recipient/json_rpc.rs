//! Rewrites the JSON-RPC ids in a replay to match the retry.
//!
//! A JSON-RPC client finds the call of a response by its `id` (JSON-RPC 2.0, §5), and gives a retry
//! a new one. With the old `id`, the replay would answer no call, or another one. So each `id` in a
//! replay becomes that of the call at the same index in the retry. A batch's responses can come in
//! any order (§6), so the first request's ids are stored with the response. That list of ids is the
//! *note*. All other bytes stay as they are.
//!
//! If the ids are too long or unreadable, the note is a digest instead. A digest only shows whether
//! a retry has the same ids: it cannot be used to rewrite any.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;

use super::Fit;
use crate::hex;
use crate::http::syntax::is_media_type;
use crate::record::Response;

/// The longest list of JSON-RPC ids that is stored with a response. A longer list is stored as a
/// digest.
const NOTE_BYTES_MAX: usize = 8 * 1024;

/// Response headers that depend on the body's exact bytes, so that rewriting the body would
/// invalidate them.
const BODY_BOUND_HEADERS: [&str; 6] =
    ["content-digest", "content-encoding", "content-md5", "digest", "repr-digest", "signature"];

const NULL: &str = "null";

/// The JSON-RPC calls in one HTTP request.
#[derive(Clone, Debug)]
pub struct Calls {
    /// The JSON-RPC ids as a JSON array, with `null` for a notification. If they cannot be stored
    /// that way, a digest that only the same calls have.
    note: String,
}

/// A JSON-RPC request, notification or response.
#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow)]
    id: Option<&'a RawValue>,
    jsonrpc: Option<IgnoredAny>,
    method: Option<IgnoredAny>,
    params: Option<IgnoredAny>,
    /// Whether the member `result` is present.
    #[serde(default, deserialize_with = "is_present")]
    result: bool,
    error: Option<IgnoredAny>,
}

/// Returns `true` for any member that is present, because a JSON-RPC `result` can be `null`.
fn is_present<'de, D: Deserializer<'de>>(member: D) -> Result<bool, D::Error> {
    IgnoredAny::deserialize(member).map(|_| true)
}

/// Maps each stored JSON-RPC response to the id of its call in the retry.
enum NewIds<'a> {
    /// The retry has one call, so every response is for that call.
    Only(&'a str),
    /// The retry's JSON-RPC ids, by the id of the same call in the first request.
    ByOld(BTreeMap<String, &'a str>),
}

impl<'a> Message<'a> {
    fn read(json: &'a str) -> Option<Self> {
        // Accept only a JSON object: Serde would also deserialize the struct from an array.
        if !is_object(json) {
            return None;
        }
        serde_json::from_str(json).ok()
    }

    /// Whether the message is a JSON-RPC call. Version 1.0 has no member `jsonrpc`, so `params`
    /// counts too.
    const fn is_call(&self) -> bool {
        self.method.is_some() && (self.jsonrpc.is_some() || self.params.is_some())
    }

    /// Whether this JSON-RPC message is a response. The service can also send requests, whose ids
    /// must not change.
    const fn is_response(&self) -> bool {
        self.method.is_none() || self.result || self.error.is_some()
    }
}

impl Calls {
    /// Reads the ids of the JSON-RPC calls in a request's `body`. `None` unless `body` is JSON-RPC.
    pub(super) fn of(body: &[u8]) -> Option<Self> {
        let mut ids = Vec::new();
        let mut has_call = false;
        let mut is_understood = true;
        for json in messages(std::str::from_utf8(body).ok()?)? {
            match Message::read(json) {
                Some(message) => {
                    has_call |= message.is_call();
                    ids.push(message.id.map_or(NULL, RawValue::get));
                }
                None => {
                    has_call |= json.contains("\"jsonrpc\"");
                    // A service answers a message that is not a JSON object with the id `null`
                    // (JSON-RPC 2.0, §7). But an object that fails to parse, as with a duplicate
                    // `id`, has an unknown id.
                    is_understood &= !is_object(json);
                    ids.push(NULL);
                }
            }
        }
        if !has_call {
            return None;
        }

        let mut note = format!("[{}]", ids.join(","));
        // The note is stored in a header, which must be short and have no control characters.
        if !is_understood || note.len() > NOTE_BYTES_MAX || note.contains(char::is_control) {
            let hashed = if is_understood { note.as_bytes() } else { body };
            note = hex::encode(blake3::hash(hashed).as_bytes());
        }
        Some(Self { note })
    }

    pub(super) fn note(&self) -> &[u8] {
        self.note.as_bytes()
    }

    /// Rewrites the JSON-RPC ids in a response that was stored for other ids, or without a list of
    /// ids. `made_for` is the first request's `note`. Refuses the replay if the ids cannot be
    /// paired or rewritten.
    pub(super) fn fit(
        &self,
        made_for: Option<&[u8]>,
        status: u16,
        headers: &[(String, Vec<u8>)],
        body: &[u8],
    ) -> Fit {
        let Some(new_ids) = self.new_ids(made_for) else { return Fit::Refused };

        let is_stream = headers.iter().any(|(name, value)| {
            name == "content-type" && is_media_type(value, "text/event-stream")
        });
        let text = std::str::from_utf8(body).ok();
        // `None` if the body is not JSON-RPC, or answers a call that the first request lacks.
        let changed = match text {
            Some(text) if is_stream => new_ids.in_events(text),
            Some(text) => new_ids.in_json(text),
            None => None,
        };

        let Some(changed) = changed else {
            // Old ids cannot be replaced, so replay the body only if it has none.
            return if has_no_ids(headers, text) { Fit::Whole } else { Fit::Refused };
        };

        // The body already has the retry's ids.
        if changed.as_bytes() == body {
            return Fit::Whole;
        }
        if BODY_BOUND_HEADERS.into_iter().any(|name| has_header(headers, name)) {
            return Fit::Refused;
        }

        // The old `ETag` would not fit the new body, so it is dropped.
        let headers = headers.iter().filter(|(name, _)| name != "etag").cloned().collect();
        Fit::Changed(Response::new(status, headers, changed.into_bytes()))
    }

    /// Pairs the retry's JSON-RPC ids with the first request's ids in `made_for`. `None` if they
    /// cannot be paired.
    fn new_ids(&self, made_for: Option<&[u8]>) -> Option<NewIds<'_>> {
        // A note that is a digest does not parse as a list.
        let own: Vec<&RawValue> = serde_json::from_str(&self.note).ok()?;
        let Some(made_for) = made_for else {
            let [only] = own[..] else { return None };
            return Some(NewIds::Only(only.get()));
        };

        let first: Vec<&RawValue> = serde_json::from_slice(made_for).ok()?;
        if first.len() != own.len() {
            return None;
        }

        let mut by_old = BTreeMap::new();
        for (old, new) in first.into_iter().zip(own) {
            // A notification has no id, and can only be paired with another notification.
            if (old.get() == NULL) != (new.get() == NULL) {
                return None;
            }
            // If two calls had the same id, nothing tells their responses apart.
            if old.get() != NULL && by_old.insert(canonical_id(old)?, new.get()).is_some() {
                return None;
            }
        }
        Some(NewIds::ByOld(by_old))
    }
}

impl NewIds<'_> {
    /// `json` with the retry's JSON-RPC ids. `None` if it is invalid, or has a response to an
    /// unknown call.
    fn in_json(&self, json: &str) -> Option<String> {
        let mut changed = String::with_capacity(json.len());
        let mut copied = 0;
        for message in messages(json)? {
            let message = Message::read(message)?;
            if !message.is_response() {
                continue;
            }
            let Some(old) = message.id else { continue };
            let new = match self {
                Self::Only(new) => new,
                Self::ByOld(by_old) => by_old.get(&canonical_id(old)?)?,
            };

            // `old` borrows from `json`, so its address gives its offset.
            let start = old.get().as_ptr().addr().checked_sub(json.as_ptr().addr())?;
            changed.extend([json.get(copied..start)?, new]);
            copied = start + old.get().len();
        }

        changed.push_str(json.get(copied..)?);
        Some(changed)
    }

    /// Server-sent events with the retry's JSON-RPC ids. Each message must be on one line.
    fn in_events(&self, events: &str) -> Option<String> {
        let mut changed = String::with_capacity(events.len());
        for line in events.split_inclusive(['\n', '\r']) {
            match line.trim_start_matches('\u{feff}').strip_prefix("data:") {
                Some(data) if !data.trim().is_empty() => {
                    changed.extend([line.strip_suffix(data)?, &self.in_json(data)?]);
                }
                Some(_) | None => changed.push_str(line),
            }
        }
        Some(changed)
    }
}

/// Splits `json` into its JSON-RPC messages: one, or those of a batch. `None` for a batch that is
/// invalid JSON.
fn messages(json: &str) -> Option<Vec<&str>> {
    if !json.trim_start().starts_with('[') {
        return Some(vec![json]);
    }
    let batch: Vec<&RawValue> = serde_json::from_str(json).ok()?;
    Some(batch.into_iter().map(RawValue::get).collect())
}

/// No client finds an id in an empty body, or in uncompressed text without a JSON object, such as
/// an error page. `text` is the body, or `None` if that is not UTF-8.
fn has_no_ids(headers: &[(String, Vec<u8>)], text: Option<&str>) -> bool {
    let Some(text) = text else { return false };
    text.is_empty() || (!has_header(headers, "content-encoding") && !text.contains('{'))
}

fn has_header(headers: &[(String, Vec<u8>)], wanted: &str) -> bool {
    headers.iter().any(|(name, _)| name == wanted)
}

fn is_object(json: &str) -> bool {
    json.trim_start().starts_with('{')
}

/// The canonical spelling of a JSON-RPC id, because a service can escape a string in another way
/// than its client.
fn canonical_id(id: &RawValue) -> Option<String> {
    if !id.get().starts_with('"') {
        return Some(id.get().to_owned());
    }
    serde_json::from_str::<Value>(id.get()).ok().map(|id| id.to_string())
}
