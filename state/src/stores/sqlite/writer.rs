//! The single thread that writes to the SQLite file. Queued jobs share one transaction (group
//! commit).
//!
//! A *swap* is a compare-and-swap of one entry. An *addition* is a further entry, which is created
//! only if a given swap succeeds. The *log* is SQLite's write-ahead log (WAL).

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use latchkey_core::record::counter::Counts;
use latchkey_core::time::StoreTime;
use rusqlite::{Connection, TransactionBehavior};
use tokio::sync::{mpsc, oneshot};

use super::background_check::StepLock;
use super::damage::Damage;
use super::overwrites::OverwriteDetector;
use super::rows::Rows;
use super::schema::{Truncation, has_small_pages, keep_log, truncate_log, use_large_cache};
use crate::stores::KEPT_LONGER_US;
use crate::stores::clock::wall_time;
use crate::{Addition, Answers, Change, Collection, StoreError, SwapResult, Swapped, Write};

/// The capacity of the job queue. A full queue applies backpressure to senders.
const QUEUE_JOBS_MAX: usize = 1024;

/// The most jobs in one transaction: enough for all that queue up during one fsync, and few enough
/// to keep the WAL small.
const TRANSACTION_JOBS_MAX: usize = 128;

/// A transaction that writes more gets a large cache. Otherwise SQLite would write pages to the WAL
/// early, and again after each further change.
const LARGE_TRANSACTION_BYTES: usize = 1 << 20;

/// How long a reader may block the WAL checkpoint before the server warns.
const READER_WARNING_DELAY: Duration = Duration::from_secs(8);

/// How often the same trouble is logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The channel to a caller that waits for a job's result.
type Reply<T> = oneshot::Sender<Result<T, StoreError>>;

/// A job for the SQLite writer thread.
pub(super) enum Job {
    Swap {
        collection: Collection,
        writes: Vec<Write>,
        additions: Vec<Addition>,
        reply: Reply<Answers>,
    },
    DropExpired {
        limit: usize,
        reply: Reply<usize>,
    },
}

/// The result of a job of the SQLite writer thread. It is valid only once the transaction is
/// committed.
enum JobResult {
    Swap { swapped: Vec<Swapped>, added: Vec<bool> },
    DropExpired(usize),
}

/// A handle to the single thread that writes to the SQLite file.
#[derive(Debug)]
pub(super) struct Writer {
    // Both fields are `None` only during `drop`, which takes them to stop the thread.
    jobs: Option<mpsc::Sender<Job>>,
    thread: Option<JoinHandle<()>>,
}

/// The state of the writer thread.
struct WriterThread {
    connection: Connection,
    has_small_pages: bool,
    has_large_cache: bool,
    damage: Damage,
    /// Notices if another program, such as `cp`, writes over the file.
    overwrites: OverwriteDetector,
    step_lock: StepLock,
    /// When to warn if a reader still blocks the WAL checkpoint. `None` if no reader has blocked it
    /// since it last succeeded.
    reader_warning_due: Option<Instant>,
    failure_logged_at: Option<Instant>,
}

// === impl Writer ===

impl Writer {
    pub(super) fn start(
        connection: Connection,
        damage: Damage,
        step_lock: StepLock,
    ) -> Result<Self, StoreError> {
        let overwrites = OverwriteDetector::new(&connection, &damage);
        let has_small_pages =
            has_small_pages(&connection).map_err(|error| damage.explain(&error))?;
        let state = WriterThread {
            connection,
            has_small_pages,
            has_large_cache: false,
            damage,
            overwrites,
            step_lock,
            reader_warning_due: None,
            failure_logged_at: None,
        };

        let (jobs, queue) = mpsc::channel(QUEUE_JOBS_MAX);
        let thread = std::thread::Builder::new()
            .name("sqlite-writer".to_owned())
            .spawn(move || state.run(queue))
            .map_err(|error| StoreError::Down(format!("no thread to write: {error}")))?;
        Ok(Self { jobs: Some(jobs), thread: Some(thread) })
    }

    /// Runs a job, and returns its result once it is on the disk.
    pub(super) async fn submit<T>(
        &self,
        make_job: impl FnOnce(Reply<T>) -> Job,
    ) -> Result<T, StoreError> {
        let gone = || StoreError::Down("SQLite: the writing thread has ended".to_owned());
        let (reply, result) = oneshot::channel();
        let jobs = self.jobs.as_ref().ok_or_else(gone)?;
        jobs.send(make_job(reply)).await.map_err(|_| gone())?;
        result.await.map_err(|_| gone())?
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

// === impl WriterThread ===

impl WriterThread {
    /// Runs jobs until the `queue` is closed and empty.
    fn run(mut self, mut queue: mpsc::Receiver<Job>) {
        let mut batch = Vec::new();
        while queue.blocking_recv_many(&mut batch, TRANSACTION_JOBS_MAX) > 0 {
            self.run_batch(std::mem::take(&mut batch));
        }

        // Closing the connection checkpoints the WAL, which is a write too.
        self.overwrites.before_write(&self.connection, &self.damage);
        if self.overwrites.is_checking() {
            // The check will not end before we stop, so leave it to the next start.
            self.damage.require_check_at_start();
        }
        // Skip that checkpoint for a damaged file, which may be a backup that was copied over ours.
        let is_damaged = self.damage.ensure_none().is_err();
        let _kept = keep_log(&self.connection, is_damaged);
    }

    /// Runs `jobs` in one transaction, and then replies to their callers. If anything fails,
    /// nothing is written.
    fn run_batch(&mut self, mut jobs: Vec<Job>) {
        self.overwrites.before_write(&self.connection, &self.damage);
        let committed = self.commit_unless_damaged(&mut jobs);
        if let Ok(results) = &committed
            && results.iter().any(|result| matches!(result, JobResult::DropExpired(_)))
        {
            // The WAL still has the values of the entries that were just deleted, so empty it.
            self.empty_log();
        }
        self.overwrites.after_write(&self.damage);

        match committed {
            Ok(results) => send_replies(jobs, results),
            Err(error) => {
                if self.failure_logged_at.is_none_or(|at| at.elapsed() > WARNING_INTERVAL) {
                    self.failure_logged_at = Some(Instant::now());
                    tracing::warn!(%error, "transaction rolled back");
                }
                for job in jobs {
                    job.fail(&error);
                }
            }
        }
    }

    fn commit_unless_damaged(&mut self, jobs: &mut [Job]) -> Result<Vec<JobResult>, StoreError> {
        self.damage.ensure_none()?;
        self.commit(jobs).map_err(|error| self.damage.explain(&error))
    }

    /// Runs `jobs` in one transaction, and commits it.
    fn commit(&mut self, jobs: &mut [Job]) -> rusqlite::Result<Vec<JobResult>> {
        let is_large = jobs.iter().map(Job::bytes).sum::<usize>() > LARGE_TRANSACTION_BYTES;
        if is_large != self.has_large_cache {
            use_large_cache(&self.connection, is_large)?;
            self.has_large_cache = is_large;
        }

        // Take the write lock up front, so that no other server can write between our reads and our
        // writes.
        let transaction =
            self.connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let now = wall_time();
        let rows = Rows { connection: &transaction, has_small_pages: self.has_small_pages };

        let mut counts = Counts::default();
        let mut results = Vec::with_capacity(jobs.len());
        for job in jobs {
            results.push(job.run(&rows, now, &mut counts)?);
        }

        rows.add_counts(&counts)?;
        transaction.commit()?;
        Ok(results)
    }

    /// Truncates the WAL, and warns if another program's reader keeps preventing that.
    fn empty_log(&mut self) {
        let now = Instant::now();
        let truncation = {
            // Pause the background check for damage, whose reads would block the checkpoint.
            let _check_waits = self.step_lock.lock();
            truncate_log(&self.connection)
        };

        match truncation {
            Ok(Truncation::Done) => self.reader_warning_due = None,
            Ok(Truncation::BlockedByReader) => {
                let due = *self.reader_warning_due.get_or_insert(now + READER_WARNING_DELAY);
                if now >= due {
                    self.reader_warning_due = Some(now + WARNING_INTERVAL);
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

fn send_replies(jobs: Vec<Job>, results: Vec<JobResult>) {
    // The commit can take long, so read the clock again. The results are still valid at this time.
    let now = wall_time();

    for (job, result) in jobs.into_iter().zip(results) {
        // Callers that do not wait any more need no answer.
        match (job, result) {
            (Job::Swap { reply, .. }, JobResult::Swap { swapped, added }) => {
                let results =
                    swapped.into_iter().map(|result| Ok(SwapResult { now, result })).collect();
                let _ = reply.send(Ok(Answers { results, added }));
            }
            (Job::DropExpired { reply, .. }, JobResult::DropExpired(dropped)) => {
                let _ = reply.send(Ok(dropped));
            }
            // Cannot happen: each job has a result of its own kind.
            (Job::Swap { .. } | Job::DropExpired { .. }, _) => {}
        }
    }
}

// === impl Job ===

impl Job {
    fn bytes(&self) -> usize {
        match self {
            Self::Swap { writes, .. } => writes.iter().map(Write::bytes).sum(),
            Self::DropExpired { .. } => 0,
        }
    }

    fn run(
        &mut self,
        rows: &Rows<'_>,
        now: StoreTime,
        counts: &mut Counts,
    ) -> rusqlite::Result<JobResult> {
        match self {
            Self::Swap { collection, writes, additions, .. } => {
                let mut swapped = Vec::with_capacity(writes.len());
                for write in std::mem::take(writes) {
                    swapped.push(swap(rows, *collection, write, now, counts)?);
                }

                let mut added = Vec::with_capacity(additions.len());
                for addition in &*additions {
                    if swapped[addition.write] == Swapped::Done {
                        let result =
                            swap(rows, addition.collection, addition.to_write(), now, counts)?;
                        added.push(result == Swapped::Done);
                    } else {
                        added.push(false);
                    }
                }

                Ok(JobResult::Swap { swapped, added })
            }
            Self::DropExpired { limit, .. } => {
                let ended_us = now.0.saturating_sub(KEPT_LONGER_US);
                Ok(JobResult::DropExpired(rows.delete_ended(ended_us, *limit)?))
            }
        }
    }

    fn fail(self, error: &StoreError) {
        match self {
            Self::Swap { reply, .. } => drop(reply.send(Err(error.clone()))),
            Self::DropExpired { reply, .. } => drop(reply.send(Err(error.clone()))),
        }
    }
}

/// Applies `write` if it is in time, and its entry has the expected version. Then also adds its
/// counter increments to `counts`.
fn swap(
    rows: &Rows<'_>,
    collection: Collection,
    write: Write,
    now: StoreTime,
    counts: &mut Counts,
) -> rusqlite::Result<Swapped> {
    let Write { name, expected, change, void_after, counts: increments } = write;
    if now > void_after {
        return Ok(Swapped::Void);
    }

    let present = rows.find(collection, name)?;
    if present.map(|row| row.version) != expected {
        let value = present.map(|row| rows.value(row)).transpose()?;
        return Ok(Swapped::Changed(value));
    }

    match change {
        Change::Nothing | Change::Read => {}
        Change::Put(value, kept) => rows.put(present, collection, name, &value, kept)?,
        Change::Delete => {
            if let Some(row) = present {
                rows.delete(row)?;
            }
        }
    }
    counts.add_all(&increments);
    Ok(Swapped::Done)
}
