//! Checks the configuration of Redis: it must not evict keys, and should persist them.

use std::sync::Once;

use super::connection::Connection;
use super::settings::{NEEDED, Settings, Topology};
use crate::StoreError;
use crate::stores::risks::StoreRisk;

/// Records the Redis server's risks of data loss in `settings`. Rejects an eviction policy other than `noeviction`.
pub(super) async fn check(server: &Connection, settings: &Settings) -> Result<(), StoreError> {
    // Managed services that forbid CONFIG allow INFO.
    let answer = server.send(&redis::cmd("INFO")).await;
    if let Err(error) = &answer
        && (error.is_io_error() || matches!(error.code(), Some("NOAUTH")))
    {
        return Err(server.explain(error));
    }
    let info = answer.ok().and_then(|info| redis::from_redis_value::<String>(info).ok());
    let (info, address) = (info.unwrap_or_default(), server.address());
    let policy = field(&info, "maxmemory_policy");
    // `INFO` shows `min_slaves_good_slaves` only if `min-replicas-to-write` and `min-replicas-max-lag` are set.
    // Without them, a master that is cut off from its replicas keeps accepting writes.
    let is_unfenced = matches!(settings.topology, Topology::Sentinel(_))
        && field(&info, "min_slaves_good_slaves").is_none();
    let is_single = matches!(settings.topology, Topology::Server)
        && field(&info, "connected_slaves") == Some("0");
    let risks = [
        (
            policy.is_none() && !settings.states_policy,
            StoreRisk::UnknownPolicy,
            "cannot read the maxmemory-policy of Redis. Check that it is `noeviction`",
        ),
        (
            field(&info, "aof_enabled") == Some("0"),
            if is_single { StoreRisk::MemoryOnly } else { StoreRisk::NoAppendOnlyFile },
            "Redis has no append-only file, so requests can run again after it crashes. Run `CONFIG SET \
             appendonly yes` before you change its configuration file, or it starts empty",
        ),
        (
            is_unfenced,
            StoreRisk::UnfencedMaster,
            "a master that is cut off goes on taking requests, which can then run twice. Set \
             `min-replicas-to-write 1` and `min-replicas-max-lag 2` on all Redis servers",
        ),
    ];
    static WARNED: [Once; 3] = [const { Once::new() }; 3];
    let evicting = policy.filter(|policy| *policy != NEEDED);
    let mut found = Vec::from_iter(evicting.map(|policy| StoreRisk::Evicts(policy.to_owned())));
    for ((is_there, risk, warning), once) in risks.into_iter().zip(&WARNED) {
        if is_there {
            once.call_once(|| tracing::warn!(%address, "{warning}"));
            found.push(risk);
        }
    }
    if let Some(count) = field(&info, "evicted_keys").and_then(|count| count.parse().ok()) {
        settings.evictions.lock().insert(address.to_string(), count);
    }
    settings.risks.set(&address.to_string(), found);
    match evicting {
        None => Ok(()),
        Some(policy) => Err(StoreError::Unfit(format!(
            "Redis at {address} has the maxmemory-policy `{policy}`, which deletes keys when memory \
             is full. Set it to `{NEEDED}`"
        ))),
    }
}

/// A value in the answer to `INFO`.
pub(super) fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}
