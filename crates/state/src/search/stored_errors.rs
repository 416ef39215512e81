//! Finds the keys of a rule whose stored outcome is an error with a given status.
//!
//! The store cannot list completed keys. So each stored error adds one more term to the [search
//! index](super).

use std::collections::BTreeSet;

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::transition::stored_error;

use super::SearchIndex;
use super::entries::{Item, tag};
use super::find::{ANY_EXPIRY, Coverage, Indexed};
use crate::StoreError;

/// The index item that finds the key by its rule and status. `None` unless the key has a stored
/// error.
pub(super) fn item(identity: &[u8; 32], record: &Record) -> Option<Item> {
    let term = search_term(&record.subject.rule, stored_error::status_of(record)?);
    Some(Item::new(&term, identity, record.expires_at()))
}

/// The internal search term for a rule's stored errors with `status`. Its line breaks keep it apart
/// from every key, label and request id, so a user's search never finds it.
fn search_term(rule: &str, status: u16) -> String {
    format!("error\n{status}\n{rule}")
}

impl SearchIndex {
    /// The first `most` keys that follow `after` and have stored `status` under `rule`, in the
    /// order of their identities. A key may have changed since, so read its record.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn stored_errors(
        &self,
        rule: &str,
        status: u16,
        after: Option<Identity>,
        most: usize,
    ) -> Result<Indexed, StoreError> {
        let tags = BTreeSet::from([tag(&search_term(rule, status))]);

        let mut identities = BTreeSet::new();
        let mut has_more = false;
        let add = |item: &Item| {
            let identity = Identity(item.identity());
            if after.is_none_or(|after| identity > after) {
                identities.insert(identity);
            }
            if identities.len() > most {
                identities.pop_last();
                has_more = true;
            }
        };
        let coverage = self.visit(&tags, ANY_EXPIRY, add).await?;

        let more = has_more || coverage == Coverage::Truncated;
        Ok(Indexed { identities: identities.into_iter().collect(), more })
    }
}
