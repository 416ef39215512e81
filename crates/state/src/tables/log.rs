//! A log: numbered texts, listed from the latest to the earliest.
//!
//! **Durable and append-only.** The store has a row before the call returns, a row never changes,
//! and only the trimming of old rows deletes any.
//!
//! There are two logs: the entries of the audit log, and the blocks of the chain that signs them.
//! The admin API knows what their texts mean.

use std::sync::atomic::Ordering;

use sha2::{Digest as _, Sha256};

use super::side_data::SideData;
use super::text::{Text, read};
use crate::collections::CollectionKind;
use crate::{Collection, Entry, Kept, Name, StoreError, Swapped, Write};

/// Rows that are only appended, and never change.
#[derive(Debug)]
pub struct Log {
    side_data: SideData,
    collection: Collection,
}

/// A stored row of an append-only log, such as the audit log.
#[derive(Debug)]
pub struct LogRow {
    /// The log row's name in the store, which begins with its sequence number. Several rows can
    /// share a number.
    pub name: Name,
    /// The row's sequence number in the log.
    pub number: u64,
    /// The log row's stored content. Empty if it is unreadable.
    pub text: String,
}

impl LogRow {
    /// Whether the row is stored under the usual name for its sequence number, which is
    /// [`Log::name`].
    #[must_use]
    pub fn has_plain_name(&self) -> bool {
        self.name == Log::name(self.number)
    }

    /// Whether this log row has the alternative storage name that [`Log::add_displaced`] gives a
    /// row from a backup whose sequence number was already in use.
    #[must_use]
    pub fn has_displaced_name(&self) -> bool {
        self.name == displaced_name(self.number, &self.text)
    }
}

impl SideData {
    /// The entries of the audit log.
    #[must_use]
    pub fn audit_entries(&self) -> Log {
        Log::new(self, Collection::Audit)
    }

    /// The signed blocks of the audit log's hash chain.
    #[must_use]
    pub fn audit_blocks(&self) -> Log {
        Log::new(self, Collection::Chain)
    }
}

impl Log {
    /// A handle to the append-only log that is stored in `collection`.
    #[must_use]
    pub fn new(side_data: &SideData, collection: Collection) -> Self {
        debug_assert_eq!(collection.kind(), CollectionKind::Log);
        Self { side_data: side_data.clone(), collection }
    }

    /// Encodes a log row's sequence number as its name in the store. Stores list entries by name,
    /// so the bits are inverted to list the latest row first.
    #[must_use]
    pub fn name(number: u64) -> Name {
        let mut name = [0; 32];
        name[..8].copy_from_slice(&(!number).to_be_bytes());
        Name(name)
    }

    /// Decodes a log row's sequence number from its name in the store.
    pub(crate) fn number(Name(name): &Name) -> u64 {
        name.first_chunk().map_or(0, |number| !u64::from_be_bytes(*number))
    }

    /// Appends `texts` to the log. Returns their sequence numbers: the time in µs, increased to
    /// avoid collisions.
    ///
    /// # Errors
    /// If the store cannot be reached. Some of the rows may have been written.
    pub async fn append(&self, texts: Vec<String>) -> Result<Vec<u64>, StoreError> {
        let mut numbers = vec![0; texts.len()];
        let mut unwritten_indexes: Vec<usize> = (0..texts.len()).collect();

        while !unwritten_indexes.is_empty() {
            let first_number = self.reserve_numbers(unwritten_indexes.len() as u64);
            let mut writes = Vec::new();
            for (&index, number) in unwritten_indexes.iter().zip(first_number..) {
                numbers[index] = number;
                let put = Text::Put(texts[index].clone(), Kept::Listed);
                writes.push(self.write(Self::name(number), put));
            }

            let answers = self.side_data.store.swap(self.collection, writes).await;
            for (index, answer) in std::mem::take(&mut unwritten_indexes).into_iter().zip(answers) {
                let answer = answer?;
                self.side_data.clocks.record_reading(&Self::name(numbers[index]), answer.now);
                match answer.result {
                    Swapped::Done => {}
                    // Retry with a new sequence number: another server has taken this one.
                    Swapped::Changed(_) => unwritten_indexes.push(index),
                    Swapped::Void => return Err(StoreError::void_write()),
                }
            }
        }

        Ok(numbers)
    }

    /// Adds a row to the log unless its sequence number is taken. Returns whether it did.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn add_at(&self, number: u64, text: String) -> Result<bool, StoreError> {
        self.side_data.add(self.collection, Self::name(number), text, Kept::Listed).await
    }

    /// Restores a log row from a backup although another row has taken its sequence number. That
    /// happens if a store has lost the latest blocks of the audit log's hash chain, and servers
    /// have continued the chain from an earlier block.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn add_displaced(&self, row: &Entry) -> Result<(), StoreError> {
        // Skip a damaged block of the audit log's hash chain: it must not stop the restore of keys.
        // Verifying the audit log later flags the audit entries that the block covered.
        let Ok(text) = read(&row.value) else { return Ok(()) };

        let name = displaced_name(Self::number(&row.name), text);
        self.side_data.add(self.collection, name, text.to_owned(), Kept::Listed).await.map(drop)
    }

    /// Up to `limit` rows after the name `after`, the latest first.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn rows(&self, after: Option<Name>, limit: usize) -> Result<Vec<LogRow>, StoreError> {
        let texts = self.side_data.texts(self.collection, after, limit).await?;
        let rows = texts.into_iter().map(|(name, text)| LogRow {
            name,
            number: Self::number(&name),
            text,
        });
        Ok(rows.collect())
    }

    /// The numbers and texts of up to `limit` rows, the latest first. With `before`, only those
    /// with a lower number.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn latest(
        &self,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Vec<(u64, String)>, StoreError> {
        let rows = self.rows(before.map(Self::name), limit).await?;
        Ok(rows.into_iter().map(|row| (row.number, row.text)).collect())
    }

    /// Drops these rows, also unreadable ones.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn drop_rows(&self, names: &[Name]) -> Result<(), StoreError> {
        let delete = |_, text: Option<&str>, _| (text.is_some().then_some(Text::Delete), ());
        let results = self.side_data.update_all(self.collection, names, delete).await;

        for (name, result) in names.iter().zip(results) {
            match result {
                Err(StoreError::Unreadable(_)) => {
                    self.side_data.delete(self.collection, *name).await?;
                }
                result => result?,
            }
        }
        Ok(())
    }

    /// Drops up to `limit` rows below the number `before`, also unreadable ones. Returns how many.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn drop_before(&self, before: u64, limit: usize) -> Result<usize, StoreError> {
        let store = &self.side_data.store;
        let old_rows = store.list(self.collection, Some(Self::name(before)), limit).await?;
        if old_rows.is_empty() {
            return Ok(0);
        }

        let mut deletions = Vec::new();
        for (name, value) in old_rows {
            let deletion = self.write(name, Text::Delete);
            deletions.push(Write { expected: Some(value.version), ..deletion });
        }

        let mut dropped = 0;
        for answer in store.swap(self.collection, deletions).await {
            if answer?.result == Swapped::Done {
                dropped += 1;
            }
        }
        Ok(dropped)
    }

    fn write(&self, name: Name, change: Text) -> Write {
        change.write(name, self.side_data.clocks.estimate(&name).now)
    }

    /// Reserves `count` row numbers that this server has not used, and returns the first.
    fn reserve_numbers(&self, count: u64) -> u64 {
        let now = self.side_data.moment().now.0;
        let last_number = &self.side_data.remembered().last_log_number;

        let updated = last_number.try_update(Ordering::SeqCst, Ordering::SeqCst, |last| {
            Some(number_after(last, now) + count - 1)
        });
        // The update never fails, and returns the number that was the last one before it.
        let (Ok(previous_last) | Err(previous_last)) = updated;
        number_after(previous_last, now)
    }
}

/// A row's number is the time in µs, but always above this server's `last` one.
fn number_after(last: u64, now_us: u64) -> u64 {
    now_us.max(last + 1)
}

/// The name in the store for a log row from a backup whose sequence number another row has taken.
/// It sorts right after that other row.
fn displaced_name(number: u64, text: &str) -> Name {
    let mut name = Log::name(number);
    // The first 8 bytes are the sequence number. The rest, zeros in the other row, gets a digest.
    name.0[8..].copy_from_slice(&Sha256::digest(text)[8..]);
    name
}
