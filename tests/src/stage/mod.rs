//! The rig of the end-to-end tests and the demo: gateways, the server, its store, and payments.
//!
//! All of it is on loopback, on ports that stay the same over restarts, in one temporary folder
//! that is removed at the end. Parts are killed and started again by hand; nothing restarts
//! automatically.

mod envoy;
mod gateway;
mod peer;
mod pool;
mod printed;
mod rules;
mod service;
mod setup;
mod side;
mod state;
mod store;
mod tls;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use hyper::Method;

pub use gateway::Gateway;
pub use peer::{PEER_PATH, Peer};
pub use rules::EXECUTE_TIMEOUT_MS;
pub use service::Service;
pub use setup::{PATIENT_LEASE_MS, Setup};
pub use side::Side;
pub use state::{StateServer, StateStage};
pub use store::StoreKind;
pub use tls::{GATEWAY_NAME, StateTls};

use crate::chaos::ChaosProxy;
use crate::client::Request;
use crate::payments::{Execution, WEBHOOK_SECRET};
use crate::ports;
use crate::processes::Watchdog;
use crate::tools::{Tools, program};
use crate::wait::until;
use service::Ready;
use store::Store;

/// Keeps the folder with all logs when set, and says where it is.
const KEEP_VARIABLE: &str = "LATCHKEY_KEEP";

/// The deployment's secret, also that of the stores in `tests/released`. It guards nothing else.
pub const SECRET: &str = "0123456789abcdef0123456789abcdef";

/// The shortest lease that a rule may have, since tests wait for its end.
pub const LEASE_MS: u64 = 5_000;

/// What a stage consists of.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Where the server keeps its state.
    pub store: StoreKind,
    /// Whether Redis and Postgres wait for the disk, which stalls them on a busy machine.
    pub durable: bool,
    /// How many Envoys, each with two workers.
    pub gateways: usize,
    /// Whether a [`ChaosProxy`] stands between the gateways and the server, and one before a Postgres.
    pub chaos: bool,
    /// Whether this is for a benchmark: payments return 201 for everything, a Redis keeps nothing
    /// on disk, and there is one more gateway, [`Stage::bare`], without the filter.
    pub bench: bool,
    /// More flags of the server. `{ledger}` is the URL of the ledger, and `{payments}` that of the service.
    pub flags: &'static [&'static str],
    /// A folder with another `latchkey` or `latchkey_plugin.wasm` than those that were built here.
    pub build: Option<&'static Path>,
    /// Whether a [`Peer`] runs next to the gateways.
    pub peer: bool,
    /// Whether the server uses TLS, and accepts only gateways with a certificate.
    pub tls: bool,
}

/// A running set of everything. Dropping it ends all of it.
// Fields are dropped in their order: what calls others goes before what is called.
pub struct Stage {
    gateways: Vec<Gateway>,
    bare: Option<Gateway>,
    peer: Option<Peer>,
    chaos: Option<ChaosProxy>,
    store_chaos: Option<ChaosProxy>,
    /// The server.
    pub server: Service,
    metrics: SocketAddr,
    admin: SocketAddr,
    store: Store,
    /// The payments service.
    pub payments: Service,
    control: SocketAddr,
    tls: Option<StateTls>,
    folder: PathBuf,
    watchdog: Watchdog,
}

// === impl Options ===

impl Options {
    /// One gateway on `store`, without chaos.
    #[must_use]
    pub const fn on(store: StoreKind) -> Self {
        let (chaos, bench, peer, tls) = (false, false, false, false);
        Self { store, durable: true, gateways: 1, chaos, bench, flags: &[], build: None, peer, tls }
    }
}

// === impl Stage ===

impl Stage {
    /// Runs `proof` on a stage of its own, and panics with the logs when it fails.
    ///
    /// # Panics
    /// Just then.
    pub async fn prove(options: Options, proof: impl AsyncFnOnce(&mut Self) -> anyhow::Result<()>) {
        Self::prove_with(options, |_| Ok(()), proof).await;
    }

    /// The same on a stage whose gateways are set up as `change` has it.
    ///
    /// # Panics
    /// As [`Self::prove`].
    pub async fn prove_with(
        options: Options,
        change: impl Fn(&mut Setup) -> anyhow::Result<()>,
        proof: impl AsyncFnOnce(&mut Self) -> anyhow::Result<()>,
    ) {
        let mut stage = match Self::start_with(options, change).await {
            Ok(stage) => stage,
            Err(error) => panic!("there is no stage: {error:#}"),
        };
        if let Err(error) = proof(&mut stage).await {
            panic!("{:#}", stage.explain(error));
        }
    }

    /// Starts everything and waits until it is ready.
    ///
    /// # Errors
    /// When a program is missing, ends, or is not ready in time.
    pub async fn start(options: Options) -> anyhow::Result<Self> {
        Self::start_with(options, |_| Ok(())).await
    }

    /// The same with gateways that are set up as `change` has it.
    ///
    /// # Errors
    /// As [`Self::start`], and those of `change`.
    pub async fn start_with(
        options: Options,
        change: impl Fn(&mut Setup) -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        let built = Tools::find()?;
        let mut tools = built.clone();
        if let Some(build) = options.build {
            tools.prefer(build);
        }
        let folder = folder()?;
        let keep = std::env::var_os(KEEP_VARIABLE).is_some();
        let watchdog = Watchdog::start(&folder, keep)?;
        if keep {
            eprintln!("keeping {}", folder.display());
        }
        let control = ports::free()?;
        let payments = payments(&tools, &folder, &watchdog, control, options.bench).await?;
        let tls = options.tls.then(|| StateTls::new(&folder)).transpose()?;
        let durable = options.durable && !options.bench;
        let mut store =
            Store::start(options.store, &folder, &watchdog, durable, tls.as_ref()).await?;
        let store_chaos = if options.chaos { store.stand_before().await? } else { None };
        let (metrics, admin) = (ports::free()?, ports::free()?);
        let listen = (metrics, admin);
        let more = tls.iter().flat_map(StateTls::flags);
        let flags: Vec<_> = options
            .flags
            .iter()
            .map(|it| it.replace("{ledger}", &format!("http://{control}")))
            .map(|it| it.replace("{payments}", &format!("http://{}", payments.address())))
            .chain(more)
            .collect();
        let server = server("latchkey", &tools, &folder, &watchdog, &store, listen, &flags).await?;
        let chaos = match options.chaos {
            true => Some(ChaosProxy::start(server.address()).await?),
            false => None,
        };
        let state = chaos.as_ref().map_or(server.address(), ChaosProxy::address);
        let mut stage = Self {
            gateways: Vec::new(),
            bare: None,
            peer: None,
            chaos,
            store_chaos,
            server,
            metrics,
            admin,
            store,
            payments,
            control,
            tls,
            folder,
            watchdog: watchdog.clone(),
        };
        let parts = gateway::Parts {
            tools: &tools,
            latchkey: &built.latchkey,
            folder: &stage.folder,
            watchdog: &watchdog,
            upstream: stage.payments.address(),
            state,
            state_tls: stage.tls.as_ref().map(StateTls::folder),
        };
        let mut gateways = Vec::new();
        for number in 1..=options.gateways {
            let started = Gateway::start(&format!("envoy-{number}"), &parts, true, &change).await;
            gateways.push(started.map_err(|error| stage.explain(error))?);
        }
        let bare = match options.bench {
            true => Some(Gateway::start("envoy-bare", &parts, false, &change).await?),
            false => None,
        };
        let peer = match options.peer {
            true => Some(Peer::start(&parts, &stage.store, &change).await?),
            false => None,
        };
        stage.gateways = gateways;
        (stage.bare, stage.peer) = (bare, peer);
        Ok(stage)
    }

    /// The address of the first gateway.
    #[must_use]
    pub fn gateway(&self) -> SocketAddr {
        self.gateways[0].address()
    }

    /// The first gateway.
    #[must_use]
    pub fn first_gateway(&self) -> &Gateway {
        &self.gateways[0]
    }

    /// All gateways.
    #[must_use]
    pub fn gateways(&self) -> &[Gateway] {
        &self.gateways
    }

    /// A gateway without the filter.
    ///
    /// # Panics
    /// When the stage is not for a benchmark.
    #[must_use]
    pub fn bare(&self) -> &Gateway {
        self.bare.as_ref().expect("a stage for a benchmark")
    }

    /// The peer.
    ///
    /// # Panics
    /// When the stage was started without.
    #[must_use]
    pub fn peer(&self) -> &Peer {
        self.peer.as_ref().expect("a stage with a peer")
    }

    /// The certificates of the server and the gateways.
    ///
    /// # Panics
    /// When the stage was started without.
    #[must_use]
    pub fn tls(&self) -> &StateTls {
        self.tls.as_ref().expect("a stage with TLS")
    }

    /// The store's own process, if it has one.
    #[must_use]
    pub const fn store(&self) -> Option<&Service> {
        self.store.process()
    }

    /// The first gateway's process, to be killed and started.
    pub fn gateway_process(&mut self) -> &mut Service {
        self.gateways[0].service()
    }

    /// The proxy between gateways and server.
    ///
    /// # Panics
    /// When the stage was started without.
    #[must_use]
    pub fn chaos(&self) -> &ChaosProxy {
        self.chaos.as_ref().expect("a stage with chaos")
    }

    /// The proxy between the server and a Postgres.
    #[must_use]
    pub const fn store_chaos(&self) -> Option<&ChaosProxy> {
        self.store_chaos.as_ref()
    }

    /// What holds the state across restarts of the server: the store, or for SQLite the server
    /// itself, which is the only process that has the file open.
    pub fn store_process(&mut self) -> &mut Service {
        match &mut self.store {
            Store::Redis(store) | Store::Postgres(store, _) => store,
            Store::Sqlite(_) => &mut self.server,
        }
    }

    /// The folder with the files of all processes.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Where the server shows its metrics.
    #[must_use]
    pub const fn metrics(&self) -> SocketAddr {
        self.metrics
    }

    /// A new token of the admin API.
    ///
    /// # Errors
    /// When none is made.
    pub fn token(&self, role: &str) -> anyhow::Result<String> {
        state::new_token(&Tools::find()?, &self.store, role)
    }

    /// The link by which one browser signs in at the dashboard, once.
    ///
    /// # Errors
    /// When the server has printed none: it prints one where there is no token.
    pub fn sign_in_link(&self) -> anyhow::Result<String> {
        let log = self.server.log()?;
        let link = log.rsplit("sign in, once, at ").next().filter(|rest| rest.len() < log.len());
        let link = link.and_then(|rest| rest.lines().next());
        link.map(str::to_owned).context("the server has printed no link to sign in")
    }

    /// What `latchkey` prints, with these arguments, about the stage's store.
    ///
    /// # Errors
    /// When it fails.
    pub fn latchkey(&self, arguments: &[&str]) -> anyhow::Result<String> {
        state::latchkey(&Tools::find()?, &self.store, arguments)
    }

    /// Where the admin API is.
    #[must_use]
    pub const fn admin(&self) -> SocketAddr {
        self.admin
    }

    /// What the payments service executed under `reference`, in order.
    ///
    /// # Errors
    /// When it does not respond.
    pub async fn executions(&self, reference: &str) -> anyhow::Result<Vec<Execution>> {
        self.read_ledger(&format!("/executions?reference={reference}")).await
    }

    /// Waits until the upstream has begun `count` executions of `reference`.
    ///
    /// # Errors
    /// After a timeout.
    pub async fn wait_for_executions(&self, reference: &str, count: usize) -> anyhow::Result<()> {
        until("the upstream has begun to execute", async || {
            Ok((self.executions(reference).await?.len() >= count).then_some(()))
        })
        .await
    }

    /// Everything that the payments service executed, in order.
    ///
    /// # Errors
    /// When it does not respond.
    pub async fn all_executions(&self) -> anyhow::Result<Vec<Execution>> {
        self.read_ledger("/executions").await
    }

    async fn read_ledger(&self, path: &str) -> anyhow::Result<Vec<Execution>> {
        let response = Request::new(Method::GET, path).send(self.control).await?;
        serde_json::from_slice(&response.body).context("the ledger cannot be read")
    }

    /// When the payments service got each question, in µs since its start.
    ///
    /// # Errors
    /// When it does not respond.
    pub async fn questions_us(&self) -> anyhow::Result<Vec<u64>> {
        let response = Request::new(Method::GET, "/questions").send(self.control).await?;
        serde_json::from_slice(&response.body).context("the questions cannot be read")
    }

    /// Where the ledger is shown.
    #[must_use]
    pub const fn ledger(&self) -> SocketAddr {
        self.control
    }

    /// Lets the payments service refuse connections, or accept them again.
    ///
    /// # Errors
    /// When it does not respond.
    pub async fn let_payments_accept(&self, accept: bool) -> anyhow::Result<()> {
        self.control(if accept { "/up" } else { "/down" }).await
    }

    /// Answers the payments under `reference` that wait for an approval, now and from now on.
    ///
    /// # Errors
    /// When the payments service does not respond.
    pub async fn approve(&self, reference: &str) -> anyhow::Result<()> {
        self.control(&format!("/approve?reference={reference}")).await
    }

    async fn control(&self, path: &str) -> anyhow::Result<()> {
        let response = Request::post(path).send(self.control).await?;
        if response.status == 204 { Ok(()) } else { bail!("{path} got {response}") }
    }

    /// What the state has counted under `name`, as the server's metrics show it.
    ///
    /// # Errors
    /// When the server shows no such counter.
    pub async fn counted(&self, name: &str) -> anyhow::Result<u64> {
        counted(self.metrics, name).await
    }

    /// `error`, with the ends of all logs, for people who look for the reason.
    #[must_use]
    pub fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        let services = [Some(&self.server), Some(&self.payments), self.store.process()];
        let gateways = self.gateways.iter().map(Gateway::process);
        let logs: Vec<_> = services
            .into_iter()
            .flatten()
            .chain(gateways)
            .map(|service| format!("--- {}\n{}", service.name(), service.log_end()))
            .collect();
        error.context(format!("{}\n({KEEP_VARIABLE}=1 keeps the logs)", logs.join("\n")))
    }
}

/// A folder for this stage, which the watchdog removes.
fn folder() -> anyhow::Result<PathBuf> {
    let folder = tempfile::Builder::new().prefix("latchkey-").tempdir()?;
    Ok(folder.keep())
}

async fn payments(
    tools: &Tools,
    folder: &Path,
    watchdog: &Watchdog,
    control: SocketAddr,
    minimal: bool,
) -> anyhow::Result<Service> {
    let address = ports::free()?;
    let mut command = program(&tools.payments);
    if minimal {
        command.arg("--minimal");
    }
    command.args(["--listen", &address.to_string(), "--control", &control.to_string()]);
    command.arg("--ledger").arg(folder.join("payments.sqlite"));
    let ready = Ready::Http { at: control, path: "/executions?reference=none" };
    Service::start("payments", address, ready, command, folder, watchdog).await
}

async fn server(
    name: &str,
    tools: &Tools,
    folder: &Path,
    watchdog: &Watchdog,
    store: &Store,
    (metrics, admin): (SocketAddr, SocketAddr),
    flags: &[String],
) -> anyhow::Result<Service> {
    let address = ports::free()?;
    let mut command = program(&tools.latchkey);
    command.args(["serve", "--listen", &address.to_string()]);
    command.args(["--metrics-listen", &metrics.to_string()]);
    command.args(["--admin-listen", &admin.to_string()]).args(flags);
    store.configure(&mut command);
    command.env("LATCHKEY_SECRET", SECRET);
    if flags.iter().any(|it| it.starts_with("--ask")) {
        command.env("LATCHKEY_WEBHOOK_SECRET", WEBHOOK_SECRET);
    }
    // With TLS, it answers no plain request.
    let ready = match flags.iter().any(|it| it.starts_with("--tls")) {
        true => Ready::Accepts { at: address },
        false => Ready::Http { at: address, path: "/readyz" },
    };
    Service::start(name, address, ready, command, folder, watchdog).await
}

/// What the server with these `metrics` has counted under `name`.
///
/// # Errors
/// When it shows no such counter.
pub async fn counted(metrics: SocketAddr, name: &str) -> anyhow::Result<u64> {
    let response = Request::new(Method::GET, "/metrics").send(metrics).await?;
    let text = String::from_utf8_lossy(&response.body).into_owned();
    let metric = format!("latchkey_{name}_total");
    text.lines()
        .filter_map(|line| line.strip_prefix(&metric))
        .find_map(|rest| rest.rsplit(' ').next()?.parse().ok())
        .with_context(|| format!("the server shows no {metric}:\n{text}"))
}
