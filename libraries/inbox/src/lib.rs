//! Runs each request or event once, although it arrives several times.
//!
//! The effect and its key are in one transaction of your own database. See `docs/services.md`.

mod attempt;
mod database;
mod error;

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sqlx::{Encode, Executor, FromRow, IntoArguments, Pool, Transaction, Type};
use uuid::Uuid;

pub use attempt::Attempt;
pub use database::*;
pub use error::{BoxError, Error};

/// Adds a key, or waits for the attempt that has it. Either way the transaction then holds the key.
const CLAIM: &str = "INSERT INTO inbox (key, fence) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE \
     SET fence = CASE WHEN excluded.fence > inbox.fence THEN excluded.fence ELSE inbox.fence END \
     RETURNING fence, response";

/// Runs operations once. Its tables are [`POSTGRES_TABLES`] or [`SQLITE_TABLES`].
#[derive(Debug)]
pub struct Inbox<DB: Database> {
    pool: Pool<DB>,
}

impl<DB: Database> Clone for Inbox<DB> {
    fn clone(&self) -> Self {
        Self { pool: self.pool.clone() }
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
        Self { pool }
    }

    /// Runs `effect` in a transaction and stores its result with the key. If the key has a result, it returns
    /// that instead.
    ///
    /// Return `Ok` for every final result, also if you decline the request. After an `Err`, everything is
    /// rolled back, and a retry runs `effect` again.
    ///
    /// # Errors
    /// If there is no result yet.
    pub async fn once<T: Serialize + DeserializeOwned>(
        &self,
        attempt: &Attempt,
        effect: impl AsyncFnOnce(&mut DB::Connection) -> Result<T, BoxError>,
    ) -> Result<T, Error> {
        let (mut tx, stored) = self.claim(attempt).await?;
        if let Some(stored) = stored {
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
        // The commit may have succeeded although its answer was lost. This waits for its end.
        match self.look(attempt).await {
            Ok(Some(stored)) => read(&stored),
            Ok(None) => Err(Error::RolledBack(cause)),
            Err(Error::Superseded) => Err(Error::Superseded),
            Err(Error::RolledBack(_) | Error::Unknown(_)) => Err(Error::Unknown(cause)),
        }
    }

    /// Runs one step of a longer operation, such as a call to a provider, outside of a transaction. After a
    /// crash, a retry skips the steps that have a result.
    ///
    /// `work` gets a key for the provider. It is the same in all attempts, since a step whose result was lost
    /// runs again.
    ///
    /// # Errors
    /// If there is no result yet.
    pub async fn step<T: Serialize + DeserializeOwned>(
        &self,
        attempt: &Attempt,
        name: &str,
        work: impl AsyncFnOnce(&str) -> Result<T, BoxError>,
    ) -> Result<T, Error> {
        let step = attempt.step(name);
        if let Some(stored) = self.look(&step).await? {
            return read(&stored);
        }
        self.look(attempt).await?;
        let result = work(&step.key).await.map_err(Error::Unknown)?;
        self.once(&step, async |_| Ok(result)).await
    }

    /// Adds an event to the outbox, in the transaction of an effect.
    ///
    /// # Errors
    /// If it cannot be stored.
    pub async fn publish(
        &self,
        tx: &mut DB::Connection,
        topic: &str,
        payload: &impl Serialize,
    ) -> Result<(), BoxError> {
        sqlx::query("INSERT INTO outbox (id, topic, payload) VALUES ($1, $2, $3)")
            .bind(Uuid::now_v7().to_string())
            .bind(topic.to_owned())
            .bind(serde_json::to_string(payload)?)
            .execute(tx)
            .await?;
        Ok(())
    }

    /// Sends up to 100 events from the outbox, the oldest first, and returns how many. An event can be sent
    /// twice, with the same id.
    ///
    /// # Errors
    /// If `send` or the database fails. The event stays in the outbox.
    pub async fn deliver(
        &self,
        mut send: impl AsyncFnMut(Event) -> Result<(), BoxError>,
    ) -> Result<usize, BoxError> {
        let events: Vec<(String, String, String)> =
            sqlx::query_as("SELECT id, topic, payload FROM outbox ORDER BY id LIMIT 100")
                .fetch_all(&self.pool)
                .await?;
        let count = events.len();
        for (id, topic, payload) in events {
            send(Event { id: id.clone(), topic, payload }).await?;
            sqlx::query("DELETE FROM outbox WHERE id = $1").bind(id).execute(&self.pool).await?;
        }
        Ok(count)
    }

    /// Deletes keys that are older than `age`. A retry that comes later runs again, so keep keys for longer
    /// than the gateway does.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn delete_older_than(&self, age: Duration) -> sqlx::Result<()> {
        let seconds = i64::try_from(age.as_secs()).unwrap_or(i64::MAX);
        loop {
            let deleted: Vec<(String,)> =
                sqlx::query_as(DB::DELETE).bind(seconds).fetch_all(&self.pool).await?;
            if deleted.is_empty() {
                return Ok(());
            }
        }
    }

    /// Returns the stored result. From now on, attempts with a lower fence do nothing.
    async fn look(&self, attempt: &Attempt) -> Result<Option<String>, Error> {
        let (tx, stored) = self.claim(attempt).await?;
        tx.commit().await.map_err(|error| Error::Unknown(error.into()))?;
        Ok(stored)
    }

    /// Begins a transaction that holds the key, and returns the stored result.
    async fn claim(
        &self,
        attempt: &Attempt,
    ) -> Result<(Transaction<'static, DB>, Option<String>), Error> {
        loop {
            let begun = self.pool.begin_with(DB::BEGIN).await;
            let mut tx = begun.map_err(|error| Error::RolledBack(error.into()))?;
            let claimed: sqlx::Result<(i64, Option<String>)> = sqlx::query_as(CLAIM)
                .bind(attempt.key.clone())
                .bind(attempt.fence)
                .fetch_one(&mut *tx)
                .await;
            match claimed {
                Ok((fence, None)) if fence > attempt.fence => return Err(Error::Superseded),
                Ok((_, stored)) => return Ok((tx, stored)),
                // Above `read committed`, Postgres does not show what the other attempt has just committed.
                Err(error) if is_conflict(&error) => {}
                Err(error) => return Err(Error::RolledBack(error.into())),
            }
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

fn is_conflict(error: &sqlx::Error) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == "40001")
}

/// An event from the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Consumers remove duplicates by it: [`Attempt::event`].
    pub id: String,
    /// What the event is about.
    pub topic: String,
    /// JSON.
    pub payload: String,
}

/// The examples in the documentation.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/services.md")]
struct Page;
