//! A gateway with a server of its own, as in one zone of a fleet.

use std::net::SocketAddr;

use super::{Gateway, Service, Setup, Stage, Store, gateway, server};
use crate::chaos::ChaosProxy;
use crate::ports;
use crate::tools::Tools;

/// A gateway and its server.
pub struct Side {
    gateway: Gateway,
    /// Between the two.
    pub link: ChaosProxy,
    /// The server.
    pub server: Service,
    /// Where it shows its metrics.
    pub metrics: SocketAddr,
    /// Where its admin API is.
    pub admin: SocketAddr,
}

impl Side {
    /// Starts one in front of the payments of `stage`, with the store at `url`. It prefers a server, a
    /// filter and an Envoy in the stage's folder `name`.
    ///
    /// # Errors
    /// As [`Stage::start_with`].
    pub async fn start(
        stage: &Stage,
        name: &str,
        url: &str,
        change: impl Fn(&mut Setup) -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        Self::start_with_flags(stage, name, url, &[], change).await
    }

    /// The same with more flags for the server.
    ///
    /// # Errors
    /// As [`Stage::start_with`].
    pub async fn start_with_flags(
        stage: &Stage,
        name: &str,
        url: &str,
        flags: &[String],
        change: impl Fn(&mut Setup) -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        let mut tools = Tools::find()?;
        tools.prefer(&stage.folder.join(name));
        let (tools, folder, watchdog) = (&tools, &stage.folder, &stage.watchdog);
        let (metrics, admin) = (ports::free()?, ports::free()?);
        let flags = [&[format!("--store={url}")], flags].concat();
        let (own, unused) = (format!("latchkey-{name}"), Store::Sqlite(folder.clone()));
        let server =
            server(&own, tools, folder, watchdog, &unused, (metrics, admin), &flags).await?;
        let link = ChaosProxy::start(server.address()).await?;
        let (upstream, state, latchkey) =
            (stage.payments.address(), link.address(), &tools.latchkey);
        let parts =
            gateway::Parts { tools, latchkey, folder, watchdog, upstream, state, state_tls: None };
        let gateway = Gateway::start(&format!("envoy-{name}"), &parts, true, &change).await?;
        Ok(Self { gateway, link, server, metrics, admin })
    }

    /// A statistic of the gateway.
    ///
    /// # Errors
    /// When Envoy does not respond.
    pub async fn statistic(&self, name: &str) -> anyhow::Result<u64> {
        self.gateway.statistic(name).await
    }

    /// The gateway's process.
    pub fn gateway(&mut self) -> &mut Service {
        self.gateway.service()
    }
}
