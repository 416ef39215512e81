//! Cuts the lines of a settlement (a background job that decides many stuck keys) into batches,
//! called parts, and prints them with their results as CSV.
//!
//! A line that is to change a key has a *step*. A step *resolves* its key by recording a response,
//! *releases* it so that its retry runs, or keeps it for longer. In a *selection*, the operator has
//! picked keys from a list, and each key is a line.

use latchkey_api::csv::csv_line;
use latchkey_api::keys::operations::{BULK_MAX, SeenKey};
use latchkey_core::doubt::Evidence;
use latchkey_core::key::identity::Identity;
use latchkey_settlements::{KeyChange, LineVerdict, Paid, ResultFile, ResultLine};
use serde::{Deserialize, Serialize};

use crate::http::problem::ApiResult;

/// A part ends after this many bytes, so that no claim waits long behind it.
pub(crate) const PART_BYTES: usize = 128 << 10;

const KEYS_WITHOUT_LINE_PER_PART: usize = 500;

const SELECTION_SEPARATOR: char = ',';

/// A batch of lines. The parts in their order make up the CSV file with the settlement's result.
#[derive(Serialize, Deserialize)]
pub(crate) struct Part {
    separator: char,
    /// The file's header, in the first part.
    header: Option<String>,
    pub(crate) lines: Vec<SavedLine>,
    /// For stuck keys that the file does not mention: whole lines of the result, as CSV. They are
    /// in parts without steps, which no server writes again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    keys_without_line: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SavedLine {
    /// Its cells, as CSV.
    text: String,
    pub(crate) verdict: LineVerdict,
    pub(crate) detail: String,
    /// Its change, until that has a result.
    pub(crate) step: Option<Step>,
    /// Once the change has a result: the verdict that the line had before, such as `ToRelease`.
    pub(crate) planned: Option<LineVerdict>,
}

/// A change to a key, as the preview saw it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) identity: String,
    /// The key's version at that time. The step is skipped if the key has changed since.
    pub(crate) seen: SeenKey,
    /// The id of the key's proposal at that time. The step is skipped if that has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) proposal: Option<String>,
    /// The response that resolves the key. Without it and without `keep_days`, the key is released.
    pub(crate) paid: Option<Paid>,
    /// What it rests on, so that its doubts can be checked again. Release 0.3.0 did not store it.
    #[serde(default)]
    pub(crate) evidence: Option<Evidence>,
    /// Whether an operator has selected the key. Otherwise a line of a file names it.
    #[serde(default)]
    pub(crate) is_selected: bool,
    /// Whether it also changes a key whose request is running.
    #[serde(default)]
    pub(crate) force: bool,
    /// For how many days the key is kept, if the step decides nothing.
    #[serde(default)]
    pub(crate) keep_days: Option<u32>,
}

/// Cuts a file's lines into parts, each limited in its bytes and steps. The last parts name the
/// stuck keys that the file does not mention.
pub(crate) fn split(file: ResultFile) -> Vec<Part> {
    let ResultFile { separator, header, lines, keys_without_line } = file;

    let mut parts = Vec::new();
    let mut part = Part { header: Some(header), ..Part::empty(separator) };
    let mut bytes = 0;
    let mut steps = 0;
    for ResultLine { text, verdict, detail, change } in lines {
        if bytes >= PART_BYTES || steps == BULK_MAX {
            parts.push(std::mem::replace(&mut part, Part::empty(separator)));
            bytes = 0;
            steps = 0;
        }

        let step = change.map(|KeyChange { identity, seen, proposal, paid, evidence }| Step {
            identity: identity.to_hex(),
            seen,
            proposal,
            paid,
            evidence,
            is_selected: false,
            force: false,
            keep_days: None,
        });
        let line = SavedLine { text, verdict, detail, step, planned: None };

        bytes += serde_json::to_string(&line).map_or(0, |json| json.len());
        steps += usize::from(line.step.is_some());
        part.lines.push(line);
    }
    parts.push(part);

    for lines in keys_without_line.chunks(KEYS_WITHOUT_LINE_PER_PART) {
        parts.push(Part { keys_without_line: lines.to_vec(), ..Part::empty(separator) });
    }
    parts
}

impl Part {
    const fn empty(separator: char) -> Self {
        Self { separator, header: None, lines: Vec::new(), keys_without_line: Vec::new() }
    }

    /// A part of a selection. Its result has the columns of [`SavedLine::name_key`].
    pub(crate) fn of_selection(lines: Vec<SavedLine>, is_first: bool) -> Self {
        let header = is_first.then(|| csv_line(&["name", "identity"], SELECTION_SEPARATOR));
        Self { header, lines, ..Self::empty(SELECTION_SEPARATOR) }
    }

    pub(crate) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.lines.iter().filter_map(|line| line.step.as_ref())
    }

    /// Appends its lines to the CSV `file`, each with two more cells for its result.
    pub(crate) fn print(&self, file: &mut String) {
        // The empty first cell only adds a separator after `text`.
        let mut print = |text: &str, result: &str, detail: &str| {
            file.extend([text, &csv_line(&["", result, detail], self.separator), "\r\n"]);
        };
        if let Some(header) = &self.header {
            print(header, "latchkey_result", "latchkey_detail");
        }
        for line in &self.lines {
            print(&line.text, &line.verdict.name(), &line.detail);
        }
        for line in &self.keys_without_line {
            file.extend([line, "\r\n"]);
        }
    }
}

impl SavedLine {
    /// The line of a selected key. Its cell for the key's name stays empty until the step has run:
    /// see [`Self::name_key`].
    pub(crate) fn of_selected_key(step: Step, verdict: LineVerdict) -> Self {
        let text = csv_line(&["", &step.identity], SELECTION_SEPARATOR);
        Self { text, verdict, detail: String::new(), step: Some(step), planned: None }
    }

    /// Writes the cells of a selected key.
    pub(crate) fn name_key(&mut self, name: &str, identity: &str) {
        self.text = csv_line(&[name, identity], SELECTION_SEPARATOR);
    }
}

impl Step {
    pub(crate) fn identity(&self) -> ApiResult<Identity> {
        crate::keys::names::identity(&self.identity)
    }
}
