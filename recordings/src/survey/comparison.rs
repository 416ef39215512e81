//! Compares the samples of one action: what their requests share, and how their responses differ.
//!
//! An *action* is all recorded requests for one purpose, and a *sample* is one of them. A *part* is
//! a named piece of a message, such as `body:order.id`, and an *entry* is a request's position in
//! the browser's recording. `latchkey check --requests` prints the results, to help write a rule.

use std::cmp::Reverse;
use std::iter::repeat;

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
    // For each part, find the groups of entries in which it has one value.
    let values =
        samples.iter().flat_map(|sample| sample.request_hashes.iter().zip(repeat(sample.entry)));
    let repeated = grouped(values).into_iter().filter(|(_, entries)| entries.len() > 1);
    let mut by_part = grouped(repeated.map(|((name, _), entries)| (name.clone(), entries)));
    for groups in by_part.values_mut() {
        groups.sort();
    }

    // List the parts with the same groups together.
    let mut all = Vec::new();
    for (entries, mut parts) in grouped(by_part.into_iter().map(|(name, groups)| (groups, name))) {
        // Cookies come first, and fields of the body last, with the nested ones at the very end.
        parts.sort_by_key(|name| {
            (!name.starts_with("cookie:"), name.starts_with("body:"), name.contains('.'))
        });
        all.push(SameParts { entries, parts });
    }
    all.sort_by_key(|same| Reverse(same.entries[0].len()));
    all
}

/// Gives each sample a condition, for a rule's `outcomes`, with the parts in which the responses
/// differ. Returns no samples if all responses are alike.
///
/// In `Sample::response`, a value that must not be printed is `{"present": …}`, with a hash or
/// null.
pub(super) fn differing(mut samples: Vec<Sample>) -> Vec<Sample> {
    let mut do_differ = false;
    for (name, values) in grouped(samples.iter().flat_map(|sample| sample.response.clone())) {
        let is_field = name.starts_with("body:");
        // If the recording lacks a response's body, a field of it is unknown, and not absent.
        let is_known = |sample: &Sample| !(sample.lacks_body && is_field);
        let known = samples.iter().filter(|sample| is_known(sample)).count();
        let is_always_present = values.len() == known;
        let is_constant = values.iter().all(|value| *value == values[0]);
        if is_always_present && is_constant {
            continue;
        }
        do_differ = true;

        // A value that is the same wherever it appears, as in each receipt, can be the buyer's town
        // or state. So show only that it is present.
        let is_private = is_constant && !is_about_outcome(&name, &values[0]);
        for sample in &mut samples {
            let condition = match sample.response.get(&name) {
                None if !is_known(sample) => continue,
                None => json!({"present": false}),
                // A value with `present` is hidden. All responses have this part, so a rule with
                // the condition `{"present": true}` would fit the others too. Number the values
                // instead.
                Some(value) if is_always_present && value.get("present").is_some() => {
                    let number = values.iter().take_while(|other| *other != value).count() + 1;
                    json!(format!("{HIDDEN} #{number}"))
                }
                Some(value) if is_private || value.get("present").is_some() => {
                    json!({"present": true})
                }
                Some(value) => value.clone(),
            };
            sample.condition.insert(name.clone(), condition);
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

/// Whether a part says how its request has ended, and so is no detail of the buyer.
fn is_about_outcome(name: &str, value: &Value) -> bool {
    let text = value.as_str().unwrap_or_default();
    let is_region = has_any(name, "state") && text.starts_with(char::is_uppercase);
    let is_outcome = (is_result(name, text) && !is_region) || has_any(text, FAILURE_WORDS);
    is_outcome || value.is_boolean() || name == "header:location"
}
