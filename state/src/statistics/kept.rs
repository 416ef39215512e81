//! Statistics as the store keeps them: an entry for each server and minute.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::counted::{Count, Counted};
use super::{Row, Sources, Statistic, Width, hours, seconds};
use crate::tables::side_data::Text;
use crate::{Collection, Driver, Kept, Name, StoreError};

/// About how many bytes of statistics are read at once. Usually that is a whole day, so a time range needs one read.
const PAGE_BYTES: usize = 8 << 20;

/// The most statistics entries that are read at once. At one per server and minute, a day of 22 servers.
const PAGE_ENTRIES_MAX: usize = 32_768;

/// The assumed size of one server's statistics for a minute, until a real size is known. It fits 1,000 clients.
const UNKNOWN_ENTRY_BYTES: usize = 128 << 10;

/// The number of servers that the first page of statistics is sized for. The store's `list` takes no end
/// cursor, so a larger page would read past the wanted time range.
const USUAL_SERVERS: usize = 8;

/// The request statistics of one rule and client. Stored as a JSON array.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "(String, String, Vec<Count>)", into = "(String, String, Vec<Count>)")]
pub(super) struct Pair {
    rule: String,
    client: String,
    counts: Vec<Count>,
}

impl From<(String, String, Vec<Count>)> for Pair {
    fn from((rule, client, counts): (String, String, Vec<Count>)) -> Self {
        Self { rule, client, counts }
    }
}

impl From<Pair> for (String, String, Vec<Count>) {
    fn from(pair: Pair) -> Self {
        (pair.rule, pair.client, pair.counts)
    }
}

pub(super) fn pair(rule: &str, client: &str, parts: &[[u64; Statistic::COUNT]]) -> Pair {
    let mut counts = Vec::new();
    for (part, numbers) in (0..).zip(parts) {
        for (position, &number) in (0..).zip(numbers) {
            if number > 0 {
                counts.push(Count { part, position, number });
            }
        }
    }
    Pair { rule: rule.to_owned(), client: client.to_owned(), counts }
}

/// A heading row in stored statistics, which gives the key namespace of the rows after it. It has no counts, so
/// older servers skip it. In the place of a client, it has the namespace's [`Sources`], which they ignore too.
pub(super) fn heading(namespace: &str, sources: Option<&Sources>) -> Pair {
    Pair {
        rule: namespace.to_owned(),
        client: sources.map(Sources::text).unwrap_or_default(),
        counts: Vec::new(),
    }
}

pub(super) fn text(pairs: &[Pair]) -> String {
    // Serialising strings and numbers cannot fail.
    serde_json::to_string(pairs).unwrap_or_default()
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

/// The store entry for one minute of statistics, as if one server had counted all `rows` in the minute's first
/// ten seconds.
pub(crate) fn minute(start_s: u64, rows: Vec<Row>) -> (Name, String) {
    let mut pairs = BTreeMap::<_, Vec<_>>::new();
    for Row { rule, client, what, n, .. } in rows {
        let count = Count { part: 0, position: what.position() as u8, number: n };
        pairs.entry((rule, client)).or_default().push(count);
    }
    let pairs: Vec<_> =
        pairs.into_iter().map(|((rule, client), counts)| Pair { rule, client, counts }).collect();
    (name(start_s, 0), text(&pairs))
}

/// The name of one server's statistics for one minute. Names sort by minute, and the expiry sweep reads it from them.
fn name(start_s: u64, server: u64) -> Name {
    let mut name = [0; 32];
    name[..8].copy_from_slice(&start_s.to_be_bytes());
    name[8..16].copy_from_slice(&server.to_be_bytes());
    Name(name)
}

fn start_of(Name(name): &Name) -> u64 {
    name.first_chunk().map_or(0, |start_s| u64::from_be_bytes(*start_s))
}

/// A part of a stored minute.
#[derive(Clone, Copy, Debug)]
pub enum Entry<'a> {
    /// The numbers of a rule and a client.
    Counted(Counted<'a>),
    /// The sources of a namespace's requests.
    Sources(StoredSources<'a>),
}

/// [`Sources`] that are not parsed yet, because most readers skip them.
#[derive(Clone, Copy, Debug)]
pub struct StoredSources<'a> {
    /// When their minute begins, in s. That can be before the range that is read.
    pub start_s: u64,
    /// Their namespace.
    pub namespace: &'a str,
    text: &'a str,
}

impl StoredSources<'_> {
    /// Unreadable sources count as none.
    #[must_use]
    pub fn parse(&self) -> Sources {
        serde_json::from_str(self.text).unwrap_or_default()
    }
}

/// Calls `visit` with each row of statistics within `range`, minute by minute. `range` is in s.
///
/// # Errors
/// If the store cannot be reached.
pub async fn each(
    driver: &Driver,
    range: Range<u64>,
    mut visit: impl FnMut(Counted<'_>),
) -> Result<(), StoreError> {
    each_entry(driver, range, |entry| {
        if let Entry::Counted(counted) = entry {
            visit(counted);
        }
    })
    .await
}

/// The same as [`each`], with the sources of each minute.
///
/// # Errors
/// If the store cannot be reached.
pub async fn each_entry(
    driver: &Driver,
    range: Range<u64>,
    mut visit: impl FnMut(Entry<'_>),
) -> Result<(), StoreError> {
    let range = range.start.max(Width::Minute.oldest(driver.moment().now))..range.end;
    // A cursor just before the entries of the range's first minute.
    let mut after = Some(name(Width::Minute.start(range.start).saturating_sub(1), u64::MAX));
    let (mut entry_bytes, mut servers) = (largest_entry(driver, &range).await?, USUAL_SERVERS);
    while let Some(left_s) = after.and_then(|after| range.end.checked_sub(start_of(&after) + 1)) {
        let fitting = (PAGE_BYTES / entry_bytes.unwrap_or(UNKNOWN_ENTRY_BYTES).max(1))
            .clamp(2, PAGE_ENTRIES_MAX);
        let is_to_the_end = range.end > seconds(driver.moment().now);
        let needed = if is_to_the_end {
            usize::MAX
        } else {
            (left_s as usize / 60 + 1).saturating_mul(servers)
        };
        let limit = fitting.min(needed);
        let listed = driver.side_data().texts(Collection::Statistics, after, limit).await?;
        after = listed.get(limit - 1).map(|(name, _)| *name);
        entry_bytes = entry_bytes.max(listed.iter().map(|(_, text)| text.len()).max());
        servers = servers.saturating_mul(USUAL_SERVERS);
        for (name, text) in listed.iter().filter(|(name, _)| start_of(name) < range.end) {
            let pairs: Vec<Pair> = serde_json::from_str(text).unwrap_or_default();
            let mut namespace = "";
            for Pair { rule, client, counts } in &pairs {
                if counts.is_empty() {
                    namespace = rule;
                    visit(Entry::Sources(StoredSources {
                        start_s: start_of(name),
                        namespace,
                        text: client,
                    }));
                }
                for counts in counts.chunk_by(|a, b| a.part == b.part) {
                    let part = counts.first().map_or(0, |count| u64::from(count.part));
                    let at_s = start_of(name) + part * Width::TenSeconds.seconds();
                    if range.contains(&at_s) {
                        visit(Entry::Counted(Counted { at_s, namespace, rule, client, counts }));
                    }
                }
            }
        }
    }
    Ok(())
}

/// The size of the largest stored minute of statistics within a long `range`. Servers up to 0.5.0 do not record it.
async fn largest_entry(driver: &Driver, range: &Range<u64>) -> Result<Option<usize>, StoreError> {
    if range.end.saturating_sub(range.start) <= Width::Hour.seconds() {
        return Ok(None);
    }
    let hours = hours::read(driver, range.clone()).await?;
    Ok(hours.iter().map(|(_, hour)| hour.minute_bytes_max).max())
}

/// All servers' statistics in `from_s..to_s`, summed in time buckets of `width`, the oldest first. Buckets past
/// their retention are left out.
///
/// # Errors
/// If the store cannot be reached.
pub async fn read(
    driver: &Driver,
    width: Width,
    from_s: u64,
    to_s: u64,
) -> Result<Vec<Row>, StoreError> {
    let mut sums = BTreeMap::<_, u64>::new();
    let add = |it: Counted<'_>| {
        for (what, n) in it.numbers() {
            let key = (width.start(it.at_s), it.rule.to_owned(), it.client.to_owned(), what);
            *sums.entry(key).or_default() += n;
        }
    };
    each(driver, from_s.max(width.oldest(driver.moment().now))..to_s, add).await?;
    let row = |((start_s, rule, client, what), n)| Row { start_s, rule, client, what, n };
    Ok(sums.into_iter().map(row).collect())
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
        assert_eq!(text(&serde_json::from_str::<Vec<Pair>>(stored).unwrap()), stored);
    }
}
