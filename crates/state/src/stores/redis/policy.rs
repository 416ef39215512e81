//! Checks the configuration of Redis: it must not evict keys, and should persist them.

use std::sync::Once;

use super::connection::Connection;
use super::settings::{Address, REQUIRED_POLICY, Settings, Topology};
use crate::StoreError;
use crate::stores::risks::StoreRisk;

/// Records the Redis server's risks of data loss in `settings`. Rejects an eviction policy other
/// than `noeviction`.
pub(super) async fn check(server: &Connection, settings: &Settings) -> Result<(), StoreError> {
    let info = read_info(server).await?;
    let address = server.address();
    let evicting_policy =
        info_field(&info, "maxmemory_policy").filter(|policy| *policy != REQUIRED_POLICY);

    let mut risks = Vec::new();
    if let Some(policy) = evicting_policy {
        risks.push(StoreRisk::Evicts(policy.to_owned()));
    }
    risks.extend(tolerated_risks(&info, settings, address));

    if let Some(count) = info_field(&info, "evicted_keys").and_then(|count| count.parse().ok()) {
        settings.evictions.lock().insert(address.to_string(), count);
    }
    settings.risks.set(&address.to_string(), risks);

    match evicting_policy {
        None => Ok(()),
        Some(policy) => Err(StoreError::Unfit(format!(
            "Redis at {address} has the maxmemory-policy `{policy}`, which deletes keys when \
             memory is full. Set it to `{REQUIRED_POLICY}`"
        ))),
    }
}

/// The server's reply to `INFO`. Empty if the server rejects that command.
async fn read_info(server: &Connection) -> Result<String, StoreError> {
    // Managed services that forbid CONFIG allow INFO.
    match server.send(&redis::cmd("INFO")).await {
        Ok(reply) => Ok(redis::from_redis_value(reply).unwrap_or_default()),
        Err(error) if error.is_io_error() || error.code() == Some("NOAUTH") => {
            Err(server.explain(&error))
        }
        Err(_) => Ok(String::new()),
    }
}

/// The risks in `info` that do not stop us from using the server. Logs each kind once per process.
fn tolerated_risks(info: &str, settings: &Settings, address: &Address) -> Vec<StoreRisk> {
    let mut risks = Vec::new();

    if info_field(info, "maxmemory_policy").is_none() && !settings.states_policy {
        static WARNED: Once = Once::new();
        warn_once(
            &WARNED,
            address,
            "cannot read the maxmemory-policy of Redis. Check that it is `noeviction`",
        );
        risks.push(StoreRisk::UnknownPolicy);
    }

    if info_field(info, "aof_enabled") == Some("0") {
        static WARNED: Once = Once::new();
        warn_once(
            &WARNED,
            address,
            "Redis has no append-only file, so its restart can lose keys. That stops payments \
             until an operator has looked. Run `CONFIG SET appendonly yes` before you change its \
             configuration file, or it starts empty",
        );
        let is_single = matches!(settings.topology, Topology::Server)
            && info_field(info, "connected_slaves") == Some("0");
        risks.push(if is_single { StoreRisk::MemoryOnly } else { StoreRisk::NoAppendOnlyFile });
    }

    // `INFO` shows `min_slaves_good_slaves` only if `min-replicas-to-write` and
    // `min-replicas-max-lag` are set. Without them, a master that is cut off from its replicas
    // keeps accepting writes.
    if matches!(settings.topology, Topology::Sentinel(_))
        && info_field(info, "min_slaves_good_slaves").is_none()
    {
        static WARNED: Once = Once::new();
        warn_once(
            &WARNED,
            address,
            "a master that is cut off goes on taking requests, which can then run twice. Set \
             `min-replicas-to-write 1` and `min-replicas-max-lag 2` on all Redis servers",
        );
        risks.push(StoreRisk::UnfencedMaster);
    }

    risks
}

fn warn_once(once: &Once, address: &Address, warning: &str) {
    once.call_once(|| tracing::warn!(%address, "{warning}"));
}

/// A value in the answer to `INFO`.
pub(super) fn info_field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}
