//! The operators' tokens that were revoked.
//!
//! The store has a list of their ids, and each server remembers it. If the store goes back to an earlier
//! state, servers complete the list again.

use std::sync::{Mutex, PoisonError};

use super::{Driver, Text};
use crate::{Collection, Kept, Name, StoreError};

const NAME: Name = Name([0; 32]);

/// How many are kept: each of 256 tokens, replaced every three months for four years.
const REVOKED_MAX: usize = 4_096;

/// The ids, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Revoked(Mutex<Vec<String>>);

impl Revoked {
    /// Adds `ids`, and returns all.
    fn add(&self, ids: Vec<String>) -> Vec<String> {
        // The list is valid after each step, so a poisoned lock is safe to use.
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if *known != ids {
            // The store's order counts, so that all servers drop the same ones.
            known.retain(|it| !ids.contains(it));
            let is_full = ids.len() >= REVOKED_MAX;
            *known = ids.into_iter().chain(known.drain(..).filter(|_| !is_full)).collect();
        }
        known.clone()
    }
}

impl Driver {
    /// The ids of the revoked tokens. Writes those that the store has lost.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn revoked_tokens(&self) -> Result<Vec<String>, StoreError> {
        let stored = self.side_data().texts(Collection::Revoked, None, 1).await?.pop();
        let stored = parse(stored.as_ref().map(|(_, text)| text.as_str()));
        let count = stored.len();
        let known = self.revoked.add(stored);
        if known.len() > count {
            // A full store must not lock operators out. The next call tries again.
            let _is_written = self.revoke_tokens(&known[count..]).await;
        }
        Ok(known)
    }

    /// Adds `ids` to the revoked tokens.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn revoke_tokens(&self, ids: &[String]) -> Result<(), StoreError> {
        let add = |text: Option<&str>, _| {
            let mut all = parse(text);
            all.retain(|it| !ids.contains(it));
            all.extend_from_slice(ids);
            let kept = all[all.len().saturating_sub(REVOKED_MAX)..].join(" ");
            (Some(Text::Put(kept, Kept::Listed)), ())
        };
        self.side_data().update(Collection::Revoked, NAME, add).await
    }
}

fn parse(text: Option<&str>) -> Vec<String> {
    text.unwrap_or_default().split_whitespace().take(REVOKED_MAX).map(str::to_owned).collect()
}
