//! Leads from a rule and a status to the keys that have stored this error.
//!
//! The store does not list completed keys. So each stored error leaves one more item in the [index](super).

use std::collections::BTreeSet;

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::stored_error;

use super::SearchIndex;
use super::entries::{Item, tag};
use super::find::Indexed;
use crate::StoreError;

/// The index item that finds the key by its rule and status. `None` unless the key has a stored error.
pub(super) fn item(identity: &[u8; 32], record: &Record) -> Option<Item> {
    let name = index_name(&record.subject.rule, stored_error::status_of(record)?);
    Some(Item::new(&name, identity, record.expires_at()))
}

/// No key, label or request id has a line break, so a search never finds this name.
fn index_name(rule: &str, status: u16) -> String {
    format!("error\n{status}\n{rule}")
}

impl SearchIndex {
    /// The first `most` keys that follow `after` and have stored `status` under `rule`, in the order of their
    /// identities. A key may have changed since, so read its record.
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
        let tags = BTreeSet::from([tag(&index_name(rule, status))]);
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
        let is_cut = self.visit(&tags, StoreTime(0), add).await?;
        Ok(Indexed { identities: identities.into_iter().collect(), more: has_more || is_cut })
    }
}
