//! Reads records for operators. Claims never depend on these reads.
//!
//! A *record* is what the store keeps about one key, and its `Identity` is the digest under which
//! it is stored.

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;

use super::{Driver, last_of_full_page};
use crate::formats::records;
use crate::{Collection, Name, StoreError, Swapped, Write};

impl Driver {
    /// One record, or `None` if it does not exist or its retention is over.
    ///
    /// # Errors
    /// If the store cannot be reached, or the record is unreadable.
    pub async fn get(&self, identity: Identity) -> Result<Option<Record>, StoreError> {
        let name = Name(identity.0);
        let (moment, result) =
            self.side_data.swap_one(Collection::Records, Write::read(name, None)).await?;
        // The read expects no entry, so the store returns an existing one as `Changed`.
        let Swapped::Changed(Some(value)) = result else { return Ok(None) };

        // `None` if the key holds only a pointer to another entry.
        let record = records::read(&name, &value)?.record();
        Ok(record.filter(|record| record.is_shown(moment.now, moment.is_clock_in_doubt)))
    }

    /// A page of records without a final outcome: up to `limit` after the cursor `after`, sorted by
    /// identity, and the next cursor. Unreadable records are left out. The pages have all stuck and
    /// running keys. To get all keys that wait for a retry, you need [`Self::open_records`].
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn open(
        &self,
        after: Option<Identity>,
        limit: usize,
    ) -> Result<(Vec<(Identity, Record)>, Option<Identity>), StoreError> {
        let after = after.map(|Identity(after)| Name(after));
        let listed = self.store.list(Collection::Records, after, limit).await?;
        let next = last_of_full_page(&listed, limit).map(|(name, _)| Identity(name.0));

        let moment = self.moment();
        let mut open = Vec::new();
        for (name, value) in listed {
            if let Some(record) = records::read_record(&name, &value)
                && record.unresolved()
                && record.is_shown(moment.now, moment.is_clock_in_doubt)
            {
                open.push((Identity(name.0), record));
            }
        }
        Ok((open, next))
    }
}
