//! Servers with one store and no gateways, for benchmarks.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};

use super::service::{Ready, Service};
use super::store::{Store, StoreKind};
use super::{SECRET, folder, ports};
use crate::processes::Watchdog;
use crate::tools::{Tools, program};

/// Servers over one store. Dropping it ends them.
pub struct StateStage {
    servers: Vec<StateServer>,
    store: Store,
    tools: Tools,
    _watchdog: Watchdog,
}

/// One of them.
pub struct StateServer {
    /// Where filters call.
    pub service: Service,
    /// Where the admin API is.
    pub admin: SocketAddr,
    /// Where its metrics are.
    pub metrics: SocketAddr,
}

// === impl StateStage ===

impl StateStage {
    /// Starts a server for each of `flags`.
    ///
    /// # Errors
    /// When a program is missing, ends, or is not ready in time.
    pub async fn start(kind: StoreKind, flags: &[&[&str]]) -> anyhow::Result<Self> {
        let tools = Tools::find()?;
        let folder = folder()?;
        let watchdog = Watchdog::start(&folder, false)?;
        let store = Store::start(kind, &folder, &watchdog, false, None).await?;
        let mut servers = Vec::new();
        for (number, flags) in flags.iter().enumerate() {
            let (address, admin, metrics) = (ports::free()?, ports::free()?, ports::free()?);
            let mut command = program(&tools.latchkey);
            command.args(["serve", "--listen", &address.to_string()]);
            command.args(["--metrics-listen", &metrics.to_string()]);
            command.args(["--admin-listen", &admin.to_string()]).args(*flags);
            store.configure(&mut command);
            command.env("LATCHKEY_SECRET", SECRET);
            let ready = Ready::Http { at: address, path: "/readyz" };
            let name = format!("latchkey-{number}");
            let service =
                Service::start(&name, address, ready, command, &folder, &watchdog).await?;
            servers.push(StateServer { service, admin, metrics });
        }
        Ok(Self { servers, store, tools, _watchdog: watchdog })
    }

    /// The servers, in the order of their flags.
    #[must_use]
    pub fn servers(&self) -> &[StateServer] {
        &self.servers
    }

    /// The same, to stop and start them.
    pub fn servers_mut(&mut self) -> &mut [StateServer] {
        &mut self.servers
    }

    /// The store's own process, if it has one.
    #[must_use]
    pub const fn store(&self) -> Option<&Service> {
        self.store.process()
    }

    /// A new token of the admin API.
    ///
    /// # Errors
    /// When the command fails.
    pub fn token(&self, role: &str) -> anyhow::Result<String> {
        new_token(&self.tools, &self.store, role)
    }
}

/// Makes a token as operators do.
pub(super) fn new_token(tools: &Tools, store: &Store, role: &str) -> anyhow::Result<String> {
    let mut arguments = vec!["token", "create", "--name", role, "--role", role];
    if role == "operator" {
        arguments.push("--bodies");
    }
    Ok(latchkey(tools, store, &arguments)?.trim().to_owned())
}

/// What `latchkey` prints, with these arguments, about `store`.
pub(super) fn latchkey(tools: &Tools, store: &Store, arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = program(&tools.latchkey);
    command.args(arguments).env("LATCHKEY_SECRET", SECRET);
    store.configure(&mut command);
    let output = command.output().context("cannot start latchkey")?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "latchkey {arguments:?}: {stderr}");
    Ok(String::from_utf8(output.stdout)?)
}
