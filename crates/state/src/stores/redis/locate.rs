//! Finds the address of a shard's master.

use redis::Value;

use super::connection::Connection;
use super::keys;
use super::settings::Address;
use crate::StoreError;

/// The master of `shard`, according to a cluster `node`. `None` if the node does not support
/// `CLUSTER SLOTS`.
pub(super) async fn in_cluster(
    node: &Connection,
    shard: usize,
) -> Result<Option<Address>, StoreError> {
    let reply = match node.send(redis::cmd("CLUSTER").arg("SLOTS")).await {
        Ok(reply) => reply,
        Err(error) if error.code() == Some("ERR") => return Ok(None),
        Err(error) => return Err(node.explain(&error)),
    };

    let slot = keys::slot(shard);
    for range in reply.as_sequence().unwrap_or_default() {
        // The remaining elements are the master's replicas.
        if let Some([Value::Int(from), Value::Int(to), master, ..]) = range.as_sequence()
            && (*from..=*to).contains(&slot)
            && let Some(address) = address(master, node.address())
        {
            return Ok(Some(address));
        }
    }
    Err(StoreError::Down(format!("no node of the Redis cluster serves the slot {slot}")))
}

/// Parses a host and a port. A missing host means the host of the `queried` node.
pub(super) fn address(reply: &Value, queried: &Address) -> Option<Address> {
    let [host, port, ..] = reply.as_sequence()? else { return None };
    let host: Option<String> = redis::from_redis_value_ref(host).ok()?;
    let port = redis::from_redis_value_ref(port).ok()?;
    // A cluster that is set to announce host names sends `?` for a node that has none (redis.conf).
    match (host.filter(|host| !host.is_empty() && host != "?"), queried) {
        (Some(host), _) => Some(Address::Tcp(host, port)),
        (None, Address::Tcp(host, _)) => Some(Address::Tcp(host.clone(), port)),
        (None, Address::Unix(_)) => None,
    }
}
