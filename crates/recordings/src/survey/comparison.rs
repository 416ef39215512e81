//! Compares the samples of one action: what their requests share, and how their responses differ.
//!
//! An *action* is all recorded requests for one purpose, and a *sample* is one of them. A *part* is
//! a named piece of a message, such as `body:order.id`, and an *entry* is a request's position in
//! the browser's recording. `latchkey check --requests` prints the results, to help write a rule.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use super::Sample;
use crate::names::grouped;
use crate::parts::has_any;
use crate::response_kind::{FAILURE_WORDS, is_result};
use crate::secrets::HIDDEN;

/// Parts of requests that keep their values within each group of `entries`.
#[derive(Serialize)]
pub(super) struct SameParts {
    pub(super) entries: Vec<Vec<usize>>,
    pub(super) parts: Vec<String>,
}

/// Finds the parts that have one value in several requests, such as an order's number in entries 3
/// and 5. Those shared by the most requests, in their first group, come first.
pub(super) fn same_parts(samples: &[Sample]) -> Vec<SameParts> {
    let mut parts_by_groups = BTreeMap::<Vec<Vec<usize>>, Vec<String>>::new();
    for (part, mut groups) in groups_by_part(samples) {
        groups.sort();
        parts_by_groups.entry(groups).or_default().push(part.to_owned());
    }

    let mut all = Vec::new();
    for (entries, mut parts) in parts_by_groups {
        // Cookies come first, and fields of the body last, with the nested ones at the very end.
        parts.sort_by_key(|name| {
            (!name.starts_with("cookie:"), name.starts_with("body:"), name.contains('.'))
        });
        all.push(SameParts { entries, parts });
    }
    all.sort_by_key(|same| Reverse(same.entries[0].len()));
    all
}

/// For each part of the requests, the groups of two or more entries in which it has one value.
fn groups_by_part(samples: &[Sample]) -> BTreeMap<&str, Vec<Vec<usize>>> {
    let mut entries_by_value = BTreeMap::<(&str, u64), Vec<usize>>::new();
    for sample in samples {
        for (part, hash) in &sample.request_hashes {
            entries_by_value.entry((part.as_str(), *hash)).or_default().push(sample.entry);
        }
    }

    let mut groups = BTreeMap::<&str, Vec<Vec<usize>>>::new();
    for ((part, _), entries) in entries_by_value {
        if entries.len() > 1 {
            groups.entry(part).or_default().push(entries);
        }
    }
    groups
}

/// Gives each sample a condition, for a rule's `outcomes`, with the parts in which the responses
/// differ. Returns no samples if all responses are alike.
pub(super) fn differing(mut samples: Vec<Sample>) -> Vec<Sample> {
    let mut do_differ = false;
    for (name, values) in grouped(samples.iter().flat_map(|sample| sample.response.clone())) {
        let part = ResponsePart::new(name, values, &samples);
        if part.is_always_present && part.is_constant {
            continue;
        }

        do_differ = true;
        for sample in &mut samples {
            if let Some(condition) = part.condition_for(sample) {
                sample.condition.insert(part.name.clone(), condition);
            }
        }
    }
    if !do_differ {
        return Vec::new();
    }

    for index in 0..samples.len() {
        let others = samples.iter().filter(|other| samples[index].is_too_wide_for(other));
        samples[index].also_fits = others.map(|other| other.entry).collect();
    }
    samples
}

/// One part of the responses, across all samples.
struct ResponsePart {
    name: String,
    /// From each response that has the part. There is at least one.
    values: Vec<Value>,
    is_always_present: bool,
    is_constant: bool,
}

impl ResponsePart {
    fn new(name: String, values: Vec<Value>, samples: &[Sample]) -> Self {
        let recorded = samples.iter().filter(|sample| is_recorded(&name, sample)).count();
        let is_always_present = values.len() == recorded;
        let is_constant = values.iter().all(|value| *value == values[0]);
        Self { name, values, is_always_present, is_constant }
    }

    /// What the condition of `sample` says about this part. `None` if the recording cannot tell.
    fn condition_for(&self, sample: &Sample) -> Option<Value> {
        let Some(value) = sample.response.get(&self.name) else {
            return is_recorded(&self.name, sample).then(|| json!({"present": false}));
        };

        // A sample has `{"present": …}` in place of a value that must not be printed.
        let is_hidden = value.get("present").is_some();
        if is_hidden && self.is_always_present {
            // `{"present": true}` would fit the other responses too. Number the values instead.
            let number = self.values.iter().take_while(|other| *other != value).count() + 1;
            return Some(json!(format!("{HIDDEN} #{number}")));
        }

        // A value that is the same wherever it appears, as in each receipt, can be the buyer's town
        // or state. So show only that it is present.
        let is_private = self.is_constant && !is_about_outcome(&self.name, &self.values[0]);
        if is_hidden || is_private {
            return Some(json!({"present": true}));
        }
        Some(value.clone())
    }
}

/// If the recording lacks a response's body, a field of it is unknown, and not absent.
fn is_recorded(part: &str, sample: &Sample) -> bool {
    !(sample.lacks_body && part.starts_with("body:"))
}

/// Whether a part says how its request has ended, and so is no detail of the buyer.
fn is_about_outcome(name: &str, value: &Value) -> bool {
    let text = value.as_str().unwrap_or_default();
    let is_region = has_any(name, &["state"]) && text.starts_with(char::is_uppercase);
    let is_outcome = (is_result(name, text) && !is_region) || has_any(text, FAILURE_WORDS);
    is_outcome || value.is_boolean() || name == "header:location"
}
