//! Migrates the first release's data in Redis. That release used other Redis keys, which stay as a
//! backup.

mod record;

use std::collections::BTreeMap;

use latchkey_core::data_loss::replaces;
use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::{SECOND_US, StoreTime};
use latchkey_core::wire::decode_record;
use redis::{FromRedisValue, cmd};

use crate::old_records::migration;
use crate::old_records::migration::Migration;
use crate::statistics::{Row, Statistic};
use crate::stores::redis::RedisStore;
use crate::transfer::{put, raise_counts};
use crate::{Collection, Entry, Name, Store as _, StoreError, Value};

/// How many keys, or entries of the audit log, are read at once.
const PAGE_SIZE: usize = 256;

/// A script that tells whether to migrate: a first-release server has written its `clock` key since
/// the last migration, or a migration was interrupted.
///
/// Such a server leaves a string in `clock`. A migration leaves a hash, with the field `migrating`
/// until it has ended.
const IS_NEEDED: &str = "
    for _, clock in ipairs(KEYS) do
        local found = redis.pcall('GET', clock)
        if type(found) == 'string' or found and redis.call('HMGET', clock, 'migrating')[1] \
            then return 1 end
    end
    return 0";

/// Locks out first-release servers by turning each `clock` key into a hash. Their scripts begin
/// with `SET clock … GET`, which then fails. So they change nothing from now on, and their gateways
/// return 503.
///
/// The hash's only field is the script's argument: `migrating`, or at the end `migrated`.
const LOCK_OUT: &str = "for _, clock in ipairs(KEYS) do redis.call('DEL', clock) \
                     redis.call('HINCRBY', clock, ARGV[1], 1) end";

const READ_HASHES: &str = "local all = {} for at, key in ipairs(KEYS) do \
                           all[at] = redis.call('HGETALL', key) end return all";

/// The `SCAN` pattern for old records, `lk:{SHARD}:r:IDENTITY`, and for old statistics of 60
/// seconds, whose keys begin with `lk:{SHARD}:60`.
const RECORDS_AND_MINUTES: &str = "lk:{*}:[r6][:0]*";

/// Whether a pass over the old data stores what it converts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    DryRun,
    Write,
}

/// The first release's Redis key with the name `what`, once for each shard.
fn in_each_shard(what: &str) -> Vec<String> {
    (0..Name::SHARDS).map(|shard| format!("lk:{{{shard}}}:{what}")).collect()
}

impl RedisStore {
    /// Whether Redis has data of the first release to migrate. Never in a cluster, which that
    /// release did not support.
    pub(crate) async fn has_first_format(&self) -> Result<bool, StoreError> {
        Ok(self.parts() == 1 && self.script(IS_NEEDED, &in_each_shard("clock"), "").await?)
    }

    /// Whether gateways have already used this Redis with the current storage format.
    pub(crate) async fn is_in_use(&self) -> Result<bool, StoreError> {
        Ok(!self.list(Collection::Namespaces, None, 1).await?.is_empty())
    }

    /// Locks out the old servers, and stores their data in the current format. The gateways'
    /// `secrets` encrypt the stored responses.
    pub(crate) async fn migrate(&self, secrets: &[String]) -> Result<(), StoreError> {
        tracing::info!("migrating the store from the first format");

        // Dry run before locking out the old servers, so that they keep serving if something cannot
        // be migrated.
        self.convert(secrets, Pass::DryRun).await?;

        self.script::<()>(LOCK_OUT, &in_each_shard("clock"), "migrating").await?;
        let keys = self.convert(secrets, Pass::Write).await?;
        let counts = self.old_counts().await?;
        raise_counts(self, counts).await?;
        self.script::<()>(LOCK_OUT, &in_each_shard("clock"), "migrated").await?;

        tracing::warn!(
            keys,
            "migrated the store. The old entries stay as a copy, which is not encrypted: see \
             docs/stores.md#the-first-format"
        );
        Ok(())
    }

    /// The first release's counters, summed over all shards.
    async fn old_counts(&self) -> Result<Counts, StoreError> {
        let shards: Vec<BTreeMap<String, u64>> =
            self.script(READ_HASHES, &in_each_shard("counts"), "").await?;

        let mut counts = Counts::default();
        for shard in shards {
            for counter in Counter::ALL {
                counts.add(counter, shard.get(counter.name()).copied().unwrap_or(0));
            }
        }
        Ok(counts)
    }

    /// Converts all old data. Returns the number of keys.
    async fn convert(&self, secrets: &[String], pass: Pass) -> Result<u64, StoreError> {
        let (now_s, _): (u64, u64) = self.query(0, &cmd("TIME")).await?;
        let mut migration = Migration::new(secrets, StoreTime(now_s * SECOND_US));

        self.convert_records_and_statistics(&mut migration, pass).await?;
        self.convert_audit_log(&mut migration, pass).await?;
        self.convert_tokens(pass).await?;
        self.save(vec![migration.stamp()], pass).await?;
        Ok(migration.keys)
    }

    async fn convert_records_and_statistics(
        &self,
        migration: &mut Migration<'_>,
        pass: Pass,
    ) -> Result<(), StoreError> {
        let mut cursor = 0_u64;
        loop {
            let mut scan = cmd("SCAN");
            scan.arg(cursor).arg("MATCH").arg(RECORDS_AND_MINUTES).arg("COUNT").arg(PAGE_SIZE);
            let (next, keys): (u64, Vec<Vec<u8>>) = self.query(0, &scan).await?;

            let entries = self.convert_hashes(keys, migration).await?;
            self.save(entries, pass).await?;

            if next == 0 {
                return Ok(());
            }
            cursor = next;
        }
    }

    async fn convert_audit_log(
        &self,
        migration: &mut Migration<'_>,
        pass: Pass,
    ) -> Result<(), StoreError> {
        for first in (0..).step_by(PAGE_SIZE) {
            let last = first + PAGE_SIZE - 1;
            let page: Vec<String> =
                self.query(0, cmd("LRANGE").arg("lk:audit").arg(first).arg(last)).await?;
            if page.is_empty() {
                break;
            }

            let entries =
                page.iter().map(|text| migration.audit(text)).collect::<Result<_, _>>()?;
            self.save(entries, pass).await?;
        }
        Ok(())
    }

    async fn convert_tokens(&self, pass: Pass) -> Result<(), StoreError> {
        let tokens: BTreeMap<String, String> =
            self.query(0, cmd("HGETALL").arg("lk:tokens")).await?;
        let entries =
            tokens.iter().map(|(id, text)| migration::token(id, text)).collect::<Result<_, _>>()?;

        // Do not revive operators' old access tokens in a store that is already used with the
        // current format.
        if pass == Pass::Write && self.is_in_use().await? {
            return Ok(());
        }
        self.save(entries, pass).await
    }

    /// Reads and converts the old records and per-minute statistics among the Redis `keys`.
    async fn convert_hashes(
        &self,
        keys: Vec<Vec<u8>>,
        migration: &mut Migration<'_>,
    ) -> Result<Vec<Entry>, StoreError> {
        let mut keys: Vec<_> = keys.into_iter().filter_map(as_old_key).collect();
        keys.sort_unstable();
        keys.dedup();
        let hashes: Vec<record::Fields> = self.script(READ_HASHES, &keys, "").await?;

        let mut entries = Vec::new();
        for (key, fields) in keys.iter().zip(hashes) {
            // Skip empty Redis hashes: their keys have expired since the scan.
            if fields.is_empty() {
                continue;
            }

            let entry = if let Some((_, identity)) = key.split_once(":r:") {
                migration.record(identity, record::read(&fields))?
            } else {
                let rows = fields.iter().filter_map(|(field, count)| parse_row(key, field, count));
                migration::statistics(rows.collect())
            };
            entries.extend(entry);
        }
        Ok(entries)
    }

    async fn save(&self, entries: Vec<Entry>, pass: Pass) -> Result<(), StoreError> {
        if pass == Pass::Write {
            put(self, entries, |migrated, present| replaces_present(migrated, present)).await?;
        }
        Ok(())
    }

    /// Runs a Lua script with one `argument`, which is empty for scripts that need none. Only a
    /// single server is migrated, so everything goes to shard 0.
    async fn script<T: FromRedisValue>(
        &self,
        script: &str,
        keys: &[String],
        argument: &str,
    ) -> Result<T, StoreError> {
        self.query(0, cmd("EVAL").arg(script).arg(keys.len()).arg(keys).arg(argument)).await
    }
}

/// `None` for a Redis key of the current format, which can have any bytes, and so match the scan's
/// pattern. In the old format, a key's third part is `r` for a record, or `60` for the statistics
/// of a minute.
fn as_old_key(bytes: Vec<u8>) -> Option<String> {
    let key = String::from_utf8(bytes).ok()?;
    let is_old = matches!(key.split(':').nth(2), Some("r" | "60"));
    is_old.then_some(key)
}

/// Whether a `migrated` entry overwrites the `present` value of its name. Only a record can.
fn replaces_present(migrated: &Entry, present: &Value) -> bool {
    let Ok(migrated) = decode_record(&migrated.value.bytes) else { return false };
    let Ok(present) = decode_record(&present.bytes) else { return false };
    replaces(&migrated, &present)
}

/// Parses one counter. Its field name has the statistic, the length of the rule's name, and then
/// rule and client: `STATISTIC 3 payacme` is of the rule `pay` and the client `acme`. The Redis
/// `key` ends with the minute's start.
fn parse_row(key: &str, field: &str, count: &[u8]) -> Option<Row> {
    let (statistic, rest) = field.split_once(' ')?;
    let (rule_length, rule_and_client) = rest.split_once(' ')?;
    let (rule, client) = rule_and_client.split_at_checked(rule_length.parse().ok()?)?;
    Some(Row {
        start_s: key.rsplit(':').next()?.parse().ok()?,
        rule: rule.to_owned(),
        client: client.to_owned(),
        what: Statistic::from_name(statistic)?,
        n: str::from_utf8(count).ok()?.parse().ok()?,
    })
}
