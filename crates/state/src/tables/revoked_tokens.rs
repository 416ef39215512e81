//! The operators' tokens that were revoked.
//!
//! The store has a list of their ids, and each server caches it. If the store is rolled back,
//! servers write the missing ids again.

use super::{Encoding, RowChange, SideData, Table};
use crate::{Collection, Kept, Name, StoreError};

/// The name of the one store entry that has the ids of all revoked tokens.
const NAME: Name = Name([0; 32]);

/// How many revoked ids are kept: enough to replace each of 256 tokens every three months for four
/// years.
const REVOKED_MAX: usize = 4_096;

/// The operators' revoked access tokens, kept in the store and cached in this server's memory.
#[derive(Debug)]
pub struct RevokedTokens(SideData);

/// Encodes the ids of revoked tokens as one space-separated string, the oldest first.
struct SpacedIds;

impl RevokedTokens {
    /// A handle that shares its in-memory list with all other users of `side_data`.
    #[must_use]
    pub fn new(side_data: &SideData) -> Self {
        Self(side_data.clone())
    }

    /// The ids of the operators' revoked tokens. Writes back any cached ids that the store has
    /// lost.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn ids(&self) -> Result<Vec<String>, StoreError> {
        let row = self.table().rows(1).await?.pop();
        let stored_ids = row.map(|(_, ids)| ids).unwrap_or_default();
        let stored_count = stored_ids.len();

        let all_ids = self.remember(stored_ids);
        if all_ids.len() > stored_count {
            // Ignore a failed write: a full store must not lock operators out. The next call tries
            // again.
            let _is_written = self.add(&all_ids[stored_count..]).await;
        }
        Ok(all_ids)
    }

    /// Adds `ids` to the revoked tokens.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn add(&self, ids: &[String]) -> Result<(), StoreError> {
        let add = |stored_ids: Option<Vec<String>>, _| {
            let mut all_ids = stored_ids.unwrap_or_default();
            all_ids.retain(|id| !ids.contains(id));
            all_ids.extend_from_slice(ids);

            let latest_ids = all_ids.split_off(all_ids.len().saturating_sub(REVOKED_MAX));
            (Some(RowChange::Put(latest_ids, Kept::Listed)), ())
        };
        self.table().update(NAME, add).await
    }

    fn table(&self) -> Table<Vec<String>, SpacedIds> {
        Table::with_encoding(&self.0, Collection::Revoked, SpacedIds)
    }

    /// Remembers `stored_ids`. Returns them, followed by the remembered ids that the store lacks.
    fn remember(&self, stored_ids: Vec<String>) -> Vec<String> {
        let mut remembered = self.0.remembered().revoked_token_ids.lock();
        if *remembered != stored_ids {
            // Keep the revoked token ids in the store's order, so that all servers drop the same
            // ids from a full list.
            let mut missing_ids = std::mem::replace(&mut *remembered, stored_ids);
            // A full list has dropped its oldest ids on purpose, so do not bring them back.
            if remembered.len() < REVOKED_MAX {
                missing_ids.retain(|id| !remembered.contains(id));
                remembered.extend(missing_ids);
            }
        }
        remembered.clone()
    }
}

impl Encoding<Vec<String>> for SpacedIds {
    fn encode(&self, _: Name, ids: &Vec<String>) -> String {
        ids.join(" ")
    }

    fn decode(&self, _: Name, text: &str) -> Option<Vec<String>> {
        Some(text.split_whitespace().take(REVOKED_MAX).map(str::to_owned).collect())
    }
}
