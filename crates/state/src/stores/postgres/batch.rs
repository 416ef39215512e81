//! The arguments and results of the stored procedure `swap`, which runs a batch of
//! compare-and-swaps.
//!
//! Each write applies only if its row has the expected version, and its deadline has not passed.
//! The procedure takes one array for each field of the writes. A write's *end* is when its entry
//! expires, and `None` means never.

use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::StoreTime;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::request::{Parameter, parameter};
use crate::{Change, Collection, Kept, StoreError, SwapResult, Swapped, Value, Version, Write};

/// Each counter is sharded over this many rows, because a row stays locked until its commit reaches
/// the standby.
const COUNTER_ROWS: u8 = 64;

/// The version that stands for a row that does not exist.
pub(super) const NO_ROW: i64 = 0;

/// The writes in flight, sorted by name.
pub(super) struct Batch(Vec<SentWrite>);

/// One write that was sent to Postgres.
struct SentWrite {
    /// This write's index in the caller's batch, before sorting.
    index: usize,
    deadline_us: i64,
    expected_version: i64,
    new_version: i64,
}

/// What the procedure has found under a write's name.
struct FoundRow {
    version: i64,
    /// The row's value, if the row exists and has another version than expected.
    content: Option<Vec<u8>>,
}

/// The counter increments of a batch, as three arrays with one element for each increment.
#[derive(Default)]
struct Increments {
    /// The position, from 1, of the write that must succeed for the increment to apply.
    positions: Vec<i32>,
    counters: Vec<String>,
    amounts: Vec<i64>,
}

// === impl Batch ===

impl Batch {
    /// Returns the batch, and the parameters with which to call the procedure.
    pub(super) fn new(collection: Collection, writes: Vec<Write>) -> (Self, Vec<Parameter>) {
        // All batches lock their rows in the order of their names, which prevents deadlocks.
        let mut writes: Vec<_> = writes.into_iter().enumerate().collect();
        writes.sort_unstable_by_key(|(_, write)| write.name);

        let mut sent = Vec::with_capacity(writes.len());
        let mut names = Vec::new();
        let mut values = Vec::new();
        let mut ends = Vec::new();
        let mut increments = Increments::default();
        let counter_row = fastrand::u8(..COUNTER_ROWS);

        for (position, (index, write)) in (1_i32..).zip(writes) {
            let expected_version = write.expected.map_or(NO_ROW, |version| version.0.cast_signed());
            // The new version also tells the procedure what to do: `NO_ROW` deletes the row, the
            // expected version changes nothing, and any other version writes the value.
            let (new_version, value, end) = match write.change {
                Change::Nothing | Change::Read => (expected_version, Vec::new(), None),
                Change::Delete => (NO_ROW, Vec::new(), None),
                Change::Put(value, kept) => {
                    let end = match kept {
                        Kept::Listed => None,
                        Kept::Until(end) => Some(signed(end)),
                    };
                    (value.version.0.cast_signed(), value.bytes, end)
                }
            };
            let deadline_us = signed(write.void_after);

            sent.push(SentWrite { index, deadline_us, expected_version, new_version });
            names.push(write.name.0.to_vec());
            values.push(value);
            ends.push(end);
            increments.add(position, &write.counts, counter_row);
        }

        let parameters = vec![
            parameter(collection as i16, Type::INT2),
            parameter(names, Type::BYTEA_ARRAY),
            bigint_array(&sent, |write| write.deadline_us),
            bigint_array(&sent, |write| write.expected_version),
            bigint_array(&sent, |write| write.new_version),
            parameter(values, Type::BYTEA_ARRAY),
            parameter(ends, Type::INT8_ARRAY),
            parameter(increments.positions, Type::INT4_ARRAY),
            parameter(increments.counters, Type::TEXT_ARRAY),
            parameter(increments.amounts, Type::INT8_ARRAY),
        ];
        (Self(sent), parameters)
    }

    /// Reads each write's result from the stored procedure's `row`, in the caller's order.
    pub(super) fn results(self, row: &Row) -> Vec<Result<SwapResult, StoreError>> {
        // The procedure returns when it began and ended, and what it found for each write.
        let began_us: i64 = row.get(0);
        let ended_us: i64 = row.get(1);
        let versions: Vec<i64> = row.get(2);
        let contents: Vec<Option<Vec<u8>>> = row.get(3);

        let mut results = Vec::with_capacity(self.0.len());
        for ((write, version), content) in self.0.into_iter().zip(versions).zip(contents) {
            let found = FoundRow { version, content };
            results.push((write.index, write.result(found, began_us, ended_us)));
        }

        results.sort_unstable_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| Ok(result)).collect()
    }
}

// === impl SentWrite ===

impl SentWrite {
    /// What happened to this write, in a batch that ran from `began_us` to `ended_us`.
    fn result(&self, found: FoundRow, began_us: i64, ended_us: i64) -> SwapResult {
        let began = StoreTime(began_us.cast_unsigned());
        if self.deadline_us < began_us {
            return SwapResult { now: began, result: Swapped::Void };
        }

        if found.version != self.expected_version {
            let version = Version(found.version.cast_unsigned());
            let value = found.content.map(|bytes| Value { version, bytes });
            return SwapResult { now: began, result: Swapped::Changed(value) };
        }

        // A write that only compares versions holds no lock, so the row may have changed before the
        // batch ended. Report the batch's start time for it.
        let only_compares = self.new_version == self.expected_version;
        let now = if only_compares { began } else { StoreTime(ended_us.cast_unsigned()) };
        SwapResult { now, result: Swapped::Done }
    }
}

// === impl Increments ===

impl Increments {
    /// Adds the `counts` of the write at `position`. They go to this `row` of each counter.
    fn add(&mut self, position: i32, counts: &Counts, row: u8) {
        for counter in Counter::ALL {
            let amount = counts.get(counter);
            if amount > 0 {
                self.positions.push(position);
                self.counters.push(format!("{}#{row}", counter.name()));
                self.amounts.push(amount.cast_signed());
            }
        }
    }
}

/// An array parameter with one `field` of each of the `writes`.
fn bigint_array(writes: &[SentWrite], field: fn(&SentWrite) -> i64) -> Parameter {
    parameter(writes.iter().map(field).collect::<Vec<_>>(), Type::INT8_ARRAY)
}

/// `time` as a `bigint`. A time that does not fit, such as "no deadline", becomes the maximum.
pub(super) fn signed(time: StoreTime) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}
