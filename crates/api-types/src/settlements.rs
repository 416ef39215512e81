//! API types for settlements: an operator uploads a payment provider's export ("the file") to
//! decide many stuck keys at once. Has the requests, previews and progress, and the limits for a
//! file's size and a preview's rows.

pub use latchkey_basics::MatchBy;
use serde::{Deserialize, Serialize};

use crate::Open;
use crate::keys::operations::SuppliedResponse;
use crate::keys::requests::RequestCount;
use crate::time::StoreTime;

/// The largest file, in bytes.
pub const FILE_BYTES_MAX: usize = 8 << 20;

/// The most rows that a preview has. Its CSV has all.
pub const PREVIEW_ROWS_MAX: usize = 500;

/// As `exported_at`: the file was exported just now.
pub const EXPORTED_NOW: &str = "now";

/// The value of every line if the file has no column with the result.
pub const ALL_LINES: &str = "all";

/// How to read a file. In templates, `{order}` is the line's cell in the column `order`, and
/// `{order:06}` is a whole number with 6 or more digits: `7,012` and `7012.0` become `007012`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct SettleChoices {
    /// What `template` is compared with.
    pub by: MatchBy,
    /// The template for the name of a line's key. If it is empty, a preview guesses it and `by`.
    pub template: String,
    /// Only keys of this client; a template. Empty for all clients.
    pub client: String,
    /// Only keys of this rule. Empty for all rules.
    pub rule: String,
    /// The column with the result. Without it, a preview guesses. If it is empty, every line has
    /// the value `all`.
    pub column: Option<String>,
    /// The values that resolve a key, in any case. They are never guessed.
    pub paid: Vec<String>,
    /// The values that release a key, in any case. They are never guessed.
    pub unpaid: Vec<String>,
    /// The status for paid keys, 200 to 599; 201 by default.
    pub status: Option<u16>,
    /// The response for paid keys. Without one, retries get 409 with the status. The body and the
    /// headers' values are templates. Cells are escaped for JSON, XML and forms, by the content
    /// type. Outside of JSON's quotes, a cell must be a number, such as `12.50` or `12,50`.
    pub response: Option<SuppliedResponse>,
    /// The values of lines that say nothing about the result, such as `Received`. A line with a
    /// value that is neither paid, unpaid nor ignored keeps its key from being released.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignore: Vec<String>,
    /// Whether the key's name is a whole word in the template's text, such as `D7` in `Order D7`.
    #[serde(skip_serializing_if = "is_false")]
    pub contains: bool,
    /// Which lines count, such as sales and not refunds. Without it, all lines count, and one that
    /// looks like a refund or a fee decides no key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub only: Option<LineSelection>,
    /// The column with each line's time. Without it, a preview guesses. If it is empty, lines have
    /// no time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_column: Option<String>,
    /// The zone of times for which the file names none: `UTC`, `+01:00` or `Europe/Berlin`. Without
    /// it, such a time can be in any zone.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub time_zone: String,
    /// Up to when the file has every payment: `now`, or a time such as `2026-03-01T14:30:00+01:00`.
    /// It cannot be in the future. A preview returns a time in UTC, or `now`. A release needs this
    /// time or the line's own.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub exported_at: String,
    /// The sheet to read. Empty for the visible sheet with the most lines. A key that another
    /// visible sheet names is not changed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub sheet: String,
    /// The encoding of a CSV file without a byte order mark: a WHATWG label such as `windows-1252`.
    /// Empty for UTF-8. The server rejects a file with an invalid byte in a cell that decides.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub encoding: String,
    /// More columns for the result. The server keeps only these, and those that other choices name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keep_columns: Vec<String>,
}

/// Selects the lines that have one of some values in a column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LineSelection {
    /// The column, such as `Type`.
    pub column: String,
    /// The values, in any case. Without any, all lines count, and a preview lists this column's values.
    pub values: Vec<String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_false(value: &bool) -> bool {
    !*value
}

/// Asks what a file would change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PreviewSettlement {
    /// The file in Base64: CSV, xlsx, xls or ods, up to 8 MiB and 100,000 lines.
    pub file: String,
    /// How to read it.
    #[serde(default)]
    pub choices: SettleChoices,
    /// Whether the preview has the whole table, as `csv`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub with_csv: bool,
}

/// What a file would change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SettlementPreview {
    /// The names of the file's columns.
    pub columns: Vec<String>,
    /// Your choices, with the guesses. The template stays empty if no guess is safe.
    pub choices: SettleChoices,
    /// The 30 most common values of the column with the result, and how many relevant lines have
    /// each.
    pub values: Vec<(String, usize)>,
    /// What would happen to how many lines, in sentences.
    pub summary: Vec<String>,
    /// What else to check, such as the first lines with a problem.
    pub notes: Vec<String>,
    /// The response of the first paid line.
    pub sample: Option<String>,
    /// How many keys would change, or get a proposal under `second_person`.
    pub changes: usize,
    /// The hosts and paths of these keys.
    #[serde(default)]
    pub requests: Vec<RequestCount>,
    /// Stands for these changes, and for the keys as they are now.
    pub seen: String,
    /// The table to confirm, up to 500 rows: problems, then changes, then stuck keys without a line,
    /// then other lines about stuck keys. Lines about no stuck key are only in `csv`.
    #[serde(default)]
    pub rows: Vec<SettlementRow>,
    /// How many more rows the table has. They are in `csv`.
    #[serde(default)]
    pub rows_left_out: usize,
    /// How many rows have each action, including those left out.
    #[serde(default)]
    pub actions: Vec<ActionCount>,
    /// If you asked for it: a row for every line and for every stuck key without one, as CSV.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub csv: Option<String>,
    /// The choices that would let more keys change.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<MissingChoice>))]
    pub missing: Vec<Open<MissingChoice>>,
    /// The column that tells payments from refunds and fees: the one in `only`, or a guess.
    #[serde(default)]
    pub type_column: Option<TypeColumn>,
    /// The column with each line's time: the one that you chose, or a guess.
    #[serde(default)]
    pub time_column: Option<TimeColumn>,
    /// The names of the visible sheets with content. The first one was read. Empty for CSV.
    #[serde(default)]
    pub sheets: Vec<String>,
}

/// A line next to its key, or a stuck key without a line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SettlementRow {
    /// The line's number in an editor or a spreadsheet. Missing for a key without a line.
    pub line: Option<usize>,
    /// The key's label. For a key without one, or a line without a key, the name that is compared.
    pub order: String,
    /// The line's cell in the column with the result.
    pub value: String,
    /// The line's time, as the file has it.
    pub line_time: String,
    /// The key, unless the line names none or several.
    pub key: Option<RowKey>,
    /// What would happen.
    #[cfg_attr(feature = "openapi", schema(value_type = RowAction))]
    pub action: Open<RowAction>,
    /// Whether the action would only be proposed, because the key's rule has `second_person`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_proposal: bool,
    /// What speaks against a change, why there is none, or who approves it, and what you can do.
    pub doubt: String,
}

/// The key in a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RowKey {
    /// Its identity, as in `/keys/{identity}`.
    pub identity: String,
    /// Its client.
    pub client: String,
    /// Its rule.
    pub rule: String,
    /// When its first request arrived, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub requested_at_us: StoreTime,
}

/// What would happen to a row's key. A table is sorted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum RowAction {
    /// The file has several payments for the order. The key does not change.
    PaidTwice,
    /// Something speaks against a change, or the line is invalid. The key does not change.
    Check,
    /// The key is released, so its next retry runs.
    Release,
    /// The key is resolved as paid.
    Resolve,
    /// The key is stuck, and no line names it.
    NotInFile,
    /// The line changes nothing.
    NoChange,
}

/// How many rows have an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ActionCount {
    /// The action.
    #[cfg_attr(feature = "openapi", schema(value_type = RowAction))]
    pub action: Open<RowAction>,
    /// The number of rows, at least 1.
    pub rows: usize,
    /// In how many of these rows the action would only be proposed.
    #[serde(default)]
    pub proposals: usize,
}

/// A choice without which some keys do not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum MissingChoice {
    /// `exported_at`: the lines' own times do not show that they are about the last attempt.
    ExportedAt,
    /// `time_zone`: the file does not name the zone of its times.
    TimeZone,
    /// `only`: some lines look like refunds or fees.
    Only,
    /// `paid`, `unpaid` or `ignore`: some values have no meaning yet.
    Meaning,
    /// `client` or `rule`: keys of several clients or rules have the same name.
    ClientOrRule,
}

/// A column that tells payments from refunds and fees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TypeColumn {
    /// Its name.
    pub name: String,
    /// Its 30 most common values, in lower case, and how many lines have each.
    pub values: Vec<(String, usize)>,
}

/// The column with each line's time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TimeColumn {
    /// Its name.
    pub name: String,
    /// Its first time, as the file has it.
    pub example: String,
    /// Whether the zone of that time is known, from the file or from `time_zone`.
    pub has_zone: bool,
}

/// Makes the changes of a preview.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct StartSettlement {
    /// The file's name, for lists and the audit log.
    pub name: String,
    /// The same file as in the preview.
    pub file: String,
    /// The preview's `choices`.
    pub choices: SettleChoices,
    /// The preview's `seen`. The server makes no other changes than these.
    pub seen: String,
    /// Why, for the audit log; 1 to 500 characters.
    #[cfg_attr(feature = "openapi", schema(schema_with = crate::keys::operations::reason_schema))]
    pub reason: String,
}

/// The state of a settlement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum SettlementState {
    /// A server changes its keys, or will in a few seconds.
    Running,
    /// It waits until you continue it.
    Stopped,
    /// Every line has its result.
    Done,
}

/// A file that settles keys, or a selection of keys that the server changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Settlement {
    /// Its id: 16 hexadecimal digits.
    pub id: String,
    /// The file's name, or a name such as `Selection of 250 keys`.
    pub name: String,
    /// Whether an operator has selected the keys. Otherwise a file names them.
    #[serde(default)]
    pub is_selection: bool,
    /// Who started it, or continued it last. It changes keys in their name, and stops if their token ends.
    pub actor: String,
    /// Why.
    pub reason: String,
    /// When it started, in µs since the Unix epoch. It expires 7 days later.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub started_at_us: StoreTime,
    /// The state.
    #[cfg_attr(feature = "openapi", schema(value_type = SettlementState))]
    pub state: Open<SettlementState>,
    /// How many keys it is to change.
    pub changes: usize,
    /// How many of them have a result.
    pub done: usize,
    /// How many lines were invalid, left a doubt, showed a second payment, or could not change their key.
    pub failed: usize,
    /// For how many keys the store did not confirm the change.
    pub unknown: usize,
    /// The results so far, in sentences.
    pub summary: String,
}

/// The latest settlements: up to 20 files and 10 selections for each namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SettlementList {
    /// Newest first.
    pub settlements: Vec<Settlement>,
}

impl SettlementPreview {
    /// How many of `changes` would wait for a second operator.
    #[must_use]
    pub fn proposals(&self) -> usize {
        self.actions.iter().map(|count| count.proposals).sum()
    }
}

/// The name that people see for `action`: `Release`, or `Propose release`.
#[must_use]
pub fn action_label(action: Open<RowAction>, is_proposal: bool) -> &'static str {
    match action.known() {
        Some(RowAction::Release) if is_proposal => "Propose release",
        Some(RowAction::Resolve) if is_proposal => "Propose resolve",
        _ => action.text(RowAction::label),
    }
}

impl RowAction {
    /// The name that people see.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::PaidTwice => "Paid more than once",
            Self::Check => "Needs a closer look",
            Self::Release => "Release",
            Self::Resolve => "Resolve",
            Self::NotInFile => "Not in the file",
            Self::NoChange => "No change",
        }
    }
}

impl SettlementState {
    /// The name that people see.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Running => "Running",
            Self::Stopped => "Stopped",
            Self::Done => "Done",
        }
    }
}
