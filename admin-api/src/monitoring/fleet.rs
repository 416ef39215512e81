//! The fleet: the gateways of all servers. A gateway (an Envoy, or `node`) has several workers, and
//! each worker calls the servers on its own.
//!
//! Behind a load balancer each server hears only some workers, so servers share them in one entry
//! of the store. The status then does not depend on which server answers.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use latchkey_core::time::MINUTE_S;
use latchkey_state::endpoint::{GATEWAYS_MAX, GatewaySeen, Gateways, RevisionState, RuleModes};
use latchkey_state::tables::{RowChange, Table};
use latchkey_state::{Collection, Driver, Kept, Name, StoreError};
use serde::{Deserialize, Serialize};

use crate::Admin;
use crate::auth::scope::Scope;

/// The entry's fixed name. Like those of [`crate::setup`], it is in the collection of accounts.
const FLEET: Name = Name([3; 32]);

/// Gateways do not sign off. After this time, a silent one counts as removed.
pub(super) const REMOVED_AFTER_S: u64 = 15 * MINUTE_S;

/// How long the entry stays after its last change. Even an empty entry tells an admin-only server
/// that there were gateways, and that they are missing.
const KEPT: Duration = Duration::from_hours(90 * 24);

const GROUPS_MAX: usize = 64;

/// The workers with one configuration and one version of the filter.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Group {
    namespace: String,
    configuration_hash: String,
    filter_version: String,
    /// Always true, as in a gateway's own description. Servers on the same store expect it.
    reports_results: bool,
    /// Which rules enforce, and which only observe. `None` until a worker has said so.
    rules: Option<RuleModes>,
    /// By their ids, which are random.
    workers: BTreeMap<String, Worker>,
}

/// One worker. `first_s` and `last_s` are its first and last call to any server, on the store's
/// clock.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Worker {
    node: String,
    first_s: u64,
    last_s: u64,
    /// How many requests it was running at its last call.
    executions: u32,
    #[serde(default)]
    revision: RevisionState,
}

/// Adds this server's gateways to the shared entry.
pub(crate) async fn share(driver: &Driver, gateways: &Gateways) -> Result<(), StoreError> {
    let own = gateways.list();
    let renew = |row: Option<Vec<Group>>, _| {
        let now = driver.moment().now;
        let stored = row.unwrap_or_default();
        let groups = merged(stored.clone(), &own, now.unix_s());
        if groups == stored {
            return (None, ());
        }
        (Some(RowChange::Put(groups, Kept::Until(now.plus(KEPT)))), ())
    };
    table(driver).update(FLEET, renew).await
}

/// The workers of all servers. `None` on an admin-only server until another server has shared a
/// gateway.
pub(super) async fn read(
    admin: &Admin,
    scope: &Scope,
) -> Result<Option<Vec<GatewaySeen>>, StoreError> {
    let row = table(&admin.driver).get(FLEET).await?;
    if row.is_none() && !admin.serves_gateways {
        return Ok(None);
    }

    let now = tokio::time::Instant::now().into_std();
    let now_s = admin.driver.moment().now.unix_s();
    let instant =
        |at_s| now.checked_sub(Duration::from_secs(now_s.saturating_sub(at_s))).unwrap_or(now);

    let groups = merged(row.unwrap_or_default(), &admin.endpoint.gateways().list(), now_s);
    let mut seen = Vec::new();
    for group in groups.into_iter().filter(|group| scope.has(&group.namespace)) {
        let rules = group.rules.map(Arc::new);
        seen.extend(group.workers.into_iter().map(|(id, worker)| GatewaySeen {
            node: worker.node,
            worker: id,
            filter_version: group.filter_version.clone(),
            configuration_hash: group.configuration_hash.clone(),
            namespace: group.namespace.clone(),
            rules: rules.clone(),
            executions_in_flight: worker.executions,
            revision: worker.revision,
            last_seen: instant(worker.last_s),
            first_seen: instant(worker.first_s),
        }));
    }
    Ok(Some(seen))
}

/// The stored `groups` with this server's `own` workers. Within the limits, it keeps the workers
/// and groups that have called last.
fn merged(mut groups: Vec<Group>, own: &[GatewaySeen], now_s: u64) -> Vec<Group> {
    // Drop the workers whose last call lies in the future, as after the store's clock has gone
    // back. They would not expire in time.
    for group in &mut groups {
        group.workers.retain(|_, worker| worker.last_s <= now_s + MINUTE_S);
    }
    for seen in own {
        add(&mut groups, seen, now_s);
    }

    groups.sort_by_cached_key(|group| {
        Reverse(group.workers.values().map(|worker| worker.last_s).max())
    });
    groups.truncate(GROUPS_MAX);

    let mut room = GATEWAYS_MAX;
    for group in &mut groups {
        let mut workers = Vec::from_iter(std::mem::take(&mut group.workers));
        workers.retain(|(_, worker)| now_s < worker.last_s + REMOVED_AFTER_S);
        workers.sort_by_key(|(_, worker)| Reverse(worker.last_s));
        group.workers.extend(workers.into_iter().take(room));
        room -= group.workers.len();
    }
    groups.retain(|group| !group.workers.is_empty());
    groups
}

/// Adds a worker to its group, which is created if necessary. Of a known worker, it keeps the
/// earliest first call and the latest last one.
fn add(groups: &mut Vec<Group>, seen: &GatewaySeen, now_s: u64) {
    // Only a worker's newest rules count, and another server may have heard of them first.
    for group in &mut *groups {
        let Some(known) = group.workers.get(&seen.worker) else { continue };
        if known.revision.generation > seen.revision.generation {
            return;
        }
        if known.revision.generation < seen.revision.generation {
            group.workers.remove(&seen.worker);
        }
    }

    let is_own = |group: &Group| {
        group.namespace == seen.namespace
            && group.configuration_hash == seen.configuration_hash
            && group.filter_version == seen.filter_version
    };
    let index = groups.iter().position(is_own).unwrap_or(groups.len());
    if index == groups.len() {
        groups.push(Group {
            namespace: seen.namespace.clone(),
            configuration_hash: seen.configuration_hash.clone(),
            filter_version: seen.filter_version.clone(),
            reports_results: true,
            ..Group::default()
        });
    }

    let group = &mut groups[index];
    if group.rules.is_none() {
        group.rules = seen.rules.as_deref().cloned();
    }

    let worker = Worker {
        node: seen.node.clone(),
        first_s: now_s.saturating_sub(seen.age().as_secs()),
        last_s: now_s.saturating_sub(seen.silence().as_secs()),
        executions: seen.executions_in_flight,
        revision: seen.revision,
    };
    let known = group.workers.entry(seen.worker.clone()).or_insert_with(|| worker.clone());
    known.first_s = known.first_s.min(worker.first_s);
    if worker.last_s >= known.last_s {
        *known = Worker { first_s: known.first_s, ..worker };
    }
}

fn table(driver: &Driver) -> Table<Vec<Group>> {
    Table::new(driver.side_data(), Collection::Accounts)
}
