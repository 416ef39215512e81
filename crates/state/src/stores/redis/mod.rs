//! A store in Redis (6.2 or later) or Valkey.
//!
//! A batch is one call of a script, `swap.lua`; in a cluster, one for each shard. Nothing is sent
//! twice: if an answer is missing, the write may have happened, but it cannot happen after its
//! deadline, `void_after`.
//!
//! A *group* is the shards that one command can use together: a single shard in a cluster, and
//! otherwise all of them.
//!
//! A failover may lose writes that Redis had acknowledged, since replicas lag behind.
//!
//! A cluster skips an [extra entry](Store::swap_and_add) that belongs to another shard than its
//! write.

mod connection;
mod connections;
mod inventory;
mod keys;
mod locate;
mod masters;
mod policy;
mod scheme;
mod script;
mod sentinels;
mod settings;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::{join_all, try_join_all};
use latchkey_core::data_loss::Evictions;
use latchkey_core::record::counter::{Counter, Counts};
use redis::{Cmd, FromRedisValue, Value as Reply};

use self::masters::Masters;
use self::script::{Call, DependentAddition};
use self::settings::Settings;
use super::network::TimeLimit;
use super::risks::{Risks, StoreRisk};
use crate::{
    Addition, Answers, Collection, Name, Space, SpaceLimit, Store, StoreError, StoreUrl,
    SwapResult, Value, Write,
};

/// A store in Redis or Valkey.
pub struct RedisStore {
    masters: Masters,
    /// Separate connections for large writes and reads, to avoid head-of-line blocking.
    bulk: Masters,
    /// The problems that the regular reconnects have found.
    renewal_risks: Arc<Risks>,
}

/// A page of statistics with more entries than this is read over the connections for large
/// requests.
const SMALL_PAGE: usize = 32;

/// A write, and its index in the batch.
struct IndexedWrite {
    index: usize,
    write: Write,
}

/// What one group of shards has answered: the results of its writes, and the extra entries that it
/// has created, each by its index in the batch.
struct GroupAnswers {
    results: Vec<(usize, Result<SwapResult, StoreError>)>,
    added_indexes: Vec<usize>,
}

impl RedisStore {
    /// Connects to one server, or to the masters that Sentinels or a cluster name.
    ///
    /// # Errors
    /// [`StoreError::Unfit`] if you have to change the URL or the settings of Redis,
    /// or a [temporary](StoreError::is_temporary) error if it may help to try again.
    pub async fn connect(url: &StoreUrl) -> Result<Self, StoreError> {
        let settings = Arc::new(Settings::read(url)?);
        let masters = Masters::new(Arc::clone(&settings));
        if let Err(error) = masters.connect().await {
            return Err(scheme::explain(&settings, error).await);
        }

        let bulk = masters.with_own_connections();
        masters.watch_sentinels();
        masters.watch_policy();
        bulk.watch_sentinels();
        let renewal_risks = Masters::keep_renewing([&masters, &bulk]);
        Ok(Self { masters, bulk, renewal_risks })
    }

    /// Runs the writes of one group of shards, which are sorted by their index in the batch. Sends
    /// only the extra entries (`additions`) that are in the same group as their write.
    async fn swap_in(
        &self,
        group: usize,
        collection: Collection,
        writes: Vec<IndexedWrite>,
        additions: &[Addition],
    ) -> GroupAnswers {
        let mut sent_additions = Vec::new();
        let mut sent_indexes = Vec::new();
        for (index, addition) in additions.iter().enumerate() {
            if self.masters.group(addition.name.shard()) == group
                && let Ok(write_index) =
                    writes.binary_search_by_key(&addition.write, |indexed| indexed.index)
            {
                sent_additions.push(DependentAddition { write_index, addition });
                sent_indexes.push(index);
            }
        }

        let call = Call::new(collection, writes.iter().map(|indexed| &indexed.write))
            .with_additions(&sent_additions);
        let is_large = writes.iter().any(|indexed| indexed.write.is_large());
        let masters = if is_large { &self.bulk } else { &self.masters };
        let reply = masters.request(group, |redis| async move { call.run(&redis).await }).await;
        let answers = reply.and_then(|reply| script::parse_reply(reply, writes.len()));

        let write_indexes = writes.into_iter().map(|indexed| indexed.index);
        match answers {
            Ok(Answers { results, added }) => {
                let mut added_indexes = Vec::new();
                for (index, is_added) in sent_indexes.into_iter().zip(added) {
                    if is_added {
                        added_indexes.push(index);
                    }
                }
                GroupAnswers { results: write_indexes.zip(results).collect(), added_indexes }
            }
            Err(error) => GroupAnswers {
                results: write_indexes.map(|index| (index, Err(error.clone()))).collect(),
                added_indexes: Vec::new(),
            },
        }
    }

    /// Sends `command` to the master of the shard group `group`, and parses its reply.
    pub(crate) async fn query<T: FromRedisValue>(
        &self,
        group: usize,
        command: &Cmd,
    ) -> Result<T, StoreError> {
        let reply =
            self.masters.request(group, |redis| async move { redis.send(command).await }).await?;
        redis::from_redis_value(reply).map_err(|_| script::unexpected())
    }

    /// Sends a command that reads an array from one shard.
    async fn read(masters: &Masters, shard: usize, command: Cmd) -> Result<Vec<Reply>, StoreError> {
        let group = masters.group(shard);
        let reply =
            masters.request(group, |redis| async move { redis.send(&command).await }).await?;
        reply.into_sequence().map_err(|_| script::unexpected())
    }

    /// The Redis keys of up to `limit` entries without an expiry, after the name `after`.
    async fn listed(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, StoreError> {
        // For `ZRANGEBYLEX`, `(` excludes the key that follows it, and `-` is before all keys.
        let start = after.map(|name| [b"(", &keys::entry(collection, &name)[..]].concat());
        let start = start.as_deref().unwrap_or(b"-");

        let first_shard = after.map_or(0, |name| name.shard());
        let mut found = self.listed_in_shard(collection, first_shard, start, limit).await?;
        if found.len() < limit {
            // Fill the page from the later shards. Keys sort by shard, so the page stays sorted.
            let requests = (first_shard + 1..Name::SHARDS)
                .map(|shard| self.listed_in_shard(collection, shard, start, limit));
            let others = try_join_all(requests).await?;
            found.extend(others.into_iter().flatten());
            found.truncate(limit);
        }

        Ok(found.into_iter().filter_map(|key| redis::from_redis_value(key).ok()).collect())
    }

    /// Up to `limit` keys from the list of one shard. `start` is a bound of `ZRANGEBYLEX`.
    async fn listed_in_shard(
        &self,
        collection: Collection,
        shard: usize,
        start: &[u8],
        limit: usize,
    ) -> Result<Vec<Reply>, StoreError> {
        let mut command = redis::cmd("ZRANGEBYLEX");
        command.arg(keys::list(collection, shard)).arg(start).arg("+");
        command.arg("LIMIT").arg(0).arg(limit);
        Self::read(&self.masters, shard, command).await
    }

    /// Reads the entries at the sorted Redis `keys`.
    async fn entries(
        masters: &Masters,
        keys: &[Vec<u8>],
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        // One `MGET` for each group of shards.
        let mut requests = Vec::new();
        let groups = keys
            .chunk_by(|key, next| masters.group(shard_of(key)) == masters.group(shard_of(next)));
        for keys in groups {
            let command = redis::cmd("MGET").arg(keys).take();
            requests.push(Self::read(masters, shard_of(&keys[0]), command));
        }
        let replies = try_join_all(requests).await?.into_iter().flatten();

        let mut entries = Vec::new();
        for (key, reply) in keys.iter().zip(replies) {
            // Skip entries that were deleted meanwhile. Damaged entries are reported when they are
            // used.
            if let Some(name) = keys::name(key)
                && let Ok(Some(value)) = script::decode_value(reply)
            {
                entries.push((name, value));
            }
        }
        Ok(entries)
    }
}

impl fmt::Debug for RedisStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RedisStore")
    }
}

#[async_trait]
impl Store for RedisStore {
    async fn swap(
        &self,
        collection: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        self.swap_and_add(collection, writes, &[]).await.results
    }

    async fn swap_and_add(
        &self,
        collection: Collection,
        writes: Vec<Write>,
        additions: &[Addition],
    ) -> Answers {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (index, write) in writes.into_iter().enumerate() {
            let group = self.masters.group(write.name.shard());
            groups.entry(group).or_default().push(IndexedWrite { index, write });
        }
        let swaps = groups
            .into_iter()
            .map(|(group, writes)| self.swap_in(group, collection, writes, additions));

        let mut results = Vec::new();
        let mut added = vec![false; additions.len()];
        for group in join_all(swaps).await {
            results.extend(group.results);
            for index in group.added_indexes {
                added[index] = true;
            }
        }

        results.sort_unstable_by_key(|(index, _)| *index);
        Answers { results: results.into_iter().map(|(_, result)| result).collect(), added }
    }

    async fn list(
        &self,
        collection: Collection,
        mut after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        let mut page = Vec::new();
        loop {
            let wanted = limit - page.len();
            let keys = self.listed(collection, after, wanted).await?;
            // A page of statistics can have megabytes, so read it over the connections for large
            // requests.
            let is_bulk = collection == Collection::Statistics && keys.len() > SMALL_PAGE;
            let masters = if is_bulk { &self.bulk } else { &self.masters };
            page.extend(Self::entries(masters, &keys).await?);

            // Return fewer than `limit` entries only if Redis has no more: callers take a short
            // page for the last.
            if keys.len() < wanted || page.len() == limit {
                return Ok(page);
            }
            after = keys.last().and_then(|key| keys::name(key));
        }
    }

    async fn look_up(
        &self,
        collection: Collection,
        names: Vec<Name>,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        let keys: Vec<_> = names.iter().map(|name| keys::entry(collection, name)).collect();
        Self::entries(&self.masters, &keys).await
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        let requests = (0..Name::SHARDS).map(|shard| {
            let mut command = redis::cmd("HMGET");
            command.arg(keys::counts(shard)).arg(&Counter::ALL.map(Counter::name));
            Self::read(&self.masters, shard, command)
        });

        let mut counts = Counts::default();
        for shard_counts in try_join_all(requests).await? {
            for (counter, count) in Counter::ALL.into_iter().zip(shard_counts) {
                counts.add(counter, redis::from_redis_value(count).unwrap_or(0));
            }
        }
        Ok(counts)
    }

    async fn space(&self) -> Result<Space, StoreError> {
        let command = redis::cmd("INFO");
        let requests = self.masters.groups().map(|group| self.query::<String>(group, &command));
        let infos = try_join_all(requests).await?;
        // One cluster node can serve several shards, so count each node once.
        let nodes: BTreeMap<_, _> =
            infos.iter().map(|info| (policy::info_field(info, "run_id"), info)).collect();

        let mut total = Space::default();
        for info in nodes.into_values() {
            let node = space_of_node(info)?;
            total.used += node.used;
            // Keep the limit with the least free memory.
            total.limit = [total.limit, node.limit].into_iter().flatten().min();
        }
        Ok(total)
    }

    fn risks(&self) -> Vec<StoreRisk> {
        let mut risks = [self.masters.risks(), self.renewal_risks.list()].concat();
        risks.sort();
        risks
    }

    async fn evictions(&self) -> Evictions {
        self.masters.evictions().await
    }

    fn time_limit(&self) -> Option<&TimeLimit> {
        Some(self.masters.time_limit())
    }

    fn parts(&self) -> usize {
        self.masters.groups().count()
    }
}

fn shard_of(key: &[u8]) -> usize {
    keys::name(key).map_or(0, |name| name.shard())
}

/// The memory of one Redis server, from its reply to `INFO`.
fn space_of_node(info: &str) -> Result<Space, StoreError> {
    let number = |name| policy::info_field(info, name)?.parse::<u64>().ok();
    let used = number("used_memory").ok_or_else(script::unexpected)?;

    // Redis does not count some buffers towards `maxmemory`:
    // https://redis.io/docs/latest/develop/reference/eviction/
    let counted = used.saturating_sub(number("mem_not_counted_for_evict").unwrap_or(0));
    let limit = match number("maxmemory") {
        None | Some(0) => None,
        Some(capacity) => Some(SpaceLimit { free: capacity.saturating_sub(counted), capacity }),
    };
    Ok(Space { used, limit })
}
