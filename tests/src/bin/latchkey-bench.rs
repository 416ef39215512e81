//! The benchmarks: the cost of a request, retries in an outage, and how long operators wait.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, Parser, Subcommand};
use latchkey_tests::bench::{
    self, Deployment, HostilePlan, OutagePlan, Plan, ScalePlan, Size, StorePlan,
};
use latchkey_tests::interruption::until_interrupted;
use latchkey_tests::stage::StoreKind;

/// Measures requests through Envoy alone and through Latchkey, and prints tables of medians.
#[derive(Parser)]
#[command(name = "cargo xtask bench", args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    other: Option<Other>,
    #[command(flatten)]
    cost: Cost,
}

#[derive(Args)]
struct Cost {
    /// Rounds, over which medians are taken.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Seconds that each load lasts in each round. Many short rounds give steadier ratios.
    #[arg(long, default_value = "3", value_parser = seconds)]
    seconds: Duration,
    /// Connections, each with one request at a time; more than one number for each in turn.
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u16).range(1..=4096))]
    #[arg(default_value = "64", default_value_if("compare", "true", "1,8,64,256"))]
    connections: Vec<u16>,
    /// Bytes in each body; more than one number for each in turn.
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    #[arg(default_value = "100", default_value_if("compare", "true", "100,100000"))]
    body: Vec<u32>,
    /// Workers of each Envoy.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=256))]
    workers: u32,
    /// Where keys are remembered; more than one for each in turn.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "redis,postgres,sqlite")]
    store: Vec<StoreKind>,
    /// Also measures `idempotent-proxy-server` behind the same Envoy, on the same Redis, at several
    /// sizes of load.
    #[arg(long)]
    compare: bool,
    /// Also measures another build: a folder with its `latchkey`, its `latchkey_plugin.wasm` or both.
    /// Repeat it for more builds.
    #[arg(long, value_name = "FOLDER")]
    against: Vec<PathBuf>,
    /// Also measures with mutual TLS between gateways and server.
    #[arg(long)]
    tls: bool,
    /// Also measures with `state.stream: false`.
    #[arg(long, alias = "stream")]
    http: bool,
    /// Also measures with a label on each key, in all builds.
    #[arg(long)]
    labels: bool,
    /// Also measures with `once_per`, and an order for each key.
    #[arg(long)]
    once_per: bool,
    /// Where to put a picture of it, as SVG.
    #[arg(long, value_name = "FILE")]
    picture: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Other {
    /// Takes an upstream down and up again under clients that retry, and prints what reached it,
    /// without and with a retry budget.
    Outage(Outage),
    /// Pays while strangers attack each listener of the server, and a client the gateway.
    Hostile(Hostile),
    /// Pays over long, shaky and slow links. Fails if a payment gets an error.
    Network(bench::NetworkPlan),
    /// Holds thousands of keys while the service answers no question. Fails unless all are decided
    /// within two minutes of its return, and within the server's rate.
    Questions(bench::QuestionsPlan),
    /// Sends unsigned events while payments and real events pass. Fails unless the store stays bounded.
    Strangers(bench::StrangersPlan),
    /// Measures what many gateways cost servers and their store.
    Scale(Scale),
    /// Pays on two Postgres at once, one of them with an old snapshot open. Fails if a payment gets an
    /// error, or p99 doubles.
    Snapshot(bench::SnapshotPlan),
    /// Stops and starts a server on a large SQLite file. Fails if the first payment takes over two seconds.
    Start(bench::StartPlan),
    /// Measures how long operators wait for the admin API, with few and with many keys, and what
    /// statistics cost.
    Store(Store),
    /// Finds a few stuck keys among very many that wait for a retry. Fails if one is missing, or if
    /// that takes a second.
    Stuck(bench::StuckPlan),
    /// Lists 50,000 stuck keys with their groups. Fails if that takes over twice as long as reading them.
    Groups(bench::GroupsPlan),
    /// Finds the capacity of Envoy alone and of Latchkey, and gives each a surge beyond it. Fails if
    /// too few operations succeed, a late first try fails, a key is stuck, or anything runs twice.
    Surge(bench::SurgePlan),
    /// Times each feature through Envoy, the commands, the admin API and the dashboard. Fails if one
    /// costs over three times its job, or grows faster than its job.
    Wide(bench::WidePlan),
}

#[derive(Args)]
struct Hostile {
    /// Connections of each attack.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u16).range(1..))]
    connections: u16,
    /// Slow requests of the hostile client.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u16).range(1..))]
    requests: u16,
    /// Seconds for which payments run during each attack.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
}

#[derive(Args)]
struct Scale {
    /// Gateways; more than one number for each in turn.
    #[arg(long, value_delimiter = ',', default_value = "10,100,1000,4000")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=16_000))]
    gateways: Vec<u64>,
    /// Servers over one store; more than one number for each in turn.
    #[arg(long, value_delimiter = ',', default_value = "1,2")]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=16))]
    servers: Vec<u8>,
    /// Requests per second of all gateways together.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    rate: u64,
    /// Seconds that each load lasts.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Where keys are remembered.
    #[arg(long, value_enum, default_value = "redis")]
    store: StoreKind,
}

#[derive(Args)]
struct Store {
    /// Completed keys; more than one number for each in turn.
    #[arg(long, default_values_t = [10_000, 1_000_000])]
    keys: Vec<u64>,
    /// Open keys.
    #[arg(long, default_value_t = 1_000)]
    open: u64,
    /// Rounds of load with and without statistics, over which medians are taken.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rounds: u32,
    /// Seconds that each of them lasts.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Where keys are remembered; more than one for each in turn.
    #[arg(long, value_enum, default_values = ["redis", "postgres", "sqlite"])]
    store: Vec<StoreKind>,
}

#[derive(Args)]
struct Outage {
    /// Clients, each of which pays every 2 s; the upstream is made for 200.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=2000))]
    clients: u32,
    /// Seconds before the outage.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=3600))]
    before: u32,
    /// Seconds for which the upstream is down.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=3600))]
    down: u32,
    /// Seconds for which it is back.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u32).range(1..=3600))]
    after: u32,
    /// Where to put a picture of it, as SVG.
    #[arg(long, value_name = "FILE")]
    picture: Option<PathBuf>,
}

// One thread, so that the load generator takes no more than its share of the machine.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Arguments { other, cost } = Arguments::parse();
    let measured = until_interrupted(async {
        match other {
            None => measure(cost).await,
            Some(Other::Outage(arguments)) => outage(arguments).await,
            Some(Other::Hostile(arguments)) => hostile(arguments).await,
            Some(Other::Network(plan)) => {
                let errors = bench::network(&plan, |row| println!("{row}")).await?;
                Ok(if errors == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
            Some(Other::Questions(plan)) => {
                let is_good = bench::questions(&plan, |row| println!("{row}")).await?;
                Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
            Some(Other::Strangers(plan)) => {
                bench::strangers(&plan, |row| println!("{row}")).await?;
                Ok(ExitCode::SUCCESS)
            }
            Some(Other::Scale(arguments)) => scale(arguments).await,
            Some(Other::Snapshot(plan)) => {
                let report = bench::snapshot(&plan).await?;
                println!("{report}");
                Ok(if report.is_good() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
            Some(Other::Start(plan)) => {
                let is_quick = bench::start(&plan, |row| println!("{row}")).await?;
                Ok(if is_quick { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
            Some(Other::Store(arguments)) => store(arguments).await,
            Some(Other::Groups(plan)) => {
                let is_quick = bench::groups(&plan, |row| println!("{row}")).await?;
                Ok(if is_quick { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
            Some(Other::Surge(plan)) => {
                let surge = bench::surge(&plan, |row| println!("{row}")).await?;
                save(plan.picture, || surge.picture())?;
                Ok(if surge.is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
            Some(Other::Wide(plan)) => {
                let is_good = bench::wide(&plan, |row| println!("{row}")).await?;
                Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
            Some(Other::Stuck(plan)) => {
                let is_quick = bench::stuck(&plan, |row| println!("{row}")).await?;
                Ok(if is_quick { ExitCode::SUCCESS } else { ExitCode::FAILURE })
            }
        }
    });
    measured.await.unwrap_or_else(|error| {
        eprintln!("the benchmark cannot go on: {error:#}");
        ExitCode::FAILURE
    })
}

async fn measure(cost: Cost) -> anyhow::Result<ExitCode> {
    let Cost {
        rounds,
        seconds,
        connections,
        body,
        workers,
        store,
        compare,
        against,
        tls,
        http,
        labels,
        once_per,
        picture,
    } = cost;
    let size =
        |connections: u16, body: u32| Size { connections: connections.into(), body: body as usize };
    let sizes = body.iter().flat_map(|body| connections.iter().map(|it| size(*it, *body)));
    let plan = Plan { rounds, duration: seconds, sizes: sizes.collect(), peer: compare, workers };
    // Needed until the program ends.
    let builds: Vec<&Path> = against.into_iter().map(|folder| &*folder.leak()).collect();
    let mut deployments = Vec::new();
    for store in store {
        let usual = Deployment {
            store,
            build: None,
            tls: false,
            http: false,
            labels: false,
            once_per: false,
        };
        let mut wanted = vec![usual];
        wanted.extend(builds.iter().map(|build| Deployment { build: Some(build), ..usual }));
        wanted.extend([
            Deployment { tls, ..usual },
            Deployment { http, ..usual },
            Deployment { labels, ..usual },
        ]);
        wanted.extend(builds.iter().map(|build| Deployment {
            build: Some(build),
            labels,
            ..usual
        }));
        wanted.push(Deployment { once_per, ..usual });
        for deployment in wanted {
            if !deployments.contains(&deployment) {
                deployments.push(deployment);
            }
        }
    }
    let report = bench::run(plan, &deployments).await?;
    println!("{report}");
    save(picture, || report.picture())?;
    Ok(ExitCode::SUCCESS)
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|it| (0.1..=3600.0).contains(it));
    seconds.map(Duration::from_secs_f64).ok_or("expected 0.1 to 3600")
}

/// Writes a picture where one is wanted.
fn save(file: Option<PathBuf>, picture: impl FnOnce() -> String) -> anyhow::Result<()> {
    let Some(file) = file else { return Ok(()) };
    let written = std::fs::write(&file, picture());
    written.with_context(|| format!("cannot write {}", file.display()))?;
    println!("The picture is in {}.", file.display());
    Ok(())
}

async fn hostile(Hostile { connections, requests, seconds }: Hostile) -> anyhow::Result<ExitCode> {
    let (connections, requests) = (connections.into(), requests.into());
    let duration = Duration::from_secs(seconds);
    let report = bench::hostile(HostilePlan { connections, requests, duration }).await?;
    println!("{report}");
    let broken = report.broken();
    for attack in &broken {
        eprintln!("this attack had an effect: {attack}");
    }
    Ok(if broken.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn scale(
    Scale { gateways, servers, rate, seconds, store }: Scale,
) -> anyhow::Result<ExitCode> {
    let servers = servers.into_iter().map(usize::from).collect();
    let plan = ScalePlan { gateways, servers, rate, duration: Duration::from_secs(seconds) };
    println!("{}", bench::scale(&plan, store).await?);
    Ok(ExitCode::SUCCESS)
}

async fn store(
    Store { mut keys, open, rounds, seconds, store }: Store,
) -> anyhow::Result<ExitCode> {
    keys.sort_unstable();
    let plan = StorePlan { sizes: keys, open, rounds, duration: Duration::from_secs(seconds) };
    println!("{}", bench::store(plan, &store).await?);
    Ok(ExitCode::SUCCESS)
}

async fn outage(arguments: Outage) -> anyhow::Result<ExitCode> {
    let Outage { clients, before, down, after, picture } = arguments;
    let plan = OutagePlan { clients, before_s: before, down_s: down, after_s: after };
    let outage = bench::outage(plan).await?;
    println!("{outage}");
    save(picture, || outage.picture())?;
    let broken = outage.broken();
    for promise in &broken {
        eprintln!("the budget was not kept: {promise}");
    }
    Ok(if broken.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
