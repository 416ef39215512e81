//! The CSV file that an operator gets back from a settlement: the uploaded lines, each with its
//! verdict, and then the stuck keys that no line names.

mod columns;

use latchkey_api::csv::csv_line;
use latchkey_api::keys::operations::SeenKey;
use latchkey_core::doubt::Evidence;
use latchkey_core::key::identity::Identity;

use crate::file::time::to_the_second;
use crate::plan::Plan;
use crate::plan::response::Paid;
use crate::plan::verdict::{LineVerdict, count};
pub use columns::restore_columns;

/// How many stuck keys without a line the result names. Each of them takes room in the store.
const KEYS_WITHOUT_LINE_MAX: usize = 5_000;

/// The result of a stuck key without a line.
const NOT_IN_FILE: &str = "not_in_file";

/// A settlement's result, before its changes are made.
pub struct ResultFile {
    /// The separator of its cells.
    pub separator: char,
    /// The names of the uploaded file's columns, as CSV.
    pub header: String,
    /// The uploaded file's lines.
    pub lines: Vec<ResultLine>,
    /// For each stuck key that the file does not mention, a whole line of the result, as CSV.
    pub keys_without_line: Vec<String>,
}

/// An uploaded line, and what it does.
pub struct ResultLine {
    /// Its cells, as CSV.
    pub text: String,
    /// What it does, or why it does nothing.
    pub verdict: LineVerdict,
    /// The reason, for the operator.
    pub detail: String,
    /// `None` if it changes no key.
    pub change: Option<KeyChange>,
}

/// A release or a resolution that a line asks for.
pub struct KeyChange {
    /// The key to change.
    pub identity: Identity,
    /// The key's version in the plan.
    pub seen: SeenKey,
    /// Only under `second_person`: the id of the proposal that waits. It is empty if none does.
    pub proposal: Option<String>,
    /// The response that resolves the key. Without it, the key is released.
    pub paid: Option<Paid>,
    /// What the change rests on, so that its doubts can be checked again.
    pub evidence: Option<Evidence>,
}

impl Plan {
    /// The lines with their changes. Cells that the settlement does not need are empty.
    #[must_use]
    pub fn into_result(mut self) -> ResultFile {
        columns::empty_unneeded(&mut self);
        let absent = describe_keys_without_line(&self);
        let Self { table, keys, rulings, .. } = self;
        let separator = table.separator;
        let width =
            table.lines.iter().map(|line| line.cells.len()).fold(table.columns.len(), usize::max);
        let text = |cells: &[String]| {
            let cells: Vec<_> =
                (0..width).map(|column| cells.get(column).map_or("", String::as_str)).collect();
            csv_line(&cells, separator)
        };

        let mut lines = Vec::with_capacity(rulings.len());
        for (line, ruling) in table.lines.into_iter().zip(rulings) {
            let key = ruling.changed_key().map(|index| &keys[index]);
            let change = key.map(|key| KeyChange {
                identity: key.identity,
                seen: key.seen(),
                proposal: ruling.approval.map(|approval| approval.waiting_id),
                paid: ruling.paid,
                evidence: ruling.evidence,
            });
            lines.push(ResultLine {
                text: text(&line.cells),
                verdict: ruling.verdict,
                detail: ruling.detail,
                change,
            });
        }

        // The file's own columns stay empty. The first empty cell here only adds a separator.
        let line = |detail: &String| text(&[]) + &csv_line(&["", NOT_IN_FILE, detail], separator);
        let keys_without_line = absent.iter().map(line).collect();
        ResultFile { separator, header: text(&table.columns), lines, keys_without_line }
    }
}

fn describe_keys_without_line(plan: &Plan) -> Vec<String> {
    let indexes = plan.keys_without_line();
    let mut details = Vec::new();
    for index in indexes.iter().take(KEYS_WITHOUT_LINE_MAX) {
        let key = &plan.keys[*index];
        details.push(format!(
            "{} is stuck. Client: {}. Rule: {}. Requested at {}.",
            key.order(plan.choices.by),
            key.client(),
            key.rule(),
            to_the_second(key.record.created_at)
        ));
    }
    if indexes.len() > details.len() {
        let more = count(indexes.len() - details.len());
        details.push(format!("{more} more keys are stuck. The preview's table has all."));
    }
    details
}
