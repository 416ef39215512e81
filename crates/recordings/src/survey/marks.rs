//! `latchkey check --requests` without rules: chooses a short condition to *offer* for each
//! recorded response of one call, such as a decline and a receipt.
//!
//! Users paste these offers into different lists of a rule's `outcomes`, and a response that fits
//! two lists has an unknown outcome. So no offer may fit a response that has another offer.
//!
//! A *mark* is one part of such a condition, such as `"body:result": "Refused"`.

use serde_json::Value;

use super::Sample;
use crate::response_kind::is_result;
use crate::secrets::HIDDEN;

/// Responses that agree in this many marks count as one kind.
const USUAL_PARTS: usize = 3;

/// A rule allows no longer condition.
const PARTS_MAX: usize = 8;

/// A part of a response, and what it must be.
type Mark<'a> = (&'a str, &'a Value);

/// What a mark demands of its part, from the clearest to the least clear.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Demand {
    Value,
    Presence,
    Absence,
}

impl Demand {
    fn of(wanted: &Value) -> Self {
        match wanted.get("present") {
            None => Self::Value,
            Some(Value::Bool(false)) => Self::Absence,
            Some(_) => Self::Presence,
        }
    }
}

/// One text for each of the `responses`.
pub(super) fn offers(responses: &[Sample]) -> Vec<String> {
    let all_marks: Vec<_> = responses.iter().map(|response| marks(response, responses)).collect();

    let mut offers = Vec::new();
    for (response, own_marks) in responses.iter().zip(&all_marks) {
        let mut of_other_kinds = Vec::new();
        for (other, other_marks) in responses.iter().zip(&all_marks) {
            if kind(other_marks) != kind(own_marks) {
                of_other_kinds.push(other);
            }
        }
        offers.push(offer(response, own_marks, &of_other_kinds));
    }
    offers
}

/// The first marks, which decide whether two responses are of one kind.
fn kind<'a>(marks: &'a [Mark<'a>]) -> &'a [Mark<'a>] {
    &marks[..marks.len().min(USUAL_PARTS)]
}

/// The shortest condition from `marks` that fits none of the `others`, or else advice.
fn offer(response: &Sample, marks: &[Mark<'_>], others: &[&Sample]) -> String {
    if response.lacks_body {
        return format!("{}, whose body was not recorded", condition(kind(marks)));
    }

    for length in kind(marks).len()..=marks.len().min(PARTS_MAX) {
        let marks = &marks[..length];
        if !others.iter().any(|other| fits_all(other, marks)) {
            return condition(marks);
        }
    }

    let status = &response.condition["status"];
    format!(
        "no condition fits only this response. List the other responses, and the bare status \
         [{status}] for this one. For a decline, that is safe only if no unlisted {status} can \
         follow a charge."
    )
}

fn fits_all(response: &Sample, marks: &[Mark<'_>]) -> bool {
    marks.iter().all(|(part, wanted)| response.fits(part, wanted))
}

/// The status, and as few parts as tell `response` from the others, with the clearest first.
fn marks<'a>(response: &'a Sample, responses: &[Sample]) -> Vec<Mark<'a>> {
    let mut parts = Vec::from_iter(response.condition.iter().filter(|(name, _)| *name != "status"));
    parts.sort_by_key(|&(name, value)| {
        let is_hidden = value.to_string().contains(HIDDEN);
        let is_result = is_result(name, value.to_string().trim_matches('"'));
        // Hidden values go last. Among equal demands, results and short names come first.
        (is_hidden, Demand::of(value), !is_result, name.len())
    });

    // Add each mark that sets `response` apart from one of the responses that are still `alike`.
    let mut marks = vec![("status", &response.condition["status"])];
    let mut alike = Vec::from_iter(responses);
    for (name, value) in parts {
        let differs = alike.iter().any(|other| other.condition.get(name) != Some(value));
        if differs {
            marks.push((name, value));
            alike.retain(|other| other.fits(name, value));
        }
    }
    marks
}

fn condition(marks: &[Mark<'_>]) -> String {
    let members = marks.iter().map(|(name, value)| format!("{name:?}: {value}"));
    format!("{{{}}}", Vec::from_iter(members).join(", "))
}
