//! One connection to Postgres.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::{Client, Error};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::error::{cannot_connect, reason};
use super::settings::Settings;
use crate::StoreError;

/// How long a dropped connection may take to close. Without a limit, it could wait forever.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

pub(super) struct Connection {
    pub(super) client: Client,
    /// The highest known WAL timeline when the connection was opened. A failover raises the
    /// timeline.
    pub(super) timeline: u32,
    tls: MakeRustlsConnect,
    /// Dropping this sender stops the connection's I/O task, after [`CLOSE_TIMEOUT`].
    _alive: oneshot::Sender<()>,
}

impl Connection {
    /// Connects to the first of `hosts` that is of this `kind`. `hosts` are indexes into the URL's
    /// hosts. The connection's `timeline` is 0, for unknown, until the caller sets it.
    pub(super) async fn open(
        settings: &Settings,
        hosts: &[usize],
        kind: TargetSessionAttrs,
    ) -> Result<Self, StoreError> {
        let (config, tls) = settings.current(hosts, kind)?;
        let (client, connection) =
            config.connect(tls.clone()).await.map_err(|error| cannot_connect(&error))?;

        let (alive, dropped) = oneshot::channel();
        let closed = async {
            let _dropped = dropped.await;
            tokio::time::sleep(CLOSE_TIMEOUT).await;
        };
        tokio::spawn(async move {
            tokio::select! {
                Err(error) = connection => {
                    tracing::warn!("lost a connection to Postgres: {}", reason(&error));
                }
                () = closed => {}
            }
        });

        Ok(Self { client, timeline: 0, tls, _alive: alive })
    }

    /// Asks Postgres to end the running statement.
    pub(super) async fn cancel(&self) -> Result<(), Error> {
        self.client.cancel_token().cancel_query(self.tls.clone()).await
    }
}
