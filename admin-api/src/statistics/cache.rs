//! Remembers sums of the past. Pages ask for a whole day every few seconds, and only its end changes.

use std::collections::HashMap;
use std::hash::Hash;
use std::ops::Range;

use crate::http::problem::ApiResult;

/// A period is remembered once it has been over for this long. Servers write every second.
const FINAL_AFTER_S: u64 = 120;

/// It is read again after this, for what a server wrote after an outage of the store.
const FRESH_S: u64 = 10 * 60;

/// The most items of all periods, and so the most periods.
const ITEMS_MAX: usize = 60_000;

/// The items of each question, by the start of their period.
type Known<K, T> = HashMap<(K, u64), Remembered<T>>;

struct Remembered<T> {
    read_at_s: u64,
    items: Vec<T>,
}

/// Items `T` that answer questions `K`, by periods of time. One request reads at a time.
pub(crate) struct PeriodCache<K, T>(tokio::sync::Mutex<Known<K, T>>);

impl<K, T> Default for PeriodCache<K, T> {
    fn default() -> Self {
        Self(tokio::sync::Mutex::default())
    }
}

impl<K: Clone + Eq + Hash, T> PeriodCache<K, T> {
    /// Calls `take` with what `read` returns for each period within `range`. Times are in s.
    pub(crate) async fn each<F: Future<Output = ApiResult<Vec<T>>>>(
        &self,
        question: &K,
        period_s: u64,
        range: Range<u64>,
        now_s: u64,
        read: impl Fn(Range<u64>) -> F,
        mut take: impl FnMut(&[T]) -> ApiResult<()>,
    ) -> ApiResult<()> {
        let mut known = self.0.lock().await;
        known.retain(|_, period| now_s.abs_diff(period.read_at_s) < FRESH_S);
        let mut size: usize = known.values().map(|period| period.items.len() + 1).sum();
        let mut from_s = range.start;
        while from_s < range.end {
            let to_s = (from_s - from_s % period_s + period_s).min(range.end);
            let is_final = to_s - from_s == period_s && to_s + FINAL_AFTER_S <= now_s;
            let name = (question.clone(), from_s);
            if let Some(Remembered { items, .. }) = known.get(&name).filter(|_| is_final) {
                take(items)?;
            } else {
                let items = read(from_s..to_s).await?;
                take(&items)?;
                if is_final && size + items.len() < ITEMS_MAX {
                    size += items.len() + 1;
                    known.insert(name, Remembered { read_at_s: now_s, items });
                }
            }
            from_s = to_s;
        }
        Ok(())
    }
}
