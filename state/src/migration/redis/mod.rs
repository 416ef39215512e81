//! Migrates the first release's data in Redis. That release used other Redis keys, which stay as a backup.

mod record;

use std::collections::BTreeMap;

use latchkey_core::data_loss::replaces;
use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::{SECOND_US, StoreTime};
use latchkey_core::wire::decode_record;
use redis::{FromRedisValue, cmd};

use crate::migration::Migration;
use crate::statistics::{Row, Statistic};
use crate::stores::redis::RedisStore;
use crate::transfer::{put, raise_counts};
use crate::{Collection, Entry, Name, Store as _, StoreError, Value, migration};

/// How many keys, or entries of the audit log, are read at once.
const PAGE: usize = 256;

/// A script that tells whether to migrate: a first-release server has written its `clock` key since the last migration,
/// or a migration was interrupted.
const IS_NEEDED: &str = "
    for _, clock in ipairs(KEYS) do
        local found = redis.pcall('GET', clock)
        if type(found) == 'string' or found and redis.call('HMGET', clock, 'migrating')[1] then return 1 end
    end
    return 0";

/// Locks out first-release servers by turning each `clock` key into a hash. Their scripts begin with `SET clock … GET`,
/// which then fails. So they change nothing from now on, and their gateways return 503.
const FENCE: &str = "for _, clock in ipairs(KEYS) do redis.call('DEL', clock) redis.call('HINCRBY', clock, ARGV[1], 1) end";

const HASHES: &str = "local all = {} for at, key in ipairs(KEYS) do all[at] = redis.call('HGETALL', key) end return all";

fn in_each_shard(what: &str) -> Vec<String> {
    (0..Name::SHARDS).map(|shard| format!("lk:{{{shard}}}:{what}")).collect()
}

impl RedisStore {
    /// Whether Redis has data of the first release to migrate. Never in a cluster, which that release did not support.
    pub(crate) async fn has_first_format(&self) -> Result<bool, StoreError> {
        Ok(self.parts() == 1 && self.script(IS_NEEDED, &in_each_shard("clock"), "").await?)
    }

    /// Whether gateways have already used this Redis with the current storage format.
    pub(crate) async fn is_in_use(&self) -> Result<bool, StoreError> {
        Ok(!self.list(Collection::Namespaces, None, 1).await?.is_empty())
    }

    pub(crate) async fn migrate(&self, secrets: &[String]) -> Result<(), StoreError> {
        tracing::info!("migrating the store from the first format");
        // Dry run before locking out the old servers, so that they keep serving if something cannot be migrated.
        self.convert(secrets, false).await?;
        self.script::<()>(FENCE, &in_each_shard("clock"), "migrating").await?;
        let keys = self.convert(secrets, true).await?;
        let mut counts = Counts::default();
        for shard in
            self.script::<Vec<BTreeMap<String, u64>>>(HASHES, &in_each_shard("counts"), "").await?
        {
            for counter in Counter::ALL {
                counts.add(counter, shard.get(counter.name()).copied().unwrap_or(0));
            }
        }
        raise_counts(self, counts).await?;
        self.script::<()>(FENCE, &in_each_shard("clock"), "migrated").await?;
        tracing::warn!(
            keys,
            "migrated the store. The old entries stay as a copy, which is not encrypted: see docs/upgrading.md"
        );
        Ok(())
    }

    /// Converts all old data, and stores the result if `writes` is set. Returns the number of keys.
    async fn convert(&self, secrets: &[String], writes: bool) -> Result<u64, StoreError> {
        let (now_s, _): (u64, u64) = self.query(0, &cmd("TIME")).await?;
        let (mut migration, mut cursor) =
            (Migration::new(secrets, StoreTime(now_s * SECOND_US)), Some(0));
        while let Some(from) = cursor {
            let scan = cmd("SCAN")
                .arg(from)
                .arg("MATCH")
                .arg("lk:{*}:[r6][:0]*")
                .arg("COUNT")
                .arg(PAGE)
                .take();
            let (next, keys): (u64, Vec<Vec<u8>>) = self.query(0, &scan).await?;
            cursor = Some(next).filter(|it| *it > 0);
            let entries = self.hashes(keys, &mut migration).await?;
            self.keep(entries, writes).await?;
        }
        for from in (0..).step_by(PAGE) {
            let page: Vec<String> =
                self.query(0, cmd("LRANGE").arg("lk:audit").arg(from).arg(from + PAGE - 1)).await?;
            if page.is_empty() {
                break;
            }
            let entries = page.iter().map(|it| migration.audit(it)).collect::<Result<_, _>>()?;
            self.keep(entries, writes).await?;
        }
        let tokens: BTreeMap<String, String> =
            self.query(0, cmd("HGETALL").arg("lk:tokens")).await?;
        let tokens = tokens
            .into_iter()
            .map(|(id, text)| migration::token(&id, text))
            .collect::<Result<_, _>>()?;
        // Do not revive operators' old access tokens in a store that is already used with the current format.
        self.keep(tokens, writes && !self.is_in_use().await?).await?;
        self.keep(vec![migration.stamp()], writes).await?;
        Ok(migration.keys)
    }

    /// Reads and converts the old records and per-minute statistics among the Redis `keys`.
    async fn hashes(
        &self,
        keys: Vec<Vec<u8>>,
        migration: &mut Migration<'_>,
    ) -> Result<Vec<Entry>, StoreError> {
        // Skip Redis keys of the current format. They can have any bytes, and so match the scan's pattern.
        let is_old = |key: &String| matches!(key.split(':').nth(2), Some("r" | "60"));
        let mut keys: Vec<_> =
            keys.into_iter().flat_map(String::from_utf8).filter(is_old).collect();
        keys.sort_unstable();
        keys.dedup();
        let hashes: Vec<record::Fields> = self.script(HASHES, &keys, "").await?;
        let mut entries = Vec::new();
        // Skip empty Redis hashes: their keys have expired since the scan.
        for (key, fields) in keys.iter().zip(hashes).filter(|(_, it)| !it.is_empty()) {
            entries.extend(match key.split_once(":r:") {
                Some((_, identity)) => migration.record(identity, record::read(&fields))?,
                None => {
                    migration::statistics(fields.iter().filter_map(|it| sum(key, it)).collect())
                }
            });
        }
        Ok(entries)
    }

    async fn keep(&self, entries: Vec<Entry>, writes: bool) -> Result<(), StoreError> {
        let is_later = |old: &mut Entry, present: &Value| matches!((decode_record(&old.value.bytes), decode_record(&present.bytes)), (Ok(old), Ok(present)) if replaces(&old, &present));
        if writes { put(self, entries, is_later).await.map(drop) } else { Ok(()) }
    }

    async fn script<T: FromRedisValue>(
        &self,
        script: &str,
        keys: &[String],
        argument: &str,
    ) -> Result<T, StoreError> {
        self.query(0, cmd("EVAL").arg(script).arg(keys.len()).arg(keys).arg(argument)).await
    }
}

/// Parses one counter. Its field name has the statistic, the length of the rule's name, and then rule and client.
fn sum(key: &str, (field, n): (&String, &Vec<u8>)) -> Option<Row> {
    let [what, length, names] = field.splitn(3, ' ').collect::<Vec<_>>()[..] else { return None };
    let (rule, client) = names.split_at_checked(length.parse().ok()?)?;
    Some(Row {
        start_s: key.rsplit(':').next()?.parse().ok()?,
        rule: rule.to_owned(),
        client: client.to_owned(),
        what: Statistic::from_name(what)?,
        n: str::from_utf8(n).ok()?.parse().ok()?,
    })
}
