//! Sends events one after the other, by one process at a time.
//!
//! The process that sends has a lease, which is a row of the table `inbox`. So this needs no
//! migration, and no transaction stays open during a send: in SQLite, that would stop all payments.

use sqlx::{Encode, Executor, FromRow, IntoArguments, Type};
use uuid::Uuid;

use super::{BATCH, Event, LEASE_MS, error_text, now};
use crate::{BoxError, Database, Inbox, retry_conflicts};

/// The key of the lease. No header can contain its first character, so no request has this key.
const LEASE_KEY: &str = "\u{1}outbox";

/// Takes or renews the lease, and returns a row if it did. `fence` is its end, and `response` its
/// owner.
const TAKE_LEASE: &str = "INSERT INTO inbox (key, response, fence) VALUES ($1, $2, $3) \
     ON CONFLICT (key) DO UPDATE SET response = excluded.response, fence = excluded.fence \
     WHERE inbox.response = excluded.response OR inbox.fence <= $4 RETURNING key";
const END_LEASE: &str = "DELETE FROM inbox WHERE key = $1 AND response = $2";
const OLDEST: &str = "SELECT id, topic, payload FROM outbox ORDER BY id LIMIT 1";
const NOTE_FAILURE: &str =
    "UPDATE outbox SET attempts = attempts + 1, last_error = $2 WHERE id = $1";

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
    /// Like [`deliver`](Self::deliver), but no event overtakes an earlier one: "refunded" waits
    /// until "paid" was sent. So an event that always fails stops the outbox, until you delete its
    /// row. With [`MIGRATION`](crate::MIGRATION), [`failures`](Self::failures) lists that event.
    ///
    /// Several processes can call it, if none of them calls `deliver`. One sends, and the others
    /// return 0. If that one stops or drops this call, the others wait for up to 1 minute. If a
    /// `send` takes longer than that, its copy of the event can arrive after later events.
    ///
    /// The order is that of the calls to [`publish`](Self::publish), by the clocks of their
    /// machines. An event counts only once its transaction has committed.
    ///
    /// # Errors
    /// If the database or `send` fails. The event stays in the outbox, and the next call begins
    /// with it.
    pub async fn deliver_in_order(
        &self,
        send: impl AsyncFnMut(Event) -> Result<(), BoxError>,
    ) -> Result<usize, BoxError> {
        // A process that polls an empty outbox should not write.
        if self.oldest().await?.is_none() {
            return Ok(0);
        }

        let owner = Uuid::now_v7().to_string();
        let sent = self.send_under_lease(&owner, send).await;

        let end = || sqlx::query(END_LEASE).bind(LEASE_KEY.to_owned()).bind(owner.clone());
        let ended = retry_conflicts(|| end().execute(&self.pool)).await;

        let sent = sent?;
        ended?;
        Ok(sent)
    }

    async fn send_under_lease(
        &self,
        owner: &str,
        mut send: impl AsyncFnMut(Event) -> Result<(), BoxError>,
    ) -> Result<usize, BoxError> {
        let mut sent = 0;
        while sent < BATCH && self.take_lease(owner).await? {
            // Read under the lease, because its last owner may have sent what we saw before.
            let Some(event) = self.oldest().await? else { break };
            let id = event.id.clone();
            if let Err(error) = send(event).await {
                if self.is_migrated().await? {
                    let text = error_text(&error);
                    let note = || sqlx::query(NOTE_FAILURE).bind(id.clone()).bind(text.clone());
                    retry_conflicts(|| note().execute(&self.pool)).await?;
                }
                return Err(error);
            }

            self.remove(&id).await?;
            sent += 1;
        }
        Ok(sent)
    }

    async fn take_lease(&self, owner: &str) -> sqlx::Result<bool> {
        let take = || {
            let query = sqlx::query(TAKE_LEASE).bind(LEASE_KEY.to_owned()).bind(owner.to_owned());
            query.bind(now() + LEASE_MS).bind(now()).fetch_all(&self.pool)
        };
        Ok(!retry_conflicts(take).await?.is_empty())
    }

    async fn oldest(&self) -> sqlx::Result<Option<Event>> {
        let row = retry_conflicts(|| sqlx::query_as(OLDEST).fetch_optional(&self.pool)).await?;
        Ok(row.map(|(id, topic, payload)| Event { id, topic, payload }))
    }
}
