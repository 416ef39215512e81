//! Scans all entries that Latchkey has in Redis.

use async_trait::async_trait;
use latchkey_core::time::StoreTime;
use redis::{Cmd, FromRedisValue, Value as Reply};

use super::{RedisStore, keys, script};
use crate::stores::KEPT_LONGER_US;
use crate::{Collection, Cursor, Entry, Inventory, Kept, Page, Store as _, StoreError};

/// Each key's value, and when it expires in ms, or 0. Redis 6.2 has no `PEXPIRETIME`.
const READ: &str = "
    local time, found = redis.call('TIME'), {}
    local now = time[1] * 1000 + math.floor(time[2] / 1000)
    for at, key in ipairs(KEYS) do
        local left = redis.call('PTTL', key)
        found[at] = {redis.call('GET', key), left < 0 and 0 or now + left}
    end
    return found";

impl RedisStore {
    pub(crate) async fn query<T: FromRedisValue>(
        &self,
        part: usize,
        command: &Cmd,
    ) -> Result<T, StoreError> {
        let answer =
            self.masters.ask(part, |redis| async move { redis.send(command).await }).await?;
        redis::from_redis_value(answer).map_err(|_| script::unexpected())
    }
}

#[async_trait]
impl Inventory for RedisStore {
    async fn scan(&self, from: Cursor, limit: usize) -> Result<Page, StoreError> {
        let pattern = keys::entries(Some(from.part).filter(|_| self.parts() > 1));
        let mut scan = redis::cmd("SCAN");
        scan.arg(from.number).arg("MATCH").arg(pattern).arg("COUNT").arg(limit);
        let (number, mut found): (u64, Vec<Vec<u8>>) = self.query(from.part, &scan).await?;
        found.sort_unstable();
        found.dedup();
        let read = redis::cmd("EVAL").arg(READ).arg(found.len()).arg(&found).take();
        let values: Vec<(Reply, u64)> = self.query(from.part, &read).await?;
        let mut entries = Vec::new();
        for (key, (value, expires_ms)) in found.iter().zip(values) {
            let Some((name, value)) = keys::name(key).zip(script::value(value)?) else { continue };
            let collection = Collection::find(|it| keys::entry(*it, &name) == *key)?;
            let kept = match expires_ms {
                0 => Kept::Listed,
                ms => {
                    Kept::Until(StoreTime(ms.saturating_mul(1_000).saturating_sub(KEPT_LONGER_US)))
                }
            };
            entries.push(Entry { collection, name, value, kept });
        }
        let part = from.part + usize::from(number == 0);
        Ok((entries, (part < self.parts()).then(|| Cursor { part, number, ..Cursor::default() })))
    }
}
