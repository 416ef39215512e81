//! The single thread that writes to the SQLite file. Queued swaps share one transaction (group
//! commit), and go before the deletion of expired entries.
//!
//! A *swap* is a compare-and-swap of one entry. The *log* is SQLite's write-ahead log (WAL).

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rusqlite::{Connection, ErrorCode};
use tokio::sync::{mpsc, oneshot};

use super::background_check::StepLock;
use super::ballast::Ballast;
use super::damage::Damage;
use super::overwrites::OverwriteDetector;
use super::schema::{Truncation, keep_log, overwrite_deleted, truncate_log};
use super::transactions::{Outcome, Request, Transactions};
use crate::stores::clock::wall_time;
use crate::{Addition, Answers, Collection, Dropped, StoreError, SwapResult, Write};

/// The capacity of the job queue. A full queue applies backpressure to senders.
const QUEUE_JOBS_MAX: usize = 1024;

/// The most jobs in one transaction: enough for all that queue up during one fsync, and few enough
/// to keep the WAL small.
const TRANSACTION_JOBS_MAX: usize = 128;

/// After a checkpoint has failed, failing writes try no other one for this long. Replays would wait
/// for each attempt.
const CHECKPOINT_PAUSE: Duration = Duration::from_secs(1);

/// How long a reader may block the WAL checkpoint before the server warns.
const READER_WARNING_DELAY: Duration = Duration::from_secs(8);

/// How often the same trouble is logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The channel to a caller that waits for a job's result.
type Reply<T> = oneshot::Sender<Result<T, StoreError>>;

/// A job for the SQLite writer thread.
pub(super) enum Job {
    Swap(SwapJob),
    DropExpired { limit: usize, reply: Reply<Dropped> },
}

pub(super) struct SwapJob {
    pub(super) collection: Collection,
    pub(super) writes: Vec<Write>,
    pub(super) additions: Vec<Addition>,
    pub(super) reply: Reply<Answers>,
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
    transactions: Transactions,
    ballast: Ballast,
    damage: Damage,
    /// Notices if another program, such as `cp`, writes over the file.
    overwrites: OverwriteDetector,
    step_lock: StepLock,
    /// When to warn if a reader still blocks the WAL checkpoint. `None` if no reader has blocked it
    /// since it last succeeded.
    reader_warning_due: Option<Instant>,
    failure_logged_at: Option<Instant>,
    checkpoint_failed_at: Option<Instant>,
}

// === impl Writer ===

impl Writer {
    pub(super) fn start(
        connection: Connection,
        damage: Damage,
        step_lock: StepLock,
    ) -> Result<Self, StoreError> {
        let overwrites = OverwriteDetector::new(&connection, &damage);
        let state = WriterThread {
            transactions: Transactions::new(connection).map_err(|error| damage.explain(&error))?,
            ballast: Ballast::of(damage.path()),
            damage,
            overwrites,
            step_lock,
            reader_warning_due: None,
            failure_logged_at: None,
            checkpoint_failed_at: None,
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
        self.overwrites.before_write(&self.transactions.connection, &self.damage);
        if self.overwrites.is_checking() {
            // The check will not end before we stop, so leave it to the next start.
            self.damage.require_check_at_start();
        }
        // Skip that checkpoint for a damaged file, which may be a backup that was copied over ours.
        let is_damaged = self.damage.ensure_none().is_err();
        let _kept = keep_log(&self.transactions.connection, is_damaged);
    }

    /// Runs `jobs`, and replies to their callers. Payments go first: the swaps are answered before
    /// any expired entry is deleted.
    fn run_batch(&mut self, jobs: Vec<Job>) {
        let mut swaps = Vec::with_capacity(jobs.len());
        let mut deletions = Vec::new();
        for job in jobs {
            match job {
                Job::Swap(swap) => swaps.push(swap),
                Job::DropExpired { limit, reply } => deletions.push((limit, reply)),
            }
        }

        if !swaps.is_empty() {
            let requests: Vec<_> = swaps.iter().map(SwapJob::request).collect();
            let outcomes = self.write(|writer| writer.swap(&requests));
            send_replies(swaps, outcomes);
        }
        for (limit, reply) in deletions {
            // A caller that does not wait any more needs no answer.
            let _ = reply.send(self.write(|writer| writer.drop_expired(limit)));
        }
    }

    /// Runs `work`, unless the file is damaged or another program has written over it.
    fn write<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> rusqlite::Result<T>,
    ) -> Result<T, StoreError> {
        self.overwrites.before_write(&self.transactions.connection, &self.damage);
        let result = match self.damage.ensure_none() {
            Ok(()) => work(self).map_err(|error| self.damage.explain(&error)),
            Err(error) => Err(error),
        };
        self.overwrites.after_write(&self.damage);

        if let Err(error) = &result {
            self.log_failure(error);
        }
        result
    }

    fn log_failure(&mut self, error: &StoreError) {
        if self.failure_logged_at.is_none_or(|at| at.elapsed() > WARNING_INTERVAL) {
            self.failure_logged_at = Some(Instant::now());
            tracing::warn!(%error, "transaction rolled back");
        }
    }

    /// Runs `requests` in one transaction. If the disk cannot take that, runs each write alone, so
    /// that a write that does not fit fails no replay and no smaller write.
    fn swap(&mut self, requests: &[Request<'_>]) -> rusqlite::Result<Vec<Outcome>> {
        match self.transactions.swap(requests) {
            Err(error) if may_be_full(&error) => {}
            result => return result,
        }

        let mut outcomes = Vec::with_capacity(requests.len());
        // If another program holds the lock or the file is damaged, no later write would succeed.
        // The earlier ones are committed, and must get their results.
        let mut fatal: Option<StoreError> = None;
        for request in requests {
            let mut swapped = Vec::with_capacity(request.writes.len());
            for write in request.writes {
                if let Some(error) = &fatal {
                    swapped.push(Err(error.clone()));
                    continue;
                }

                let writes = std::slice::from_ref(write);
                let alone = [Request { writes, additions: &[], ..*request }];
                match self.with_room(|transactions| transactions.swap(&alone)) {
                    Ok(mut outcome) => swapped.append(&mut outcome[0].swapped),
                    Err(error) => {
                        let explained = self.damage.explain(&error);
                        self.log_failure(&explained);
                        fatal = (!may_be_full(&error)).then(|| explained.clone());
                        swapped.push(Err(explained));
                    }
                }
            }
            outcomes.push(Outcome { swapped, added: vec![false; request.additions.len()] });
        }
        Ok(outcomes)
    }

    /// Deletes one step of expired entries. On a full disk, it takes smaller steps.
    fn drop_expired(&mut self, mut limit: usize) -> rusqlite::Result<Dropped> {
        let dropped = loop {
            match self.with_room(|transactions| transactions.drop_expired(limit)) {
                Err(error) if may_be_full(&error) && limit > 1 => limit = limit.div_ceil(8),
                Err(error) if may_be_full(&error) => break self.drop_without_overwriting()?,
                result => break result?,
            }
        };

        // The WAL still has the values of the entries that were just deleted, so empty it.
        self.empty_log();
        self.ballast.restore();
        Ok(dropped)
    }

    /// Deletes one expired entry that is larger than the free space. Overwriting its value would
    /// need as much space in the WAL, so the value stays in the file until its pages are reused.
    fn drop_without_overwriting(&mut self) -> rusqlite::Result<Dropped> {
        overwrite_deleted(&self.transactions.connection, false)?;
        let dropped = self.transactions.drop_expired(1);
        overwrite_deleted(&self.transactions.connection, true)?;
        dropped
    }

    /// Runs a transaction. If the disk is full, empties the WAL and tries again, and then also
    /// gives up the ballast.
    fn with_room<T>(
        &mut self,
        transact: impl Fn(&mut Transactions) -> rusqlite::Result<T>,
    ) -> rusqlite::Result<T> {
        let mut result = transact(&mut self.transactions);

        let is_paused = self.checkpoint_failed_at.is_some_and(|at| at.elapsed() < CHECKPOINT_PAUSE);
        if result.as_ref().is_err_and(may_be_full) && !is_paused {
            self.empty_log();
            result = transact(&mut self.transactions);
        }
        if result.as_ref().is_err_and(may_be_full) && self.ballast.release() {
            self.empty_log();
            result = transact(&mut self.transactions);
        }
        result
    }

    /// Truncates the WAL, and warns if another program's reader keeps preventing that.
    fn empty_log(&mut self) {
        let now = Instant::now();
        let truncation = {
            // Pause the background check for damage, whose reads would block the checkpoint.
            let _check_waits = self.step_lock.lock();
            truncate_log(&self.transactions.connection)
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
            Err(error) => {
                if self.checkpoint_failed_at.is_none_or(|at| at.elapsed() > WARNING_INTERVAL) {
                    tracing::warn!(%error, "cannot empty the write-ahead log");
                }
                self.checkpoint_failed_at = Some(Instant::now());
            }
        }
    }
}

// === impl SwapJob ===

impl SwapJob {
    fn request(&self) -> Request<'_> {
        Request { collection: self.collection, writes: &self.writes, additions: &self.additions }
    }
}

/// Callers that do not wait any more need no answer, so this ignores closed channels.
fn send_replies(jobs: Vec<SwapJob>, outcomes: Result<Vec<Outcome>, StoreError>) {
    let outcomes = match outcomes {
        Ok(outcomes) => outcomes,
        Err(error) => {
            for job in jobs {
                let _ = job.reply.send(Err(error.clone()));
            }
            return;
        }
    };

    // The commit can take long, so read the clock again. The results are still valid at this time.
    let now = wall_time();
    for (job, Outcome { swapped, added }) in jobs.into_iter().zip(outcomes) {
        let results = swapped.into_iter().map(|result| Ok(SwapResult { now, result: result? }));
        let _ = job.reply.send(Ok(Answers { results: results.collect(), added }));
    }
}

/// Whether more space may mend `error`. SQLite reports a quota or a limit on the size of files as
/// an I/O error.
fn may_be_full(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::DiskFull | ErrorCode::SystemIoFailure))
}
