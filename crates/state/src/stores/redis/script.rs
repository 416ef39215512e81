//! Encodes a call of the Lua script that carries out writes in Redis, and decodes its reply.
//!
//! The script applies each write only if its entry has the expected version, and its deadline
//! (`void_after`) has not passed. An *addition* is a further entry, which the script creates only
//! if a given write succeeds. Lua counts from 1, and so do the positions in the arguments.

use std::sync::LazyLock;

use latchkey_core::record::counter::Counter;
use latchkey_core::time::{SECOND_US, StoreTime};
use redis::{Cmd, ErrorKind, RedisResult, Script, ServerErrorKind, Value as Reply};

use super::connection::Connection;
use super::keys;
use crate::stores::KEPT_LONGER;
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

/// An insert that runs only if a write of the same call succeeds.
pub(super) struct DependentAddition<'a> {
    /// The index of that write in the call, which may have only some of the batch's writes.
    pub(super) write_index: usize,
    pub(super) addition: &'a Addition,
}

impl Call {
    pub(super) fn new<'a>(
        collection: Collection,
        writes: impl ExactSizeIterator<Item = &'a Write> + Clone,
    ) -> Self {
        let mut call = Self { keys: Vec::new(), args: vec![writes.len().to_string().into_bytes()] };
        for write in writes.clone() {
            call.push_write(collection, write);
        }
        for (position, write) in (1..).zip(writes) {
            call.push_counts(position, write);
        }
        call
    }

    fn push_write(&mut self, collection: Collection, write: &Write) {
        self.keys.push(keys::list(collection, write.name.shard()).into_bytes());
        self.keys.push(keys::entry(collection, &write.name));

        let expected = write.expected.map(|version| version.0.to_be_bytes().to_vec());
        self.args.push(write.void_after.0.to_string().into_bytes());
        // An empty version tells the script that the entry must not exist.
        self.args.push(expected.unwrap_or_default());
        self.args.extend(encode_change(&write.change));
    }

    /// Adds the counter increments of `write`, whose `position` in the call counts from 1.
    fn push_counts(&mut self, position: usize, write: &Write) {
        for counter in Counter::ALL {
            let amount = write.counts.get(counter);
            if amount > 0 {
                self.keys.push(keys::counts(write.name.shard()).into_bytes());
                let args = [position.to_string(), counter.name().to_owned(), amount.to_string()];
                self.args.extend(args.map(String::into_bytes));
            }
        }
    }

    /// Adds dependent inserts to the Lua script call.
    pub(super) fn with_additions(mut self, additions: &[DependentAddition<'_>]) -> Self {
        if additions.is_empty() {
            return self;
        }

        for DependentAddition { write_index, addition } in additions {
            self.keys.push(keys::entry(addition.collection, &addition.name));
            self.args.push((write_index + 1).to_string().into_bytes());
            self.args.push(encode_value(&addition.value));
            self.args.push(dropped_at_ms(addition.end).into_bytes());
        }
        self.args.push(additions.len().to_string().into_bytes());
        self
    }

    /// A script call that probes one entry in each of `shards`, and changes nothing.
    pub(super) fn checks(shards: impl Iterator<Item = usize>) -> Self {
        // Any name in the shard will do. Its first four bits choose the shard.
        let name_in = |shard| Name([(shard as u8) << 4; 32]);
        let checks: Vec<_> = shards.map(|shard| Write::check(name_in(shard), None)).collect();
        Self::new(Collection::Records, checks.iter())
    }

    /// Runs the Lua script in Redis, at most once.
    pub(super) async fn run(&self, redis: &Connection) -> RedisResult<Reply> {
        let reply = redis.send(&self.command("EVALSHA", SCRIPT.get_hash())).await;
        let no_script = ErrorKind::Server(ServerErrorKind::NoScript);
        match reply {
            // Redis loses scripts when it restarts. Nothing ran, so it is safe to send again.
            Err(error) if error.kind() == no_script => {
                redis.send(&self.command("EVAL", CODE)).await
            }
            reply => reply,
        }
    }

    fn command(&self, name: &str, script: &str) -> Cmd {
        let all = || self.keys.iter().chain(&self.args);
        // Only a hint for the capacity. The number of keys takes at most 20 digits.
        let bytes = name.len() + script.len() + 20 + all().map(Vec::len).sum::<usize>();
        // Three arguments come first: `name`, `script`, and the number of keys.
        let mut command = Cmd::with_capacity(3 + all().count(), bytes);
        command.arg(name).arg(script).arg(self.keys.len()).arg(&self.keys).arg(&self.args);
        command
    }
}

/// Encodes `change` as two script arguments: the new entry, and how long it is kept.
fn encode_change(change: &Change) -> [Vec<u8>; 2] {
    let (new, kept) = match change {
        Change::Nothing | Change::Read => (Vec::new(), "unchanged".to_owned()),
        Change::Delete => (Vec::new(), "deleted".to_owned()),
        Change::Put(value, kept) => {
            let kept = match kept {
                Kept::Listed => "listed".to_owned(),
                Kept::Until(end) => dropped_at_ms(*end),
            };
            (encode_value(value), kept)
        }
    };
    [new, kept.into_bytes()]
}

/// Encodes `value` for Redis: its version, then its content. [`decode_value`] decodes it.
fn encode_value(value: &Value) -> Vec<u8> {
    [&value.version.0.to_be_bytes()[..], &value.bytes[..]].concat()
}

/// When Redis may drop an entry that expires at `end`, in ms.
fn dropped_at_ms(end: StoreTime) -> String {
    end.plus(KEPT_LONGER).0.div_ceil(1000).to_string()
}

/// Parses the Lua script's reply to a call with `write_count` writes: the time in s and µs, then a
/// result for each write, and then 1 or 0 for whether each addition was made.
pub(super) fn parse_reply(reply: Reply, write_count: usize) -> Result<Answers, StoreError> {
    let Reply::Array(parts) = reply else { return Err(unexpected()) };
    let mut parts = parts.into_iter();

    let seconds = parse_number(parts.next())?;
    let micros = parse_number(parts.next())?;
    let now = StoreTime(seconds * SECOND_US + micros);

    let results = parts
        .by_ref()
        .take(write_count)
        .map(|part| parse_swapped(part).map(|result| SwapResult { now, result }))
        .collect();
    let added = parts.map(|part| part == Reply::Int(1)).collect();
    Ok(Answers { results, added })
}

fn parse_number(part: Option<Reply>) -> Result<u64, StoreError> {
    let part = part.ok_or_else(unexpected)?;
    redis::from_redis_value(part).map_err(|_| unexpected())
}

pub(super) fn unexpected() -> StoreError {
    StoreError::Down("unexpected answer from Redis".to_owned())
}

/// Parses one write's result: 1 if it is done, 0 if it has missed its deadline, and otherwise the
/// present entry or an error.
fn parse_swapped(result: Reply) -> Result<Swapped, StoreError> {
    if let Reply::Int(done) = result {
        return Ok(if done == 1 { Swapped::Done } else { Swapped::Void });
    }
    // `WRONGTYPE` is no outage: the key holds something that Latchkey did not write. `decode_value`
    // reports that as unreadable.
    if let Reply::ServerError(error) = &result
        && !error.to_string().contains("WRONGTYPE")
    {
        return Err(StoreError::Down(format!("Redis: {error}")));
    }
    Ok(Swapped::Changed(decode_value(result)?))
}

/// Decodes an entry from Redis: its version, then its content.
pub(super) fn decode_value(entry: Reply) -> Result<Option<Value>, StoreError> {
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
