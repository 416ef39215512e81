//! Scans all entries that Latchkey has in Redis, page by page, as for a backup.

use async_trait::async_trait;
use latchkey_core::time::StoreTime;
use redis::Value as Reply;

use super::{RedisStore, keys, script};
use crate::stores::KEPT_LONGER_US;
use crate::{Collection, Cursor, Entry, Inventory, Kept, Page, Store as _, StoreError};

/// Returns each key's value, and when it expires in ms, or [`NEVER_EXPIRES`]. Redis 6.2 has no
/// `PEXPIRETIME`.
const READ: &str = "
    local time, found = redis.call('TIME'), {}
    local now = time[1] * 1000 + math.floor(time[2] / 1000)
    for at, key in ipairs(KEYS) do
        local left = redis.call('PTTL', key)
        found[at] = {redis.call('GET', key), left < 0 and 0 or now + left}
    end
    return found";

/// What [`READ`] returns as the expiry time of a key without one.
const NEVER_EXPIRES: u64 = 0;

#[async_trait]
impl Inventory for RedisStore {
    async fn scan(&self, from: Cursor, limit: usize) -> Result<Page, StoreError> {
        // Only a cluster has several parts, one for each shard.
        let shard = (self.parts() > 1).then_some(from.part);
        let mut scan = redis::cmd("SCAN");
        scan.arg(from.number).arg("MATCH").arg(keys::entries(shard)).arg("COUNT").arg(limit);
        let (redis_cursor, mut found): (u64, Vec<Vec<u8>>) = self.query(from.part, &scan).await?;
        found.sort_unstable();
        found.dedup();

        let read = redis::cmd("EVAL").arg(READ).arg(found.len()).arg(&found).take();
        let values: Vec<(Reply, u64)> = self.query(from.part, &read).await?;

        let mut entries = Vec::new();
        for (key, (value, expires_ms)) in found.iter().zip(values) {
            // Skip a key that was deleted or has expired since the scan.
            let Some(value) = script::decode_value(value)? else { continue };
            // Skip a Redis key that does not end in an entry's name.
            let Some(name) = keys::name(key) else { continue };
            let collection_name = keys::collection_name(key);
            let collection = Collection::find(|collection| {
                collection_name == Some(collection.name().as_bytes())
                    && keys::entry(*collection, &name) == *key
            })?;
            entries.push(Entry { collection, name, value, kept: kept(expires_ms) });
        }

        // Redis returns the cursor 0 with its last page.
        let part = if redis_cursor == 0 { from.part + 1 } else { from.part };
        let next = Cursor { part, number: redis_cursor, ..Cursor::default() };
        Ok((entries, (part < self.parts()).then_some(next)))
    }
}

/// How long an entry is kept whose Redis key expires at `expires_ms`. `Listed` entries are kept
/// until they are deleted.
fn kept(expires_ms: u64) -> Kept {
    if expires_ms == NEVER_EXPIRES {
        return Kept::Listed;
    }
    // Redis keeps an entry for a margin beyond its expiry time, so take that margin off again.
    Kept::Until(StoreTime(expires_ms.saturating_mul(1_000).saturating_sub(KEPT_LONGER_US)))
}
