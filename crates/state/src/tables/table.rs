//! A durable table of typed rows.
//!
//! **Durability:** the store has a change before the call returns. Each change is a compare and
//! swap, so it never overwrites a change of another server that it has not seen. If a write depends
//! on what you have read, decide inside [`Table::update`], and count or log only after it has
//! returned.
//!
//! A name without a usable row is one of four things:
//!
//! * **Missing:** the store has no entry.
//! * **Expired:** the expiry time that the [collection declares](crate::collections) has passed.
//!   The row counts as missing, also while it waits for the sweep. So a limit that counts rows
//!   counts only live ones. A row with a TTL in the store can still be read until the store drops
//!   it, so its reader must check the time.
//! * **Damaged:** the entry has this version's format, but the encoding cannot decode it. The row
//!   counts as missing, and a write replaces it.
//! * **Unreadable:** a newer version wrote the entry. To read or change it is a
//!   [`StoreError::Unreadable`], and the sweep leaves it. Only [`Table::delete`] removes it.

use std::marker::PhantomData;

use latchkey_core::time::StoreTime;

use super::SideData;
use super::encoding::{Encoding, Json};
use super::expiry::EntryEnd;
use super::text::Text;
use crate::clocks::Moment;
use crate::collections::{CollectionKind, ExpiryRule};
use crate::{Collection, Kept, Name, StoreError};

/// The most entries that are read from the store at once.
const PAGE: usize = 1_000;

/// Durable rows of the type `T` in one collection, which change by compare and swap.
#[derive(Debug)]
pub struct Table<T, E = Json> {
    side_data: SideData,
    collection: Collection,
    encoding: E,
    row: PhantomData<fn() -> T>,
}

/// A write or deletion of a table row in the store.
#[derive(Debug)]
pub enum RowChange<T> {
    /// Writes this row.
    Put(T, Kept),
    /// Deletes the row.
    Delete,
}

/// One result of listing a table: a store entry's name and its decoded row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedRow<T> {
    /// The name that identifies this table row in the store.
    pub name: Name,
    /// The decoded table row. `None` if the stored value is damaged or unreadable.
    pub row: Option<T>,
}

impl<T> Table<T> {
    /// The rows of `collection`, as JSON.
    #[must_use]
    pub fn new(side_data: &SideData, collection: Collection) -> Self {
        Self::with_encoding(side_data, collection, Json)
    }
}

impl<T, E> Table<T, E> {
    /// The rows of `collection`, stored in `encoding` instead of JSON.
    #[must_use]
    pub fn with_encoding(side_data: &SideData, collection: Collection, encoding: E) -> Self {
        debug_assert_ne!(collection.kind(), CollectionKind::Log, "the rows of a log never change");
        Self { side_data: side_data.clone(), collection, encoding, row: PhantomData }
    }

    /// Deletes a row, and returns whether it existed. This also deletes an unreadable row that a
    /// newer version of Latchkey wrote, so call it only when a user asks for the deletion.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn delete(&self, name: Name) -> Result<bool, StoreError> {
        self.side_data.delete(self.collection, name).await
    }
}

impl<T, E: Encoding<T>> Table<T, E> {
    /// Reads the row that is stored under `name`.
    ///
    /// # Errors
    /// If the store cannot be reached, or the entry is unreadable.
    pub async fn get(&self, name: Name) -> Result<Option<T>, StoreError> {
        // An update that makes no change (`None`) is a read.
        self.update(name, |row, _| (None, row)).await
    }

    /// The row of this name, even if it looks expired. Use it to revoke access permanently: if the
    /// store's clock is wrong and then corrected, an expired row becomes valid again.
    ///
    /// # Errors
    /// If the store cannot be reached, or the entry is unreadable.
    pub async fn get_even_if_expired(&self, name: Name) -> Result<Option<T>, StoreError> {
        let text = self.side_data.text(self.collection, name).await?;
        Ok(text.and_then(|text| self.encoding.decode(name, &text)))
    }

    /// The rows of these names in their order, with one call to the store.
    pub async fn get_all(&self, names: &[Name]) -> Vec<Result<Option<T>, StoreError>> {
        self.update_all(names, |_, row, _| (None, row)).await
    }

    /// Lists up to `most` rows, sorted by name. Entries that are damaged or unreadable are left
    /// out, but count towards `most`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn rows(&self, most: usize) -> Result<Vec<(Name, T)>, StoreError> {
        let listed = self.list(most).await?;
        Ok(listed.into_iter().filter_map(|entry| Some((entry.name, entry.row?))).collect())
    }

    /// Lists up to `most` entries that have not expired, sorted by name.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn list(&self, most: usize) -> Result<Vec<ListedRow<T>>, StoreError> {
        let page_size = most.min(PAGE);
        let mut listed = Vec::new();
        let mut after = None;

        while listed.len() < most {
            let page = self.side_data.listed_texts(self.collection, after, page_size).await?;
            let is_last_page = page.len() < page_size;
            let now = self.side_data.moment().now;

            for entry in page {
                let name = entry.name;
                after = Some(name);
                match entry.text {
                    Ok(text) if self.has_expired(name, &text, now) => {}
                    Ok(text) => {
                        listed.push(ListedRow { name, row: self.encoding.decode(name, &text) });
                    }
                    Err(_) => listed.push(ListedRow { name, row: None }),
                }
            }

            if is_last_page {
                break;
            }
        }

        listed.truncate(most);
        Ok(listed)
    }

    /// Adds a row in one round trip, unless a row is stored under `name`, even an expired one.
    /// Returns whether it was added.
    ///
    /// # Errors
    /// If the store cannot be reached. Whether the row was added is unknown then.
    pub async fn add(&self, name: Name, row: &T, kept: Kept) -> Result<bool, StoreError> {
        self.side_data.add(self.collection, name, self.encode(name, row, kept), kept).await
    }

    /// Adds each row unless one exists under its storage name, and returns the existing rows. The
    /// storage names must be distinct.
    pub async fn add_all(&self, rows: Vec<(Name, T, Kept)>) -> Vec<Result<Option<T>, StoreError>> {
        let mut names = Vec::new();
        let mut texts = Vec::new();
        for (name, row, kept) in rows {
            names.push(name);
            texts.push((name, self.encode(name, &row, kept), kept));
        }

        let answers = self.side_data.add_all(self.collection, texts).await;
        let now = self.side_data.moment().now;

        let mut existing_rows = Vec::new();
        for (name, answer) in names.into_iter().zip(answers) {
            existing_rows.push(answer.map(|text| self.decode(name, text.as_deref(), now)));
        }
        existing_rows
    }

    /// Writes `row`, overwriting any row under `name`. If `row` or the decision to write it depends
    /// on the previous row, use [`Self::update`]: another server may have changed that row since.
    ///
    /// # Errors
    /// If the store cannot be reached, the entry is unreadable, or other servers keep changing it.
    pub async fn put(&self, name: Name, row: &T, kept: Kept) -> Result<(), StoreError> {
        let text = self.encode(name, row, kept);
        let put = |_: Option<&str>, _| (Some(Text::Put(text.clone(), kept)), ());
        self.side_data.update(self.collection, name, put).await
    }

    /// Changes one row. `decide` gets the present row, and returns an optional change and a result.
    /// If another server comes first, `decide` is called again with that server's row.
    ///
    /// # Errors
    /// If the store cannot be reached, the entry is unreadable, or other servers keep changing it.
    pub async fn update<R>(
        &self,
        name: Name,
        mut decide: impl FnMut(Option<T>, Moment) -> (Option<RowChange<T>>, R),
    ) -> Result<R, StoreError> {
        let decide_text = |text: Option<&str>, moment: Moment| {
            let (change, result) = decide(self.decode(name, text, moment.now), moment);
            (change.map(|change| self.text_change(name, change)), result)
        };
        self.side_data.update(self.collection, name, decide_text).await
    }

    /// Changes several rows at once, each by compare-and-swap. `decide` gets the index in `names`
    /// and the present row, and may be called several times.
    pub async fn update_all<R>(
        &self,
        names: &[Name],
        mut decide: impl FnMut(usize, Option<T>, Moment) -> (Option<RowChange<T>>, R),
    ) -> Vec<Result<R, StoreError>> {
        let decide_text = |index: usize, text: Option<&str>, moment: Moment| {
            let name = names[index];
            let (change, result) = decide(index, self.decode(name, text, moment.now), moment);
            (change.map(|change| self.text_change(name, change)), result)
        };
        self.side_data.update_all(self.collection, names, decide_text).await
    }

    fn text_change(&self, name: Name, change: RowChange<T>) -> Text {
        match change {
            RowChange::Put(row, kept) => Text::Put(self.encode(name, &row, kept), kept),
            RowChange::Delete => Text::Delete,
        }
    }

    fn encode(&self, name: Name, row: &T, kept: Kept) -> String {
        let text = self.encoding.encode(name, row);
        debug_assert!(
            kept != Kept::Listed || self.follows_its_expiry_rule(name, &text),
            "a listed row of {:?} would never expire: see the list of collections",
            self.collection
        );
        text
    }

    /// Whether a row without a TTL fits its collection's expiry rule. Lets tests find a renamed
    /// time field, or such a row in a collection that relies on TTLs.
    fn follows_its_expiry_rule(&self, name: Name, listed_text: &str) -> bool {
        self.collection.expiry() != ExpiryRule::StoreDrops
            && EntryEnd::of(self.collection, name, listed_text) != EntryEnd::Unknown
    }

    fn decode(&self, name: Name, text: Option<&str>, now: StoreTime) -> Option<T> {
        let text = text?;
        if self.has_expired(name, text, now) {
            return None;
        }
        self.encoding.decode(name, text)
    }

    fn has_expired(&self, name: Name, text: &str, now: StoreTime) -> bool {
        EntryEnd::of(self.collection, name, text).has_passed(now)
    }
}
