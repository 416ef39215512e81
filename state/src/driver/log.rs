//! The audit log: texts in the order of their times. They never change, and only old ones are dropped.

use std::sync::atomic::{AtomicU64, Ordering};

use super::{Driver, Text};
use crate::{Collection, Kept, Name, StoreError, Swapped, Value, Write};

/// The number of this server's last entry, so that its own entries do not compete for numbers.
#[derive(Debug, Default)]
pub(super) struct LastEntry(AtomicU64);

// === impl Driver ===

impl Driver {
    /// Appends to the log. Returns the entries' numbers: the time in µs, or a little more if entries
    /// come at once.
    ///
    /// # Errors
    /// If the store cannot be reached. Some of the entries may have been written.
    pub async fn append(&self, texts: Vec<String>) -> Result<Vec<u64>, StoreError> {
        let mut numbers = vec![0; texts.len()];
        let mut left: Vec<_> = texts.into_iter().enumerate().collect();
        while !left.is_empty() {
            let first = self.reserve(left.len() as u64);
            let write = |((_, text), number): (&(usize, String), u64)| {
                let name = name(number);
                Text::Put(text.clone(), Kept::Listed).write(name, self.clocks.estimate(&name).now)
            };
            let writes = left.iter().zip(first..).map(write).collect();
            let answers = self.store.swap(Collection::Audit, writes).await;
            let mut taken = Vec::new();
            for ((entry, number), answer) in left.into_iter().zip(first..).zip(answers) {
                let answer = answer?;
                self.clocks.heard(&name(number), answer.now);
                match answer.result {
                    Swapped::Done => {
                        if let Some(place) = numbers.get_mut(entry.0) {
                            *place = number;
                        }
                    }
                    // Another server has an entry of this number.
                    Swapped::Changed(_) => taken.push(entry),
                    Swapped::Void => {
                        return Err(StoreError::Unavailable("it answered too late".to_owned()));
                    }
                }
            }
            left = taken;
        }
        Ok(numbers)
    }

    /// The first of `count` numbers that this server has not used.
    fn reserve(&self, count: u64) -> u64 {
        let now = self.moment().now.0;
        let next = |last: u64| Some(now.max(last + 1) + count - 1);
        let last = self.last_entry.0.fetch_update(Ordering::SeqCst, Ordering::SeqCst, next);
        last.map_or(now, |last| now.max(last + 1))
    }

    /// Up to `limit` entries of the log, the latest first. With `before`, only those with a lower
    /// number.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn log(
        &self,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, StoreError> {
        self.numbered(Collection::Audit, before, limit).await
    }

    /// The entries with these numbers, if they exist.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn logged(&self, numbers: &[u64]) -> Result<Vec<Option<String>>, StoreError> {
        let names: Vec<_> = numbers.iter().copied().map(name).collect();
        let read = |_, text: Option<&str>, _| (None, text.map(str::to_owned));
        let text = |read| match read {
            Err(StoreError::Unreadable(_)) => Ok(Some(String::new())),
            read => read,
        };
        self.update_all(Collection::Audit, &names, read).await.into_iter().map(text).collect()
    }

    /// The links of the log's chain, like [`Self::log`]. A link's number is about the time of the one before.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn links(
        &self,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, StoreError> {
        self.numbered(Collection::Chain, before, limit).await
    }

    /// Adds a link unless its number is taken. Returns whether it did.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn add_link(&self, number: u64, text: String) -> Result<bool, StoreError> {
        self.add(Collection::Chain, name(number), text, Kept::Listed).await
    }

    async fn numbered(
        &self,
        collection: Collection,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, StoreError> {
        let texts = self.texts(collection, before.map(name), limit).await?;
        Ok(texts.into_iter().map(|(name, text)| (number(&name), text)).collect())
    }

    /// Drops up to `limit` entries below the number `before`, and as many of their links. Returns the larger number.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn drop_log_before(&self, before: u64, limit: usize) -> Result<usize, StoreError> {
        let entries = self.drop_before(Collection::Audit, before, limit).await?;
        // The latest link with such a number can have younger entries.
        let Some((kept, _)) = self.links(Some(before), 1).await?.pop() else { return Ok(entries) };
        Ok(entries.max(self.drop_before(Collection::Chain, kept, limit).await?))
    }

    async fn drop_before(
        &self,
        collection: Collection,
        before: u64,
        limit: usize,
    ) -> Result<usize, StoreError> {
        let old = self.store.list(collection, Some(name(before)), limit).await?;
        let delete = |(name, value): (Name, Value)| {
            let delete = Text::Delete.write(name, self.clocks.estimate(&name).now);
            Write { expected: Some(value.version), ..delete }
        };
        let mut dropped = 0;
        if !old.is_empty() {
            let writes = old.into_iter().map(delete).collect();
            for answer in self.store.swap(collection, writes).await {
                dropped += usize::from(answer?.result == Swapped::Done);
            }
        }
        Ok(dropped)
    }
}

/// Stores list entries by name, so the latest one has the first name.
pub(crate) fn name(number: u64) -> Name {
    let mut name = [0; 32];
    name[..8].copy_from_slice(&(!number).to_be_bytes());
    Name(name)
}

fn number(Name(name): &Name) -> u64 {
    name.first_chunk().map_or(0, |number| !u64::from_be_bytes(*number))
}
