//! Which of several hosts is the primary.
//!
//! An old primary takes writes until it is stopped. A promotion begins a new timeline (Postgres'
//! manual, "Timelines"), so the host with the highest timeline is the current primary.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::{Client, Error};

use super::connection::Connection;
use super::error::reason;
use super::settings::Settings;
use crate::StoreError;

/// The polling interval for each host, and the timeout of one poll, including a new connection.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const POLL_TIMEOUT: Duration = Duration::from_secs(3);

/// Selects a host's timeline and system identifier. The name of the current WAL file begins with
/// the timeline, in eight hexadecimal digits, and any user may ask for it. A standby reports 0.
const TIMELINE: &str = "SELECT CASE WHEN pg_is_in_recovery() THEN '0'
                        ELSE left(pg_walfile_name(pg_current_wal_lsn()), 8) END, system_identifier \
                        FROM pg_control_system()";

/// The SQLSTATE classes of transient errors: connection, rollback, resources and operator
/// intervention (Postgres' manual, appendix A).
const TRANSIENT_ERROR_CLASSES: [&str; 4] = ["08", "40", "53", "57"];

pub(super) struct Primary {
    hosts: Vec<Host>,
    /// Whether Postgres refuses to report its WAL timeline. Then no host is polled again.
    hides_timeline: AtomicBool,
}

/// What a Postgres host reported at its last poll, with 0 for what is unknown.
#[derive(Default)]
struct Host {
    /// The host's WAL timeline. 0 if it is unknown, or if the host is a standby.
    timeline: AtomicU32,
    /// The system identifier, which a primary shares with its standbys.
    system: AtomicI64,
}

impl Primary {
    /// Tracks the primary by polling all Postgres hosts, until the returned value is dropped. A
    /// single host needs no polls.
    pub(super) async fn follow(settings: &Arc<Settings>) -> Arc<Self> {
        let hosts = settings.url.hosts.iter().map(|_| Host::default()).collect();
        let this = Arc::new(Self { hosts, hides_timeline: AtomicBool::new(false) });
        if this.hosts.len() < 2 {
            return this;
        }

        let first_polls = (0..this.hosts.len()).map(|index| this.poll(settings, index, None));
        let connections = join_all(first_polls).await;
        for (index, connection) in connections.into_iter().enumerate() {
            if connection.is_none() {
                let (host, port) = &settings.url.hosts[index];
                tracing::warn!(
                    host,
                    port,
                    "a host of Postgres does not answer. If it was the last primary, the others \
                     lack its keys"
                );
            }
            let weak = Arc::downgrade(&this);
            tokio::spawn(Self::keep_polling(weak, Arc::clone(settings), index, connection));
        }
        this
    }

    /// Polls the host at `index`, and logs when it becomes the primary.
    async fn keep_polling(
        weak: Weak<Self>,
        settings: Arc<Settings>,
        index: usize,
        mut connection: Option<Connection>,
    ) {
        loop {
            sleep(POLL_INTERVAL).await;
            let Some(this) = weak.upgrade() else { return };
            if this.hides_timeline.load(Ordering::Relaxed) {
                return;
            }

            let highest_before = this.timeline();
            connection = this.poll(&settings, index, connection).await;

            let timeline = this.hosts[index].timeline.load(Ordering::Relaxed);
            if timeline > highest_before && timeline == this.timeline() {
                let (host, _) = &settings.url.hosts[index];
                tracing::warn!(host, timeline, "Postgres has a new primary");
            }
        }
    }

    /// The highest WAL timeline of all hosts. 0 if they do not report it, or have no common
    /// history, as with logical replication.
    pub(super) fn timeline(&self) -> u32 {
        if self.hides_timeline.load(Ordering::Relaxed) || !self.have_common_history() {
            return 0;
        }
        self.hosts.iter().map(|host| host.timeline.load(Ordering::Relaxed)).max().unwrap_or(0)
    }

    /// Whether some hosts have reported a system identifier, and all have reported the same.
    fn have_common_history(&self) -> bool {
        let mut systems = self
            .hosts
            .iter()
            .map(|host| host.system.load(Ordering::Relaxed))
            .filter(|system| *system != 0);
        let Some(first) = systems.next() else { return false };
        systems.all(|system| system == first)
    }

    /// Connects to the current primary: a writable host with the latest WAL timeline.
    pub(super) async fn connect(&self, settings: &Settings) -> Result<Connection, StoreError> {
        let timeline = self.timeline();
        // If the timeline is unknown, it is 0, and every host qualifies.
        let hosts: Vec<_> = (0..self.hosts.len())
            .filter(|index| self.hosts[*index].timeline.load(Ordering::Relaxed) >= timeline)
            .collect();

        let mut connection =
            Connection::open(settings, &hosts, TargetSessionAttrs::ReadWrite).await?;
        connection.timeline = timeline;
        Ok(connection)
    }

    /// Polls the WAL timeline of the host at `index`. Returns the connection for reuse if the host
    /// has answered.
    async fn poll(
        &self,
        settings: &Settings,
        index: usize,
        connection: Option<Connection>,
    ) -> Option<Connection> {
        let poll = async {
            let connection = match connection {
                Some(connection) => connection,
                None => Connection::open(settings, &[index], TargetSessionAttrs::Any).await.ok()?,
            };

            match connection.client.query_typed_one(TIMELINE, &[]).await {
                Ok(row) => {
                    let Host { timeline, system } = &self.hosts[index];
                    system.store(row.get(1), Ordering::Relaxed);
                    timeline.store(u32::from_str_radix(row.get(0), 16).ok()?, Ordering::Relaxed);
                }
                // The error is not from Postgres, so the connection is broken.
                Err(error) if error.as_db_error().is_none() => return None,
                Err(error) => {
                    if is_permanent(&connection.client, &error).await {
                        self.stop_polling(&error);
                    }
                }
            }
            Some(connection)
        };
        timeout(POLL_TIMEOUT, poll).await.ok()?
    }

    fn stop_polling(&self, error: &Error) {
        if !self.hides_timeline.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                why = reason(error),
                "Postgres does not tell its timeline, so this server cannot tell an old primary \
                 from the new one. Make sure that a failover stops the old primary, or let \
                 Latchkey's user call `pg_current_wal_lsn`, `pg_walfile_name` and \
                 `pg_control_system`, and restart the server"
            );
        }
    }
}

/// Whether a host will always reject [`TIMELINE`]. The user may lack the privilege, and managed
/// services with their own storage engine may lack the functions.
async fn is_permanent(client: &Client, error: &Error) -> bool {
    let code = error.code().map_or("", |code| code.code());
    let is_transient = TRANSIENT_ERROR_CLASSES.iter().any(|class| code.starts_with(class));
    // Treat the error as permanent only if other queries work. With `serializable` as the default
    // isolation level, a standby rejects every query, but only until its promotion.
    !is_transient && client.query_typed_one("SELECT 1", &[]).await.is_ok()
}
