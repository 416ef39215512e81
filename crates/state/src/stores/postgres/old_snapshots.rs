//! Logs who holds the old Postgres snapshot that keeps dead rows, and so makes scans slow.
//!
//! A snapshot's *horizon* is the id of the oldest transaction that was open when the snapshot was
//! taken. Postgres keeps every row that this transaction or a later one has deleted or replaced.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use super::connections::Connections;

/// A snapshot is old if it is still the oldest one after this time. Postgres hides when the
/// transactions of other users began, so their age in seconds cannot decide.
const CONFIRMATION_PAUSE: Duration = Duration::from_secs(2);

/// How often at most Postgres is asked for its oldest snapshot, and how often the log repeats the
/// same snapshot.
const LOOK_INTERVAL: Duration = Duration::from_secs(10);
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// Selects what has the oldest horizon: a session, a replication slot, or a prepared transaction.
///
/// If transaction 100 has written and stays open, every later snapshot has the horizon 100 too.
/// Only ending that transaction helps, so among equal horizons the writer comes first.
///
/// Sessions without a user are autovacuum's. They and our own scans are not to blame.
const OLDEST: &str = "
    SELECT pid, application, horizon::text, extract(epoch FROM now() - began)::bigint, age(horizon)
    FROM (
        SELECT pid, application_name AS application, xact_start AS began, true AS writes,
               backend_xid AS horizon
        FROM pg_stat_activity WHERE usename IS NOT NULL AND application_name <> 'latchkey'
        UNION ALL
        SELECT pid, application_name, xact_start, false, backend_xmin
        FROM pg_stat_activity WHERE usename IS NOT NULL AND application_name <> 'latchkey'
                                AND (datname IS NULL OR datname = current_database())
        UNION ALL
        SELECT active_pid, 'replication slot ' || slot_name, NULL, false, xmin \
            FROM pg_replication_slots
        UNION ALL
        SELECT NULL, 'prepared transaction ' || gid, prepared, true, transaction \
            FROM pg_prepared_xacts
    ) AS holders
    WHERE horizon IS NOT NULL ORDER BY age(horizon) DESC, writes DESC, began LIMIT 1";

#[derive(Clone, Debug, Default)]
pub(super) struct OldSnapshots(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    looked_at: Option<Instant>,
    last_warning: Option<Warning>,
}

#[derive(Debug)]
struct Warning {
    holder: Holder,
    at: Instant,
}

/// The session, replication slot or prepared transaction that keeps a Postgres snapshot open.
#[derive(Debug, PartialEq, Eq)]
struct Holder {
    /// The holder's process. `None` for a prepared transaction, or a slot that nobody is connected
    /// to.
    pid: Option<i32>,
    /// A session's application name. For other holders, [`OLDEST`] puts "replication slot NAME" or
    /// "prepared transaction NAME" here.
    application: String,
    /// The oldest transaction whose rows the snapshot keeps.
    horizon: String,
}

struct Snapshot {
    holder: Holder,
    /// The snapshot's age. Unknown for sessions of other Postgres users, unless ours has the role
    /// `pg_read_all_stats`.
    age_s: Option<i64>,
    age_transactions: i32,
}

impl Holder {
    /// The SQL statement that releases the Postgres snapshot of this session, replication slot or
    /// prepared transaction. Only a session has a process to terminate.
    fn remedy(&self) -> &'static str {
        match self.pid {
            None if self.has_name_of_prepared_transaction() => "ROLLBACK PREPARED 'NAME'",
            None => "SELECT pg_drop_replication_slot('NAME')",
            Some(_) => "SELECT pg_terminate_backend(PID)",
        }
    }

    fn has_name_of_prepared_transaction(&self) -> bool {
        self.application.starts_with("prepared")
    }
}

impl OldSnapshots {
    /// A scan was slow. Logs a warning if an old snapshot explains that.
    pub(super) fn look_in_background(&self, connections: &Connections) {
        let mut state = self.state();
        if state.looked_at.is_some_and(|at| at.elapsed() < LOOK_INTERVAL) {
            return;
        }
        state.looked_at = Some(Instant::now());

        let this = self.clone();
        let connections = connections.clone();
        tokio::spawn(async move {
            let Some(first) = oldest(&connections).await else { return };
            tokio::time::sleep(CONFIRMATION_PAUSE).await;
            if let Some(second) = oldest(&connections).await
                && second.holder == first.holder
            {
                this.warn(second);
            }
        });
    }

    fn warn(&self, Snapshot { holder, age_s, age_transactions }: Snapshot) {
        let mut state = self.state();
        if let Some(last) = &state.last_warning
            && last.holder == holder
            && last.at.elapsed() < WARNING_INTERVAL
        {
            return;
        }

        tracing::warn!(
            pid = holder.pid,
            application = holder.application,
            age_s,
            age_transactions,
            "lists and expiry are slow, and an old snapshot keeps Postgres from removing dead \
             rows. Let it finish, or end it with `{}`",
            holder.remedy()
        );
        state.last_warning = Some(Warning { holder, at: Instant::now() });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

async fn oldest(connections: &Connections) -> Option<Snapshot> {
    let row = connections.query(OLDEST.to_owned(), Vec::new()).await.ok()?.pop()?;
    let holder = Holder { pid: row.get(0), application: row.get(1), horizon: row.get(2) };
    Some(Snapshot { holder, age_s: row.get(3), age_transactions: row.get(4) })
}
