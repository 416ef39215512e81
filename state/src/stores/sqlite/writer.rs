//! The single writer thread. Queued jobs share one transaction (group commit).

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use latchkey_core::record::counter::{Counter, Counts};
use latchkey_core::time::StoreTime;
use rusqlite::{Connection, Transaction, TransactionBehavior, params};
use tokio::sync::{mpsc, oneshot};

use super::background_check::StepLock;
use super::damage::{Damage, Overwrites};
use super::rows::Rows;
use super::schema::{empty_log, has_small_pages, keep_log};
use crate::stores::KEPT_LONGER_US;
use crate::stores::clock::wall_time;
use crate::{Addition, Answers, Change, Collection, Entry, StoreError, SwapResult, Swapped, Write};

/// The capacity of the job queue. A full queue applies backpressure to senders.
const QUEUE_JOBS_MAX: usize = 1024;

/// The most jobs in one transaction: enough for all that queue up during one fsync, and few enough to keep the WAL
/// small.
const ROUND_JOBS_MAX: usize = 128;

/// How long a reader may block the WAL checkpoint before the server warns.
const READER_PATIENCE: Duration = Duration::from_secs(8);

/// How often the same trouble is logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A caller that waits for a result.
type Waiting<T> = oneshot::Sender<Result<T, StoreError>>;

/// A job for the SQLite writer thread.
pub(super) enum Job {
    Swap(Collection, Vec<Write>, Vec<Addition>, Waiting<Answers>),
    DropExpired(usize, Waiting<usize>),
}

/// The result of a job of the SQLite writer thread. It is valid only once the transaction is committed.
enum Done {
    Swap { swapped: Vec<Swapped>, added: Vec<bool> },
    DropExpired(usize),
}

/// A handle to the single thread that writes to the SQLite file.
#[derive(Debug)]
pub(super) struct Writer {
    jobs: Option<mpsc::Sender<Job>>,
    thread: Option<JoinHandle<()>>,
}

/// The state of the writer thread.
struct Writing {
    connection: Connection,
    has_small_pages: bool,
    damage: Damage,
    overwrites: Overwrites,
    step_lock: StepLock,
    /// When to warn if a reader still blocks the WAL checkpoint.
    reader_due: Option<Instant>,
    failure_logged: Option<Instant>,
}

// === impl Writer ===

impl Writer {
    pub(super) fn start(
        connection: Connection,
        damage: Damage,
        step_lock: StepLock,
    ) -> Result<Self, StoreError> {
        let overwrites = Overwrites::new(&connection, &damage);
        let has_small_pages =
            has_small_pages(&connection).map_err(|error| damage.explain(&error))?;
        let mut writing = Writing {
            connection,
            has_small_pages,
            damage,
            overwrites,
            step_lock,
            reader_due: None,
            failure_logged: None,
        };
        let (jobs, mut waiting) = mpsc::channel(QUEUE_JOBS_MAX);
        let thread = std::thread::Builder::new()
            .name("sqlite-writer".to_owned())
            .spawn(move || {
                let mut round = Vec::new();
                while waiting.blocking_recv_many(&mut round, ROUND_JOBS_MAX) > 0 {
                    writing.run(std::mem::take(&mut round));
                }
                writing.overwrites.before_write(&writing.connection, &writing.damage);
                if writing.overwrites.is_checking() {
                    writing.damage.suspect();
                }
                let _kept = keep_log(&writing.connection, writing.damage.none().is_err());
            })
            .map_err(|error| StoreError::Down(format!("no thread to write: {error}")))?;
        Ok(Self { jobs: Some(jobs), thread: Some(thread) })
    }

    /// Runs a job, and returns its result once it is on the disk.
    pub(super) async fn ask<T>(
        &self,
        job: impl FnOnce(Waiting<T>) -> Job,
    ) -> Result<T, StoreError> {
        let gone = || StoreError::Down("SQLite: the writing thread has ended".to_owned());
        let (answer, answered) = oneshot::channel();
        let jobs = self.jobs.as_ref().ok_or_else(gone)?;
        jobs.send(job(answer)).await.map_err(|_| gone())?;
        answered.await.map_err(|_| gone())?
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // Dropping the last sender stops the writer thread, once it has finished the queued jobs.
        drop(self.jobs.take());
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the SQLite writing thread has panicked");
        }
    }
}

// === impl Writing ===

impl Writing {
    /// Does `jobs` in one transaction, and then answers those who wait. If anything fails, nothing is done.
    fn run(&mut self, mut jobs: Vec<Job>) {
        self.overwrites.before_write(&self.connection, &self.damage);
        let done = self.damage.none().and_then(|()| {
            write(&mut self.connection, self.has_small_pages, &mut jobs)
                .map_err(|error| self.damage.explain(&error))
        });
        if done.iter().flatten().any(|result| matches!(result, Done::DropExpired(_))) {
            self.empty_log();
        }
        self.overwrites.after_write(&self.damage);
        match done {
            Ok(results) => answer(jobs, results),
            Err(error) => {
                if self.failure_logged.is_none_or(|at| at.elapsed() > WARNING_INTERVAL) {
                    self.failure_logged = Some(Instant::now());
                    tracing::warn!(%error, "transaction rolled back");
                }
                jobs.into_iter().for_each(|job| job.fail(&error));
            }
        }
    }

    fn empty_log(&mut self) {
        let now = Instant::now();
        let is_blocked = {
            let _check_waits = self.step_lock.lock();
            empty_log(&self.connection)
        };
        match is_blocked {
            Ok(false) => self.reader_due = None,
            Ok(true) => {
                if now >= *self.reader_due.get_or_insert(now + READER_PATIENCE) {
                    self.reader_due = Some(now + WARNING_INTERVAL);
                    tracing::warn!(
                        "another program keeps a transaction open in the SQLite file, so its -wal \
                         file grows until the disk is full. Close that program: `fuser` finds it"
                    );
                }
            }
            Err(error) => tracing::warn!(%error, "cannot empty the write-ahead log"),
        }
    }
}

fn answer(jobs: Vec<Job>, results: Vec<Done>) {
    // The commit can take long, so read the clock again. The results are still valid at this time.
    let now = wall_time();
    for (job, result) in jobs.into_iter().zip(results) {
        // Callers that do not wait any more need no answer.
        match (job, result) {
            (Job::Swap(.., waiting), Done::Swap { swapped, added }) => {
                let results = swapped.into_iter().map(|result| Ok(SwapResult { now, result }));
                drop(waiting.send(Ok(Answers { results: results.collect(), added })));
            }
            (Job::DropExpired(_, waiting), Done::DropExpired(n)) => drop(waiting.send(Ok(n))),
            (Job::Swap(..) | Job::DropExpired(..), _) => {}
        }
    }
}

fn write(
    connection: &mut Connection,
    has_small_pages: bool,
    jobs: &mut [Job],
) -> rusqlite::Result<Vec<Done>> {
    // Take the write lock up front, so that no other server can write between our reads and our writes.
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let (now, mut counts) = (wall_time(), Counts::default());
    let rows = Rows { connection: &transaction, has_small_pages };
    let done = jobs.iter_mut().map(|job| job.run(&rows, now, &mut counts));
    let done = done.collect::<Result<_, _>>()?;
    count(&transaction, &counts)?;
    transaction.commit()?;
    Ok(done)
}

// === impl Job ===

impl Job {
    fn run(
        &mut self,
        rows: &Rows<'_>,
        now: StoreTime,
        counts: &mut Counts,
    ) -> rusqlite::Result<Done> {
        match self {
            Self::Swap(collection, writes, additions, _) => {
                let writes = std::mem::take(writes).into_iter();
                let results = writes.map(|write| swap(rows, *collection, write, now, counts));
                let swapped = results.collect::<Result<Vec<_>, _>>()?;
                let mut added = Vec::with_capacity(additions.len());
                for addition in &*additions {
                    let is_made = swapped[addition.write] == Swapped::Done
                        && swap(rows, addition.collection, addition.to_write(), now, counts)?
                            == Swapped::Done;
                    added.push(is_made);
                }
                Ok(Done::Swap { swapped, added })
            }
            Self::DropExpired(limit, _) => {
                let ended_us = now.0.saturating_sub(KEPT_LONGER_US);
                Ok(Done::DropExpired(rows.delete_ended(ended_us, *limit)?))
            }
        }
    }

    fn fail(self, error: &StoreError) {
        match self {
            Self::Swap(.., waiting) => drop(waiting.send(Err(error.clone()))),
            Self::DropExpired(_, waiting) => drop(waiting.send(Err(error.clone()))),
        }
    }
}

fn swap(
    rows: &Rows<'_>,
    collection: Collection,
    write: Write,
    now: StoreTime,
    counts: &mut Counts,
) -> rusqlite::Result<Swapped> {
    let Write { name, expected, change, void_after, counts: counted } = write;
    if now > void_after {
        return Ok(Swapped::Void);
    }
    let present = rows.find(collection, name)?;
    match (present, change) {
        (None, _) if expected.is_some() => return Ok(Swapped::Changed(None)),
        (Some(row), _) if Some(row.version) != expected => {
            return Ok(Swapped::Changed(Some(rows.value(row)?)));
        }
        (_, Change::Nothing | Change::Read) | (None, Change::Delete) => {}
        (Some(row), Change::Delete) => rows.delete(row)?,
        (present, Change::Put(value, kept)) => {
            rows.put(present, &Entry { collection, name, value, kept })?;
        }
    }
    counts.add_all(&counted);
    Ok(Swapped::Done)
}

/// Adds the counter increments of a transaction's writes to the table `counts`.
fn count(transaction: &Transaction<'_>, counts: &Counts) -> rusqlite::Result<()> {
    for counter in Counter::ALL.into_iter().filter(|counter| counts.get(*counter) > 0) {
        transaction
            .prepare_cached(
                "INSERT INTO counts VALUES (?1, ?2) ON CONFLICT (name) DO UPDATE SET n = n + ?2",
            )?
            .execute(params![counter.name(), counts.get(counter)])?;
    }
    Ok(())
}
