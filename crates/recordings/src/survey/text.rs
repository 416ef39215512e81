//! Prints the result of `latchkey check --requests` without rules: each recorded call, and next
//! steps.
//!
//! To keep the list short, only the likeliest payments get their comparisons, and the other calls
//! can share lines. No call is left out, however long the list gets.

use std::fmt;

use super::{SameParts, Survey, SurveyedCall, marks};
use crate::names::grouped;

const WIDTH: usize = 120;
const LINES_MAX: usize = 80;
const COMPARED_CALLS_MAX: usize = 4;
/// Of a comparison's lines of one kind.
const SHOWN_MAX: usize = 3;
/// About how many characters the numbers of entries may take: in a call's heading, and in a line of
/// its comparison.
const HEADING_ENTRIES_WIDTH: usize = 24;
const COMPARISON_ENTRIES_WIDTH: usize = 16;

const NEXT_STEPS: &str = "\
A recording cannot show which call moves the money. Look for the call whose response tells a decline from a payment.
  Name that call in `match`. A rule guards POST and PATCH, unless `match.methods` names others.
  An order's number goes into `once_per`. It is the same for both cards, and differs between two equal purchases.
  Otherwise name the session in `one_at_a_time`. Write `\"cooldown_s\": 0` for a step that does not pay.
  Put what marks a decline under `outcomes.declined`. --json has the whole comparison. #1 is a hidden value.
Then try your rule: latchkey check rules.json --requests FILE. See docs/recipes.md#prove-a-rule-with-a-recording.";

impl fmt::Display for Survey {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = self.text(Layout::LinePerCall);
        if text.lines().count() > LINES_MAX {
            text = self.text(Layout::SharedLines);
        }
        to.write_str(&text)
    }
}

/// How the calls without a comparison are listed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    LinePerCall,
    SharedLines,
}

impl Survey {
    fn text(&self, layout: Layout) -> String {
        let compared = self.likeliest_payments();

        let mut text = String::new();
        for (host, calls) in grouped(self.calls.iter().map(|call| (&call.host, call))) {
            text += &format!("Calls to {host}:");
            // The path of the call before, if the next call may share its line.
            let mut shared_path = None;
            for call in calls {
                let is_compared = compared.iter().any(|other| other.entries == call.entries);
                if is_compared {
                    text += &call.heading();
                    text += &call.comparison();
                    shared_path = None;
                } else if layout == Layout::LinePerCall {
                    text += &call.heading();
                } else {
                    let path_end = call.request.find(['?', '(']).unwrap_or(0);
                    let (path, query_or_label) = call.request.split_at(path_end);
                    text += &match shared_path {
                        Some(before) if before == path => format!("; {query_or_label}"),
                        Some(_) => format!("; {}", call.request),
                        None => format!("\n{}", call.request),
                    };
                    shared_path = Some(path);
                }
            }
            text += "\n";
        }

        text.extend(self.notes.iter().map(|note| format!("\n{note}")));
        format!("{text}\n{NEXT_STEPS}").lines().map(wrapped).collect()
    }

    /// `docs/recipes.md` asks users to record a decline and two receipts, late in each purchase.
    /// So the best call has three requests, of which the last two got the same kind of response.
    fn likeliest_payments(&self) -> Vec<&SurveyedCall> {
        let mut calls = Vec::from_iter(self.calls.iter().rev());
        calls.retain(|call| !call.same_parts.is_empty() || !call.responses.is_empty());
        calls.sort_by_key(|call| {
            let requests = call.entries.len().max(call.responses.len());
            let has_two_receipts = match &call.responses[..] {
                [_, first, second] => first.condition == second.condition,
                _ => false,
            };
            let is_get = call.request.starts_with("GET");
            // The smallest comes first, and `false` is less than `true`. Later calls win a tie.
            (!has_two_receipts, call.responses.is_empty(), is_get, requests.abs_diff(3))
        });
        calls.truncate(COMPARED_CALLS_MAX);
        calls
    }
}

impl SurveyedCall {
    fn heading(&self) -> String {
        format!("\n{}: entry {}", self.request, list(&self.entries, HEADING_ENTRIES_WIDTH))
    }

    /// The lines below a call: the parts that its requests share, and a condition for each kind of
    /// response, with the rarest kind first.
    fn comparison(&self) -> String {
        let mut text = String::new();
        for SameParts { entries, parts } in self.same_parts.iter().take(SHOWN_MAX) {
            let which = Vec::from_iter(
                entries.iter().take(2).map(|group| list(group, COMPARISON_ENTRIES_WIDTH)),
            );
            // Each cookie is shown, because any of them can be the session.
            let cookies = parts.iter().filter(|name| name.starts_with("cookie:"));
            let width = cookies.map(|name| name.len() + ", ".len()).sum::<usize>() + WIDTH / 2;
            text += &format!("\n  the same in {}: {}", which.join(", and in "), list(parts, width));
        }

        let entries = self.responses.iter().map(|response| response.entry);
        let conditions = marks::offers(&self.responses);
        let mut kinds = Vec::from_iter(grouped(conditions.into_iter().zip(entries)));
        kinds.sort_by_key(|(_, entries)| (entries.len(), entries[0]));
        for (condition, entries) in kinds.iter().take(SHOWN_MAX) {
            text +=
                &format!("\n  response {}: {condition}", list(entries, COMPARISON_ENTRIES_WIDTH));
        }
        text
    }
}

/// The first items, up to about `width` characters.
pub(crate) fn list(items: &[impl ToString], width: usize) -> String {
    let mut shown = Vec::new();
    for item in items {
        if shown.join(", ").len() >= width {
            return format!("{} and {} more", shown.join(", "), items.len() - shown.len());
        }
        shown.push(item.to_string());
    }
    shown.join(", ")
}

fn wrapped(mut line: &str) -> String {
    let mut text = String::new();
    while let Some((limit, _)) = line.char_indices().nth(WIDTH - "    ".len()) {
        let (start, rest) = line.split_at(line[..limit].rfind(' ').unwrap_or(limit));
        text += &format!("{start}\n    ");
        line = rest.trim_start();
    }
    text + line + "\n"
}
