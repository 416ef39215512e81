//! Statistics as the store keeps them: an entry for each server and minute.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{Row, Statistic, Width};
use crate::driver::Text;
use crate::{Collection, Driver, Kept, Name, StoreError};

/// How many entries are read at once.
const CHUNK: usize = 20;

/// A rule and a client, and their counts: the part of the minute, the
/// [position](Statistic::position), and the number.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Pair(String, String, Vec<(u8, u8, u64)>);

pub(super) fn pair(rule: &str, client: &str, parts: &[[u64; Statistic::COUNT]]) -> Pair {
    let counts = (0..).zip(parts).flat_map(|(part, counts)| {
        (0..).zip(counts).filter(|(_, n)| **n > 0).map(move |(what, n)| (part, what, *n))
    });
    Pair(rule.to_owned(), client.to_owned(), counts.collect())
}

/// Names the namespace of the pairs after it. It has no counts, so older servers skip it.
pub(super) fn heading(namespace: &str) -> Pair {
    Pair(namespace.to_owned(), String::new(), Vec::new())
}

pub(super) fn text(pairs: &[Pair]) -> String {
    // Texts and numbers serialise.
    serde_json::to_string(pairs).unwrap_or_default()
}

/// Writes the totals of a minute, replacing earlier ones.
pub(super) async fn write(
    driver: &Driver,
    server: u64,
    start_s: u64,
    text: String,
) -> Result<(), StoreError> {
    let put = |_: Option<&str>, _| (Some(Text::Put(text.clone(), Kept::Listed)), ());
    driver.side_data().update(Collection::Statistics, name(start_s, server), put).await
}

/// The entry with the `rows` of one minute, as if one server had counted them in its first part.
pub(crate) fn minute(start_s: u64, rows: Vec<Row>) -> (Name, String) {
    let mut pairs = BTreeMap::<_, Vec<_>>::new();
    for Row { rule, client, what, n, .. } in rows {
        pairs.entry((rule, client)).or_default().push((0, what.position() as u8, n));
    }
    let pairs: Vec<_> =
        pairs.into_iter().map(|((rule, client), it)| Pair(rule, client, it)).collect();
    (name(start_s, 0), text(&pairs))
}

/// Entries are in the order of their minutes.
fn name(start_s: u64, server: u64) -> Name {
    let mut name = [0; 32];
    name[..8].copy_from_slice(&start_s.to_be_bytes());
    name[8..16].copy_from_slice(&server.to_be_bytes());
    Name(name)
}

fn start_of(Name(name): &Name) -> u64 {
    name.first_chunk().map_or(0, |start_s| u64::from_be_bytes(*start_s))
}

/// What one server counted for a rule and a client within ten seconds.
#[derive(Clone, Copy, Debug)]
pub struct Counted<'a> {
    /// When they begin, in s.
    pub at_s: u64,
    /// The namespace. Empty if it is unknown.
    pub namespace: &'a str,
    /// The rule.
    pub rule: &'a str,
    /// The client.
    pub client: &'a str,
    counts: &'a [(u8, u8, u64)],
}

impl Counted<'_> {
    /// What happened, and how often. A newer version may count more.
    pub fn numbers(&self) -> impl Iterator<Item = (Statistic, u64)> {
        self.counts.iter().filter_map(|(_, what, n)| Some((Statistic::at((*what).into())?, *n)))
    }
}

/// Calls `visit` with all that was counted within `range`, in s, minute by minute.
///
/// # Errors
/// If the store cannot be reached.
pub async fn each(
    driver: &Driver,
    range: Range<u64>,
    mut visit: impl FnMut(Counted<'_>),
) -> Result<(), StoreError> {
    let range = range.start.max(Width::Minute.oldest(driver.moment().now))..range.end;
    // The name before the first one of the minute that the range begins in.
    let mut after = Some(name(Width::Minute.start(range.start).saturating_sub(1), u64::MAX));
    while let Some(left_s) = after.and_then(|after| range.end.checked_sub(start_of(&after) + 1)) {
        let chunk = usize::try_from(left_s / 60 + 2).map_or(CHUNK, |it| it.min(CHUNK));
        let listed = driver.side_data().texts(Collection::Statistics, after, chunk).await?;
        after = listed.get(chunk - 1).map(|(name, _)| *name);
        for (name, text) in listed.iter().filter(|(name, _)| start_of(name) < range.end) {
            let pairs: Vec<Pair> = serde_json::from_str(text).unwrap_or_default();
            let mut namespace = "";
            for Pair(rule, client, counts) in &pairs {
                if counts.is_empty() {
                    namespace = rule;
                }
                for counts in counts.chunk_by(|a, b| a.0 == b.0) {
                    let part = counts.first().map_or(0, |(part, ..)| u64::from(*part));
                    let at_s = start_of(name) + part * Width::TenSeconds.seconds();
                    if range.contains(&at_s) {
                        visit(Counted { at_s, namespace, rule, client, counts });
                    }
                }
            }
        }
    }
    Ok(())
}

/// The sums of all servers by spans of `width`, from `from_s` on and before `to_s`, in their order.
/// Spans past their retention are left out.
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

/// Drops up to `limit` entries past their retention.
///
/// # Errors
/// If the store cannot be reached.
pub async fn sweep(driver: &Driver, limit: usize) -> Result<(), StoreError> {
    let oldest = Width::Minute.oldest(driver.moment().now);
    for (name, _) in driver.side_data().texts(Collection::Statistics, None, limit).await? {
        if start_of(&name) >= oldest {
            break;
        }
        driver.side_data().delete(Collection::Statistics, name).await?;
    }
    Ok(())
}
