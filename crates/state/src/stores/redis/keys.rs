//! The names of Latchkey's Redis keys.
//!
//! An entry's key is `lk:{TAG}:COLLECTION:NAME`, with the 32 raw bytes of its name. A cluster keeps
//! all keys with the same *hash tag*, the part in braces, in one slot.
//!
//! Names are the same on a single server and in a cluster, so you can move data between the two.

use crate::{Collection, Name};

/// The hash tag of each shard, and the slot that a cluster keeps it in. The slots are evenly
/// spread, and the tags are in order.
const TAGS: [(&str, i64); Name::SHARDS] = [
    ("04s", 512),
    ("15s", 1537),
    ("26s", 2562),
    ("37s", 3587),
    ("40s", 4612),
    ("51s", 5637),
    ("62s", 6662),
    ("73s", 7687),
    ("8wz", 8727),
    ("9vz", 9750),
    ("aoo", 10758),
    ("b1h", 11777),
    ("ct8", 12797),
    ("d7h", 13831),
    ("eko", 14850),
    ("fy5", 15868),
];

/// The Redis Cluster hash slot that holds all keys of `shard`.
pub(super) const fn slot(shard: usize) -> i64 {
    let (_tag, slot) = TAGS[shard];
    slot
}

/// The hash tag in all keys of `shard`.
const fn tag(shard: usize) -> &'static str {
    let (tag, _slot) = TAGS[shard];
    tag
}

/// The key of the hash with a shard's counters.
pub(super) fn counts(shard: usize) -> String {
    format!("lk:{{{}}}:counts", tag(shard))
}

/// The key of the sorted set that lists a shard's entries without an expiry. All have the score 0,
/// so they sort by name.
pub(super) fn list(collection: Collection, shard: usize) -> String {
    format!("lk:{{{}}}:{}", tag(shard), collection.name())
}

/// The Redis key of an entry.
pub(super) fn entry(collection: Collection, name: &Name) -> Vec<u8> {
    let mut key = list(collection, name.shard()).into_bytes();
    key.push(b':');
    key.extend(name.0);
    key
}

/// Extracts an entry's name from its Redis key.
pub(super) fn name(key: &[u8]) -> Option<Name> {
    key.last_chunk().copied().map(Name)
}

/// Extracts the name of an entry's collection from its Redis key.
pub(super) fn collection_name(key: &[u8]) -> Option<&[u8]> {
    key.split(|byte| *byte == b':').nth(2)
}

/// The `SCAN` pattern for the entries of one shard, or of all shards.
pub(super) fn entries(shard: Option<usize>) -> String {
    // `???` matches every tag, because each has three characters.
    format!("lk:{{{}}}:*:*", shard.map_or("???", tag))
}
