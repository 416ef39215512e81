//! Leads from the name of a client's key to the order that the key has tried to pay.

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::record::mark::{Mark, MarkKind, Stored};

use super::SearchIndex;
use crate::formats::records;
use crate::{Collection, Name, StoreError, Swapped, Write};

impl SearchIndex {
    /// The record with this `name`, or the order to which a pointer under that name leads, with its identity.
    ///
    /// # Errors
    /// If the store cannot be reached, or a record is unreadable.
    pub async fn record_or_order(
        &self,
        name: Identity,
    ) -> Result<Option<(Identity, Record)>, StoreError> {
        let (identity, stored) = match self.stored(name).await? {
            Some(Stored::Mark(Mark { kind: MarkKind::Order { identity, .. }, .. })) => {
                (identity, self.stored(identity).await?)
            }
            stored => (name, stored),
        };
        Ok(stored.and_then(Stored::record).map(|record| (identity, record)))
    }

    /// Reads the record or pointer under a name. Returns an expired pointer too: its order may still have the key.
    async fn stored(&self, Identity(name): Identity) -> Result<Option<Stored>, StoreError> {
        let name = Name(name);
        let (moment, result) =
            self.side_data().ask(Collection::Records, Write::read(name, None)).await?;
        let Swapped::Changed(Some(value)) = result else { return Ok(None) };
        let stored = records::read(&name, &value)?;
        let has_expired = matches!(&stored, Stored::Record(record)
            if record.has_expired(moment.now, moment.is_clock_in_doubt));
        Ok((!has_expired).then_some(stored))
    }
}
