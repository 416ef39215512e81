//! A call of the Lua script that carries out writes in Redis.

use std::sync::LazyLock;

use latchkey_core::record::counter::Counter;
use latchkey_core::time::{SECOND_US, StoreTime};
use redis::{Cmd, ErrorKind, RedisResult, Script, ServerErrorKind, Value as Reply};

use super::connection::Connection;
use super::keys;
use crate::stores::KEPT_LONGER_US;
use crate::{
    Addition, Answers, Change, Collection, Kept, Name, StoreError, SwapResult, Swapped, Value,
    Version, Write,
};

const CODE: &str = include_str!("swap.lua");

static SCRIPT: LazyLock<Script> = LazyLock::new(|| Script::new(CODE));

/// The keys and arguments for one call of the Lua script. `swap.lua` describes them.
pub(super) struct Call {
    keys: Vec<Vec<u8>>,
    args: Vec<Vec<u8>>,
}

impl Call {
    pub(super) fn new<'a>(
        collection: Collection,
        writes: impl ExactSizeIterator<Item = &'a Write> + Clone,
    ) -> Self {
        let mut call = Self { keys: Vec::new(), args: vec![writes.len().to_string().into_bytes()] };
        for write in writes.clone() {
            call.keys.push(keys::list(collection, write.name.shard()).into_bytes());
            call.keys.push(keys::entry(collection, &write.name));
            call.args.push(write.void_after.0.to_string().into_bytes());
            let version = write.expected.map(|version| version.0.to_be_bytes().to_vec());
            call.args.push(version.unwrap_or_default());
            let (new, kept) = change(&write.change);
            call.args.extend([new, kept]);
        }
        for (at, write) in (1..).zip(writes) {
            for counter in Counter::ALL {
                let n = write.counts.get(counter);
                if n > 0 {
                    call.keys.push(keys::counts(write.name.shard()).into_bytes());
                    let args = [at.to_string(), counter.name().to_owned(), n.to_string()];
                    call.args.extend(args.map(String::into_bytes));
                }
            }
        }
        call
    }

    /// Adds dependent inserts to the Lua script call. Each comes with the index of a write in this call, and runs
    /// only if that write succeeds.
    pub(super) fn with_additions(mut self, additions: &[(usize, &Addition)]) -> Self {
        if additions.is_empty() {
            return self;
        }
        for (at, addition) in additions {
            self.keys.push(keys::entry(addition.collection, &addition.name));
            self.args.push((at + 1).to_string().into_bytes());
            self.args.push(entry(&addition.value));
            self.args.push(dropped_at_ms(addition.end).into_bytes());
        }
        self.args.push(additions.len().to_string().into_bytes());
        self
    }

    /// A script call that probes one entry in each of `shards`, and changes nothing.
    pub(super) fn checks(shards: impl Iterator<Item = usize>) -> Self {
        let first = |shard| Name([(shard as u8) << 4; 32]);
        let checks: Vec<_> = shards.map(|shard| Write::check(first(shard), None)).collect();
        Self::new(Collection::Records, checks.iter())
    }

    /// Runs the Lua script in Redis, at most once.
    pub(super) async fn run(&self, redis: &Connection) -> RedisResult<Reply> {
        let answer = redis.send(&self.command("EVALSHA", SCRIPT.get_hash())).await;
        let unknown = ErrorKind::Server(ServerErrorKind::NoScript);
        match answer {
            // Redis loses scripts when it restarts. Nothing ran, so it is safe to send again.
            Err(error) if error.kind() == unknown => redis.send(&self.command("EVAL", CODE)).await,
            answer => answer,
        }
    }

    fn command(&self, name: &str, script: &str) -> Cmd {
        let all = || self.keys.iter().chain(&self.args);
        let bytes = name.len() + script.len() + 20 + all().map(Vec::len).sum::<usize>();
        let mut command = Cmd::with_capacity(3 + all().count(), bytes);
        command.arg(name).arg(script).arg(self.keys.len()).arg(&self.keys).arg(&self.args);
        command
    }
}

/// Encodes `change` as two script arguments: the new entry, and how long it is kept.
fn change(change: &Change) -> (Vec<u8>, Vec<u8>) {
    let (new, kept) = match change {
        Change::Nothing | Change::Read => (Vec::new(), "unchanged".to_owned()),
        Change::Delete => (Vec::new(), "deleted".to_owned()),
        Change::Put(value, kept) => {
            let kept = match kept {
                Kept::Listed => "listed".to_owned(),
                Kept::Until(end) => dropped_at_ms(*end),
            };
            (entry(value), kept)
        }
    };
    (new, kept.into_bytes())
}

/// Encodes `value` for Redis: its version, then its content. [`value()`] decodes it.
fn entry(value: &Value) -> Vec<u8> {
    [&value.version.0.to_be_bytes()[..], &value.bytes[..]].concat()
}

fn dropped_at_ms(end: StoreTime) -> String {
    end.plus(KEPT_LONGER_US).0.div_ceil(1000).to_string()
}

/// Parses the Lua script's reply to a call with this number of `writes`.
pub(super) fn answers(reply: Reply, writes: usize) -> Result<Answers, StoreError> {
    let Reply::Array(parts) = reply else { return Err(unexpected()) };
    let mut parts = parts.into_iter();
    let mut number = || {
        let number = parts.next().and_then(|it| redis::from_redis_value::<u64>(it).ok());
        number.ok_or_else(unexpected)
    };
    let now = StoreTime(number()? * SECOND_US + number()?);
    let answer = |result: Reply| swapped(result).map(|result| SwapResult { now, result });
    let results = parts.by_ref().take(writes).map(answer).collect();
    let added = parts.map(|made| made == Reply::Int(1)).collect();
    Ok(Answers { results, added })
}

pub(super) fn unexpected() -> StoreError {
    StoreError::Down("unexpected answer from Redis".to_owned())
}

fn swapped(result: Reply) -> Result<Swapped, StoreError> {
    if let Reply::Int(done) = result {
        return Ok(if done == 1 { Swapped::Done } else { Swapped::Void });
    }
    if let Reply::ServerError(error) = &result
        && !error.to_string().contains("WRONGTYPE")
    {
        return Err(StoreError::Down(format!("Redis: {error}")));
    }
    Ok(Swapped::Changed(value(result)?))
}

/// Decodes an entry from Redis: its version, then its content.
pub(super) fn value(entry: Reply) -> Result<Option<Value>, StoreError> {
    if entry == Reply::Nil {
        return Ok(None);
    }
    if let Reply::BulkString(entry) = entry
        && let Some((version, bytes)) = entry.split_first_chunk()
    {
        let version = Version(u64::from_be_bytes(*version));
        return Ok(Some(Value { version, bytes: bytes.to_vec() }));
    }
    Err(StoreError::Unreadable("Latchkey did not write it".to_owned()))
}
