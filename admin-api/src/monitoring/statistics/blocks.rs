//! Remembers sums of the past. Pages ask for a whole day every few seconds, and only its end changes.

use std::collections::HashMap;
use std::hash::Hash;
use std::ops::Range;

use crate::http::problem::ApiResult;

/// A block is remembered once it has been over for this long. Servers write every second.
const SETTLED_S: u64 = 120;

/// It is read again after this, for what a server wrote after an outage of the store.
const FRESH_S: u64 = 10 * 60;

/// The most items of all blocks, and so the most blocks.
const ITEMS_MAX: usize = 60_000;

/// The items of each question and block, and when they were read.
type Known<K, T> = HashMap<(K, u64), (u64, Vec<T>)>;

/// Items `T` that answer questions `K`, by blocks of time. One request reads at a time.
pub(crate) struct Blocks<K, T>(tokio::sync::Mutex<Known<K, T>>);

impl<K, T> Default for Blocks<K, T> {
    fn default() -> Self {
        Self(tokio::sync::Mutex::default())
    }
}

impl<K: Clone + Eq + Hash, T> Blocks<K, T> {
    /// Calls `take` with what `read` returns for each block within `range`. Times are in s.
    pub(crate) async fn each<F: Future<Output = ApiResult<Vec<T>>>>(
        &self,
        (question, block_s): (&K, u64),
        (range, now_s): (Range<u64>, u64),
        read: impl Fn(Range<u64>) -> F,
        mut take: impl FnMut(&[T]) -> ApiResult<()>,
    ) -> ApiResult<()> {
        let mut known = self.0.lock().await;
        known.retain(|_, (read_s, _)| now_s.abs_diff(*read_s) < FRESH_S);
        let mut size: usize = known.values().map(|(_, items)| items.len() + 1).sum();
        let mut from_s = range.start;
        while from_s < range.end {
            let to_s = (from_s - from_s % block_s + block_s).min(range.end);
            let is_settled = to_s - from_s == block_s && to_s + SETTLED_S <= now_s;
            let name = (question.clone(), from_s);
            if let Some((_, items)) = known.get(&name).filter(|_| is_settled) {
                take(items)?;
            } else {
                let items = read(from_s..to_s).await?;
                take(&items)?;
                if is_settled && size + items.len() < ITEMS_MAX {
                    size += items.len() + 1;
                    known.insert(name, (now_s, items));
                }
            }
            from_s = to_s;
        }
        Ok(())
    }
}
