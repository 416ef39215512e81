//! Statistics as the store keeps them: an entry for each server and minute.
//!
//! An entry is a JSON list of rows. Each namespace has a *heading*, followed by one *pair* for each
//! rule and client. The heading has the namespace's *sources*: the gateways' workers that reported,
//! and the paths that no rule guarded. A `Count` names its statistic by a numeric id, the
//! `position`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::counted::Count;
use super::{Row, Sources, Statistic};
use crate::tables::text::Text;
use crate::{Collection, Driver, Kept, Name, StoreError};

/// A row of a stored minute.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "RowArray", into = "RowArray")]
pub(super) enum MinuteRow {
    /// Gives the namespace of the rows after it, and where that namespace's requests came from.
    Heading { namespace: String, sources: SourcesJson },
    /// The request statistics of one rule and client.
    Pair { rule: String, client: String, counts: Vec<Count> },
}

/// A namespace's [`Sources`] as JSON, or an empty string if it has none.
#[derive(Clone, Debug)]
pub(super) struct SourcesJson(pub(super) String);

/// The JSON array in which a [`MinuteRow`] is stored.
///
/// A pair is `[rule, client, counts]`, and a heading is `[namespace, sources, []]`.
type RowArray = (String, String, Vec<Count>);

impl From<RowArray> for MinuteRow {
    fn from(array: RowArray) -> Self {
        match array {
            (namespace, sources, counts) if counts.is_empty() => {
                Self::Heading { namespace, sources: SourcesJson(sources) }
            }
            (rule, client, counts) => Self::Pair { rule, client, counts },
        }
    }
}

impl From<MinuteRow> for RowArray {
    fn from(row: MinuteRow) -> Self {
        match row {
            MinuteRow::Heading { namespace, sources } => (namespace, sources.0, Vec::new()),
            MinuteRow::Pair { rule, client, counts } => (rule, client, counts),
        }
    }
}

/// The row of one rule and client. `parts` has each statistic's count for each ten seconds of the
/// minute. Counts of 0 are not stored.
pub(super) fn pair(rule: &str, client: &str, parts: &[[u64; Statistic::COUNT]]) -> MinuteRow {
    let mut counts = Vec::new();
    for (part, numbers) in (0..).zip(parts) {
        for (position, &number) in (0..).zip(numbers) {
            if number > 0 {
                counts.push(Count { part, position, number });
            }
        }
    }

    MinuteRow::Pair { rule: rule.to_owned(), client: client.to_owned(), counts }
}

pub(super) fn heading(namespace: &str, sources: Option<&Sources>) -> MinuteRow {
    let sources = SourcesJson(sources.map(Sources::text).unwrap_or_default());
    MinuteRow::Heading { namespace: namespace.to_owned(), sources }
}

pub(super) fn text(rows: &[MinuteRow]) -> String {
    // Serialising strings and numbers cannot fail.
    serde_json::to_string(rows).unwrap_or_default()
}

/// Writes one server's statistics for a minute, replacing its earlier totals for that minute.
pub(super) async fn write(
    driver: &Driver,
    server: u64,
    start_s: u64,
    text: String,
) -> Result<(), StoreError> {
    let put = |_: Option<&str>, _| (Some(Text::Put(text.clone(), Kept::Listed)), ());
    driver.side_data().update(Collection::Statistics, name(start_s, server), put).await
}

/// The store entry for one minute of statistics, as if one server had counted all `rows` in the
/// minute's first ten seconds.
pub(crate) fn minute(start_s: u64, rows: Vec<Row>) -> (Name, String) {
    let mut pairs = BTreeMap::<_, Vec<_>>::new();
    for Row { rule, client, what, n, .. } in rows {
        let count = Count { part: 0, position: what.position() as u8, number: n };
        pairs.entry((rule, client)).or_default().push(count);
    }

    let pairs: Vec<_> = pairs
        .into_iter()
        .map(|((rule, client), counts)| MinuteRow::Pair { rule, client, counts })
        .collect();
    let made_up_server = 0;
    (name(start_s, made_up_server), text(&pairs))
}

/// The name of one server's statistics for one minute. Names sort by minute, and the expiry sweep
/// reads it from them.
pub(super) fn name(start_s: u64, server: u64) -> Name {
    let mut name = [0; 32];
    name[..8].copy_from_slice(&start_s.to_be_bytes());
    name[8..16].copy_from_slice(&server.to_be_bytes());
    Name(name)
}

/// The start of the minute, in s, in a [`name`].
pub(super) fn start_of(Name(name): &Name) -> u64 {
    name.first_chunk().map_or(0, |start_s| u64::from_be_bytes(*start_s))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_statistics_and_their_counts_are_stored_as_json_arrays() {
        let stored = r#"[["prod","",[]],["payments","acme",[[1,2,7]]]]"#;
        let mut parts = [[0; Statistic::COUNT]; 2];
        parts[1][2] = 7;
        assert_eq!(text(&[heading("prod", None), pair("payments", "acme", &parts)]), stored);
        assert_eq!(text(&serde_json::from_str::<Vec<MinuteRow>>(stored).unwrap()), stored);
    }
}
