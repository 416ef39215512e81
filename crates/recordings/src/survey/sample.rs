//! Reduces a recorded request and its response to what `latchkey check --requests` compares when it
//! lists a recording's calls.
//!
//! A *part* is a named piece of a message, such as `body:result`. A *condition* says what parts
//! must be, as in a rule's `outcomes`: `{"status": 402, "body:result": "Refused"}`.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};

use latchkey_core::config::Part;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::conditions;
use crate::call::{Call, reads_like_words};
use crate::har::Exchange;
use crate::parts::is_standard_header;
use crate::secrets::{Secrets, Typed};

/// One request of a call. Its JSON has no value that must not be printed.
#[derive(Serialize)]
pub(super) struct Sample {
    pub(super) entry: usize,
    /// The parts in which its response differs from the others. It always has the status too,
    /// because a condition without one would not recognise a decline with an error's status.
    pub(super) condition: Map<String, Value>,
    /// The entries with another `condition` whose responses fit this one too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) also_fits: Vec<usize>,
    /// Whether the recording lacks the response's body. That does not matter for a redirect.
    pub(super) lacks_body: bool,
    /// The response's own values, which may be private.
    #[serde(skip)]
    texts: BTreeMap<String, String>,
    /// A hash of the value of each part of the request.
    #[serde(skip)]
    pub(super) request_hashes: BTreeMap<String, u64>,
    /// A condition for each part of the response. A hidden value is `{"present": HASH}`, or
    /// `{"present": null}` if it is not made of words.
    #[serde(skip)]
    pub(super) response: BTreeMap<String, Value>,
}

impl Sample {
    pub(super) fn of(exchange: &Exchange, typed: &Typed, hasher: &RandomState) -> Self {
        let Call { mut request, mut response, secrets, .. } = Call::of(exchange);
        request.0.retain(|name, value| is_usable(name, &secrets) && !value.is_empty());
        response.0.retain(|name, _| is_usable(name, &secrets) && !name.starts_with("cookie:"));

        let mut texts = BTreeMap::new();
        let mut conditions = BTreeMap::new();
        for (name, value) in response.0 {
            texts.insert(name.clone(), conditions::compared_text(&name, &value, exchange));

            let condition = conditions::on(&name, &value, exchange, &secrets, typed);
            // Hidden words can still tell a decline from a receipt. Ids always differ.
            let hash = reads_like_words(&value).then(|| hasher.hash_one(&value));
            conditions.insert(name, condition.unwrap_or_else(|| json!({"present": hash})));
        }

        let hashes = request.0.into_iter().map(|(name, value)| (name, hasher.hash_one(value)));
        Self {
            entry: exchange.number,
            condition: Map::from_iter([("status".to_owned(), json!(exchange.status))]),
            also_fits: Vec::new(),
            texts,
            request_hashes: hashes.collect(),
            response: conditions,
            lacks_body: exchange.response.body.is_none()
                && exchange.response.header("location").is_none(),
        }
    }

    /// Whether the response fits one part of another response's condition.
    pub(super) fn fits(&self, part: &str, wanted: &Value) -> bool {
        if self.condition.get(part) == Some(wanted) {
            return true;
        }

        let Some(text) = self.texts.get(part) else { return false };
        wanted["present"] == true
            || wanted["prefix"].as_str().is_some_and(|prefix| text.starts_with(prefix))
            || wanted["contains"].as_str().is_some_and(|word| text.contains(word))
    }

    /// Whether this condition also fits the response of `other`, which has another condition.
    pub(super) fn is_too_wide_for(&self, other: &Self) -> bool {
        self.condition != other.condition
            && self.condition.iter().all(|(part, wanted)| other.fits(part, wanted))
    }
}

/// Whether a rule could name the part, and its name is safe to print.
fn is_usable(name: &str, secrets: &Secrets) -> bool {
    match name.parse() {
        Ok(Part::Cookie(_)) => true,
        Ok(_) => !is_standard_header(name) && !secrets.are_in(name),
        Err(_) => name == "status",
    }
}
