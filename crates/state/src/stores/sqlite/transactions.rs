//! The writer's transactions: a batch of swaps, or one step of deleting expired entries.
//!
//! A *swap* is a compare-and-swap of one entry. An *addition* is a further entry, which is created
//! only if a given swap succeeds.

use std::time::Instant;

use latchkey_core::record::counter::Counts;
use latchkey_core::time::StoreTime;
use rusqlite::{Connection, TransactionBehavior, ffi};

use super::rows::Rows;
use super::schema::{has_small_pages, use_large_cache};
use super::space::{Admission, Allowance};
use crate::stores::KEPT_LONGER;
use crate::stores::clock::wall_time;
use crate::{Addition, Change, Collection, Dropped, StoreError, Swapped, Write};

/// A transaction that writes more gets a large cache. Otherwise SQLite would write pages to the WAL
/// early, and again after each further change.
const LARGE_TRANSACTION_BYTES: usize = 1 << 20;

/// The connection that writes.
pub(super) struct Transactions {
    pub(super) connection: Connection,
    has_small_pages: bool,
    has_large_cache: bool,
    admission: Admission,
}

/// What one caller wants to write.
#[derive(Clone, Copy)]
pub(super) struct Request<'a> {
    pub(super) collection: Collection,
    pub(super) writes: &'a [Write],
    pub(super) additions: &'a [Addition],
}

/// What has happened to each write and each addition of a [`Request`].
pub(super) struct Outcome {
    pub(super) swapped: Vec<Result<Swapped, StoreError>>,
    pub(super) added: Vec<bool>,
}

/// A transaction of swaps in progress.
struct Swapping<'a> {
    rows: Rows<'a>,
    now: StoreTime,
    /// `None` if the disk has plenty of space.
    allowance: Option<Allowance>,
    /// The counter increments of the writes so far.
    counts: Counts,
}

// === impl Transactions ===

impl Transactions {
    pub(super) fn new(connection: Connection) -> rusqlite::Result<Self> {
        let has_small_pages = has_small_pages(&connection)?;
        let admission = Admission::new();
        Ok(Self { connection, has_small_pages, has_large_cache: false, admission })
    }

    /// Runs `requests` in one transaction, and commits it. After an error, nothing is written.
    pub(super) fn swap(&mut self, requests: &[Request<'_>]) -> rusqlite::Result<Vec<Outcome>> {
        self.size_cache(requests)?;

        // Take the write lock up front, so that no other server can write between our reads and our
        // writes.
        let transaction =
            self.connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let mut swapping = Swapping {
            rows: Rows { connection: &transaction, has_small_pages: self.has_small_pages },
            allowance: self.admission.allowance(&transaction)?,
            now: wall_time(),
            counts: Counts::default(),
        };

        let mut outcomes = Vec::with_capacity(requests.len());
        for request in requests {
            outcomes.push(swapping.run(request)?);
        }
        swapping.finish()?;
        transaction.commit()?;

        self.note_records(requests, &outcomes);
        Ok(outcomes)
    }

    /// Deletes one step of up to `limit` expired entries.
    pub(super) fn drop_expired(&mut self, limit: usize) -> rusqlite::Result<Dropped> {
        let transaction =
            self.connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let rows = Rows { connection: &transaction, has_small_pages: self.has_small_pages };
        let dropped = rows.delete_ended(wall_time().minus(KEPT_LONGER).0, limit)?;
        transaction.commit()?;
        Ok(dropped)
    }

    fn size_cache(&mut self, requests: &[Request<'_>]) -> rusqlite::Result<()> {
        let writes = requests.iter().flat_map(|request| request.writes);
        let is_large = writes.map(Write::bytes).sum::<usize>() > LARGE_TRANSACTION_BYTES;
        if is_large != self.has_large_cache {
            use_large_cache(&self.connection, is_large)?;
            self.has_large_cache = is_large;
        }
        Ok(())
    }

    /// Tells the admission which requests have begun or ended.
    fn note_records(&mut self, requests: &[Request<'_>], outcomes: &[Outcome]) {
        let now = Instant::now();
        for (request, outcome) in requests.iter().zip(outcomes) {
            for (write, swapped) in request.writes.iter().zip(&outcome.swapped) {
                if request.collection == Collection::Records && *swapped == Ok(Swapped::Done) {
                    self.admission.note_record(write, now);
                }
            }
        }
    }
}

// === impl Swapping ===

impl Swapping<'_> {
    fn run(&mut self, request: &Request<'_>) -> rusqlite::Result<Outcome> {
        let mut swapped = Vec::with_capacity(request.writes.len());
        for write in request.writes {
            swapped.push(self.swap(request.collection, write)?);
        }

        let mut added = Vec::with_capacity(request.additions.len());
        for addition in request.additions {
            let is_added = swapped[addition.write] == Ok(Swapped::Done)
                && self.swap(addition.collection, &addition.to_write())? == Ok(Swapped::Done);
            added.push(is_added);
        }
        Ok(Outcome { swapped, added })
    }

    /// Applies `write` if it is in time, and its entry has the expected version. The inner error
    /// refuses only this write, and the outer one fails the transaction.
    fn swap(
        &mut self,
        collection: Collection,
        write: &Write,
    ) -> rusqlite::Result<Result<Swapped, StoreError>> {
        if self.now > write.void_after {
            return Ok(Ok(Swapped::Void));
        }

        let present = self.rows.find(collection, write.name)?;
        if present.map(|row| row.version) != write.expected {
            let value = present.map(|row| self.rows.value(row)).transpose()?;
            return Ok(Ok(Swapped::Changed(value)));
        }

        match &write.change {
            Change::Nothing | Change::Read => {}
            Change::Put(value, kept) => {
                if let Some(allowance) = &mut self.allowance
                    && !allowance.admits(write, present.is_none())
                {
                    return Ok(Err(StoreError::Down("SQLite: the disk is nearly full".to_owned())));
                }
                self.rows.put(present, collection, write.name, value, *kept)?;
            }
            Change::Delete => {
                if let Some(row) = present {
                    self.rows.delete(row)?;
                }
            }
        }
        self.counts.add_all(&write.counts);
        Ok(Ok(Swapped::Done))
    }

    /// Writes the counts, and fails like SQLite if the disk cannot hold the transaction.
    fn finish(self) -> rusqlite::Result<()> {
        self.rows.add_counts(&self.counts)?;
        if let Some(allowance) = self.allowance
            && !allowance.fits(self.rows.connection)?
        {
            let text = "database or disk is full".to_owned();
            let code = ffi::Error::new(ffi::SQLITE_FULL);
            return Err(rusqlite::Error::SqliteFailure(code, Some(text)));
        }
        Ok(())
    }
}
