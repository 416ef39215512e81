//! Reads and writes the records of unauthenticated senders, and pointers to them, for their
//! eviction.

use std::collections::{BTreeMap, BTreeSet};

use super::Strangers;
use crate::formats::records::VersionedRecord;
use crate::{Collection, Name, StoreError, SwapResult, Swapped, Write};

/// The most records or key pointers that eviction reads or deletes in one request to the store.
pub(super) const STEP_ITEMS: usize = 250;

impl Strangers {
    /// The records that the store has under `names`, also expired ones.
    pub(super) async fn read_records(
        &self,
        names: BTreeSet<Name>,
    ) -> Result<BTreeMap<Name, VersionedRecord>, StoreError> {
        Ok(self.read_and_measure(names).await?.0)
    }

    /// Like [`Self::read_records`], and also returns the size of all values that it has read.
    pub(super) async fn read_and_measure(
        &self,
        names: BTreeSet<Name>,
    ) -> Result<(BTreeMap<Name, VersionedRecord>, usize), StoreError> {
        // A check changes nothing. It expects no entry, so an existing one comes back as `Changed`.
        let checks = names.iter().map(|name| Write::check(*name, None)).collect();
        let answers = self.swap_records(checks).await;

        let mut records = BTreeMap::new();
        let mut bytes = 0;
        for (name, answer) in names.into_iter().zip(answers) {
            let Swapped::Changed(Some(value)) = answer?.result else { continue };
            bytes += value.bytes.len();
            if let Some(record) = VersionedRecord::read(&name, &value) {
                records.insert(name, record);
            }
        }
        Ok((records, bytes))
    }

    pub(super) async fn swap_records(
        &self,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        if writes.is_empty() {
            return Vec::new();
        }
        self.side_data.store.swap(Collection::Records, writes).await
    }
}

pub(super) fn name_from(bytes: &[u8]) -> Option<Name> {
    bytes.try_into().ok().map(Name)
}
