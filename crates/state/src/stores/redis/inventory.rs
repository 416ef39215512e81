//! Scans all entries that Latchkey has in Redis, page by page, as for a backup.

use async_trait::async_trait;
use latchkey_core::time::{StoreTime, micros};
use redis::Value as Reply;

use super::{RedisStore, keys, script, shard_of};
use crate::stores::{KEPT_LONGER, STEP_BYTES};
use crate::{Collection, Cursor, Entry, Inventory, Kept, Page, Store as _, StoreError};

/// Returns each key's value, and when it expires in ms, or [`NEVER_EXPIRES`]. Redis 6.2 has no
/// `PEXPIRETIME`. Stops once the values have as many bytes as its argument says.
const READ: &str = "
    local time, found = redis.call('TIME'), {}
    local now = time[1] * 1000 + math.floor(time[2] / 1000)
    local room = tonumber(ARGV[1])
    for at, key in ipairs(KEYS) do
        local value, left = redis.call('GET', key), redis.call('PTTL', key)
        found[at] = {value, left < 0 and 0 or now + left}
        room = room - (value and #value or 0)
        if room <= 0 then break end
    end
    return found";

/// What [`READ`] returns as the expiry time of a key without one.
const NEVER_EXPIRES: u64 = 0;

#[async_trait]
impl Inventory for RedisStore {
    async fn scan(&self, from: Cursor, limit: usize) -> Result<Page, StoreError> {
        let mut cursor =
            if from.unread.is_empty() { self.find_keys(&from, limit).await? } else { from };

        let mut values: Vec<(Reply, u64)> = Vec::new();
        if let Some(key) = cursor.unread.first() {
            let mut read = redis::cmd("EVAL");
            read.arg(READ).arg(cursor.unread.len()).arg(&cursor.unread).arg(STEP_BYTES);
            values = self.query(self.masters.group(shard_of(key)), &read).await?;
        }
        let found: Vec<_> = cursor.unread.drain(..values.len()).collect();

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

        let has_more = cursor.part < self.parts() || !cursor.unread.is_empty();
        Ok((entries, has_more.then_some(cursor)))
    }
}

impl RedisStore {
    /// Scans about `limit` Redis keys, and returns the cursor after them, with Latchkey's keys as
    /// `unread`.
    async fn find_keys(&self, from: &Cursor, limit: usize) -> Result<Cursor, StoreError> {
        // Only a cluster has several parts, one for each shard.
        let shard = (self.parts() > 1).then_some(from.part);
        let mut scan = redis::cmd("SCAN");
        scan.arg(from.number).arg("MATCH").arg(keys::entries(shard)).arg("COUNT").arg(limit);
        let (number, mut unread): (u64, Vec<Vec<u8>>) = self.query(from.part, &scan).await?;
        unread.sort_unstable();
        unread.dedup();

        // Redis returns the cursor 0 with its last page.
        let part = if number == 0 { from.part + 1 } else { from.part };
        Ok(Cursor { part, number, unread, ..Cursor::default() })
    }
}

/// How long an entry is kept whose Redis key expires at `expires_ms`. `Listed` entries are kept
/// until they are deleted.
fn kept(expires_ms: u64) -> Kept {
    if expires_ms == NEVER_EXPIRES {
        return Kept::Listed;
    }
    // Redis keeps an entry for a margin beyond its expiry time, so take that margin off again.
    Kept::Until(StoreTime(expires_ms.saturating_mul(1_000).saturating_sub(micros(KEPT_LONGER))))
}
