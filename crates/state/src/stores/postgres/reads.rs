//! Reads that create no dead rows.
//!
//! The procedure `swap` waits for writes in progress by inserting a row and deleting it again.
//! While an old snapshot is open, Postgres keeps each of these rows, and the next read of the name
//! is slower. [`Change::Read`](crate::Change::Read) need not wait, so it uses the script in this
//! file instead.
//!
//! The statements are not in the schema, because the user of an existing database may not be
//! allowed to change that.

use std::time::Duration;

use latchkey_core::hex;
use latchkey_core::time::StoreTime;
use tokio_postgres::SimpleQueryRow;

use super::batch::NO_ROW;
use super::request::Script;
use crate::{Collection, StoreError, SwapResult, Swapped, Value, Version, Write};

/// An SQL script that returns one row with the clock, and then one for each entry of `reads` that
/// exists.
///
/// * The `DELETE` changes nothing. It fails wherever a write would: on a standby, in a database
///   that is read-only, and behind a lock on the table.
/// * An old snapshot also keeps all versions of a row that changes often, such as the last write
///   time. The index has them in physical order, and new versions lie later in the table. So a
///   backward scan meets the current version first. With `=` instead of two bounds, the planner
///   would scan forward.
pub(super) fn script(
    schema: &str,
    lock_timeout: Duration,
    collection: Collection,
    reads: &[Write],
) -> Script {
    let mut names = Vec::new();
    let mut versions = Vec::new();
    for read in reads {
        names.push(hex::encode(&read.name.0));
        let expected = read.expected.map_or(NO_ROW, |version| version.0.cast_signed());
        versions.push(expected.to_string());
    }

    let names = names.join(",");
    let versions = versions.join(",");
    let lock_timeout_ms = lock_timeout.as_millis();
    let collection = collection as i16;
    Script(format!(
        "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
         SET LOCAL lock_timeout = {lock_timeout_ms};
         SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off; \
             SET LOCAL enable_sort = off;
         SET LOCAL jit = off;
         DELETE FROM {schema}.entries WHERE false;
         SELECT {schema}.clock();
         SELECT wanted.place, found.version,
                CASE WHEN found.version = wanted.version THEN '' ELSE encode(found.value, 'hex') END
         FROM unnest('{{{names}}}'::text[], '{{{versions}}}'::bigint[])
              WITH ORDINALITY AS wanted (name, version, place),
         LATERAL (
             SELECT e.version, e.value FROM {schema}.entries AS e
             WHERE e.collection = {collection}
               AND e.name >= decode(wanted.name, 'hex') AND e.name <= decode(wanted.name, 'hex')
             ORDER BY e.name DESC LIMIT 1
         ) AS found"
    ))
}

/// Parses the `rows` that Postgres returned for `reads` into one result per read, in the same
/// order.
pub(super) fn results(
    reads: &[Write],
    rows: &[SimpleQueryRow],
) -> Result<Vec<SwapResult>, StoreError> {
    parse(reads, rows).ok_or_else(|| StoreError::Down("Postgres gave an invalid answer".to_owned()))
}

fn parse(reads: &[Write], rows: &[SimpleQueryRow]) -> Option<Vec<SwapResult>> {
    let (clock, entries) = rows.split_first()?;
    let now = StoreTime(clock.get(0)?.parse().ok()?);

    let mut present = vec![None; reads.len()];
    for row in entries {
        // Postgres counts from 1.
        let index = row.get(0)?.parse::<usize>().ok()?.checked_sub(1)?;
        let version = Version(row.get(1)?.parse::<i64>().ok()?.cast_unsigned());
        // Empty if the entry has the expected version, because its value is not returned then.
        let bytes = hex::decode(row.get(2)?)?;
        *present.get_mut(index)? = Some(Value { version, bytes });
    }

    let mut results = Vec::with_capacity(reads.len());
    for (read, value) in reads.iter().zip(present) {
        let is_expected = value.as_ref().map(|value| value.version) == read.expected;
        let result = if is_expected { Swapped::Done } else { Swapped::Changed(value) };
        results.push(SwapResult { now, result });
    }
    Some(results)
}
