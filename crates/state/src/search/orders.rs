//! Finds the order that a client's key has tried to pay, given the key's name in the store.
//!
//! Under a rule with `once_per`, one record stands for an *order*, which several keys may try to
//! pay. Each such key's own name holds only a pointer to that record: a `Placeholder`, or
//! `Stored::Mark`.

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::record::placeholder::{Placeholder, PlaceholderKind, Stored};

use super::SearchIndex;
use crate::formats::records;
use crate::{Collection, Name, StoreError, Swapped, Write};

impl SearchIndex {
    /// The record stored under `name`, with its identity. If `name` holds a pointer to an order,
    /// returns the order's record and identity instead.
    ///
    /// # Errors
    /// If the store cannot be reached, or a record is unreadable.
    pub async fn record_or_order(
        &self,
        name: Identity,
    ) -> Result<Option<(Identity, Record)>, StoreError> {
        let (identity, stored) = match self.stored(name).await? {
            Some(Stored::Mark(Placeholder {
                kind: PlaceholderKind::Order { identity, .. },
                ..
            })) => (identity, self.stored(identity).await?),
            stored => (name, stored),
        };
        Ok(stored.and_then(Stored::record).map(|record| (identity, record)))
    }

    /// Those of `names` under which the store has a record or a pointer. They must be distinct. It
    /// takes one round trip.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn existing(&self, names: &[Identity]) -> Result<Vec<Identity>, StoreError> {
        let names: Vec<_> = names.iter().map(|Identity(name)| Name(*name)).collect();
        let values = self.side_data().values(Collection::Records, &names).await;

        let mut existing = Vec::new();
        for (Name(name), value) in names.into_iter().zip(values) {
            if value?.is_some() {
                existing.push(Identity(name));
            }
        }
        Ok(existing)
    }

    /// Reads a key's record, or the pointer stored in its place. Returns an expired pointer too:
    /// the order that it points to may still include the key.
    async fn stored(&self, Identity(name): Identity) -> Result<Option<Stored>, StoreError> {
        let name = Name(name);
        let (moment, result) =
            self.side_data().swap_one(Collection::Records, Write::read(name, None)).await?;
        // The read expects no entry, so the store returns an existing one as `Changed`.
        let Swapped::Changed(Some(value)) = result else { return Ok(None) };

        let stored = records::read(&name, &value)?;
        let has_expired = matches!(&stored, Stored::Record(record)
            if record.has_expired(moment.now, moment.is_clock_in_doubt));
        Ok((!has_expired).then_some(stored))
    }
}
