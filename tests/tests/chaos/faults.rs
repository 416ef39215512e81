//! Random faults, one or two at a time.

use std::time::{Duration, Instant};

use latchkey_harness::redis::{Cluster, RedisServer};
use latchkey_tests::chaos::{ChaosProxy, Line};
use latchkey_tests::stage::{Service, Setup, StoreKind};
use latchkey_tests::wait::until;
use latchkey_tests::{questions, second_tab};
use tokio::time::sleep;

use crate::fleet::{Fleet, stage};
use crate::sentinels::{Sentinels, cut_off, named};

/// Durations of faults in ms: shorter than a call's timeout, an outage or a lease, and longer than all.
const LENGTHS_MS: [u64; 5] = [200, 800, 1_500, 3_000, 7_000];
const CALM: Duration = Duration::from_millis(700);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Gateway(usize),
    Server(usize),
    /// Between a gateway and its server.
    Link(usize),
    /// Between a server and the store.
    StoreLink(usize),
    Store,
    Node(usize),
    /// Between a node and the other nodes and Sentinels.
    NodeLink(usize),
    Sentinel(usize),
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// A process is killed, and a link breaks.
    Dies,
    /// A process stands still, and a link delivers afterwards.
    Freezes,
}

/// The store's parts, apart from a process of the stage.
#[derive(Default)]
struct Parts {
    links: Vec<ChaosProxy>,
    nodes: Vec<RedisServer>,
    sentinels: Vec<RedisServer>,
}

impl Fault {
    async fn of_process(self, process: &mut Service, begins: bool) -> anyhow::Result<()> {
        match (self, begins) {
            (Self::Dies, true) => process.kill(),
            // Postgres does not start while its old sessions end.
            (Self::Dies, false) => {
                until("it starts", async || process.start_again().await.map(Some)).await?
            }
            (Self::Freezes, true) => process.freeze()?,
            (Self::Freezes, false) => process.thaw()?,
        }
        Ok(())
    }

    async fn of_redis(self, redis: &mut RedisServer, begins: bool) {
        match (self, begins) {
            (Self::Dies, true) => redis.kill(),
            (Self::Dies, false) => redis.restart().await,
            (Self::Freezes, true) => redis.freeze(),
            (Self::Freezes, false) => redis.thaw(),
        }
    }

    fn of_link(self, link: &ChaosProxy, begins: bool) {
        match (self, begins) {
            (Self::Dies, true) => link.break_off(),
            (Self::Freezes, true) => link.hold(),
            (_, false) => link.pass(),
        }
    }
}

impl Parts {
    async fn set(
        &mut self,
        fleet: &mut Fleet,
        (part, fault): (Part, Fault),
        begins: bool,
    ) -> anyhow::Result<()> {
        match part {
            Part::Gateway(n) => fault.of_process(fleet.sides[n].gateway(), begins).await?,
            Part::Server(n) => fault.of_process(&mut fleet.sides[n].server, begins).await?,
            Part::Link(n) => fault.of_link(&fleet.sides[n].link, begins),
            Part::StoreLink(n) => fault.of_link(&self.links[n], begins),
            Part::Store => fault.of_process(fleet.stage.store_process(), begins).await?,
            Part::Node(n) => fault.of_redis(&mut self.nodes[n], begins).await,
            Part::NodeLink(n) => cut_off(&self.nodes[n], begins).await,
            Part::Sentinel(n) => fault.of_redis(&mut self.sentinels[n], begins).await,
        }
        if let (Part::Server(_), Fault::Dies) = (part, fault) {
            fleet.server_died = Some(Instant::now());
        }
        Ok(())
    }

    /// Waits until a failover has ended, and all replicas follow again.
    async fn agree(&self) -> anyhow::Result<()> {
        until("the replicas follow", async || {
            let mut masters = Vec::new();
            for node in &self.nodes {
                let follows = node.info("replication").await.contains("master_link_status:up");
                masters.extend((!follows).then_some(node.port));
            }
            let mut agree = masters.len() <= 3;
            for sentinel in &self.sentinels {
                agree &= masters == [named(sentinel).await];
            }
            Ok(agree.then_some(()))
        })
        .await
    }
}

async fn start(store: &str, seed: u64, change: fn(&mut Setup)) -> anyhow::Result<(Fleet, Parts)> {
    let kind = clap::ValueEnum::from_str(store, false).unwrap_or(StoreKind::Sqlite);
    let (stage, mut parts) = (stage(kind).await?, Parts::default());
    for process in [stage.store(); 2].into_iter().flatten() {
        parts.links.push(ChaosProxy::start(process.address()).await?);
    }
    let url = match store {
        "sentinel" => {
            let redis = Sentinels::start(&[]).await;
            let url = redis.url();
            (parts.nodes, parts.sentinels) = (redis.nodes, redis.sentinels);
            url
        }
        "cluster" => {
            let cluster = Cluster::start(1).await;
            let url = cluster.url();
            parts.nodes.extend(cluster.masters.into_iter().chain(cluster.replicas));
            url
        }
        "redis" => "redis://LINK".to_owned(),
        "postgres" => "postgres://postgres@LINK/postgres?sslmode=disable".to_owned(),
        _ => "sqlite:shared.sqlite".to_owned(),
    };
    for node in &parts.nodes {
        node.set("appendonly", "yes").await;
        node.tell("CONFIG REWRITE").await;
    }
    let link = |n| parts.links.get(n).map(|it: &ChaosProxy| it.address().to_string());
    let [a, b] = [0, 1].map(|n| url.replace("LINK", &link(n).unwrap_or_default()));
    let clients =
        (&["/payments", "/direct", "/orders", questions::BOOK, second_tab::BOOK][..], seed);
    Ok((Fleet::start(stage, [&a, &b], clients, change).await?, parts))
}

async fn run(store: &str, seed: u64, seconds: u64, change: fn(&mut Setup)) -> anyhow::Result<u64> {
    println!("cargo xtask chaos --store {store} --seconds {seconds} --seed {seed}");
    let (mut fleet, mut parts) = start(store, seed, change).await?;
    let ours = [0, 1].map(|n| [Part::Gateway(n), Part::Server(n), Part::Link(n)]).concat();
    let mut theirs = Vec::from_iter(fleet.stage.store().map(|_| Part::Store));
    theirs.extend((0..parts.links.len()).map(Part::StoreLink));
    theirs.extend((0..parts.nodes.len()).map(Part::Node));
    theirs.extend((0..parts.sentinels.len()).flat_map(|n| [Part::Sentinel(n), Part::NodeLink(n)]));
    let (mut random, began) = (fastrand::Rng::with_seed(seed), Instant::now());
    while began.elapsed().as_secs() < seconds {
        // The store comes back first, since a server needs it to start.
        let chosen = [random.choice(&theirs).filter(|_| random.bool()), random.choice(&ours)];
        let fault = |part: &Part| (*part, if random.bool() { Fault::Dies } else { Fault::Freezes });
        let faults: Vec<_> = chosen.into_iter().flatten().map(fault).collect();
        let (length_ms, since) = (LENGTHS_MS[random.usize(..LENGTHS_MS.len())], Instant::now());
        println!("{:4} s: {faults:?} for {length_ms} ms", began.elapsed().as_secs());
        for (begins, pause) in [(true, Duration::from_millis(length_ms)), (false, CALM)] {
            for fault in &faults {
                parts.set(&mut fleet, *fault, begins).await?;
            }
            sleep(pause).await;
        }
        if let (Part::Node(_) | Part::NodeLink(_), _) = faults[0] {
            parts.agree().await?;
            fleet.lossy.push(since..Instant::now());
        }
    }
    fleet.verdict().await
}

/// Side B is 90 ms from the store, with its gateway alone or with its server too. The link is cut for a
/// few seconds, and then for half of the run.
async fn two_regions(store: &str, seed: u64, seconds: u64, far: Part) -> anyhow::Result<u64> {
    let (mut fleet, mut parts) = start(store, seed, |_| ()).await?;
    let link = if far == Part::Link(1) { &fleet.sides[1].link } else { &parts.links[1] };
    link.set_line(Line { round_trip_ms: 90, jitter_percent: 50, mbit_per_s: Some(10) });
    let mut faults = [Fault::Dies, Fault::Freezes];
    fastrand::Rng::with_seed(seed).shuffle(&mut faults);
    for (fault, length_s) in faults.into_iter().zip([2, seconds / 2]) {
        println!("{store}: {far:?} {fault:?} for {length_s} s");
        for (begins, pause_s) in [(true, 3), (false, length_s)] {
            sleep(Duration::from_secs(pause_s)).await;
            parts.set(&mut fleet, (far, fault), begins).await?;
        }
    }
    fleet.verdict().await
}

/// The seed and the seconds of `cargo xtask chaos`, or else this seed and a short time.
fn given(seed: u64) -> (u64, u64) {
    let given = |name| std::env::var(name).ok().and_then(|it| it.parse().ok());
    (given("LATCHKEY_CHAOS_SEED").unwrap_or(seed), given("LATCHKEY_CHAOS_SECONDS").unwrap_or(12))
}

macro_rules! on {
    ($($store:ident: $seed:literal),*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $store() {
            let (seed, seconds) = super::given($seed);
            let store = stringify!($store);
            let can_fail_over = matches!(store, "sentinel" | "cluster");
            let change = if can_fail_over { crate::fleet::go_on_after_a_loss } else { |_: &mut _| () };
            super::run(store, seed, seconds, change).await.unwrap();
        }
    )*};
}

mod promises_hold_on {
    on!(sqlite: 1, redis: 2, sentinel: 3, cluster: 4, postgres: 5);

    #[tokio::test(flavor = "multi_thread")]
    async fn regions() {
        let (seed, seconds) = super::given(6);
        println!("cargo xtask chaos --store regions --seconds {seconds} --seed {seed}");
        for (store, far) in
            [("redis", super::Part::Link(1)), ("postgres", super::Part::StoreLink(1))]
        {
            super::two_regions(store, seed, seconds, far).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_planted_mistake_is_found() {
    let mistake = |setup: &mut Setup| setup.rule("direct")["on_ambiguous"] = "reexecute".into();
    let found = format!("{:#}", run("sqlite", 1, 3, mistake).await.unwrap_err());
    assert!(found.contains("paid twice under hold"), "{found}");
}
