//! Settling stuck keys from a file.

use serde::{Deserialize, Serialize};

use crate::operations::SuppliedResponse;

/// The largest file, in bytes.
pub const FILE_BYTES_MAX: usize = 8 << 20;

/// The value of every line if the file has no column with the result.
pub const ALL_LINES: &str = "all";

/// The name of a key that the file has.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum MatchBy {
    /// The key's `label`.
    #[default]
    Label,
    /// The key that the client sent.
    Key,
    /// The `Idempotency-Key` that the upstream got.
    UpstreamKey,
}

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
}

/// What a file would change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SettlementPreview {
    /// The names of the file's columns.
    pub columns: Vec<String>,
    /// Your choices, with the guesses. The template stays empty if no guess is safe.
    pub choices: SettleChoices,
    /// The 30 most common values of the column with the result, and how many lines have each.
    pub values: Vec<(String, usize)>,
    /// What would happen to how many lines, in sentences.
    pub summary: Vec<String>,
    /// What else to check, such as the first lines with a problem.
    pub notes: Vec<String>,
    /// The response of the first paid line.
    pub sample: Option<String>,
    /// How many keys would change.
    pub changes: usize,
    /// Stands for these changes, and for the keys as they are now.
    pub seen: String,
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
    #[cfg_attr(feature = "openapi", schema(schema_with = crate::operations::reason_schema))]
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

/// A file that settles keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Settlement {
    /// Its id: 16 hexadecimal digits.
    pub id: String,
    /// The file's name.
    pub name: String,
    /// Who started it.
    pub actor: String,
    /// Why.
    pub reason: String,
    /// When it started, in µs since the Unix epoch. It expires 7 days later.
    pub started_at_us: u64,
    /// The state.
    pub state: SettlementState,
    /// How many keys it is to change.
    pub changes: usize,
    /// How many of them have a result.
    pub done: usize,
    /// How many lines were invalid, contradictory, or could not change their key.
    pub failed: usize,
    /// For how many keys the store did not confirm the change.
    pub unknown: usize,
    /// The results so far, in sentences.
    pub summary: String,
}

/// The latest settlements, up to 20.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SettlementList {
    /// Newest first.
    pub settlements: Vec<Settlement>,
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

/// `cells` as a line of a CSV file, without its end. Spreadsheets run none of them as a formula.
#[must_use]
pub fn csv_line(cells: &[&str], separator: char) -> String {
    let mut line = String::new();
    for cell in cells {
        let is_number = cell.bytes().skip(1).all(|it| it.is_ascii_digit() || b".,".contains(&it));
        let start = cell.trim_start();
        let is_formula =
            start.starts_with(['=', '@']) || start.starts_with(['+', '-']) && !is_number;
        // A spreadsheet may split at another separator than ours.
        let quote =
            if cell.contains([',', ';', '\t', '"', '\r', '\n', separator]) { "\"" } else { "" };
        let guard = if is_formula { "'" } else { "" };
        line.extend([quote, guard, &cell.replace('"', "\"\""), quote]);
        line.push(separator);
    }
    line.pop();
    line
}
