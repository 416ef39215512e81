//! Stores how far each settlement (a background job that decides many stuck keys) is, and which
//! server runs it.
//!
//! A settlement's work consists of *lines*: one for each line of the operator's file, or for each
//! selected key. They are stored in batches, called *parts*, under names of their own. A list of
//! the store returns only the progress of each settlement, and not its parts.

use latchkey_api::problem::Code;
use latchkey_api::settlements::{Settlement, SettlementState};
use latchkey_core::time::StoreTime;
use latchkey_settlements::{LineVerdict, Tally};
use latchkey_state::collections::SETTLEMENT_KEPT;
use latchkey_state::tables::{RowChange, Table};
use latchkey_state::{Collection, Kept, Moment, Name};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::Admin;
use crate::auth::scope::Scope;
use crate::auth::{Actor, Proof};
use crate::http::problem::{ApiError, ApiResult};
use crate::secrets::random::random_hex;

/// The most settlements that the store keeps, in all namespaces together.
pub(super) const SETTLEMENTS_MAX: usize = 200;

/// The operator in whose name a settlement changes keys. It is stored as an array.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(String, String, String)", into = "(String, String, String)")]
pub(crate) struct StoredActor {
    pub(super) name: String,
    /// From where the operator has started or continued the settlement.
    pub(super) address: String,
    /// The id of the API request with which the operator did that.
    pub(super) request: String,
}

impl StoredActor {
    fn of(actor: &Actor) -> Self {
        Self {
            name: actor.name.clone(),
            address: actor.address.clone(),
            request: actor.request.clone(),
        }
    }
}

impl From<(String, String, String)> for StoredActor {
    fn from((name, address, request): (String, String, String)) -> Self {
        Self { name, address, request }
    }
}

impl From<StoredActor> for (String, String, String) {
    fn from(actor: StoredActor) -> Self {
        (actor.name, actor.address, actor.request)
    }
}

/// One settlement, without its lines.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) id: String,
    pub(crate) name: String,
    /// Whether an operator has selected its keys. Otherwise a file names them.
    #[serde(default)]
    pub(crate) is_selection: bool,
    /// Who started it or continued it last.
    pub(crate) actor: StoredActor,
    /// How they signed in.
    #[serde(default)]
    pub(crate) proof: Option<Proof>,
    /// The namespaces in which the operator who started it could change keys.
    pub(crate) scope: Scope,
    /// The namespace of its first key. It counts towards the limit of that namespace.
    #[serde(default)]
    pub(crate) namespace: Option<String>,
    pub(crate) reason: String,
    pub(crate) started_at_us: StoreTime,
    pub(crate) state: SettlementState,
    /// Why a server has stopped it.
    pub(crate) problem: Option<String>,
    /// How many keys it was to change when it started.
    changes: usize,
    /// How many lines have each verdict, such as "still to release" or "released".
    pub(crate) tally: Tally,
    /// In how many batches, called parts, its lines are stored.
    pub(crate) parts: usize,
    /// The first part without results.
    pub(crate) next: usize,
    /// How often a server has begun that part.
    pub(crate) tries: u32,
    /// When a server first began that part.
    pub(crate) begun_at_us: StoreTime,
    /// The id of the worker that has run it last. Empty until one has.
    pub(crate) runner: String,
    /// From when other workers may take over.
    pub(crate) lease_until_us: StoreTime,
    /// Whether a server has begun to delete its parts. Nobody can continue it then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_being_deleted: bool,
}

impl Progress {
    pub(crate) fn new(
        admin: &Admin,
        actor: &Actor,
        name: String,
        reason: &str,
        tally: Tally,
        parts: usize,
    ) -> Self {
        Self {
            id: random_hex::<8>(),
            name,
            is_selection: false,
            actor: StoredActor::of(actor),
            proof: actor.proof.clone(),
            scope: actor.changes(),
            namespace: None,
            reason: reason.to_owned(),
            started_at_us: admin.driver.moment().now,
            state: SettlementState::Running,
            problem: None,
            changes: tally.left(),
            tally,
            parts,
            next: 0,
            tries: 0,
            begun_at_us: StoreTime(0),
            runner: String::new(),
            lease_until_us: StoreTime(0),
            is_being_deleted: false,
        }
    }

    /// From now on, it changes keys in the name of `actor`, and with their rights.
    pub(crate) fn hand_over(&mut self, actor: &Actor) {
        self.actor = StoredActor::of(actor);
        self.proof.clone_from(&actor.proof);
    }

    pub(crate) fn expires_at(&self) -> StoreTime {
        self.started_at_us.plus(SETTLEMENT_KEPT)
    }

    /// The settlement as the API returns it.
    pub(crate) fn shown(&self) -> Settlement {
        let problem =
            self.problem.as_ref().map(|problem| format!(" {problem}")).unwrap_or_default();
        Settlement {
            id: self.id.clone(),
            name: self.name.clone(),
            is_selection: self.is_selection,
            actor: self.actor.name.clone(),
            reason: self.reason.clone(),
            started_at_us: self.started_at_us,
            state: self.state.into(),
            changes: self.changes,
            done: self.changes.saturating_sub(self.tally.left()),
            failed: self.tally.count(LineVerdict::is_problem),
            unknown: self.tally.count(|verdict| verdict == LineVerdict::Unknown),
            summary: self.tally.text() + &problem,
        }
    }
}

fn table(admin: &Admin) -> Table<Progress> {
    Table::new(admin.driver.side_data(), Collection::Settlements)
}

/// The name in the store of a settlement's `part`, or with `None` of its progress.
pub(crate) fn name(id: &str, part: Option<usize>) -> Name {
    let part = part.map(|number| number.to_string()).unwrap_or_default();
    Name(Sha256::digest(format!("{id}/{part}")).into())
}

fn not_found() -> ApiError {
    let why = "Settlement not found. The server keeps up to 20 for each namespace, for 7 days.";
    ApiError::new(Code::NotFound, why)
}

/// The settlements that have not expired, oldest first.
pub(crate) async fn all(admin: &Admin) -> ApiResult<Vec<Progress>> {
    // Servers that add one at the same moment can exceed the limit.
    let limit = 2 * SETTLEMENTS_MAX;
    let rows = table(admin).rows(limit).await?;
    let mut all: Vec<Progress> = rows.into_iter().map(|(_, progress)| progress).collect();
    all.sort_by_key(|progress| progress.started_at_us);
    Ok(all)
}

/// A settlement within the namespaces that `actor` can change.
pub(crate) async fn get(admin: &Admin, actor: &Actor, id: &str) -> ApiResult<Progress> {
    // An update that changes nothing only reads.
    let (progress, _) = update(admin, id, |_, _| false).await?;
    let changeable_namespaces = actor.changes();
    changeable_namespaces.covers(&progress.scope).then_some(progress).ok_or_else(not_found)
}

pub(crate) async fn add(admin: &Admin, progress: &Progress) -> ApiResult<()> {
    let name = name(&progress.id, None);
    let added = table(admin).add(name, progress, Kept::Listed).await;
    added.map(drop).map_err(|error| {
        let why =
            format!("The settlement may have started: {error}. Check the list of settlements.");
        ApiError::new(Code::Internal, why)
    })
}

/// Applies `change` to the stored progress, and saves the result if `change` returns true. Returns
/// the changed progress, and whether it was saved. Fails if the settlement does not exist.
pub(crate) async fn update(
    admin: &Admin,
    id: &str,
    change: impl Fn(&mut Progress, StoreTime) -> bool,
) -> ApiResult<(Progress, bool)> {
    // Returns the write for the store, if any, and the result for our caller.
    let decide = |stored: Option<Progress>, moment: Moment| {
        let Some(mut progress) = stored else { return (None, None) };
        let is_changed = change(&mut progress, moment.now);
        let put = is_changed.then(|| RowChange::Put(progress.clone(), Kept::Listed));
        (put, Some((progress, is_changed)))
    };
    table(admin).update(name(id, None), decide).await?.ok_or_else(not_found)
}

/// Notes that a settlement is being deleted, and returns whether the deletion may go on. If it is
/// running now, this returns false and changes nothing. One that is already gone needs no note.
pub(super) async fn begin_deletion(admin: &Admin, progress: &Progress) -> ApiResult<bool> {
    // Returns the write for the store, if any, and the result for our caller.
    let mark = |stored: Option<Progress>, _| match stored {
        None => (None, true),
        Some(stored) if stored.state == SettlementState::Running => (None, false),
        Some(stored) => {
            let marked = Progress { is_being_deleted: true, ..stored };
            (Some(RowChange::Put(marked, Kept::Listed)), true)
        }
    };
    Ok(table(admin).update(name(&progress.id, None), mark).await?)
}

/// Deletes the entry that lists a settlement. Delete its parts first.
pub(super) async fn delete(admin: &Admin, progress: &Progress) -> ApiResult<()> {
    table(admin).delete(name(&progress.id, None)).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_actor_is_stored_as_an_array() {
        let stored = r#"["anna","127.0.0.1","request-1"]"#;
        let actor: StoredActor = serde_json::from_str(stored).unwrap();
        assert_eq!(
            [&actor.name, &actor.address, &actor.request],
            ["anna", "127.0.0.1", "request-1"]
        );
        assert_eq!(serde_json::to_string(&actor).unwrap(), stored);
    }
}
