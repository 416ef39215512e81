//! The arguments and results of the stored procedure `swap`, which runs a batch of compare-and-swaps.

use latchkey_core::record::counter::Counter;
use latchkey_core::time::StoreTime;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::request::{Parameter, parameter};
use crate::{Change, Collection, Kept, StoreError, SwapResult, Swapped, Value, Version, Write};

/// Each counter is sharded over this many rows, because a row stays locked until its commit reaches the standby.
const COUNTER_ROWS: u8 = 64;

/// The writes in flight, sorted by name.
pub(super) struct Batch(Vec<Sent>);

/// One write that was sent to Postgres. Version 0 stands for a row that does not exist.
struct Sent {
    /// This write's index in the caller's batch, before sorting.
    place: usize,
    deadline: i64,
    expected: i64,
    new: i64,
}

// === impl Batch ===

impl Batch {
    pub(super) fn new(collection: Collection, writes: Vec<Write>) -> (Self, Vec<Parameter>) {
        let mut writes: Vec<_> = writes.into_iter().enumerate().collect();
        writes.sort_unstable_by_key(|(_, write)| write.name);
        let mut sent = Vec::with_capacity(writes.len());
        let (mut names, mut values, mut ends) = (Vec::new(), Vec::new(), Vec::new());
        let (mut counted, mut counters, mut amounts) = (Vec::new(), Vec::new(), Vec::new());
        let row = fastrand::u8(..COUNTER_ROWS);
        for (nth, (place, write)) in (1_i32..).zip(writes) {
            let expected = write.expected.map_or(0, |version| version.0.cast_signed());
            let (new, value, end) = match write.change {
                Change::Nothing | Change::Read => (expected, Vec::new(), None),
                Change::Delete => (0, Vec::new(), None),
                Change::Put(value, kept) => {
                    let end = match kept {
                        Kept::Listed => None,
                        Kept::Until(end) => Some(signed(end)),
                    };
                    (value.version.0.cast_signed(), value.bytes, end)
                }
            };
            sent.push(Sent { place, deadline: signed(write.void_after), expected, new });
            names.push(write.name.0.to_vec());
            values.push(value);
            ends.push(end);
            for counter in Counter::ALL.into_iter().filter(|it| write.counts.get(*it) > 0) {
                counted.push(nth);
                counters.push(format!("{}#{row}", counter.name()));
                amounts.push(write.counts.get(counter).cast_signed());
            }
        }
        let versions = |of: fn(&Sent) -> i64| {
            parameter(sent.iter().map(of).collect::<Vec<_>>(), Type::INT8_ARRAY)
        };
        let parameters = vec![
            parameter(collection as i16, Type::INT2),
            parameter(names, Type::BYTEA_ARRAY),
            versions(|sent| sent.deadline),
            versions(|sent| sent.expected),
            versions(|sent| sent.new),
            parameter(values, Type::BYTEA_ARRAY),
            parameter(ends, Type::INT8_ARRAY),
            parameter(counted, Type::INT4_ARRAY),
            parameter(counters, Type::TEXT_ARRAY),
            parameter(amounts, Type::INT8_ARRAY),
        ];
        (Self(sent), parameters)
    }

    /// Reads each write's result from the stored procedure's `row`, in the caller's order.
    pub(super) fn answers(self, row: &Row) -> Vec<Result<SwapResult, StoreError>> {
        let (began, ended): (i64, i64) = (row.get(0), row.get(1));
        let (versions, contents): (Vec<i64>, Vec<Option<Vec<u8>>>) = (row.get(2), row.get(3));
        let mut answers: Vec<_> = self
            .0
            .into_iter()
            .zip(versions.into_iter().zip(contents))
            .map(|(sent, (version, content))| {
                let (now, result) = if sent.deadline < began {
                    (began, Swapped::Void)
                } else if version != sent.expected {
                    let version = Version(version.cast_unsigned());
                    (began, Swapped::Changed(content.map(|bytes| Value { version, bytes })))
                } else if sent.new == sent.expected {
                    // Report the batch's start time: a write that only compares versions holds no lock, so the
                    // row may have changed before the batch ended.
                    (began, Swapped::Done)
                } else {
                    (ended, Swapped::Done)
                };
                (sent.place, Ok(SwapResult { now: StoreTime(now.cast_unsigned()), result }))
            })
            .collect();
        answers.sort_unstable_by_key(|(place, _)| *place);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }
}

pub(super) fn signed(time: StoreTime) -> i64 {
    i64::try_from(time.0).unwrap_or(i64::MAX)
}
