//! Reads `xtask/tiers.txt`, the table that says where each test belongs.

#[cfg(test)]
mod tests;

use crate::{Outcome, fail};

const TABLE: &str = include_str!("../../../tiers.txt");

pub(super) const TIERS: [&str; 3] = ["gate", "rest", "release"];

/// The lane of plain `cargo xtask test`.
pub(crate) const EVERYDAY: &str = "everyday";

/// Each lane can run on a machine of its own.
pub(crate) const LANES: [&str; 5] = [EVERYDAY, "stores", "gateway", "chaos", "manual"];

/// The table's program for all unit tests. Their names begin with their crate.
pub(crate) const UNIT: &str = "unit";

/// The table's program for the examples in comments.
pub(crate) const DOC: &str = "doc";

/// How the tests of a row share the machine. The table explains each value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Schedule {
    Alone,
    InTurn,
    Alongside,
    Search,
    OnDemand,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) line: usize,
    pub(crate) tier: &'static str,
    pub(crate) lane: &'static str,
    pub(crate) schedule: Schedule,
    pub(crate) program: &'static str,
    /// The beginning of its tests' names.
    pub(crate) prefix: &'static str,
}

pub(crate) fn rows() -> Outcome<Vec<Row>> {
    parse(TABLE)
}

fn parse(table: &'static str) -> Outcome<Vec<Row>> {
    let mut rows: Vec<Row> = Vec::new();
    for (line, text) in (1..).zip(table.lines()) {
        if text.trim().is_empty() || text.starts_with('#') {
            continue;
        }
        let invalid = |reason: &str| fail!("xtask/tiers.txt:{line}: {reason}");
        let [tier, lane, runs, program, names] = *text.split_whitespace().collect::<Vec<_>>()
        else {
            return Err(invalid("write five columns: tier, lane, runs, program and names"));
        };
        let schedule = match runs {
            "alone" => Schedule::Alone,
            "in-turn" => Schedule::InTurn,
            "alongside" => Schedule::Alongside,
            "search" => Schedule::Search,
            "on-demand" => Schedule::OnDemand,
            _ => return Err(invalid("use alone, in-turn, alongside, search or on-demand")),
        };
        if !TIERS.contains(&tier) {
            return Err(invalid(&format!("use one of the tiers {}", TIERS.join(", "))));
        }
        if !LANES.contains(&lane) && schedule != Schedule::OnDemand {
            return Err(invalid(&format!("use one of the lanes {}", LANES.join(", "))));
        }
        if lane == EVERYDAY && tier != "gate" {
            return Err(invalid("the everyday tests belong to the gate. Choose another lane"));
        }
        let prefix = names.trim_end_matches('*');
        if let Some(same) = rows.iter().find(|row| row.program == program && row.prefix == prefix) {
            return Err(invalid(&format!("line {} has the same tests. Remove one", same.line)));
        }
        rows.push(Row { line, tier, lane, schedule, program, prefix });
    }
    Ok(rows)
}

/// Sorts the `tests` of one executable into the rows of its `program`, and returns the line of each test's row.
/// `scope` is what the table writes before these names, such as `latchkey_core::` for unit tests.
pub(super) fn lines_of(
    rows: &[Row],
    program: &str,
    scope: &str,
    tests: &[&str],
) -> Outcome<Vec<usize>> {
    let own_rows = || rows.iter().filter(|row| row.program == program);
    let mut lines = Vec::new();
    for test in tests {
        let name = format!("{scope}{test}");
        let fitting = own_rows().filter(|row| name.starts_with(row.prefix));
        let row = fitting.max_by_key(|row| row.prefix.len()).ok_or_else(|| {
            fail!("the test {name} of `{program}` is in no tier. Add a row to xtask/tiers.txt")
        })?;
        lines.push(row.line);
    }
    // After a rename, the tests of a row would otherwise move to another tier in silence.
    for row in own_rows().filter(|row| !row.prefix.is_empty() && row.prefix.starts_with(scope)) {
        if !tests.is_empty() && !lines.contains(&row.line) {
            return Err(fail!(
                "xtask/tiers.txt:{}: `{program}` has no test for `{}`. Correct or remove the row",
                row.line,
                row.prefix
            ));
        }
    }
    Ok(lines)
}
