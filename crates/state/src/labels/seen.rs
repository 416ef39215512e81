//! Caches which keys each label, such as an order number, has had, so that one batch reads no such
//! *history* twice.

use std::collections::{BTreeMap, HashMap};

use tokio::sync::Mutex;

use crate::tables::side_data::SideData;
use crate::{Collection, Name, StoreError, Value};

/// A batch's cache of labels' key histories, with `None` for a label that has no history. A stale
/// entry cannot overwrite a newer one, because each write compares the cached version.
#[derive(Default)]
pub(crate) struct SeenHistories(Mutex<HashMap<Name, Option<Value>>>);

impl SeenHistories {
    /// Prefetches the labels' key histories with these `names`, which must be distinct. Other
    /// readers wait for the prefetch, and retry a read that failed.
    pub(super) async fn read_ahead(&self, side_data: &SideData, names: &[Name]) {
        let mut cache = self.0.lock().await;
        let values = side_data.values(Collection::Labels, names).await;

        for (name, value) in names.iter().zip(values) {
            if let Ok(value) = value {
                cache.insert(*name, value);
            }
        }
    }

    /// The label's key history under each of `names`. Asks the store only after a cache miss.
    pub(super) async fn read(
        &self,
        side_data: &SideData,
        names: &[Name],
    ) -> BTreeMap<Name, Result<Option<Value>, StoreError>> {
        let mut found = BTreeMap::new();
        let mut missing = Vec::new();

        let cache = self.0.lock().await;
        for name in names {
            if let Some(value) = cache.get(name) {
                found.insert(*name, Ok(value.clone()));
            } else {
                missing.push(*name);
            }
        }
        drop(cache);

        if missing.is_empty() {
            return found;
        }

        let values = side_data.values(Collection::Labels, &missing).await;
        let mut cache = self.0.lock().await;
        for (name, value) in missing.into_iter().zip(values) {
            if let Ok(value) = &value {
                cache.insert(name, value.clone());
            }
            found.insert(name, value);
        }
        found
    }

    /// Empties the cache, and returns the key histories of the labels that have one.
    pub(super) async fn take_existing(&self) -> HashMap<Name, Value> {
        self.0.lock().await.drain().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}
