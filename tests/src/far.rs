//! A gateway, its server and their store, with a proxy on each link.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use futures_util::future::join_all;
use tokio::time::sleep;

use crate::chaos::ChaosProxy;
use crate::client::Request;
use crate::scenario::pay;
use crate::stage::{Options, Setup, Side, Stage, StoreKind};

/// The running parts.
pub struct Far {
    /// Where clients call.
    pub gateway: SocketAddr,
    /// The gateway and the server.
    pub side: Side,
    /// Between the server and the store.
    pub store_link: ChaosProxy,
    /// The store and the payments.
    pub stage: Stage,
}

/// What happened to requests that came at a fixed rate.
#[derive(Debug)]
pub struct Wave {
    /// How many did not get 201.
    pub refused: usize,
    /// How long each took, the quickest first.
    pub times: Vec<Duration>,
}

impl Far {
    /// Starts Redis, or Postgres with so many `connections`, and the rest.
    ///
    /// # Errors
    /// As [`Stage::start_with`].
    pub async fn start(
        options: Options,
        connections: u32,
        change: impl Fn(&mut Setup),
    ) -> anyhow::Result<Self> {
        let mut stage = Stage::start(Options { gateways: 0, durable: false, ..options }).await?;
        stage.server.kill();
        let store = stage.store().context("SQLite has no link. Use redis or postgres")?;
        let store_link = ChaosProxy::start(store.address()).await?;
        let url = match (options.store, store_link.address()) {
            (StoreKind::Redis, at) => format!("redis://{at}"),
            (_, at) => format!(
                "postgres://postgres@{at}/postgres?sslmode=disable&connections={connections}"
            ),
        };
        let change = |setup: &mut Setup| {
            change(setup);
            Ok(())
        };
        let mut side = Side::start(&stage, "far", &url, change).await?;
        Ok(Self { gateway: side.gateway().address(), side, store_link, stage })
    }

    /// Restarts the server, so that it only knows the current link.
    ///
    /// # Errors
    /// If it does not start.
    pub async fn restart_server(&mut self) -> anyhow::Result<()> {
        self.side.server.kill();
        self.side.server.start_again().await
    }

    /// Sends each request at its time, whether or not the others have their responses.
    pub async fn send(&self, requests: &[Request], per_s: u32) -> Wave {
        let send = async |(nth, request): (u32, &Request)| {
            sleep(Duration::from_secs(1) * nth / per_s).await;
            let began = Instant::now();
            (request.send(self.gateway).await.is_ok_and(|it| it.status == 201), began.elapsed())
        };
        let (paid, mut times): (Vec<_>, Vec<_>) =
            join_all((0..).zip(requests).map(&send)).await.into_iter().unzip();
        times.sort();
        Wave { refused: paid.iter().filter(|it| !**it).count(), times }
    }
}

/// Payments with new keys.
#[must_use]
pub fn payments(path: &str, count: u32) -> Vec<Request> {
    (0..count).map(|_| pay(path, &format!("order-{}", fastrand::u64(..)))).collect()
}
