//! What the payments service executed, one row for each execution it began.

use std::path::Path;

use parking_lot::{Mutex, MutexGuard};
use rusqlite::{Connection, OptionalExtension as _, Row, params};
use serde::{Deserialize, Serialize};

const SCHEMA: &str = "
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    CREATE TABLE IF NOT EXISTS executions (
        id        INTEGER PRIMARY KEY,
        reference TEXT NOT NULL,
        method    TEXT NOT NULL,
        path      TEXT NOT NULL,
        headers   TEXT NOT NULL,
        body      BLOB NOT NULL,
        key       TEXT,
        attempt   INTEGER,
        fence     INTEGER,
        paid      INTEGER NOT NULL,
        refused   INTEGER NOT NULL DEFAULT 0
    );
    CREATE TABLE IF NOT EXISTS closed (key TEXT PRIMARY KEY, fence INTEGER NOT NULL);
    CREATE INDEX IF NOT EXISTS executions_by_reference ON executions (reference);
    CREATE INDEX IF NOT EXISTS executions_by_key ON executions (key);
";

/// A request, as it reached the service.
#[derive(Debug)]
pub(super) struct Arrival {
    /// The caller's own name for what is paid.
    pub(super) reference: String,
    /// The method.
    pub(super) method: String,
    /// Path and query.
    pub(super) path: String,
    /// Every header line in its order.
    pub(super) headers: Vec<(String, String)>,
    /// The body.
    pub(super) body: Vec<u8>,
}

/// An execution in the ledger.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Execution {
    /// Its number in the ledger, rising in the order in which executions began.
    pub id: i64,
    /// The caller's own name for what is paid.
    pub reference: String,
    /// The method.
    pub method: String,
    /// Path and query.
    pub path: String,
    /// Every header line in its order.
    pub headers: Vec<(String, String)>,
    /// The request's `Idempotency-Key`.
    pub key: Option<String>,
    /// Its `Idempotency-Attempt`.
    pub attempt: Option<i64>,
    /// Its `Idempotency-Fence`.
    pub fence: Option<i64>,
    /// Whether money was moved.
    pub paid: bool,
    /// Whether it tried to pay after a question had closed its attempt.
    pub refused: bool,
}

/// Why an execution has not paid.
#[derive(Debug)]
pub(super) enum LedgerError {
    /// The service has promised Latchkey that this attempt never takes effect.
    Closed,
    Database(rusqlite::Error),
}

/// The ledger's file.
pub(super) struct Ledger {
    connection: Mutex<Connection>,
}

// === impl Arrival ===

impl Arrival {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(line, _)| line == name).map(|(_, value)| value.as_str())
    }
}

// === impl LedgerError ===

impl From<rusqlite::Error> for LedgerError {
    fn from(error: rusqlite::Error) -> Self {
        Self::Database(error)
    }
}

// === impl Execution ===

impl Execution {
    fn from_row(row: &Row<'_>) -> rusqlite::Result<Self> {
        let headers: String = row.get("headers")?;
        Ok(Self {
            id: row.get("id")?,
            reference: row.get("reference")?,
            method: row.get("method")?,
            path: row.get("path")?,
            headers: serde_json::from_str(&headers).unwrap_or_default(),
            key: row.get("key")?,
            attempt: row.get("attempt")?,
            fence: row.get("fence")?,
            paid: row.get("paid")?,
            refused: row.get("refused")?,
        })
    }
}

// === impl Ledger ===

impl Ledger {
    /// Opens or creates the file.
    pub(super) fn open(path: &Path) -> rusqlite::Result<Self> {
        let connection = Connection::open(path)?;
        connection.execute_batch(SCHEMA)?;
        Ok(Self { connection: Mutex::new(connection) })
    }

    /// How many executions had `key` so far. It is 0 without a key.
    pub(super) fn earlier(&self, arrival: &Arrival) -> rusqlite::Result<u64> {
        let Some(key) = arrival.header("idempotency-key") else { return Ok(0) };
        self.connection().query_row(
            "SELECT count(*) FROM executions WHERE key = ?1",
            params![key],
            |row| row.get::<_, i64>(0).map(i64::unsigned_abs),
        )
    }

    /// Records an execution, and returns its number.
    pub(super) fn write(&self, arrival: &Arrival, pays: bool) -> Result<i64, LedgerError> {
        let connection = self.connection();
        let number = |name| arrival.header(name).and_then(|value| value.parse::<i64>().ok());
        connection.execute(
            "INSERT INTO executions
                 (reference, method, path, headers, body, key, attempt, fence, paid)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, 0)",
            params![
                arrival.reference,
                arrival.method,
                arrival.path,
                serde_json::to_string(&arrival.headers).unwrap_or_default(),
                arrival.body,
                arrival.header("idempotency-key"),
                number("idempotency-attempt"),
                number("idempotency-fence"),
            ],
        )?;
        let id = connection.last_insert_rowid();
        if pays {
            pay_unless_closed(&connection, id)?;
        }
        Ok(id)
    }

    /// Lets an execution pay that was recorded earlier.
    pub(super) fn commit(&self, id: i64) -> Result<(), LedgerError> {
        pay_unless_closed(&self.connection(), id)
    }

    /// The first payment of `key`. Without one, no attempt up to `fence` can pay from now on.
    pub(super) fn find_payment_or_close(
        &self,
        key: &str,
        fence: i64,
    ) -> rusqlite::Result<Option<Execution>> {
        // The lock keeps a payment from coming between the two statements.
        let connection = self.connection();
        let find = "SELECT * FROM executions WHERE key = ?1 AND paid ORDER BY id";
        let payment = connection.query_row(find, params![key], Execution::from_row).optional()?;
        if payment.is_none() {
            connection.execute(
                "INSERT INTO closed VALUES (?1, ?2)
                 ON CONFLICT (key) DO UPDATE SET fence = max(fence, excluded.fence)",
                params![key, fence],
            )?;
        }
        Ok(payment)
    }

    /// One execution.
    pub(super) fn find(&self, id: i64) -> rusqlite::Result<Option<Execution>> {
        self.connection()
            .query_row("SELECT * FROM executions WHERE id = ?1", params![id], Execution::from_row)
            .optional()
    }

    /// Executions in the order in which they began: those of one reference, or all.
    pub(super) fn list(&self, reference: Option<&str>) -> rusqlite::Result<Vec<Execution>> {
        self.connection()
            .prepare("SELECT * FROM executions WHERE ?1 IS NULL OR reference = ?1 ORDER BY id")?
            .query_map(params![reference], Execution::from_row)?
            .collect()
    }

    fn connection(&self) -> MutexGuard<'_, Connection> {
        self.connection.lock()
    }
}

fn pay_unless_closed(connection: &Connection, id: i64) -> Result<(), LedgerError> {
    let is_closed: bool = connection.query_row(
        "SELECT count(*) > 0 FROM executions JOIN closed USING (key)
         WHERE id = ?1 AND executions.fence <= closed.fence",
        params![id],
        |row| row.get(0),
    )?;
    connection.execute(
        "UPDATE executions SET paid = NOT ?2, refused = ?2 WHERE id = ?1",
        params![id, is_closed],
    )?;
    if is_closed { Err(LedgerError::Closed) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::{Arrival, Ledger, LedgerError};

    fn attempt(fence: i64) -> Arrival {
        let headers =
            [("idempotency-key", "k".to_owned()), ("idempotency-fence", fence.to_string())];
        Arrival {
            reference: "order".to_owned(),
            method: "POST".to_owned(),
            path: "/transfers".to_owned(),
            headers: headers.map(|(name, value)| (name.to_owned(), value)).into(),
            body: Vec::new(),
        }
    }

    #[test]
    fn only_a_newer_attempt_pays_after_a_question_has_found_no_payment() {
        let ledger = Ledger::open(":memory:".as_ref()).unwrap();
        let running = ledger.write(&attempt(7), false).unwrap();
        assert!(ledger.find_payment_or_close("k", 7).unwrap().is_none());
        assert!(ledger.find_payment_or_close("k", 5).unwrap().is_none());
        assert!(matches!(ledger.commit(running), Err(LedgerError::Closed)));
        assert!(matches!(ledger.write(&attempt(6), true), Err(LedgerError::Closed)));
        let paid = ledger.write(&attempt(8), true).unwrap();
        assert_eq!(ledger.find_payment_or_close("k", 8).unwrap().unwrap().id, paid);
    }
}
