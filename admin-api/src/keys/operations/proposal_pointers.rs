//! An index of proposals: changes to a key that wait for a second operator's approval.
//!
//! Operators' lists find most proposals by reading the key. But they do not always read completed
//! keys, or those that wait for a retry, and the store cannot list proposals. So the proposal for
//! such a key gets a *pointer*: a row that names the key, and that the store can list. A pointer
//! gives no right: only the proposal says whether a change waits.

use latchkey_api::keys::KeyState;
use latchkey_api::keys::operations::SeenKey;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use latchkey_state::tables::Table;
use latchkey_state::{Collection, Kept, Name, StoreError};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::Admin;
use crate::keys::view::View;

#[derive(Serialize, Deserialize)]
pub(super) struct Pointer {
    pub(super) identity: String,
    /// The version of the key that the proposal is for.
    pub(super) seen: SeenKey,
    /// When it expires, in µs since the Unix epoch.
    until_us: StoreTime,
}

/// Whether a proposal for this key needs a pointer. Lists always read stuck and running keys.
pub(crate) fn needs_pointer(view: View<'_>, record: &Record) -> bool {
    matches!(view.state(record), KeyState::Completed | KeyState::Retryable)
}

pub(super) fn table(admin: &Admin) -> Table<Pointer> {
    Table::new(admin.driver.side_data(), Collection::Proposals)
}

/// The name of a pointer's row. Each version of a key has its own, so a slow proposal for an old
/// version cannot hide a newer proposal. The proposal's own row is named by the key's identity.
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
    let pointer = Pointer { identity: identity.to_hex(), seen, until_us: until };
    table(admin).put(name(identity, seen), &pointer, Kept::Listed).await
}
