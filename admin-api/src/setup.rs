//! The facts for `latchkey check --production`. Servers do not know each other, so each describes
//! itself in the store.
//!
//! A *configuration* is the filter's configuration in a gateway, known by its hash. A *worker* is
//! one of Envoy's threads, each of which calls the server on its own.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use latchkey_api::access::Role;
use latchkey_api::overview::setup::{SeenConfiguration, ServerSetup, Setup};
use latchkey_core::time::{DAY, MINUTE, StoreTime};
use latchkey_state::endpoint::{Endpoint, Gateways};
use latchkey_state::stores::StoreRisk;
use latchkey_state::tables::{RowChange, Table};
use latchkey_state::{Collection, Driver, Kept, Name, StoreError};

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::monitoring::fleet;
use crate::notifications::was_notified;
use crate::secrets::random::random;
use crate::{Signer, parse_token, token_texts};

/// How long the store remembers the time of the last backup.
const BACKUP_NOTE_KEPT: Duration = Duration::from_hours(90 * 24);

/// The entries share the collection of accounts, whose readers ask only for their own names.
const COLLECTION: Collection = Collection::Accounts;

// The fixed names of two entries: the list of servers, and the time of the last backup.
const SERVERS: Name = Name([1; 32]);
const BACKUP: Name = Name([2; 32]);

const SERVERS_MAX: usize = 64;
const CONFIGURATIONS_MAX: usize = 32;

/// Renews this server's entry in the list of servers, and drops those that were silent for a
/// minute. If it listens for gateways, it also shares them with the other servers.
///
/// # Errors
/// If the store cannot be written.
pub async fn note_server(
    driver: &Driver,
    endpoint: &Endpoint,
    signer: &Signer,
    mut server: ServerSetup,
) -> Result<(), StoreError> {
    let now = driver.moment().now;
    server.seen_at_us = now;
    server.configurations = configurations(endpoint.gateways(), now);
    server.token_checksum = endpoint.token_checksum();
    server.secret_checksum = signer.checksum();

    let renew = |row: Option<Vec<ServerSetup>>, _| {
        let mut all = vec![server.clone()];
        for other in row.unwrap_or_default() {
            let is_live = other.seen_at_us.distance(now) < MINUTE;
            if other.id != server.id && is_live {
                all.push(other);
            }
        }
        all.truncate(SERVERS_MAX);
        (Some(RowChange::Put(all, Kept::Until(now.plus(MINUTE)))), ())
    };
    Table::new(driver.side_data(), COLLECTION).update(SERVERS, renew).await?;

    if server.listen.is_some() {
        fleet::share(driver, endpoint.gateways()).await?;
    }
    Ok(())
}

/// The configurations that this server's gateways use, the most recently seen first.
fn configurations(gateways: &Gateways, now: StoreTime) -> Vec<SeenConfiguration> {
    let mut by_name = BTreeMap::<_, SeenConfiguration>::new();
    for worker in gateways.list() {
        let started_at = now.minus(worker.first_seen.elapsed());
        let seen_at = now.minus(worker.last_seen.elapsed());
        let namespace = worker.namespace;
        let hash = worker.configuration_hash;

        // A configuration has the latest start and the latest call among its workers.
        let name = (namespace.clone(), hash.clone());
        let seen =
            SeenConfiguration { namespace, hash, started_at_us: started_at, seen_at_us: seen_at };
        let latest = by_name.entry(name).or_insert(seen);
        latest.started_at_us = latest.started_at_us.max(started_at);
        latest.seen_at_us = latest.seen_at_us.max(seen_at);
    }

    let mut all: Vec<SeenConfiguration> = by_name.into_values().collect();
    all.sort_by_key(|configuration| Reverse(configuration.seen_at_us));
    all.truncate(CONFIGURATIONS_MAX);
    all
}

/// Notes that a backup of this store has just been made.
///
/// # Errors
/// If the store cannot be written.
pub async fn note_backup(driver: &Driver) -> Result<(), StoreError> {
    let now = driver.moment().now;
    times(driver).put(BACKUP, &now.0, Kept::Until(now.plus(BACKUP_NOTE_KEPT))).await
}

/// Whether `other` sees what `one` writes.
///
/// # Errors
/// If a store cannot be reached.
pub async fn is_same_store(one: &Driver, other: &Driver) -> Result<bool, StoreError> {
    let name = Name(random());
    let now = one.moment().now;
    times(one).put(name, &now.0, Kept::Until(now.plus(DAY))).await?;
    let is_seen = times(other).get(name).await?.is_some();
    times(one).delete(name).await?;
    Ok(is_seen)
}

/// The entries that hold only a time.
fn times(driver: &Driver) -> Table<u64> {
    Table::new(driver.side_data(), COLLECTION)
}

/// Get the facts behind `latchkey check --production`
#[utoipa::path(
    get, path = "/setup", operation_id = "show_setup", tag = "gateways",
    responses((status = 200, body = Setup), ApiError),
)]
pub(crate) async fn show(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> ApiResult<Json<Setup>> {
    let driver = &*admin.driver;
    let scope = actor.sees();
    let servers = Table::<Vec<ServerSetup>>::new(driver.side_data(), COLLECTION);
    let times = times(driver);

    let (servers, backup_at, space, was_notified, has_operator) = tokio::try_join!(
        servers.get(SERVERS),
        times.get(BACKUP),
        // Redis does not tell a user who may not call `INFO`.
        async { Ok(driver.space().await.unwrap_or_default()) },
        was_notified(driver),
        has_operator(&admin)
    )?;

    let mut servers = servers.unwrap_or_default();
    for server in &mut servers {
        server.configurations.retain(|configuration| scope.has(&configuration.namespace));
    }
    let risks = driver.store_risks();
    Ok(Json(Setup {
        now_us: driver.moment().now,
        servers,
        used_bytes: space.used,
        free_bytes: space.limit.map(|limit| limit.free),
        is_nearly_full: space.limit.is_some_and(|limit| limit.free < limit.capacity / 10),
        is_memory_only: risks.contains(&StoreRisk::MemoryOnly),
        evicts_keys: risks.iter().any(|risk| matches!(risk, StoreRisk::Evicts(_))),
        backup_at_us: backup_at.map(StoreTime),
        was_notified,
        has_operator,
    }))
}

/// Whether the store has an operator's token that is valid under the secret of `signer`.
///
/// # Errors
/// If the store cannot be reached.
pub async fn has_operator_token(driver: &Driver, signer: &Signer) -> Result<bool, StoreError> {
    let texts = token_texts(driver).await?;
    let now = driver.moment().now;
    let mut tokens = texts
        .iter()
        .filter_map(|(id, text)| Some(parse_token(id, text, signer).ok()?.listed(signer, now)));
    Ok(tokens.any(|token| token.role == Role::Operator && token.warning.is_none()))
}

/// Whether anybody can resolve a key through this server. That needs changes to be enabled, the
/// gateways' secret, and an operator's token or group.
async fn has_operator(admin: &Admin) -> Result<bool, StoreError> {
    let settings = &admin.settings;
    let signer = settings.secrets.signer().await;
    let has_token = has_operator_token(&admin.driver, &signer).await?;
    let has_group = settings
        .sso
        .iter()
        .flat_map(|sso| &sso.groups)
        .any(|(_, rights)| rights.role == Role::Operator);
    Ok(!settings.read_only && signer.has_secret() && (has_token || has_group))
}
