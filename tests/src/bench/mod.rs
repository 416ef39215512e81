//! What a request costs through Envoy alone, through Latchkey, and through another proxy that knows
//! idempotency keys.
//!
//! Everything shares one machine, so compare the ratios. Each round runs all loads one after the
//! other, and ratios are taken within a round: a machine that slows down does so for all of them.

mod cpu;
mod groups;
mod hostile;
mod load;
mod network;
mod outage;
mod picture;
mod questions;
mod report;
mod scale;
mod site;
mod snapshot;
mod start;
mod store;
mod strangers;
mod stuck;
mod surge;
mod wide;

use std::path::Path;
use std::time::Duration;

use crate::stage::{PEER_PATH, StoreKind};
pub use groups::{GroupsPlan, groups};
pub use hostile::{Hostile, HostilePlan, hostile};
use load::Measured;
pub use network::{NetworkPlan, network};
pub use outage::{Outage, OutagePlan, outage};
pub use questions::{QuestionsPlan, questions};
pub use report::Report;
pub use scale::{ScalePlan, scale};
use site::Site;
pub use snapshot::{SnapshotPlan, SnapshotReport, snapshot};
pub use start::{StartPlan, start};
pub use store::{Filler, StorePlan, StoreReport, store};
pub use strangers::{StrangersPlan, strangers};
pub use stuck::{StuckPlan, stuck};
pub use surge::{Surge, SurgePlan, surge};
pub use wide::{WidePlan, wide};

/// The longest warm-up of a load, which opens connections and fills caches.
const WARM_UP: Duration = Duration::from_secs(1);

/// The largest body of a request that the peer surely replays, in bytes.
const PEER_REPLAY_BODY_MAX: usize = 10_000;

/// What a request goes through, in the order of the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Proxy {
    /// Envoy without the filter.
    Bare,
    /// Envoy with the filter, straight to the upstream.
    Direct,
    /// The same, with `store.answer: at_once`.
    AtOnce,
    /// The same, with a rule that asks the service who calls, and remembers the answer.
    Asking,
    /// Envoy with the filter, through an internal listener.
    Listener,
    /// Envoy with the filter, which only observes.
    Observed,
    /// Envoy, then `idempotent-proxy-server`.
    Peer,
}

/// One kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Case {
    proxy: Proxy,
    /// Whether the keys were executed by the load before. The others are new.
    replayed: bool,
}

/// A store, and the build of Latchkey in front of it.
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the benchmark")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deployment {
    /// Where keys are remembered.
    pub store: StoreKind,
    /// A folder with another `latchkey` or `latchkey_plugin.wasm` than those that were built here.
    pub build: Option<&'static Path>,
    /// Whether gateways and server use mutual TLS.
    pub tls: bool,
    /// Whether gateways have `state.stream: false`. Otherwise they have their build's default.
    pub http: bool,
    /// Whether each key has a label of its own.
    pub labels: bool,
    /// Whether each key pays an order of its own, under `once_per`.
    pub once_per: bool,
}

/// How much is measured.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Rounds, over which medians are taken.
    pub rounds: u32,
    /// How long each load lasts in each round.
    pub duration: Duration,
    /// The sizes of load, each of which is measured.
    pub sizes: Vec<Size>,
    /// Whether the peer is measured too. It uses the first place's store.
    pub peer: bool,
    /// How many workers each Envoy has.
    pub workers: u32,
}

/// The size of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// Connections, each with one request at a time.
    pub connections: usize,
    /// Bytes in each request's body.
    pub body: usize,
}

/// One load of one round.
struct Sample {
    round: u32,
    size: Size,
    deployment: Deployment,
    case: Case,
    measured: Measured,
    /// Batches that the server has answered.
    state_calls: u64,
    /// CPU time by process.
    cpu: Vec<(&'static str, Duration)>,
}

// === impl Case ===

impl Case {
    const fn first(proxy: Proxy) -> Self {
        Self { proxy, replayed: false }
    }

    const fn replayed(proxy: Proxy) -> Self {
        Self { proxy, replayed: true }
    }

    /// The peer replays without reading the request's body, and then closes the connection. If the body is
    /// large, Envoy returns 503 instead of the replay.
    fn is_possible(self, size: Size) -> bool {
        self != Self::replayed(Proxy::Peer) || size.body <= PEER_REPLAY_BODY_MAX
    }
}

/// Measures everything, in each of `deployments`.
///
/// # Errors
/// When a stage does not start, or a response is wrong.
pub async fn run(plan: Plan, deployments: &[Deployment]) -> anyhow::Result<Report> {
    // More rules and loads make an Envoy slower, so the deployments that are compared do not get them.
    let mut others =
        [Proxy::Bare, Proxy::AtOnce, Proxy::Listener, Proxy::Observed].map(Case::first).to_vec();
    if plan.peer {
        others.extend([Case::first(Proxy::Peer), Case::replayed(Proxy::Peer)]);
    }
    let mut sites = vec![Site::start(deployments[0], others, plan.workers).await?];

    // The rule that asks is compared with a direct one, so both get the same loads.
    let direct = deployments.iter().map(|&deployment| (deployment, Proxy::Direct));
    for (deployment, proxy) in direct.chain([(deployments[0], Proxy::Asking)]) {
        let cases = vec![Case::first(proxy), Case::replayed(proxy)];
        sites.push(Site::start(deployment, cases, plan.workers).await?);
    }
    let (mut samples, mut run, mut random) = (Vec::new(), 0, fastrand::Rng::with_seed(0));
    // One size after the other: a heavy load changes the times of a light one that follows it.
    for &size in &plan.sizes {
        eprintln!("{size}: warm-up");
        for site in &sites {
            site.measure(0, size, WARM_UP.min(plan.duration), &mut run).await?;
        }
        let mut order: Vec<_> = sites.iter().collect();
        for round in 1..=plan.rounds {
            eprintln!("{size}: round {round} of {}", plan.rounds);
            for site in &order {
                samples.extend(site.measure(round, size, plan.duration, &mut run).await?);
            }
            // A load changes the times of the next one, so no site may always follow the same site.
            random.shuffle(&mut order);
        }
    }
    Ok(Report::new(plan, &samples))
}

// === impl Proxy ===

impl Proxy {
    /// Where requests go that take this way.
    const fn path(self) -> &'static str {
        match self {
            Self::Bare | Self::Direct | Self::Asking => "/direct",
            Self::AtOnce => "/at-once",
            Self::Observed => "/observed",
            Self::Listener => "/payments",
            Self::Peer => PEER_PATH,
        }
    }
}

// === impl Size ===

impl std::fmt::Display for Size {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { connections, body } = self;
        let noun = if *connections == 1 { "connection" } else { "connections" };
        let (body, unit) = if *body >= 1_000 { (body / 1_000, "kB") } else { (*body, "B") };
        write!(f, "{connections} {noun}, bodies of {body} {unit}")
    }
}
