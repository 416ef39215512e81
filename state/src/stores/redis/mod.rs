//! A store in Redis (6.2 or later) or Valkey.
//!
//! A batch is one call of a script, `swap.lua`; in a cluster, one for each shard. Nothing is sent twice:
//! if an answer is missing, the write may have happened, but it cannot happen after its deadline, `void_after`.
//!
//! A failover may lose writes that Redis had acknowledged, since replicas lag behind.
//!
//! A cluster skips an [extra entry](Store::swap_and_add) that belongs to another shard than its write.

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
use redis::{Cmd, Value as Reply};

use self::masters::Masters;
use self::script::Call;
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
    renewal_risks: Arc<Risks>,
}

/// A page of statistics with more entries than this is read over the connections for large requests.
const SMALL_PAGE: usize = 32;

/// The write results and the successful dependent inserts of one group of shards, by their index in the batch.
struct GroupAnswers {
    results: Vec<(usize, Result<SwapResult, StoreError>)>,
    made_additions: Vec<usize>,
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
        let bulk = masters.another();
        masters.supervise();
        masters.watch_policy();
        bulk.supervise();
        let renewal_risks = Masters::keep_renewing([&masters, &bulk]);
        Ok(Self { masters, bulk, renewal_risks })
    }

    /// Runs the writes of one group of shards, which are sorted by their index in the batch. Sends only the extra
    /// entries (`additions`) that are in the same group as their write.
    async fn swap_in(
        &self,
        group: usize,
        collection: Collection,
        writes: Vec<(usize, Write)>,
        additions: &[Addition],
    ) -> GroupAnswers {
        let (mut sent, mut sent_places) = (Vec::new(), Vec::new());
        for (place, addition) in additions.iter().enumerate() {
            if self.masters.group(addition.name.shard()) == group
                && let Ok(at) = writes.binary_search_by_key(&addition.write, |(place, _)| *place)
            {
                sent.push((at, addition));
                sent_places.push(place);
            }
        }
        let call =
            Call::new(collection, writes.iter().map(|(_, write)| write)).with_additions(&sent);
        let masters =
            if writes.iter().any(|(_, it)| it.is_large()) { &self.bulk } else { &self.masters };
        let count = writes.len();
        let places = writes.into_iter().map(|(place, _)| place);
        let reply = masters.ask(group, |redis| async move { call.run(&redis).await }).await;
        let mut made_additions = Vec::new();
        let results = match reply.and_then(|reply| script::answers(reply, count)) {
            Ok(Answers { results, added }) => {
                for (place, is_made) in sent_places.into_iter().zip(added) {
                    made_additions.extend(is_made.then_some(place));
                }
                places.zip(results).collect()
            }
            Err(error) => places.map(|place| (place, Err(error.clone()))).collect(),
        };
        GroupAnswers { results, made_additions }
    }

    /// Sends a command that reads an array from one shard.
    async fn read(masters: &Masters, shard: usize, command: Cmd) -> Result<Vec<Reply>, StoreError> {
        let group = masters.group(shard);
        let answer = masters.ask(group, |redis| async move { redis.send(&command).await }).await?;
        answer.into_sequence().map_err(|_| script::unexpected())
    }

    /// The Redis keys of up to `limit` entries without an expiry, after the name `after`.
    async fn listed(
        &self,
        collection: Collection,
        after: Option<Name>,
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, StoreError> {
        let from = after.map(|name| [b"(", &keys::entry(collection, &name)[..]].concat());
        let range = |shard| {
            let mut command = redis::cmd("ZRANGEBYLEX");
            command.arg(keys::list(collection, shard)).arg(from.as_deref().unwrap_or(b"-"));
            Self::read(&self.masters, shard, command.arg("+").arg("LIMIT").arg(0).arg(limit).take())
        };
        let first = after.map_or(0, |name| name.shard());
        let mut found = range(first).await?;
        if found.len() < limit {
            // Fill the page from the later shards. Keys sort by shard, so the page stays sorted.
            let others = try_join_all((first + 1..Name::SHARDS).map(range)).await?;
            found.extend(others.into_iter().flatten());
            found.truncate(limit);
        }
        Ok(found.into_iter().filter_map(|key| redis::from_redis_value(key).ok()).collect())
    }

    /// Reads the entries at the sorted Redis `keys`.
    async fn entries(
        masters: &Masters,
        keys: &[Vec<u8>],
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        let shard = |key: &Vec<u8>| keys::name(key).map_or(0, |name| name.shard());
        let groups =
            keys.chunk_by(|one, next| masters.group(shard(one)) == masters.group(shard(next)));
        let values = groups
            .map(|keys| Self::read(masters, shard(&keys[0]), redis::cmd("MGET").arg(keys).take()));
        let values = try_join_all(values).await?.into_iter().flatten();
        // Skip entries that were deleted meanwhile. Damaged entries are reported when they are used.
        let entry =
            |(key, value): (&Vec<u8>, _)| Some((keys::name(key)?, script::value(value).ok()??));
        Ok(keys.iter().zip(values).filter_map(entry).collect())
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
        for (place, write) in writes.into_iter().enumerate() {
            groups.entry(self.masters.group(write.name.shard())).or_default().push((place, write));
        }
        let swaps = groups
            .into_iter()
            .map(|(group, writes)| self.swap_in(group, collection, writes, additions));
        let mut results = Vec::new();
        let mut added = vec![false; additions.len()];
        for group in join_all(swaps).await {
            results.extend(group.results);
            for place in group.made_additions {
                added[place] = true;
            }
        }
        results.sort_unstable_by_key(|(place, _)| *place);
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
            // A page of statistics can have megabytes, so read it over the connections for large requests.
            let is_bulk = collection == Collection::Statistics && keys.len() > SMALL_PAGE;
            page.extend(
                Self::entries(if is_bulk { &self.bulk } else { &self.masters }, &keys).await?,
            );
            // Return fewer than `limit` entries only if Redis has no more: callers take a short page for the last.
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
        let read = |shard| {
            let mut command = redis::cmd("HMGET");
            command.arg(keys::counts(shard)).arg(&Counter::ALL.map(Counter::name));
            Self::read(&self.masters, shard, command)
        };
        let mut counts = Counts::default();
        for shard in try_join_all((0..Name::SHARDS).map(read)).await? {
            for (counter, n) in Counter::ALL.into_iter().zip(shard) {
                counts.add(counter, redis::from_redis_value(n).unwrap_or(0));
            }
        }
        Ok(counts)
    }

    async fn space(&self) -> Result<Space, StoreError> {
        let info = redis::cmd("INFO");
        let ask = |part| self.query::<String>(part, &info);
        let infos = try_join_all(self.masters.groups().map(ask)).await?;
        // One cluster node can serve several shards, so count each node once.
        let nodes: BTreeMap<_, _> =
            infos.iter().map(|it| (policy::field(it, "run_id"), it)).collect();
        let mut space = Space::default();
        for info in nodes.into_values() {
            let number = |name| policy::field(info, name).and_then(|it| it.parse::<u64>().ok());
            let used = number("used_memory").ok_or_else(script::unexpected)?;
            // Redis does not count some buffers towards `maxmemory`:
            // https://redis.io/docs/latest/develop/reference/eviction/
            let counted = used.saturating_sub(number("mem_not_counted_for_evict").unwrap_or(0));
            let limit =
                |capacity: u64| SpaceLimit { free: capacity.saturating_sub(counted), capacity };
            space.used += used;
            space.limit = number("maxmemory")
                .filter(|it| *it > 0)
                .map(limit)
                .into_iter()
                .chain(space.limit)
                .min();
        }
        Ok(space)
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
