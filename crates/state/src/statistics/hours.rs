//! Hourly totals of the request statistics, which charts show for 30 days.
//!
//! All servers add to one expiring store entry per hour. The entry's name is derived from its hour,
//! so reading any time range takes one round trip. The entries are
//! [`Buffered`](crate::tables::buffered::Buffered), and so approximate.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use latchkey_core::time::{HOUR, StoreTime};
use serde::{Deserialize, Serialize};

use super::counted::{Count, Counted};
use super::{NO_RULE, Names, OTHERS, PAIRS_MAX, Statistic, Width, seconds};
use crate::collections::HOURS_KEPT;
use crate::tables::buffered::{Mergeable, read_stored};
use crate::{Collection, Driver, StoreError};

/// The most clients with their own row in an hour's statistics. The rest count in their rule's row
/// [`OTHERS`].
const NAMED_MAX: usize = 100;

/// The statistics of one hour.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Hour {
    /// The size of the hour's largest per-minute statistics entry, so that readers can choose their
    /// page size.
    pub(super) minute_bytes_max: usize,
    /// The hour's counts, sorted by namespace, rule and client.
    rows: Vec<Row>,
}

/// One hour's request statistics for one rule and client.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Row {
    /// Namespace, rule and client.
    names: [String; 3],
    /// The count of each statistic, keyed by the statistic's [numeric id](Statistic::position).
    numbers: BTreeMap<u8, u64>,
}

impl Hour {
    /// Adds counts, keyed by each statistic's numeric id, to the row for the namespace, rule and
    /// client in `names`. Call [`Self::trim`] after the last row.
    pub(super) fn add(&mut self, names: Names<'_>, numbers: impl IntoIterator<Item = (u8, u64)>) {
        let index = match self.rows.binary_search_by(|row| row.names().cmp(&names)) {
            Ok(index) => index,
            Err(index) => {
                let row = Row { names: names.map(str::to_owned), numbers: BTreeMap::new() };
                self.rows.insert(index, row);
                index
            }
        };

        for (position, number) in numbers {
            let sum = self.rows[index].numbers.entry(position).or_default();
            *sum = sum.saturating_add(number);
        }
    }

    /// Merges surplus clients into overflow rows. The clients with the most errors keep their own
    /// rows, and then the busiest ones. No sum changes.
    pub(super) fn trim(&mut self) {
        // Take out the rows of single clients, and add them again: the first ones under their own
        // names, and the rest under `OTHERS`.
        let mut named: Vec<_> = self.rows.extract_if(.., |row| row.client() != OTHERS).collect();
        named.sort_by_cached_key(|row| Reverse(row.weight()));
        for (rank, row) in named.into_iter().enumerate() {
            let [namespace, rule, client] = &row.names;
            let client = if rank < NAMED_MAX { client } else { OTHERS };
            self.add([namespace, rule, client], row.numbers);
        }

        // Merge surplus rows into one overflow row, because gateways can report any number of
        // rules.
        for row in self.rows.split_off(self.rows.len().min(PAIRS_MAX)) {
            let no_namespace = "";
            self.add([no_namespace, NO_RULE, OTHERS], row.numbers);
        }
    }
}

impl Row {
    fn names(&self) -> Names<'_> {
        self.names.each_ref().map(String::as_str)
    }

    fn client(&self) -> &str {
        let [_namespace, _rule, client] = &self.names;
        client
    }

    /// The sort key for [`Hour::trim`]. It is the sum of the counts for which operators want to
    /// know the client, such as rejections, and then the sum of all counts.
    fn weight(&self) -> (u64, u64) {
        let mut rejections = 0_u64;
        let mut all = 0_u64;
        for (position, number) in &self.numbers {
            if Statistic::at((*position).into()).is_some_and(Statistic::needs_client) {
                rejections = rejections.saturating_add(*number);
            }
            all = all.saturating_add(*number);
        }
        (rejections, all)
    }
}

impl Mergeable for Hour {
    const KIND: &str = "hour";
    const COLLECTION: Collection = Collection::Statistics;

    fn merge(&mut self, later: &Self, _: StoreTime) {
        self.minute_bytes_max = self.minute_bytes_max.max(later.minute_bytes_max);
        for row in &later.rows {
            self.add(row.names(), row.numbers.clone());
        }
        self.trim();
    }

    fn until(&self, now: StoreTime) -> StoreTime {
        now.plus(HOURS_KEPT + HOUR)
    }

    /// How long changes gather in memory before they are written to the store.
    fn delay_s(&self) -> u64 {
        30
    }
}

/// The lookup key, in the write buffer of hourly statistics, of the hour that contains `at_s`.
pub(super) const fn subject(at_s: u64) -> [u8; 8] {
    Width::Hour.start(at_s).to_be_bytes()
}

/// The stored statistics of each hour that overlaps `range`, with the hour's start in s.
pub(super) async fn read(
    driver: &Driver,
    range: Range<u64>,
) -> Result<Vec<(u64, Hour)>, StoreError> {
    let now = driver.moment().now;
    let first_s = Width::Hour.start(range.start).max(Width::Hour.oldest(now));
    let end_s = range.end.min(seconds(now) + Width::Hour.seconds());
    let starts: Vec<u64> = (first_s..end_s).step_by(Width::Hour.seconds() as usize).collect();

    let subjects = starts.iter().map(|start_s| subject(*start_s));
    let hours = read_stored(driver.side_data(), subjects).await?;

    Ok(starts.into_iter().zip(hours).filter_map(|(start_s, hour)| Some((start_s, hour?))).collect())
}

/// Calls `visit` with each row of statistics of the hours that overlap `range`, the oldest hour
/// first.
///
/// # Errors
/// If the store cannot be reached.
pub async fn each_hour(
    driver: &Driver,
    range: Range<u64>,
    mut visit: impl FnMut(Counted<'_>),
) -> Result<(), StoreError> {
    for (at_s, hour) in read(driver, range).await? {
        for Row { names: [namespace, rule, client], numbers } in &hour.rows {
            // Only minutes are divided into parts of ten seconds, so an hour has just the part 0.
            let counts: Vec<_> = numbers
                .iter()
                .map(|(&position, &number)| Count { part: 0, position, number })
                .collect();
            visit(Counted { at_s, namespace, rule, client, counts: &counts });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::statistics::RequestResult;

    fn numbers(result: RequestResult, number: u64) -> [(u8, u64); 1] {
        [(Statistic::Result(result).position() as u8, number)]
    }

    #[test]
    fn trimming_hourly_statistics_keeps_the_total_and_the_row_of_a_client_with_errors() {
        let mut hour = Hour::default();
        hour.add(["prod", "payments", "broken"], numbers(RequestResult::KeyMissing, 1));
        for client in 0..1_000 {
            hour.add(
                ["prod", "payments", &client.to_string()],
                numbers(RequestResult::Executed, 5),
            );
            hour.add(
                ["prod", &format!("rule-{client}"), OTHERS],
                numbers(RequestResult::Executed, 1),
            );
        }
        hour.trim();
        assert!(hour.rows.len() <= PAIRS_MAX + 1, "{} rows", hour.rows.len());
        assert_eq!(hour.rows.iter().map(|row| row.weight().1).sum::<u64>(), 6_001);
        assert!(hour.rows.iter().any(|row| row.names[2] == "broken"));
    }
}
