//! Runs each request or event once, although it arrives several times.
//!
//! The effect and its key are in one transaction of your own database. See `docs/services.md`.
//!
//! Each attempt from the gateway has a higher fence (a fencing token). An attempt below the stored
//! fence does not run.

mod attempt;
mod database;
mod digest;
mod error;
mod outbox;
mod questions;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::{Encode, Executor, FromRow, IntoArguments, Pool, Transaction, Type};

pub use attempt::Attempt;
pub use database::*;
pub use error::{BoxError, Error};
pub use outbox::{Event, FailedEvent};
pub use questions::{InvalidSecret, Question, QuestionSettings, WebhookSecret};

/// Adds a key, or waits for the attempt that has it. Either way the transaction then holds the key.
const CLAIM: &str = "INSERT INTO inbox (key, fence) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE \
     SET fence = CASE WHEN excluded.fence > inbox.fence THEN excluded.fence ELSE inbox.fence END \
     RETURNING fence, response";

/// Gives the key `$1`, an event's id without a consumer's name, to the consumer `$2` if that key is
/// new. Returns the key's row, or no row if the consumer has the event under its own key, `$3`.
const ADOPT: &str = "INSERT INTO inbox (key, fence, consumer) SELECT $1, 0, $2 \
     WHERE NOT EXISTS (SELECT 1 FROM inbox WHERE key = $3) \
     ON CONFLICT (key) DO UPDATE SET consumer = inbox.consumer RETURNING fence, consumer";

/// A fence that is further in the future does not come from a gateway, and says nothing about a
/// key's age.
const FENCE_AHEAD_MAX: Duration = Duration::from_secs(24 * 60 * 60);

const NOT_MIGRATED: &str = "the tables of latchkey-inbox lack columns that this call needs. Add \
                            `latchkey_inbox::MIGRATION` to your migrations";

/// Why a transaction holds a key. Only an effect that commits ties the key to its digest.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// To run an effect or a step, if the key has no result.
    Run,
    /// To read the result and raise the fence, without any effect.
    Look,
}

/// Whether the mark that a step has begun was added, or why the attempt must not begin a step.
enum StepMark {
    Added,
    Superseded,
    KeyReused,
}

/// The row of a key that a transaction holds.
struct HeldKey {
    /// The highest fence that the key has seen.
    fence: i64,
    /// The stored result, as JSON. `None` if no attempt has committed one.
    result: Option<String>,
}

/// Runs operations once. Its tables are [`POSTGRES_TABLES`] or [`SQLITE_TABLES`], and then
/// [`MIGRATION`].
#[derive(Debug)]
pub struct Inbox<DB: Database> {
    pool: Pool<DB>,
    /// The SHA-256 of the request's digest, in hexadecimal. `None` turns off the digest check.
    digest: Option<Arc<str>>,
}

impl<DB: Database> Clone for Inbox<DB> {
    fn clone(&self) -> Self {
        Self { pool: self.pool.clone(), digest: self.digest.clone() }
    }
}

// === impl Inbox ===

impl<DB: Database> Inbox<DB>
where
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
    DB::Arguments: IntoArguments<DB>,
    for<'q> i64: Encode<'q, DB> + Type<DB>,
    for<'q> String: Encode<'q, DB> + Type<DB>,
    for<'r> (i64, Option<String>): FromRow<'r, DB::Row>,
    for<'r> (String,): FromRow<'r, DB::Row>,
    for<'r> (String, String, String): FromRow<'r, DB::Row>,
{
    /// An inbox in this database.
    #[must_use]
    pub const fn new(pool: Pool<DB>) -> Self {
        Self { pool, digest: None }
    }

    /// Runs `effect` in a transaction and stores its result with the key. If the key has a result,
    /// it returns that instead.
    ///
    /// Return `Ok` for every final result, also if you decline the request. After an `Err`,
    /// everything is rolled back, and a retry runs `effect` again.
    ///
    /// # Errors
    /// If there is no result yet, or the key belongs to [another request](Self::with_digest).
    pub async fn once<T: Serialize + DeserializeOwned>(
        &self,
        attempt: &Attempt,
        effect: impl AsyncFnOnce(&mut DB::Connection) -> Result<T, BoxError>,
    ) -> Result<T, Error> {
        let (mut tx, stored) = self.claim(attempt, Purpose::Run).await?;
        if let Some(stored) = stored {
            if self.digest.is_some() {
                // This notes that the result fits this attempt. If it fails, a question only gets
                // `still_working`.
                let _ = tx.commit().await;
            }
            return read(&stored);
        }

        let cause = match run(&mut tx, attempt, effect).await {
            Ok(result) => match tx.commit().await {
                Ok(()) => return Ok(result),
                Err(error) => error.into(),
            },
            Err(error) => {
                // If this fails, the connection is lost, and the database rolls back.
                let _ = tx.rollback().await;
                error
            }
        };

        // The commit may have succeeded although its response was lost. This waits for its end.
        match self.read_and_raise_fence(attempt).await {
            Ok(Some(stored)) => read(&stored),
            Ok(None) => Err(Error::RolledBack(cause)),
            Err(Error::Superseded) => Err(Error::Superseded),
            Err(error) if error.is_key_reused() => Err(error),
            Err(Error::RolledBack(_) | Error::Unknown(_)) => Err(Error::Unknown(cause)),
        }
    }

    /// Runs one step of a longer operation, such as a call to a provider, outside of a transaction.
    /// After a crash, a retry skips the steps that have a result.
    ///
    /// `work` gets a key for the provider. It is the same in all attempts, since a step whose
    /// result was lost runs again.
    ///
    /// Once a step has begun, [`answer`](Self::answer) never says `not_done` for this key.
    ///
    /// # Errors
    /// If there is no result yet, or the key belongs to [another request](Self::with_digest).
    pub async fn step<T: Serialize + DeserializeOwned>(
        &self,
        attempt: &Attempt,
        name: &str,
        work: impl AsyncFnOnce(&str) -> Result<T, BoxError>,
    ) -> Result<T, Error> {
        let step = attempt.step(name);
        if let Some(stored) = self.begin_step(attempt, &step).await? {
            return read(&stored);
        }

        let result = work(&step.key).await.map_err(Error::Unknown)?;
        self.without_digest().once(&step, async |_| Ok(result)).await
    }

    /// Like [`Attempt::event_for`], for a consumer that used [`Attempt::event`] before. Keep
    /// calling it.
    ///
    /// Events that were stored without a name do not run again, and their steps keep their keys.
    /// The table does not say which consumer ran them, so this holds for all that adopt. They each
    /// run a new event once.
    ///
    /// The consumer's older version can run at the same time. Until the last `Attempt::event` is
    /// gone, consumers without a name and those that adopt can still miss each other's events.
    ///
    /// # Errors
    /// If the database fails, or lacks [`MIGRATION`].
    pub async fn adopt_event(&self, consumer: &str, id: &str) -> Result<Attempt, Error> {
        let named = Attempt::event_for(consumer, id);
        let adopt = || {
            let query = sqlx::query_as(ADOPT).bind(id.to_owned()).bind(consumer.to_owned());
            query.bind(named.key.clone()).fetch_optional(&self.pool)
        };
        let row: Option<(i64, Option<String>)> =
            self.explain(retry_conflicts(adopt).await).await.map_err(Error::RolledBack)?;

        // Older versions only know the key without a name, so one consumer has to keep using it.
        let is_adopted = match row {
            // This consumer already has the event under its name.
            None => false,
            // An older version has stored the event, without a consumer.
            Some((_fence, None)) => true,
            Some((_fence, Some(owner))) => owner == consumer,
        };
        Ok(if is_adopted { Attempt::event(id) } else { named })
    }

    /// Deletes keys that are older than `age`. A retry that comes later runs again, so keep keys
    /// for longer than the gateway does.
    ///
    /// A key stays if the gateway began an attempt for it within `age`.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn delete_older_than(&self, age: Duration) -> sqlx::Result<()> {
        let seconds = i64::try_from(age.as_secs()).unwrap_or(i64::MAX);
        // The gateway's fence is the time of its attempt, in microseconds. Suppose that a client
        // uses a key again a month after a failure. The row is old, but a question needs what the
        // new attempt has left in it.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let fence_at = |time: Duration| i64::try_from(time.as_micros()).unwrap_or(i64::MAX);
        let recent_from = fence_at(now.saturating_sub(age));
        let recent_until = fence_at(now + FENCE_AHEAD_MAX);

        loop {
            let delete = sqlx::query_as(DB::DELETE).bind(seconds);
            let deleted: Vec<(String,)> =
                delete.bind(recent_from).bind(recent_until).fetch_all(&self.pool).await?;
            if deleted.is_empty() {
                return Ok(());
            }
        }
    }

    /// For the key of a step. The digest belongs to the key of the step's operation.
    fn without_digest(&self) -> Self {
        Self::new(self.pool.clone())
    }

    /// Asks each time, because the migration can run while the program does.
    async fn is_migrated(&self) -> sqlx::Result<bool> {
        Ok(sqlx::query(DB::MIGRATED).fetch_optional(&self.pool).await?.is_some())
    }

    /// Says what to do if a query failed for lack of the migration.
    async fn explain<T>(&self, result: sqlx::Result<T>) -> Result<T, BoxError> {
        if matches!(result, Err(sqlx::Error::Database(_))) && !self.is_migrated().await? {
            return Err(NOT_MIGRATED.into());
        }
        Ok(result?)
    }

    /// Returns the step's stored result, or else commits the mark that a step has begun.
    ///
    /// The transaction holds the operation's key, as that of a question does. So either the
    /// question sees the mark, or the step sees that the question has closed its attempt.
    async fn begin_step(&self, attempt: &Attempt, step: &Attempt) -> Result<Option<String>, Error> {
        loop {
            let (mut tx, stored) = self.without_digest().claim(step, Purpose::Run).await?;
            if stored.is_some() {
                let is_starting = false;
                match self.has_other_digest(&mut tx, attempt, is_starting).await {
                    Ok(false) => return Ok(stored),
                    Ok(true) => return Err(Error::key_reused()),
                    Err(error) if is_conflict(&error) => continue,
                    Err(error) => return Err(Error::RolledBack(error.into())),
                }
            }

            let committed = match self.mark_step(&mut tx, attempt).await {
                Ok(StepMark::Added) => tx.commit().await,
                Ok(StepMark::Superseded) => return Err(Error::Superseded),
                Ok(StepMark::KeyReused) => return Err(Error::key_reused()),
                Err(error) => Err(error),
            };
            match committed {
                Ok(()) => return Ok(None),
                Err(error) if is_conflict(&error) => {}
                Err(error) => return Err(Error::RolledBack(error.into())),
            }
        }
    }

    /// Holds the operation's key, and adds the mark that a step has begun, if the attempt may begin
    /// one.
    async fn mark_step(
        &self,
        tx: &mut DB::Connection,
        attempt: &Attempt,
    ) -> sqlx::Result<StepMark> {
        let held = Self::hold(tx, &attempt.key, attempt.fence).await?;
        // Unlike `claim`, this also stops a closed attempt after a newer one has stored a result.
        if held.fence > attempt.fence {
            return Ok(StepMark::Superseded);
        }

        let is_starting = held.result.is_none();
        if self.has_other_digest(tx, attempt, is_starting).await? {
            return Ok(StepMark::KeyReused);
        }

        Self::hold(tx, &attempt::step_mark(&attempt.key), attempt.fence).await?;
        Ok(StepMark::Added)
    }

    /// Runs [`CLAIM`].
    async fn hold(tx: &mut DB::Connection, key: &str, fence: i64) -> sqlx::Result<HeldKey> {
        let claim = sqlx::query_as(CLAIM).bind(key.to_owned()).bind(fence);
        let (fence, result): (i64, Option<String>) = claim.fetch_one(tx).await?;
        Ok(HeldKey { fence, result })
    }

    /// Returns the stored result. From now on, attempts with a lower fence do nothing.
    async fn read_and_raise_fence(&self, attempt: &Attempt) -> Result<Option<String>, Error> {
        let (tx, stored) = self.claim(attempt, Purpose::Look).await?;
        tx.commit().await.map_err(|error| Error::Unknown(error.into()))?;
        Ok(stored)
    }

    /// Begins a transaction that holds the key, and returns the stored result.
    async fn claim(
        &self,
        attempt: &Attempt,
        purpose: Purpose,
    ) -> Result<(Transaction<'static, DB>, Option<String>), Error> {
        loop {
            let begun = self.pool.begin_with(DB::BEGIN).await;
            let mut tx = begun.map_err(|error| Error::RolledBack(error.into()))?;

            let queries = async {
                let held = Self::hold(&mut tx, &attempt.key, attempt.fence).await?;
                let is_starting = purpose == Purpose::Run && held.result.is_none();
                let is_reused = self.has_other_digest(&mut tx, attempt, is_starting).await?;
                sqlx::Result::Ok((held, is_reused))
            };
            let (held, is_reused) = match queries.await {
                Ok(found) => found,
                // Above `read committed`, Postgres does not show what the other attempt has just
                // committed.
                Err(error) if is_conflict(&error) => continue,
                Err(error) => return Err(Error::RolledBack(error.into())),
            };

            if held.result.is_none() && held.fence > attempt.fence {
                return Err(Error::Superseded);
            }
            if is_reused {
                return Err(Error::key_reused());
            }
            return Ok((tx, held.result));
        }
    }
}

/// Runs `effect` and stores its result in the same transaction.
async fn run<DB: Database, T: Serialize>(
    tx: &mut DB::Connection,
    attempt: &Attempt,
    effect: impl AsyncFnOnce(&mut DB::Connection) -> Result<T, BoxError>,
) -> Result<T, BoxError>
where
    for<'c> &'c mut DB::Connection: Executor<'c, Database = DB>,
    DB::Arguments: IntoArguments<DB>,
    for<'q> String: Encode<'q, DB> + Type<DB>,
{
    let result = effect(tx).await?;
    sqlx::query("UPDATE inbox SET response = $2 WHERE key = $1")
        .bind(attempt.key.clone())
        .bind(serde_json::to_string(&result)?)
        .execute(tx)
        .await?;
    Ok(result)
}

fn read<T: DeserializeOwned>(stored: &str) -> Result<T, Error> {
    serde_json::from_str(stored).map_err(|error| Error::Unknown(error.into()))
}

/// Whether Postgres reports a serialization failure, after which the transaction can be repeated.
fn is_conflict(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == "40001")
}

/// Above `read committed`, Postgres fails a statement if another process has just changed its rows.
async fn retry_conflicts<T, F: Future<Output = sqlx::Result<T>>>(
    statement: impl Fn() -> F,
) -> sqlx::Result<T> {
    loop {
        match statement().await {
            Err(error) if is_conflict(&error) => {}
            result => return result,
        }
    }
}

/// The examples in the documentation.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/services.md")]
struct Page;
