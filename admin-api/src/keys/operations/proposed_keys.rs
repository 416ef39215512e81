//! Finds the keys with a proposal (a change that waits for a second operator's approval) among
//! those that operators' lists may not read, such as completed keys.
//!
//! The store cannot list proposals. So each such proposal has a *pointer*: a listed row that names
//! its key, and the version of the key that it is for.

use std::collections::HashMap;

use futures_util::StreamExt as _;
use latchkey_api::keys::operations::SeenKey;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_state::Name;

use super::proposal::{self, Proposed};
use super::proposal_pointers::table;
use crate::Admin;
use crate::http::problem::ApiResult;
use crate::keys::READ_AT_ONCE;

/// The most pointers that are followed. Each costs a read of its key.
const POINTERS_MAX: usize = 2_000;

/// A key whose proposal waits.
pub(crate) struct ProposedKey {
    pub(crate) record: Record,
    pub(crate) proposed: Proposed,
}

/// The keys to which pointers lead.
pub(crate) struct ProposedKeys {
    pub(crate) keys: HashMap<Identity, ProposedKey>,
    /// Whether the store may have more pointers.
    pub(crate) is_cut: bool,
}

/// Reads the key of each pointer, and returns those whose proposal still waits.
pub(crate) async fn read(admin: &Admin) -> ApiResult<ProposedKeys> {
    let pointers = table(admin).rows(POINTERS_MAX).await?;
    let is_cut = pointers.len() == POINTERS_MAX;

    let mut following = Vec::new();
    for (name, pointer) in pointers {
        if let Some(identity) = Identity::from_hex(&pointer.identity) {
            following.push(follow(admin, name, identity, pointer.seen));
        }
    }
    let found: Vec<_> =
        futures_util::stream::iter(following).buffered(READ_AT_ONCE).collect().await;
    let records: Vec<(Identity, Record)> = found.into_iter().flatten().collect();

    let borrowed: Vec<_> = records.iter().collect();
    let mut proposals = proposal::of_keys(admin, &borrowed).await?;
    let mut keys = HashMap::new();
    for (identity, record) in records {
        if let Some(proposed) = proposals.remove(&identity)
            && proposed.author.is_some()
        {
            keys.insert(identity, ProposedKey { record, proposed });
        }
    }
    Ok(ProposedKeys { keys, is_cut })
}

/// The key, if it is still as it was `seen`. Otherwise its proposal has ended, and the pointer is
/// deleted.
async fn follow(
    admin: &Admin,
    name: Name,
    identity: Identity,
    seen: SeenKey,
) -> Option<(Identity, Record)> {
    // One unreadable key must not hide all stuck keys.
    let record = admin.driver.get(identity).await.ok()?;
    if let Some(record) = record
        && (record.fence.0, record.revision) == (seen.fence, seen.revision)
    {
        return Some((identity, record));
    }

    if !admin.settings.read_only {
        let _deleted_next_time = table(admin).delete(name).await;
    }
    None
}
