//! The errors that clients got, as one table, and what an operator can do about each code.

use std::cmp::Reverse;

pub use latchkey_basics::results::RequestResult;
use serde::Serialize;

use crate::statistics::Whole;

/// How often one client of one rule has got one error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ErrorRow {
    /// The rule. Empty if no rule has matched.
    pub rule: String,
    /// The client. Empty if it is unknown, or not counted by name.
    pub client: String,
    /// The error's code.
    pub code: String,
    /// The number of requests.
    pub count: u64,
}

/// The errors in `wholes`, the most frequent first.
#[must_use]
pub fn error_rows(wholes: &[Whole]) -> Vec<ErrorRow> {
    let mut rows = Vec::new();
    for Whole { rule, client, sums, .. } in wholes {
        for (code, &count) in &sums.results {
            if count > 0 && RequestResult::named(code).is_error() {
                rows.push(ErrorRow {
                    rule: rule.clone(),
                    client: client.clone(),
                    code: code.clone(),
                    count,
                });
            }
        }
    }
    rows.sort_by_key(|row| Reverse(row.count));
    rows
}

/// The name that people see for the error `code`. It has no status, because that depends on the
/// rule's profile.
#[must_use]
pub fn label(code: &str) -> &'static str {
    RequestResult::named(code).label()
}

/// The usual cause of the error `code`, and what an operator can do. Empty if `code` is no error.
#[must_use]
pub fn remedy(code: &str) -> &'static str {
    RequestResult::named(code).remedy()
}
