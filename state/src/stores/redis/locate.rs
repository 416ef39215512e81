//! Asks where a master is.

use redis::Value;

use super::connection::Connection;
use super::keys;
use super::settings::Address;
use crate::StoreError;

/// The master of `shard`, as a node of the cluster knows it.
pub(super) async fn in_cluster(node: &Connection, shard: usize) -> Result<Address, StoreError> {
    let answer = node.send(redis::cmd("CLUSTER").arg("SLOTS")).await.map_err(|error| {
        if error.code() != Some("ERR") {
            return node.explain(&error);
        }
        let address = node.address();
        StoreError::Unfit(format!(
            "Redis at {address} is not part of a cluster. Use redis:// in its URL"
        ))
    })?;
    let slot = keys::slot(shard);
    let master = |range: &Value| match range.as_sequence()? {
        // Its replicas follow.
        [Value::Int(from), Value::Int(to), master, ..] if (*from..=*to).contains(&slot) => {
            address(master, node.address())
        }
        _ => None,
    };
    answer.as_sequence().and_then(|ranges| ranges.iter().find_map(master)).ok_or_else(|| {
        StoreError::Down(format!("no node of the Redis cluster serves the slot {slot}"))
    })
}

/// A host and its port. Without a host, it is that of the `queried` node.
pub(super) fn address(answer: &Value, queried: &Address) -> Option<Address> {
    let [host, port, ..] = answer.as_sequence()? else { return None };
    let host: Option<String> = redis::from_redis_value_ref(host).ok()?;
    let port = redis::from_redis_value_ref(port).ok()?;
    // `?` is a node without a host name, in a cluster that prefers them (redis.conf).
    match (host.filter(|host| !host.is_empty() && host != "?"), queried) {
        (Some(host), _) => Some(Address::Tcp(host, port)),
        (None, Address::Tcp(host, _)) => Some(Address::Tcp(host.clone(), port)),
        (None, Address::Unix(_)) => None,
    }
}
