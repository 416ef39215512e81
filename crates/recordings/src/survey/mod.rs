//! `latchkey check --requests` without rules helps a user to write a rule. It lists the calls in a
//! browser's recording, what their requests share, and how their responses differ.
//!
//! Requests with one printed name are a *call*. Calls that differ only in the buyer's choices, such
//! as the payment method, are one *action*, and are compared together. A `Sample` is a request that
//! is kept for this comparison, and an *entry* is a request's position in the recording.

mod comparison;
mod conditions;
mod marks;
mod sample;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::RandomState;
use std::mem::take;

use serde::Serialize;

use self::comparison::{SameParts, differing, same_parts};
use self::sample::Sample;
pub(crate) use self::text::list;
use crate::har::{HarError, Recording, SAFARI_LOSES_FORMS, SAVE_WITH_BODIES, SAVE_WITH_COOKIES};
use crate::names::{Names, grouped};
use crate::parts::COMPARED_PARTS_MAX;
use crate::secrets::printable;

/// How many requests of an action are always compared. Unusual ones get more room: see
/// `Action::has_room_for`.
const COMPARED_MAX: usize = 12;

const NO_DECLINE: &str = "No responses differ in their status, a header or a JSON field. A rule \
    cannot read a page's text. Have you recorded a declined card and a good one?";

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
    /// The parts of its action's requests, by the entries in which they have one value. Of an
    /// action's calls, only the one with the decline has the comparisons.
    same_parts: Vec<SameParts>,
    /// Empty unless they differ.
    responses: Vec<Sample>,
}

/// The requests to one host that have one action.
#[derive(Default)]
struct Action {
    /// The name and the entry of each request.
    requests: Vec<(String, usize)>,
    /// The requests that are compared.
    samples: Vec<Sample>,
}

impl Survey {
    /// # Errors
    /// If an entry of the recording is invalid.
    pub fn of(recording: &mut Recording) -> Result<Self, HarError> {
        let mut names = Names::of(recording)?;
        let mut actions = BTreeMap::<_, Action>::new();
        let hasher = RandomState::new();
        let mut parts = 0;
        recording.each(|exchange| {
            if exchange.is_asset() {
                return;
            }

            let name = names.by_entry.remove(&exchange.number).unwrap_or_default();
            let action = actions.entry((printable(&exchange.host), name.action)).or_default();
            action.requests.push((name.text, exchange.number));

            let sample = Sample::of(&exchange, &names.typed, &hasher);
            let has_room =
                action.has_room_for(&sample, &names.failed) && parts < COMPARED_PARTS_MAX;
            if has_room && exchange.status.is_some() {
                parts += sample.request_hashes.len() + sample.response.len();
                action.samples.push(sample);
            }
        })?;

        let mut samples = actions.values().flat_map(|action| &action.samples);
        let lacks_bodies = samples.any(|sample| sample.lacks_body);

        let mut calls = Vec::new();
        for ((host, _), action) in actions {
            calls.extend(action.into_calls(&host, &names.failed));
        }
        calls.sort_by_key(|call| call.entries[0]);

        let mut notes = Vec::new();
        if recording.is_from_safari {
            notes.push(SAFARI_LOSES_FORMS.to_owned());
        }
        if calls.is_empty() {
            notes.push("No call was recorded. Turn on \"Keep log\" in your browser.".to_owned());
        }
        if !recording.has_credentials {
            notes.push(format!(
                "The recording has no cookie and no `Authorization`. {SAVE_WITH_COOKIES}"
            ));
        }
        if lacks_bodies {
            notes.push(format!("Some responses lack their bodies. {SAVE_WITH_BODIES}"));
        }
        if parts >= COMPARED_PARTS_MAX {
            notes.push("Not all calls were compared. Record only the purchase.".to_owned());
        }
        if calls.iter().all(|call| call.responses.is_empty()) {
            notes.push(NO_DECLINE.to_owned());
        }

        Ok(Self { calls, notes })
    }
}

impl Action {
    fn has_room_for(&self, sample: &Sample, failed: &BTreeSet<usize>) -> bool {
        let is_new = self.samples.iter().all(|other| other.response != sample.response);
        // A share is `COMPARED_MAX` samples. Repeated responses may fill one share, new responses a
        // second, and new failures a third.
        let shares = match (is_new, failed.contains(&sample.entry)) {
            (false, _) => 1,
            (true, false) => 2,
            (true, true) => 3,
        };
        self.samples.len() < shares * COMPARED_MAX
    }

    /// One call for each name. Only one of them shows the comparison of all samples: the call that
    /// seems to have the declined payment.
    fn into_calls(mut self, host: &str, failed: &BTreeSet<usize>) -> Vec<SurveyedCall> {
        // If no response reads like a failure, guess the last sample but one: a decline is followed
        // by the good card.
        let last_failure = self.samples.iter().rfind(|sample| failed.contains(&sample.entry));
        let decline = last_failure.or_else(|| self.samples.iter().nth_back(1));
        let decline_entry = decline.map(|sample| sample.entry);

        let mut calls = Vec::new();
        for (request, entries) in grouped(self.requests.into_iter()) {
            let has_decline = decline_entry.is_some_and(|entry| entries.contains(&entry));
            let samples = if has_decline { take(&mut self.samples) } else { Vec::new() };
            calls.push(SurveyedCall {
                host: host.to_owned(),
                request,
                entries,
                same_parts: same_parts(&samples),
                responses: differing(samples),
            });
        }
        calls
    }
}
