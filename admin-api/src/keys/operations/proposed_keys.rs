//! Finds the proposals for keys that no list is sure to read: completed ones, and those that wait for a retry.
//!
//! The store cannot list proposals. So the proposal for such a key gets a listed pointer in the same
//! collection. A pointer gives no right: only the proposal says whether a change waits.

use std::collections::HashMap;

use futures_util::StreamExt as _;
use latchkey_api::keys::KeyState;
use latchkey_api::keys::operations::SeenKey;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use latchkey_state::tables::{RowChange, Table};
use latchkey_state::{Collection, Kept, Name, StoreError};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::proposal;
use crate::Admin;
use crate::http::problem::ApiResult;
use crate::keys::READ_AT_ONCE;
use crate::keys::view::View;

/// The most pointers that are followed. Each costs a read of its key.
const POINTERS_MAX: usize = 2_000;

#[derive(Serialize, Deserialize)]
struct Pointer {
    identity: String,
    /// The version of the key that the proposal is for.
    seen: SeenKey,
    /// When it expires, in µs since the Unix epoch.
    until_us: u64,
}

/// A key whose proposal waits.
pub(crate) struct ProposedKey {
    pub(crate) record: Record,
    pub(crate) author: String,
}

/// The keys to which pointers lead.
pub(crate) struct ProposedKeys {
    pub(crate) keys: HashMap<Identity, ProposedKey>,
    /// Whether the store may have more pointers.
    pub(crate) is_cut: bool,
}

/// Whether a proposal for this key needs a pointer. Lists always read stuck and running keys.
pub(crate) fn needs_pointer(view: View<'_>, record: &Record) -> bool {
    matches!(view.state(record), KeyState::Completed | KeyState::Retryable)
}

fn table(admin: &Admin) -> Table<Pointer> {
    Table::new(admin.driver.side_data(), Collection::Proposals)
}

/// Each version of a key has its own pointer, so a slow proposal for an old version cannot hide a newer proposal.
/// The proposal itself has the key's identity as its name.
fn name(identity: Identity, SeenKey { fence, revision }: SeenKey) -> Name {
    Name(Sha256::digest(format!("pointer/{}/{fence}/{revision}", identity.to_hex())).into())
}

/// Lists the key `until` that time. Call it before you store the proposal, so that none is hidden.
pub(super) async fn add(
    admin: &Admin,
    identity: Identity,
    seen: SeenKey,
    until: StoreTime,
) -> Result<(), StoreError> {
    let pointer = Pointer { identity: identity.to_hex(), seen, until_us: until.0 };
    table(admin).put(name(identity, seen), &pointer, Kept::Listed).await
}

/// Follows the pointers.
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
    let mut authors = proposal::authors(admin, &borrowed).await?;
    let mut keys = HashMap::new();
    for (identity, record) in records {
        if let Some(author) = authors.remove(&identity) {
            keys.insert(identity, ProposedKey { record, author });
        }
    }
    Ok(ProposedKeys { keys, is_cut })
}

/// The key, if it is still as it was `seen`. Otherwise its proposal has ended, and the pointer makes room.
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
        // Older servers use one name for all versions, and may just have written a pointer to the new version.
        let delete = |pointer: Option<Pointer>, _| {
            (pointer.is_some_and(|pointer| pointer.seen == seen).then_some(RowChange::Delete), ())
        };
        let _deleted_next_time = table(admin).update(name, delete).await;
    }
    None
}
