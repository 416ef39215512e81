//! Reads the stored minutes of statistics within a time range, page by page.
//!
//! The store has one entry for each server and minute, and lists them by minute.
//!
//! An entry's name is its minute's start in s, followed by the server's id. A page continues after
//! the name in its *cursor*. A reader knows neither the number of servers nor the size of their
//! entries, so it estimates both, and adjusts its page size as it goes.

use std::collections::BTreeMap;
use std::ops::Range;

use super::counted::Counted;
use super::kept::{self, MinuteRow};
use super::{Row, Sources, Width, hours, seconds};
use crate::{Collection, Driver, Name, StoreError};

/// About how many bytes of statistics are read at once. Usually that is a whole day, so a time
/// range needs one read.
const PAGE_BYTES: usize = 8 << 20;

/// The most statistics entries that are read at once. At one per server and minute, a day of 22
/// servers.
const PAGE_ENTRIES_MAX: usize = 32_768;

/// The assumed size of one server's statistics for a minute, until a real size is known. It fits
/// 1,000 clients.
const UNKNOWN_ENTRY_BYTES: usize = 128 << 10;

/// The number of servers that the first page of statistics is sized for. The store's `list` takes
/// no end cursor, so a larger page would read past the wanted time range.
const USUAL_SERVERS: usize = 8;

/// If a page ends before the time range does, the next page is sized for this many times as many
/// servers.
const SERVERS_GROWTH_FACTOR: usize = 8;

/// A part of a stored minute.
#[derive(Clone, Copy, Debug)]
pub enum Entry<'a> {
    /// The numbers of a rule and a client.
    Counted(Counted<'a>),
    /// Where a namespace's requests came from: the gateways' workers, and the paths that no rule
    /// guarded.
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
    let oldest_s = Width::Minute.oldest(driver.moment().now);
    let range = range.start.max(oldest_s)..range.end;

    let mut cursor = Some(cursor_before_minute(Width::Minute.start(range.start)));
    let entry_bytes = largest_entry(driver, &range).await?;
    let mut estimate = SizeEstimate { entry_bytes, servers: USUAL_SERVERS };

    while let Some(after) = cursor
        && let Some(left_s) = seconds_left_after(&after, &range)
    {
        // No entries follow the present, so a page of any size cannot read past such a range.
        let reaches_present = range.end > seconds(driver.moment().now);
        let limit = if reaches_present {
            estimate.entries_per_page()
        } else {
            estimate.entries_per_page().min(estimate.entries_within(left_s))
        };
        let page = driver.side_data().texts(Collection::Statistics, cursor, limit).await?;

        // Only a full page has a successor.
        cursor = page.get(limit - 1).map(|(name, _)| *name);
        estimate.adjust_after(&page);

        for (name, text) in &page {
            let start_s = kept::start_of(name);
            if start_s < range.end {
                visit_minute(start_s, text, &range, &mut visit);
            }
        }
    }
    Ok(())
}

/// The cursor from which the store lists all entries of the minute that begins at `start_s`.
fn cursor_before_minute(start_s: u64) -> Name {
    let previous_second = start_s.saturating_sub(1);
    let last_server = u64::MAX;
    kept::name(previous_second, last_server)
}

/// How many seconds of `range` follow the second in the name of `cursor`. `None` if the cursor has
/// reached the end of the range.
fn seconds_left_after(cursor: &Name, range: &Range<u64>) -> Option<u64> {
    range.end.checked_sub(kept::start_of(cursor) + 1)
}

/// What a reader assumes about the stored minutes, to choose the size of its next page.
struct SizeEstimate {
    /// The size of the largest entry. `None` until a real size is known.
    entry_bytes: Option<usize>,
    servers: usize,
}

impl SizeEstimate {
    fn entries_per_page(&self) -> usize {
        let entry_bytes = self.entry_bytes.unwrap_or(UNKNOWN_ENTRY_BYTES).max(1);
        (PAGE_BYTES / entry_bytes).clamp(2, PAGE_ENTRIES_MAX)
    }

    /// How many entries all servers have written for a time of `duration_s`.
    const fn entries_within(&self, duration_s: u64) -> usize {
        let minutes = duration_s as usize / 60 + 1;
        minutes.saturating_mul(self.servers)
    }

    /// Learns the entries' size from `page`. If another page is needed, there are more servers.
    fn adjust_after(&mut self, page: &[(Name, String)]) {
        let largest_in_page = page.iter().map(|(_, text)| text.len()).max();
        self.entry_bytes = self.entry_bytes.max(largest_in_page);
        self.servers = self.servers.saturating_mul(SERVERS_GROWTH_FACTOR);
    }
}

/// Calls `visit` with the sources of one stored minute, and with its counts within `range`.
fn visit_minute(start_s: u64, text: &str, range: &Range<u64>, visit: &mut impl FnMut(Entry<'_>)) {
    let rows: Vec<MinuteRow> = serde_json::from_str(text).unwrap_or_default();

    let mut namespace = "";
    for row in &rows {
        match row {
            MinuteRow::Heading { namespace: next_namespace, sources } => {
                namespace = next_namespace;
                visit(Entry::Sources(StoredSources { start_s, namespace, text: &sources.0 }));
            }
            MinuteRow::Pair { rule, client, counts } => {
                // A `part` is one of the minute's six buckets of ten seconds.
                for counts in counts.chunk_by(|count, next| count.part == next.part) {
                    let part = counts.first().map_or(0, |count| u64::from(count.part));
                    let at_s = start_s + part * Width::TenSeconds.seconds();
                    if range.contains(&at_s) {
                        visit(Entry::Counted(Counted { at_s, namespace, rule, client, counts }));
                    }
                }
            }
        }
    }
}

/// The size of the largest stored minute of statistics within `range`, as the hourly totals record
/// it. Old totals do not. `None` without such totals, or if `range` is at most an hour.
async fn largest_entry(driver: &Driver, range: &Range<u64>) -> Result<Option<usize>, StoreError> {
    if range.end.saturating_sub(range.start) <= Width::Hour.seconds() {
        return Ok(None);
    }

    let hours = hours::read(driver, range.clone()).await?;
    Ok(hours.iter().map(|(_, hour)| hour.minute_bytes_max).max())
}

/// All servers' statistics in `from_s..to_s`, summed in time buckets of `width`, the oldest first.
/// Buckets past their retention are left out.
///
/// # Errors
/// If the store cannot be reached.
pub async fn read(
    driver: &Driver,
    width: Width,
    from_s: u64,
    to_s: u64,
) -> Result<Vec<Row>, StoreError> {
    let from_s = from_s.max(width.oldest(driver.moment().now));

    let mut sums = BTreeMap::<_, u64>::new();
    each(driver, from_s..to_s, |counted| {
        let start_s = width.start(counted.at_s);
        for (what, n) in counted.numbers() {
            let key = (start_s, counted.rule.to_owned(), counted.client.to_owned(), what);
            *sums.entry(key).or_default() += n;
        }
    })
    .await?;

    let rows = sums.into_iter().map(|((start_s, rule, client, what), n)| Row {
        start_s,
        rule,
        client,
        what,
        n,
    });
    Ok(rows.collect())
}
