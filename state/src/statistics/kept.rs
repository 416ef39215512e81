//! Statistics as the store keeps them: an entry for each server and minute.

use std::collections::BTreeMap;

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
    driver.update(Collection::Statistics, name(start_s, server), put).await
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
    let range = from_s.max(width.oldest(driver.moment().now))..to_s;
    let mut sums = BTreeMap::<_, BTreeMap<_, u64>>::new();
    // The name before the first one of the minute that the range begins in.
    let mut after = Some(name(Width::Minute.start(range.start).saturating_sub(1), u64::MAX));
    while after.is_some_and(|after| start_of(&after) < range.end) {
        let listed = driver.texts(Collection::Statistics, after, CHUNK).await?;
        after = listed.last().filter(|_| listed.len() == CHUNK).map(|(name, _)| *name);
        for (name, text) in &listed {
            let pairs: Vec<Pair> = serde_json::from_str(text).unwrap_or_default();
            for Pair(rule, client, counts) in pairs {
                let sums = sums.entry((rule, client)).or_default();
                for (part, what, n) in counts {
                    let at_s = start_of(name) + u64::from(part) * Width::TenSeconds.seconds();
                    let start_s = width.start(at_s);
                    // A newer version may count more.
                    let what = Statistic::at(usize::from(what));
                    if let Some(what) = what.filter(|_| range.contains(&start_s)) {
                        *sums.entry((start_s, what)).or_default() += n;
                    }
                }
            }
        }
    }
    let rows = sums.into_iter().flat_map(|((rule, client), sums)| {
        sums.into_iter().map(move |((start_s, what), n)| Row {
            start_s,
            rule: rule.clone(),
            client: client.clone(),
            what,
            n,
        })
    });
    let mut rows: Vec<_> = rows.collect();
    rows.sort_unstable();
    Ok(rows)
}

/// Drops up to `limit` entries past their retention.
///
/// # Errors
/// If the store cannot be reached.
pub async fn sweep(driver: &Driver, limit: usize) -> Result<(), StoreError> {
    let oldest = Width::Minute.oldest(driver.moment().now);
    for (name, _) in driver.texts(Collection::Statistics, None, limit).await? {
        if start_of(&name) >= oldest {
            break;
        }
        driver.delete(Collection::Statistics, name).await?;
    }
    Ok(())
}
