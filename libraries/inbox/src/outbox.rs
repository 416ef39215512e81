//! A transactional outbox: a service stores events in the transaction of its work, and sends them
//! later, with retries.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use sqlx::{Encode, Executor, FromRow, IntoArguments, Type};
use uuid::Uuid;

use crate::{BoxError, Database, Inbox, retry_conflicts};

mod in_order;

const BATCH: usize = 100;
/// Retries get this much of a batch, however many new events wait.
const RETRIES_MIN: usize = 10;
/// After this many failures in a row, the broker is probably down, and each send may wait for a
/// timeout.
const FAILURES_MAX: usize = 10;
/// How long other processes leave an event to the one that sends it.
const LEASE_MS: i64 = 60_000;
const DELAY_MAX_MS: i64 = 60_000;
const ERROR_CHARS_MAX: usize = 1000;

// `docs/examples/outbox.sql` has these for other languages.
const NEW: &str = "SELECT id, topic, payload FROM outbox WHERE retry_at = 0 ORDER BY id LIMIT 100";
const DUE: &str = "SELECT id, topic, payload FROM outbox WHERE retry_at BETWEEN 1 AND $1 \
     ORDER BY retry_at, id LIMIT 100";
const LEASE: &str = "UPDATE outbox SET attempts = attempts + 1, retry_at = $2 + $3 \
     WHERE id = $1 AND retry_at <= $2 RETURNING attempts, last_error";
const POSTPONE: &str = "UPDATE outbox SET retry_at = $2, last_error = $3 WHERE id = $1";
const FAILURES: &str = "SELECT id, topic, payload, attempts, last_error FROM outbox \
     WHERE last_error IS NOT NULL OR attempts > 1 ORDER BY attempts DESC, id LIMIT 100";

/// An event from the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Consumers remove duplicates by it: [`Attempt::event_for`](crate::Attempt::event_for).
    pub id: String,
    /// What the event is about.
    pub topic: String,
    /// JSON.
    pub payload: String,
}

/// An event that is still in the outbox after a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FailedEvent {
    /// To give up on it, delete its row from `outbox`.
    pub event: Event,
    /// How often `deliver` began to send it.
    pub attempts: i64,
    /// Its first 1,000 characters. Missing if no attempt ended, for example because the process
    /// crashed.
    pub last_error: Option<String>,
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

    /// Sends up to 100 events from the outbox, and returns how many. Pause after 0 or an error. An
    /// event can be sent twice, with the same id. In a spawned task, `send` must own what it uses:
    /// write `async move`.
    ///
    /// New events come first, in their order. They overtake an event that failed. The next call
    /// retries that one, and later retries wait for 1 s to 1 minute. They never end: see
    /// [`failures`](Self::failures). Several processes can share the work. If one stops during
    /// `send`, that event waits for 1 minute. If your consumers depend on the order, call
    /// [`deliver_in_order`](Self::deliver_in_order) instead.
    ///
    /// Without [`MIGRATION`](crate::MIGRATION), each call starts with the oldest event, so 10
    /// events that always fail stop the outbox.
    ///
    /// # Errors
    /// If the database fails. Or the first error of `send`, after the rest of the batch or 10
    /// failures in a row. Events that failed stay in the outbox.
    pub async fn deliver(
        &self,
        mut send: impl AsyncFnMut(Event) -> Result<(), BoxError>,
    ) -> Result<usize, BoxError> {
        let is_migrated = self.is_migrated().await?;
        let mut sent = 0;
        let mut failures_in_a_row = 0;
        let mut first_error = None;

        for (id, topic, payload) in self.batch(is_migrated).await? {
            // Only the migrated table has leases, and counts attempts.
            let attempts = if is_migrated {
                let Some(number) = self.lease(&id).await? else { continue };
                Some(number)
            } else {
                None
            };

            match send(Event { id: id.clone(), topic, payload }).await {
                Ok(()) => {
                    self.remove(&id).await?;
                    sent += 1;
                    failures_in_a_row = 0;
                }
                Err(error) => {
                    if let Some(attempts) = attempts {
                        self.postpone(&id, attempts, &error).await?;
                    }
                    first_error.get_or_insert(error);
                    failures_in_a_row += 1;
                    if failures_in_a_row == FAILURES_MAX {
                        break;
                    }
                }
            }
        }

        first_error.map_or(Ok(sent), Err)
    }

    /// Returns up to 100 events that [`deliver`](Self::deliver) could not send yet, those with the
    /// most attempts first.
    ///
    /// # Errors
    /// If the database fails, or lacks [`MIGRATION`](crate::MIGRATION).
    pub async fn failures(&self) -> Result<Vec<FailedEvent>, BoxError>
    where
        for<'r> (String, String, String, i64, Option<String>): FromRow<'r, DB::Row>,
    {
        let rows = retry_conflicts(|| sqlx::query_as(FAILURES).fetch_all(&self.pool)).await;
        let failed = |(id, topic, payload, attempts, last_error)| FailedEvent {
            event: Event { id, topic, payload },
            attempts,
            last_error,
        };
        Ok(self.explain(rows).await?.into_iter().map(failed).collect())
    }

    /// The id, topic and payload of the events to send next: new ones, and then due retries.
    async fn batch(&self, is_migrated: bool) -> sqlx::Result<Vec<(String, String, String)>> {
        if !is_migrated {
            let oldest = "SELECT id, topic, payload FROM outbox ORDER BY id LIMIT 100";
            return sqlx::query_as(oldest).fetch_all(&self.pool).await;
        }

        let mut events = retry_conflicts(|| sqlx::query_as(NEW).fetch_all(&self.pool)).await?;
        let due = retry_conflicts(|| sqlx::query_as(DUE).bind(now()).fetch_all(&self.pool)).await?;
        events.truncate(BATCH - due.len().min(RETRIES_MIN));
        events.extend(due);
        events.truncate(BATCH);
        Ok(events)
    }

    /// Counts an attempt and returns its number, unless another process took the event. This comes
    /// before the send, so that an event that hangs or crashes the process also makes way.
    async fn lease(&self, id: &str) -> sqlx::Result<Option<i64>> {
        let lease = || sqlx::query_as(LEASE).bind(id.to_owned()).bind(now()).bind(LEASE_MS);
        let row: Option<(i64, Option<String>)> =
            retry_conflicts(|| lease().fetch_optional(&self.pool)).await?;
        Ok(row.map(|(attempts, _)| attempts))
    }

    async fn postpone(&self, id: &str, attempts: i64, error: &BoxError) -> sqlx::Result<()> {
        let error = error_text(error);
        let retry_at = now() + delay_ms(attempts);
        let update =
            || sqlx::query(POSTPONE).bind(id.to_owned()).bind(retry_at).bind(error.clone());
        retry_conflicts(|| update().execute(&self.pool)).await.map(drop)
    }

    async fn remove(&self, id: &str) -> sqlx::Result<()> {
        let delete = || sqlx::query("DELETE FROM outbox WHERE id = $1").bind(id.to_owned());
        retry_conflicts(|| delete().execute(&self.pool)).await.map(drop)
    }
}

fn error_text(error: &BoxError) -> String {
    // Postgres rejects text with a NUL.
    error.to_string().replace('\0', " ").chars().take(ERROR_CHARS_MAX).collect()
}

/// 0, 1, 2, 4… seconds.
fn delay_ms(attempts: i64) -> i64 {
    if attempts < 2 { 0 } else { DELAY_MAX_MS.min(1000 << (attempts - 2).min(16)) }
}

/// Unix time in milliseconds.
fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_delay_doubles_up_to_a_minute() {
        let delays = [1, 2, 3, 7, 8, i64::MAX].map(super::delay_ms);
        assert_eq!(delays, [0, 1000, 2000, 32_000, 60_000, 60_000]);
    }
}
