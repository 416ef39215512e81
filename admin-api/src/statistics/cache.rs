//! Caches the sums of statistics for past periods, such as each ten minutes. Pages ask for a whole
//! day every few seconds, and only its end changes.
//!
//! What is missing is read as one range, so a longer window costs no more round trips to the store.
//!
//! A *question* says what is added up, such as one rule's requests by client. Its *items* are the
//! resulting sums of one period.

use std::collections::HashMap;
use std::hash::Hash;
use std::ops::Range;
use std::sync::Arc;

use latchkey_state::Driver;
use latchkey_state::statistics::{Counted, Entry, StoredSources, each_entry};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::http::problem::ApiResult;

/// A period is remembered once it has been over for this long. Servers write every second, and
/// gateways report their results up to 90 s late.
const FINAL_AFTER_S: u64 = 120;

/// A cached period is read again after this time, because a server can write old counts after an
/// outage of the store.
const FRESH_S: u64 = 10 * 60;

/// The most items in the cache. Each period counts as one more, so empty periods are limited too.
const ITEMS_MAX: usize = 60_000;

/// The most requests that read at once. Each can hold a page of the store's entries in memory.
const READERS_MAX: usize = 4;

/// How the statistics of one period become items.
pub(crate) trait Summary {
    /// What the statistics are added to.
    type Sums: Default;
    type Item;

    /// The length of a period, in s. It must be whole minutes, because the store's entries are in
    /// that order.
    fn period_s(&self) -> u64;

    /// Adds one stored row of counts. `from_s` is where the period begins, or the window if that
    /// begins later.
    fn add(&self, sums: &mut Self::Sums, from_s: u64, counted: Counted<'_>);

    /// Adds a stored row about where requests came from, such as gateways' workers. By default it
    /// is ignored.
    fn add_sources(&self, _: &mut Self::Sums, _: StoredSources<'_>) {}

    fn items(&self, sums: Self::Sums) -> Vec<Self::Item>;
}

struct Remembered<T> {
    read_at_s: u64,
    items: Arc<[T]>,
}

type Items<Q> = Arc<[<Q as Summary>::Item]>;

/// The items of each question, by the start of their period.
type Known<Q> = HashMap<(Q, u64), Remembered<<Q as Summary>::Item>>;

/// The items that answer questions `Q`, by periods of time.
pub(crate) struct PeriodCache<Q: Summary> {
    known: Mutex<Known<Q>>,
    readers: Semaphore,
}

impl<Q: Summary> Default for PeriodCache<Q> {
    fn default() -> Self {
        Self { known: Mutex::default(), readers: Semaphore::new(READERS_MAX) }
    }
}

impl<Q: Summary + Clone + Eq + Hash> PeriodCache<Q> {
    /// Calls `take` with the items of each period within `range`, in their order. Times are in s.
    pub(crate) async fn each(
        &self,
        driver: &Driver,
        question: &Q,
        range: Range<u64>,
        mut take: impl FnMut(&[Q::Item]) -> ApiResult<()>,
    ) -> ApiResult<()> {
        let _reader = self.readers.acquire().await;
        let now_s = driver.moment().now.0 / 1_000_000;
        let (remembered_range, remembered) = self.longest_run(question, &range, now_s);
        self.read(driver, question, range.start..remembered_range.start, &mut take).await?;
        remembered.iter().try_for_each(|items| take(items))?;
        self.read(driver, question, remembered_range.end..range.end, &mut take).await
    }

    /// The longest run of cached periods within `range`: its time, and each period's items. Only
    /// the times before and after it are left to read. This also drops stale periods.
    fn longest_run(
        &self,
        question: &Q,
        range: &Range<u64>,
        now_s: u64,
    ) -> (Range<u64>, Vec<Items<Q>>) {
        let mut known = self.known.lock();
        known.retain(|_, period| now_s.abs_diff(period.read_at_s) < FRESH_S);

        let mut longest_range = range.start..range.start;
        let mut longest = Vec::new();
        let mut run = Vec::new();
        for period in periods(range.clone(), question.period_s()) {
            match known.get(&(question.clone(), period.start)) {
                Some(Remembered { items, .. }) if is_final(question, &period, now_s) => {
                    run.push(Arc::clone(items))
                }
                Some(_) | None => run.clear(),
            }
            if run.len() > longest.len() {
                longest_range = period.end - run.len() as u64 * question.period_s()..period.end;
                longest.clone_from(&run);
            }
        }
        (longest_range, longest)
    }

    /// Reads `range` from the store, calls `take` for each period, and caches the final ones.
    ///
    /// Only one period's sums are in memory at a time, so `take` can stop a window that is too
    /// large.
    async fn read(
        &self,
        driver: &Driver,
        question: &Q,
        range: Range<u64>,
        take: &mut impl FnMut(&[Q::Item]) -> ApiResult<()>,
    ) -> ApiResult<()> {
        if range.is_empty() {
            return Ok(());
        }

        let now_s = driver.moment().now.0 / 1_000_000;
        let finish = |period: Range<u64>, sums: Q::Sums| {
            let items = question.items(sums);
            take(&items)?;
            if is_final(question, &period, now_s) {
                self.remember(
                    question,
                    period.start,
                    Remembered { read_at_s: now_s, items: items.into() },
                );
            }
            ApiResult::Ok(())
        };
        sum_by_period(driver, question, range, finish).await
    }

    fn remember(&self, question: &Q, start_s: u64, period: Remembered<Q::Item>) {
        let mut known = self.known.lock();
        let size: usize = known.values().map(|period| period.items.len() + 1).sum();
        if size + period.items.len() < ITEMS_MAX {
            known.insert((question.clone(), start_s), period);
        }
    }
}

/// Adds up the store's entries in `range`, and calls `finish` with the sums of each period in turn.
async fn sum_by_period<Q: Summary>(
    driver: &Driver,
    question: &Q,
    range: Range<u64>,
    mut finish: impl FnMut(Range<u64>, Q::Sums) -> ApiResult<()>,
) -> ApiResult<()> {
    let mut periods = periods(range.clone(), question.period_s()).peekable();
    let mut sums = Q::Sums::default();
    // The visitor cannot fail, so it keeps the first error here, and skips the remaining entries.
    let mut result: ApiResult<()> = Ok(());
    let visit = |entry: Entry<'_>| {
        let at_s = match &entry {
            Entry::Counted(counted) => counted.at_s,
            Entry::Sources(sources) => sources.start_s,
        };
        // Entries come in the order of time, so all periods before this entry are complete.
        while result.is_ok()
            && let Some(period) = periods.next_if(|period| period.end <= at_s)
        {
            result = finish(period, std::mem::take(&mut sums));
        }
        if result.is_ok()
            && let Some(period) = periods.peek()
        {
            match entry {
                Entry::Counted(counted) => question.add(&mut sums, period.start, counted),
                Entry::Sources(sources) => question.add_sources(&mut sums, sources),
            }
        }
    };

    each_entry(driver, range, visit).await?;
    result?;
    // Finish the period of the last entry, and the empty periods after it.
    periods.try_for_each(|period| finish(period, std::mem::take(&mut sums)))
}

/// `range`, cut where each period begins. The first and the last piece can be shorter than a
/// period.
fn periods(range: Range<u64>, period_s: u64) -> impl Iterator<Item = Range<u64>> {
    let mut from_s = range.start;
    std::iter::from_fn(move || {
        if from_s >= range.end {
            return None;
        }
        let next_period_s = from_s - from_s % period_s + period_s;
        let piece = from_s..next_period_s.min(range.end);
        from_s = piece.end;
        Some(piece)
    })
}

/// Whether `period` is whole, and so long ago that all its reports should have arrived.
fn is_final(question: &impl Summary, period: &Range<u64>, now_s: u64) -> bool {
    period.end - period.start == question.period_s() && period.end + FINAL_AFTER_S <= now_s
}
