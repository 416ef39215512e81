//! Finds the webhook events that were completed by versions without the search index.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Subject;

use super::SearchIndex;
use crate::tables::text;
use crate::{Collection, Name, StoreError};

impl SearchIndex {
    /// The identities that versions without the search index have recorded for each of the webhook
    /// event ids `keys` in `namespace`. It takes one round trip.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn aliased<'k>(
        &self,
        namespace: &str,
        keys: &BTreeSet<&'k str>,
    ) -> Result<BTreeMap<&'k str, Vec<Identity>>, StoreError> {
        // Those versions stored one entry under the identity that the id has without any scope. It
        // maps the identity of each completed key with this id to its expiry.
        let mut subject = Subject { namespace: namespace.to_owned(), ..Subject::default() };
        let mut aliases = Vec::with_capacity(keys.len());
        for key in keys {
            (*key).clone_into(&mut subject.key);
            aliases.push(Name(Identity::of(&subject).0));
        }
        let values = self.side_data().values(Collection::Aliases, &aliases).await;

        let mut aliased = BTreeMap::new();
        for (key, value) in keys.iter().zip(values) {
            let Some(value) = value? else { continue };
            let expiries: BTreeMap<String, u64> =
                serde_json::from_str(text::read(&value)?).unwrap_or_default();
            let identities = expiries.keys().filter_map(|identity| Identity::from_hex(identity));
            aliased.insert(*key, identities.collect());
        }
        Ok(aliased)
    }
}
