//! What errors of Postgres mean.

use std::error::Error as _;
use std::io;

use tokio_postgres::{Client, Error};

use super::settings::Settings;
use crate::StoreError;
use crate::stores::tls_client;

/// The temporary error for a failed request to Postgres.
pub(super) fn unavailable(error: &Error) -> StoreError {
    StoreError::Down(reason(error))
}

/// The error for a lock timeout. Names the session that holds or wants a table lock.
pub(super) async fn lock_error(client: &Client, schema: &str) -> StoreError {
    let select = format!(
        "SELECT format('the session with pid %s holds or wants %s on %s', \
             pid, mode, relation::regclass)
         FROM pg_locks JOIN pg_class ON oid = relation
         WHERE relnamespace = '{schema}'::regnamespace
           AND mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', \
             'AccessExclusiveLock')
         ORDER BY granted DESC, relkind DESC LIMIT 1"
    );
    let holder = client.query_typed_one(&select, &[]).await.map(|row| row.get(0));
    let holder: String = holder.unwrap_or_else(|_| "another transaction holds it".to_owned());
    StoreError::Late(format!("Postgres waits for a lock: {holder}. End that transaction"))
}

/// Fails while Postgres still runs many compare-and-swaps whose callers have timed out. New ones
/// would block too, and use up all connections of Postgres.
pub(super) async fn ensure_not_stalled(
    client: &Client,
    settings: &Settings,
) -> Result<(), StoreError> {
    let select = format!(
        "SELECT coalesce(max(wait_event), 'CPU') FROM pg_stat_activity
         WHERE state = 'active' AND query LIKE 'CALL {}.swap%' \
             AND query_start < now() - interval '1s'
           AND datname = current_database() AND wait_event_type IS DISTINCT FROM 'Client'
         HAVING count(*) >= {}",
        settings.schema, settings.connections
    );
    let rows = client.query_typed(&select, &[]).await.unwrap_or_default();

    // The query returns a row, with what the calls wait for, only if as many are stuck as this
    // server may have connections.
    let Some(event) = rows.first().map(|row| row.get::<_, &str>(0)) else { return Ok(()) };
    let what = if event == "SyncRep" { "a synchronous standby" } else { event };
    Err(StoreError::Late(format!("Postgres waits for {what}")))
}

/// Classifies a failure to connect as an outage or as a configuration error.
pub(super) fn cannot_connect(error: &Error) -> StoreError {
    if let Some(code) = error.code() {
        // These SQLSTATE classes are temporary: connection errors, too many clients, and a server
        // that starts or stops.
        let is_temporary = matches!(&code.code()[..2], "08" | "53" | "57");
        return if is_temporary { unavailable(error) } else { StoreError::Unfit(reason(error)) };
    }

    // Postgres itself has not answered. A broken connection is an outage, but a TLS error is not.
    let io_error = error.source().and_then(|source| source.downcast_ref::<io::Error>());
    let is_outage = match io_error {
        Some(io_error) => !is_tls_error(io_error),
        None => error.is_closed(),
    };
    if is_outage {
        return unavailable(error);
    }

    let why = reason(error);
    match tls_advice(io_error, &why) {
        Some(advice) => StoreError::Unfit(format!("{why}. {advice}")),
        None => StoreError::Unfit(why),
    }
}

/// What to do if the connection has failed because of a certificate, or a server without TLS.
fn tls_advice(io_error: Option<&io::Error>, why: &str) -> Option<&'static str> {
    if let Some(advice) = io_error.and_then(tls_client::advice) {
        return Some(advice);
    }

    // Match the text, because `tokio_postgres` has no error code for a server without TLS.
    why.ends_with("server does not support TLS").then_some(
        "Switch TLS on in Postgres. If a proxy next to Latchkey encrypts the connection, or you \
         trust the network, add `sslmode=disable` to the URL",
    )
}

fn is_tls_error(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>())
}

/// The error's message. Details of Postgres's own errors stay out, since they may show stored
/// values.
pub(super) fn reason(error: &Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(error), _) => error.message().to_owned(),
        (None, Some(source)) => format!("{error}: {source}"),
        (None, None) => error.to_string(),
    }
}
