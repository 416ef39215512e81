//! `latchkey check --requests` without rules helps a user to write a rule. It lists the calls in a browser's recording,
//! what their requests share, and how their responses differ.

mod conditions;
mod marks;
mod text;

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::iter::repeat;
use std::mem::take;

use latchkey_core::config::Part;
use serde::Serialize;
use serde_json::{Map, Value, json};

pub(crate) use self::text::list;
use crate::call::{Call, reads_like_words};
use crate::har::{
    Exchange, HarError, Recording, SAFARI_LOSES_FORMS, SAVE_WITH_BODIES, SAVE_WITH_COOKIES,
};
use crate::names::{Names, grouped};
use crate::parts::{COMPARED_PARTS_MAX, has_any, is_standard_header};
use crate::response_kind::{FAILURE_WORDS, is_result};
use crate::secrets::{HIDDEN, Typed, printable};

/// How many requests of an action are compared. New responses get as much room again, and so do new failures.
const COMPARED_MAX: usize = 12;

/// The calls of a recording.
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
    /// The parts of its action's requests, by the entries in which they have one value. Of an action's calls, only
    /// the one with the decline has the comparisons.
    same_parts: Vec<SameParts>,
    /// Empty unless they differ.
    responses: Vec<Sample>,
}

#[derive(Serialize)]
struct SameParts {
    entries: Vec<Vec<usize>>,
    parts: Vec<String>,
}

/// One request of a call. Its JSON has no value that must not be printed.
#[derive(Serialize)]
struct Sample {
    entry: usize,
    /// The parts in which its response differs from another, as a condition. Without its status, that fits no error.
    condition: Map<String, Value>,
    /// The entries with another `condition` whose responses fit this one too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    also_fits: Vec<usize>,
    lacks_body: bool,
    /// The response's own values, which may be private.
    #[serde(skip)]
    texts: BTreeMap<String, String>,
    #[serde(skip)]
    request_hashes: BTreeMap<String, u64>,
    #[serde(skip)]
    response: BTreeMap<String, Value>,
}

impl Survey {
    /// # Errors
    /// If an entry of the recording is invalid.
    pub fn of(recording: &mut Recording) -> Result<Self, HarError> {
        let mut names = Names::of(recording)?;
        let mut by_action = BTreeMap::<_, (Vec<_>, Vec<Sample>)>::new();
        let hasher = RandomState::new();
        let mut parts = 0;
        recording.each(|exchange| {
            if exchange.is_asset() {
                return;
            }
            let name = names.by_entry.remove(&exchange.number).unwrap_or_default();
            let (entries, samples) =
                by_action.entry((printable(&exchange.host), name.action)).or_default();
            entries.push((name.text, exchange.number));
            let sample = Sample::of(&exchange, &names.typed, &hasher);
            let is_new = samples.iter().all(|other| other.response != sample.response);
            let has_failed = names.failed.contains(&sample.entry);
            let shares = if is_new { 2 + usize::from(has_failed) } else { 1 };
            let has_room = samples.len() < shares * COMPARED_MAX && parts < COMPARED_PARTS_MAX;
            if has_room && exchange.status.is_some() {
                parts += sample.request_hashes.len() + sample.response.len();
                samples.push(sample);
            }
        })?;

        let mut calls = Vec::new();
        let lacks_bodies = by_action.values().flat_map(|(_, all)| all).any(|own| own.lacks_body);
        for ((host, _), (entries, mut samples)) in by_action {
            // A decline that does not say so is still followed by the good card.
            let decline = samples.iter().rfind(|sample| names.failed.contains(&sample.entry));
            let decline = decline.or_else(|| samples.iter().nth_back(1)).map_or(0, |own| own.entry);
            for (request, entries) in grouped(entries.into_iter()) {
                let samples = if entries.contains(&decline) { take(&mut samples) } else { vec![] };
                let same_parts = same_parts(&samples);
                let responses = differing(samples);
                let host = host.clone();
                calls.push(SurveyedCall { host, request, entries, same_parts, responses });
            }
        }
        calls.sort_by_key(|call| call.entries[0]);
        let no_cookies =
            format!("The recording has no cookie and no `Authorization`. {SAVE_WITH_COOKIES}");
        let no_decline = "No responses differ in their status, a header or a JSON field. A rule cannot read a \
            page's text. Have you recorded a declined card and a good one?";
        let notes = [
            (recording.is_from_safari, SAFARI_LOSES_FORMS),
            (calls.is_empty(), "No call was recorded. Turn on \"Keep log\" in your browser."),
            (!recording.has_credentials, &no_cookies),
            (lacks_bodies, &format!("Some responses lack their bodies. {SAVE_WITH_BODIES}")),
            (parts >= COMPARED_PARTS_MAX, "Not all calls were compared. Record only the purchase."),
            (calls.iter().all(|call| call.responses.is_empty()), no_decline),
        ];
        let notes = notes.iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_string());
        Ok(Self { calls, notes: notes.collect() })
    }
}

impl Sample {
    fn of(exchange: &Exchange, typed: &Typed, hasher: &RandomState) -> Self {
        let Call { mut request, mut response, secrets, .. } = Call::of(exchange);
        let is_usable = |name: &str| match name.parse() {
            Ok(Part::Cookie(_)) => true,
            Ok(_) => !is_standard_header(name) && !secrets.are_in(name),
            Err(_) => name == "status",
        };
        request.0.retain(|name, value| is_usable(name) && !value.is_empty());
        response.0.retain(|name, _| is_usable(name) && !name.starts_with("cookie:"));
        let hashes = request.0.into_iter().map(|(name, value)| (name, hasher.hash_one(value)));
        let mut texts = BTreeMap::new();
        for (name, value) in &response.0 {
            texts.insert(name.clone(), conditions::compared_text(name, value, exchange));
        }
        let conditions = response.0.into_iter().map(|(name, value)| {
            let condition = conditions::on(&name, &value, exchange, &secrets, typed);
            // Hidden words can still tell a decline from a receipt. Ids always differ.
            let hash = reads_like_words(&value).then(|| hasher.hash_one(&value));
            (name, condition.unwrap_or_else(|| json!({"present": hash})))
        });
        Self {
            entry: exchange.number,
            condition: Map::from_iter([("status".to_owned(), json!(exchange.status))]),
            also_fits: Vec::new(),
            texts,
            request_hashes: hashes.collect(),
            response: conditions.collect(),
            lacks_body: exchange.response.body.is_none()
                && exchange.response.header("location").is_none(),
        }
    }

    /// Whether the response fits one part of another response's condition.
    fn fits(&self, part: &str, wanted: &Value) -> bool {
        if self.condition.get(part) == Some(wanted) {
            return true;
        }

        let Some(text) = self.texts.get(part) else { return false };
        wanted["present"] == true
            || wanted["prefix"].as_str().is_some_and(|prefix| text.starts_with(prefix))
            || wanted["contains"].as_str().is_some_and(|word| text.contains(word))
    }

    fn is_too_wide_for(&self, other: &Self) -> bool {
        self.condition != other.condition
            && self.condition.iter().all(|(part, wanted)| other.fits(part, wanted))
    }
}

fn same_parts(samples: &[Sample]) -> Vec<SameParts> {
    let values =
        samples.iter().flat_map(|sample| sample.request_hashes.iter().zip(repeat(sample.entry)));
    let repeated = grouped(values).into_iter().filter(|(_, entries)| entries.len() > 1);
    let mut by_part = grouped(repeated.map(|((name, _), entries)| (name.clone(), entries)));
    by_part.values_mut().for_each(|groups| groups.sort());
    let mut all = Vec::new();
    for (entries, mut parts) in grouped(by_part.into_iter().map(|(name, groups)| (groups, name))) {
        parts.sort_by_key(|name| {
            (!name.starts_with("cookie:"), name.starts_with("body:"), name.contains('.'))
        });
        all.push(SameParts { entries, parts });
    }
    all.sort_by_key(|same| std::cmp::Reverse(same.entries[0].len()));
    all
}

fn differing(mut samples: Vec<Sample>) -> Vec<Sample> {
    let mut do_differ = false;
    for (name, values) in grouped(samples.iter().flat_map(|sample| sample.response.clone())) {
        let is_field = name.starts_with("body:");
        let is_known = |sample: &Sample| !(sample.lacks_body && is_field);
        let is_always_present = values.len() == samples.iter().filter(|own| is_known(own)).count();
        let is_constant = values.iter().all(|value| *value == values[0]);
        if is_always_present && is_constant {
            continue;
        }
        do_differ = true;
        // What each receipt repeats can be the buyer's town or state.
        let text = values[0].as_str().unwrap_or_default();
        let is_place = has_any(&name, "state") && text.starts_with(char::is_uppercase);
        let is_outcome = is_result(&name, text) && !is_place || has_any(text, FAILURE_WORDS);
        let is_public = is_outcome || values[0].is_boolean() || name == "header:location";
        let is_private = is_constant && !is_public;
        for sample in &mut samples {
            let condition = match sample.response.get(&name) {
                None if !is_known(sample) => continue,
                None => json!({"present": false}),
                // Copied into a rule, that would fit the other responses too.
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
