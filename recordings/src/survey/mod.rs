//! `latchkey check --requests` without rules helps a user to write a rule. It lists the calls in a browser's recording
//! that could pay, what their requests share, and how their responses differ.

mod conditions;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::call::Call;
use crate::har::{Exchange, HarError, Recording, SAVE_WITH_BODIES, SAVE_WITH_COOKIES};
use crate::secrets::{HIDDEN, printable};

/// How many requests of a call are compared, and how many parts of all calls.
const COMPARED_MAX: usize = 12;
const PARTS_MAX: usize = 200_000;

/// Beginnings of the headers that describe a browser, a connection or a cache, and no purchase.
const USUAL_HEADERS: [&str; 28] = [
    "accept",
    "access-control-",
    "age",
    "alt-svc",
    "cache-",
    "cf-",
    "content-",
    "date",
    "dnt",
    "etag",
    "expires",
    "if-",
    "last-modified",
    "origin",
    "pragma",
    "priority",
    "proxy-",
    "referer",
    "sec-",
    "server",
    "trace",
    "upgrade-",
    "user-agent",
    "vary",
    "via",
    "x-envoy-",
    "x-request",
    "x-runtime",
];

/// The calls of a recording that could pay.
#[derive(Serialize)]
pub struct Survey {
    calls: Vec<SurveyedCall>,
    notes: Vec<String>,
}

#[derive(Serialize)]
struct SurveyedCall {
    host: String,
    request: String,
    entries: Vec<usize>,
    /// The parts of its requests, by the entries in which they have one value.
    same_parts: Vec<SameParts>,
    /// Empty unless they differ.
    responses: Vec<Response>,
}

#[derive(Serialize)]
struct SameParts {
    entries: Vec<Vec<usize>>,
    parts: Vec<String>,
}

#[derive(Serialize)]
struct Response {
    entry: usize,
    /// The parts in which it differs from another response, as a condition.
    condition: Map<String, Value>,
    lacks_body: bool,
}

/// One request of a call. It has no value that must not be printed.
struct Sample {
    entry: usize,
    request_hashes: BTreeMap<String, u64>,
    response: BTreeMap<String, Value>,
    lacks_body: bool,
}

impl Survey {
    /// # Errors
    /// If an entry of the recording is invalid.
    pub fn of(recording: &mut Recording) -> Result<Self, HarError> {
        let mut by_call = BTreeMap::<(String, String), (Vec<usize>, Vec<Sample>)>::new();
        let (hasher, mut has_credentials, mut parts) = (RandomState::new(), false, 0);
        recording.each(|exchange| {
            has_credentials |= exchange.has_credentials();
            let Some(call) =
                (!exchange.is_asset()).then(|| Call::of(&exchange)).filter(|call| call.could_pay)
            else {
                return;
            };
            let (entries, samples) =
                by_call.entry((printable(&exchange.host), call.name.clone())).or_default();
            entries.push(exchange.number);
            if samples.len() < COMPARED_MAX && parts < PARTS_MAX && exchange.status.is_some() {
                parts += call.request.0.len() + call.response.0.len();
                samples.push(Sample::of(&exchange, &call, &hasher));
            }
        })?;

        let lacks_bodies =
            by_call.values().flat_map(|(_, samples)| samples).any(|sample| sample.lacks_body);
        let mut calls = Vec::new();
        for ((host, request), (entries, samples)) in by_call {
            calls.push(SurveyedCall {
                host,
                request,
                entries,
                same_parts: same_parts(&samples),
                responses: differing(&samples),
            });
        }
        calls.sort_by_key(|call| call.entries[0]);
        let mut notes = Vec::new();
        if !has_credentials {
            notes.push(format!(
                "The recording has no cookie and no `Authorization`. {SAVE_WITH_COOKIES}"
            ));
        }
        if lacks_bodies {
            notes.push(format!("Some responses lack their bodies. {SAVE_WITH_BODIES}"));
        }
        if parts >= PARTS_MAX {
            notes.push(
                "The recording has too many calls to compare them all. Record only the purchase."
                    .to_owned(),
            );
        }
        if calls.iter().all(|call| call.responses.is_empty()) {
            notes.push("No responses differ in their status, a header, or a JSON field that looks like a result. A rule cannot read a \
                 page's text. Have you recorded a declined card and a good one?".to_owned());
        }
        Ok(Self { calls, notes })
    }
}

impl Sample {
    fn of(exchange: &Exchange, call: &Call, hasher: &RandomState) -> Self {
        let is_listed = |(name, _): &(&String, &String)| match name.split_once(':') {
            Some(("header", header)) => {
                header != "te" && !USUAL_HEADERS.iter().any(|start| header.starts_with(start))
            }
            Some(("cookie", _)) => true,
            _ => !call.secrets.are_in(name),
        };
        let request =
            call.request.0.iter().filter(is_listed).filter(|(_, value)| !value.is_empty());
        let response = call
            .response
            .0
            .iter()
            .filter(is_listed)
            .filter(|(name, _)| !name.starts_with("cookie:"));
        Self {
            entry: exchange.number,
            request_hashes: request
                .map(|(name, value)| (name.clone(), hasher.hash_one(value)))
                .collect(),
            response: response
                .map(|(name, value)| {
                    (name.clone(), conditions::on(name, value, &exchange.host, &call.secrets))
                })
                .collect(),
            lacks_body: exchange.response.body.is_none()
                && exchange.response.header("location").is_none(),
        }
    }
}

fn same_parts(samples: &[Sample]) -> Vec<SameParts> {
    let names: BTreeSet<_> =
        samples.iter().flat_map(|sample| sample.request_hashes.keys()).collect();
    let mut by_entries = BTreeMap::<Vec<Vec<usize>>, Vec<String>>::new();
    for name in names {
        let mut by_value = BTreeMap::<u64, Vec<usize>>::new();
        for sample in samples {
            if let Some(hash) = sample.request_hashes.get(name) {
                by_value.entry(*hash).or_default().push(sample.entry);
            }
        }
        let mut groups: Vec<_> =
            by_value.into_values().filter(|entries| entries.len() > 1).collect();
        groups.sort();
        if !groups.is_empty() {
            by_entries.entry(groups).or_default().push(name.clone());
        }
    }
    let mut all: Vec<_> =
        by_entries.into_iter().map(|(entries, parts)| SameParts { entries, parts }).collect();
    all.sort_by_key(|same| std::cmp::Reverse(same.entries[0].len()));
    all
}

fn differing(samples: &[Sample]) -> Vec<Response> {
    let mut responses: Vec<_> = samples
        .iter()
        .map(|sample| Response {
            entry: sample.entry,
            condition: Map::new(),
            lacks_body: sample.lacks_body,
        })
        .collect();
    let names: BTreeSet<_> = samples.iter().flat_map(|sample| sample.response.keys()).collect();
    for name in names {
        let has_part = |sample: &Sample| !(sample.lacks_body && name.starts_with("body:"));
        let values: Vec<_> = samples.iter().map(|sample| sample.response.get(name)).collect();
        let is_always_present = values.iter().all(Option::is_some);
        if values.iter().any(|value| *value != values[0]) {
            for ((response, value), _) in
                responses.iter_mut().zip(values).zip(samples).filter(|(_, sample)| has_part(sample))
            {
                let condition = match value {
                    None => json!({"present": false}),
                    // Copied into a rule, that would fit the other responses too.
                    Some(value) if is_always_present && value.get("present").is_some() => {
                        json!(HIDDEN)
                    }
                    Some(value) => value.clone(),
                };
                response.condition.insert(name.clone(), condition);
            }
        }
    }
    if responses.iter().all(|response| response.condition.is_empty()) {
        return Vec::new();
    }
    // Without its status, a condition fits no error.
    for (response, sample) in responses.iter_mut().zip(samples) {
        response.condition.insert("status".to_owned(), sample.response["status"].clone());
    }
    responses
}
