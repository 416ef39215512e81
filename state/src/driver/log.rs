//! The audit log: texts in the order of their times. They never change, and only old ones are dropped.

use std::sync::atomic::{AtomicU64, Ordering};

use sha2::{Digest as _, Sha256};

use super::{Driver, Text};
use crate::tables::side_data::read;
use crate::{Collection, Entry, Kept, Name, StoreError, Swapped, Value, Write};

/// The number of this server's last entry, so that its own entries do not compete for numbers.
#[derive(Debug, Default)]
pub(super) struct LastEntry(AtomicU64);

/// An entry of the log or a link of its chain, as the store lists it.
#[derive(Debug)]
pub struct LogRow {
    /// Its name, which begins with its number. Several rows can have one number.
    pub name: Name,
    /// Its number.
    pub number: u64,
    /// Its text. Empty if it is unreadable.
    pub text: String,
}

// === impl LogRow ===

impl LogRow {
    /// Whether it has the name that a server gives to its number.
    #[must_use]
    pub fn has_plain_name(&self) -> bool {
        self.name == name(self.number)
    }

    /// Whether it has the name that [`Driver::add_displaced_link`] gives it.
    #[must_use]
    pub fn has_displaced_name(&self) -> bool {
        self.name == displaced_name(self.number, &self.text)
    }
}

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
                        return Err(StoreError::void_write());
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
        let rows = self.log_rows(Collection::Audit, before.map(name), limit).await?;
        Ok(rows.into_iter().map(|row| (row.number, row.text)).collect())
    }

    /// Up to `limit` rows of the log or of its chain after `after`, the latest first.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn log_rows(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<LogRow>, StoreError> {
        let row = |(name, text)| LogRow { name, number: number(&name), text };
        Ok(self.side_data().texts(collection, after, limit).await?.into_iter().map(row).collect())
    }

    /// The name of the entry or link with this number.
    #[must_use]
    pub fn log_name(number: u64) -> Name {
        name(number)
    }

    /// Adds a link unless its number is taken. Returns whether it did.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn add_link(&self, number: u64, text: String) -> Result<bool, StoreError> {
        self.side_data().add(Collection::Chain, name(number), text, Kept::Listed).await
    }

    /// Adds a link of a backup whose number another link has taken. That happens if a store has lost its latest
    /// links, and servers have continued the chain from an earlier one.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn add_displaced_link(&self, link: &Entry) -> Result<(), StoreError> {
        // A damaged link must not stop the restore of keys. A verification reports its entries.
        let Ok(text) = read(&link.value) else { return Ok(()) };
        let name = displaced_name(number(&link.name), text);
        self.side_data().add(Collection::Chain, name, text.to_owned(), Kept::Listed).await.map(drop)
    }

    /// Drops these links.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn drop_links(&self, names: &[Name]) -> Result<(), StoreError> {
        let delete = |_, text: Option<&str>, _| (text.map(|_| Text::Delete), ());
        let results = self.side_data().update_all(Collection::Chain, names, delete).await;
        for (name, result) in names.iter().zip(results) {
            match result {
                Err(StoreError::Unreadable(_)) => {
                    self.side_data().delete(Collection::Chain, *name).await?;
                }
                result => result?,
            }
        }
        Ok(())
    }

    /// Drops up to `limit` entries below the number `before`, and returns how many. Their links stay.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn drop_log_before(&self, before: u64, limit: usize) -> Result<usize, StoreError> {
        let collection = Collection::Audit;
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

/// It is listed right after the plain name of its number.
fn displaced_name(number: u64, text: &str) -> Name {
    let mut name = name(number);
    name.0[8..].copy_from_slice(&Sha256::digest(text)[8..]);
    name
}

pub(crate) fn number(Name(name): &Name) -> u64 {
    name.first_chunk().map_or(0, |number| !u64::from_be_bytes(*number))
}
