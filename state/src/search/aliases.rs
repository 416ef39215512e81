//! Finds the webhook events that were completed by versions without the search index.

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Subject;

use super::SearchIndex;
use crate::{Collection, Name, StoreError};

impl SearchIndex {
    /// The identities that versions without the search index have recorded for the webhook event id
    /// `key` in `namespace`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn aliased(&self, namespace: &str, key: &str) -> Result<Vec<Identity>, StoreError> {
        // Those versions stored one entry under the identity that the id has without any scope. It
        // maps the identity of each completed key with this id to its expiry.
        let subject =
            Subject { namespace: namespace.to_owned(), key: key.to_owned(), ..Subject::default() };
        let alias = Name(Identity::of(&subject).0);

        let text = self.side_data().text(Collection::Aliases, alias).await?.unwrap_or_default();
        let expiries: BTreeMap<String, u64> = serde_json::from_str(&text).unwrap_or_default();
        Ok(expiries.keys().filter_map(|identity| Identity::from_hex(identity)).collect())
    }
}
