//! The table that an operator confirms before a payment provider's export changes keys: each line
//! next to its key, and the stuck keys without a line.

use std::collections::BTreeMap;

use latchkey_api::csv::{BYTE_ORDER_MARK, csv_line};
use latchkey_api::settlements::{ActionCount, PREVIEW_ROWS_MAX, RowAction, RowKey, SettlementRow};
use latchkey_core::time::StoreTime;

use super::Plan;
use super::approval::Approval;
use super::keys::OpenKey;
use super::verdict::LineVerdict;
use crate::file::time::to_the_second;
use crate::file::words::clipped;

const CSV_COLUMNS: [&str; 10] = [
    "line",
    "order",
    "value",
    "line_time",
    "client",
    "rule",
    "requested_at",
    "action",
    "doubt",
    "identity",
];

/// The rows of a plan, with the most urgent first.
pub(super) struct Rows<'a> {
    plan: &'a Plan,
    rows: Vec<PendingRow>,
}

/// A row before its texts are made. The fields are in the order by which rows are sorted.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PendingRow {
    action: RowAction,
    /// Such rows are only in the CSV file, and not on the screen. A month's export has thousands of
    /// lines about orders that were never stuck.
    is_about_no_stuck_key: bool,
    source: Source,
}

/// What a row is about. `Line` has an index into the plan's lines, and `key` is one into its keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Line(usize),
    KeyWithoutLine { requested_at: StoreTime, key: usize },
}

impl<'a> Rows<'a> {
    pub(super) fn of(plan: &'a Plan) -> Self {
        let mut rows = Vec::new();
        for (line, ruling) in plan.rulings.iter().enumerate() {
            let action = action(ruling.verdict);
            let is_about_no_stuck_key = action == RowAction::NoChange
                && !ruling.key.is_some_and(|key| plan.keys[key].is_stuck());
            rows.push(PendingRow { action, is_about_no_stuck_key, source: Source::Line(line) });
        }
        for key in plan.keys_without_line() {
            let requested_at = plan.keys[key].record.created_at;
            rows.push(PendingRow {
                action: RowAction::NotInFile,
                is_about_no_stuck_key: false,
                source: Source::KeyWithoutLine { requested_at, key },
            });
        }

        rows.sort_unstable();
        Self { plan, rows }
    }

    /// The rows for a screen.
    pub(super) fn first(&self) -> Vec<SettlementRow> {
        self.for_screen().take(PREVIEW_ROWS_MAX).map(|pending| self.row(pending)).collect()
    }

    /// How many rows for a screen are beyond the limit of [`Self::first`].
    pub(super) fn left_out(&self) -> usize {
        self.for_screen().count().saturating_sub(PREVIEW_ROWS_MAX)
    }

    /// How many rows for a screen have each action, including those beyond the limit.
    pub(super) fn actions(&self) -> Vec<ActionCount> {
        let mut counts = BTreeMap::new();
        for pending in self.for_screen() {
            let empty = ActionCount { action: pending.action.into(), rows: 0, proposals: 0 };
            let count = counts.entry(pending.action).or_insert(empty);
            count.rows += 1;
            count.proposals += usize::from(self.is_proposal(pending));
        }
        counts.into_values().collect()
    }

    /// All rows, with the separator of the operator's own file.
    pub(super) fn csv(&self) -> String {
        let separator = self.plan.table.separator;
        let mut csv = format!("{BYTE_ORDER_MARK}{}\r\n", csv_line(&CSV_COLUMNS, separator));
        for pending in &self.rows {
            let row = self.row(pending);
            let key = row.key.as_ref();
            let line = row.line.map(|number| number.to_string());
            let requested_at = key.map(|key| to_the_second(key.requested_at_us));
            let cells: [&str; CSV_COLUMNS.len()] = [
                line.as_deref().unwrap_or_default(),
                &row.order,
                &row.value,
                &row.line_time,
                key.map_or("", |key| &key.client),
                key.map_or("", |key| &key.rule),
                requested_at.as_deref().unwrap_or_default(),
                row.action.text(RowAction::label),
                &row.doubt,
                key.map_or("", |key| &key.identity),
            ];

            csv.push_str(&csv_line(&cells, separator));
            csv.push_str("\r\n");
        }
        csv
    }

    fn for_screen(&self) -> impl Iterator<Item = &PendingRow> {
        self.rows.iter().filter(|pending| !pending.is_about_no_stuck_key)
    }

    fn is_proposal(&self, pending: &PendingRow) -> bool {
        let Source::Line(line) = pending.source else { return false };
        self.plan.rulings[line].is_proposal()
    }

    fn row(&self, pending: &PendingRow) -> SettlementRow {
        let plan = self.plan;
        match pending.source {
            Source::Line(index) => {
                let line = &plan.table.lines[index];
                let ruling = &plan.rulings[index];
                let key = ruling.key.map(|key| &plan.keys[key]);
                let name = || plan.matches.names[index].clone();
                SettlementRow {
                    line: Some(line.number),
                    order: key.map_or_else(name, |key| key.order(plan.choices.by)),
                    value: clipped(plan.meanings.value(line)),
                    line_time: plan
                        .times
                        .as_ref()
                        .map(|times| times.text(line))
                        .unwrap_or_default(),
                    key: key.map(row_key),
                    action: pending.action.into(),
                    is_proposal: ruling.is_proposal(),
                    doubt: ruling
                        .approval
                        .as_ref()
                        .map_or_else(|| ruling.detail.clone(), Approval::sentence),
                }
            }
            Source::KeyWithoutLine { key, .. } => SettlementRow {
                line: None,
                order: plan.keys[key].order(plan.choices.by),
                value: String::new(),
                line_time: String::new(),
                key: Some(row_key(&plan.keys[key])),
                action: pending.action.into(),
                is_proposal: false,
                doubt: plan.matches.blocked.get(&key).cloned().unwrap_or_default(),
            },
        }
    }
}

fn action(verdict: LineVerdict) -> RowAction {
    if verdict == LineVerdict::ToResolve {
        RowAction::Resolve
    } else if verdict == LineVerdict::ToRelease {
        RowAction::Release
    } else if verdict == LineVerdict::PaidTwice {
        RowAction::PaidTwice
    } else if verdict.is_problem() {
        RowAction::Check
    } else {
        RowAction::NoChange
    }
}

fn row_key(key: &OpenKey) -> RowKey {
    RowKey {
        identity: key.identity.to_hex(),
        client: clipped(key.client()),
        rule: clipped(key.rule()),
        requested_at_us: key.record.created_at,
    }
}
