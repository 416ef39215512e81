//! More operations than a gateway can serve, from clients that do not wait for each other.
//!
//! Envoy alone and Latchkey each get the same surge, relative to their own capacity: half of it,
//! then a multiple of it, and then half again. Latchkey runs through the internal listener, on a
//! store that waits for its disk.

mod clients;
mod picture;
mod service;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use hyper::Method;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;

use super::cpu::peak_bytes;
use crate::client::Request;
use crate::stage::{Gateway, Options, Setup, Stage, StoreKind};
use clients::{CLIENT_HEADER, Clients, Operation, Phase};
use service::{Counting, WORK};

const WARM_UP: Duration = Duration::from_secs(2);
const CAPACITY_TIME: Duration = Duration::from_secs(5);
const BEFORE_S: u32 = 5;

/// No first try may fail in this time at the end.
const CALM_S: u32 = 10;

/// How much is measured.
#[derive(Clone, Debug, clap::Args)]
pub struct SurgePlan {
    /// The surge's rate, in percent of the capacity.
    #[arg(long, default_value_t = 160, value_parser = clap::value_parser!(u32).range(1..=1000))]
    percent: u32,
    /// Seconds that the surge lasts.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=600))]
    seconds: u32,
    /// Seconds at half the capacity after it.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(10..=600))]
    after: u32,
    /// The percentage of operations that must succeed.
    #[arg(long, default_value_t = 95, value_parser = clap::value_parser!(u8).range(0..=100))]
    must_succeed: u8,
    /// Clients that share the operations. A single one is a rule's fixed client.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    clients: u64,
    /// The filter's `limits.executions_max`, in place of its default.
    #[arg(long)]
    executions_max: Option<u32>,
    /// Where keys are remembered; more than one for each in turn.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "postgres,redis")]
    store: Vec<StoreKind>,
    /// Leaves out Envoy alone.
    #[arg(long)]
    only_latchkey: bool,
    /// Measures another build: a folder with its `latchkey`, its `latchkey_plugin.wasm` or both.
    #[arg(long, value_name = "FOLDER")]
    build: Option<PathBuf>,
    /// Where to put a picture of it, as SVG.
    #[arg(long, value_name = "FILE")]
    pub picture: Option<PathBuf>,
}

/// The results of all runs.
pub struct Surge {
    /// Whether Latchkey has come through each surge.
    pub is_good: bool,
    runs: Vec<Run>,
    seconds: u32,
}

/// One gateway's surge.
struct Run {
    name: String,
    /// Operations per second.
    capacity: u32,
    operations: Vec<Operation>,
    ran_twice: usize,
    envoy_peak_bytes: u64,
}

/// Gives `print` the rows of a table.
///
/// # Errors
/// When a stage does not start.
pub async fn surge(plan: &SurgePlan, print: impl Fn(String)) -> anyhow::Result<Surge> {
    // Envoy inherits this limit. It has a connection to each client, and one to the service.
    let files_max = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: files_max, maximum: files_max })?;

    print(
        "| | capacity per s | p99 at half of it | succeeded | p99 of the surge | first tries \
         that failed at the end | ran twice | Envoy's peak MB | stuck keys |"
            .to_owned(),
    );
    print("|---|---:|---:|---:|---:|---:|---:|---:|---:|".to_owned());

    let mut surge = Surge { is_good: true, runs: Vec::new(), seconds: plan.whole_s() };
    if !plan.only_latchkey {
        let service = Counting::start()?;
        let options = Options { bench: true, ..Options::on(StoreKind::Sqlite) };
        let stage = Stage::start_with(options, |setup| plan.set_up(setup, &service)).await?;

        let run = plan.run("Envoy alone".to_owned(), stage.bare(), &service).await?;
        print(format!("{} |", run.row(plan)));
        surge.runs.push(run);
    }

    // Needed until the program ends.
    let build = plan.build.clone().map(|folder| &*folder.leak());
    for &store in &plan.store {
        let service = Counting::start()?;
        let options = Options { build, ..Options::on(store) };
        let stage = Stage::start_with(options, |setup| plan.set_up(setup, &service)).await?;

        let run =
            plan.run(format!("Latchkey on {store:?}"), stage.first_gateway(), &service).await?;
        let stuck = stuck_keys(&stage).await?;
        print(format!("{} {stuck} |", run.row(plan)));
        surge.is_good &= run.succeeded_percent() >= f64::from(plan.must_succeed)
            && run.late_failures(plan) == 0
            && run.ran_twice == 0
            && stuck == 0;
        surge.runs.push(run);
    }
    Ok(surge)
}

async fn stuck_keys(stage: &Stage) -> anyhow::Result<u64> {
    let request = Request::new(Method::GET, "/api/v1/keys?stuck=true&limit=1")
        .header("authorization", format!("Bearer {}", stage.token("viewer")?))
        .header("host", stage.admin().to_string());
    request.send(stage.admin()).await?.json()["total"].as_u64().context("no list of keys")
}

impl Surge {
    /// An SVG with one panel for each run.
    #[must_use]
    pub fn picture(&self) -> String {
        picture::draw(&self.runs, self.seconds)
    }
}

impl SurgePlan {
    const fn whole_s(&self) -> u32 {
        BEFORE_S + self.seconds + self.after
    }

    /// One rule with the defaults, in front of `service`.
    fn set_up(&self, setup: &mut Setup, service: &Counting) -> anyhow::Result<()> {
        let client = if self.clients == 1 {
            json!({ "fixed": "api" })
        } else {
            json!({ "header": CLIENT_HEADER })
        };
        setup.filter["rules"] = json!([{
            "name": "api",
            "paths": ["/payments"],
            "client": client,
            "execute": { "cluster": "latchkey_execute" },
        }]);
        if let Some(executions_max) = self.executions_max {
            setup.filter["limits"] = json!({ "executions_max": executions_max });
        }

        let port = |port| format!("port_value: {port} }}");
        setup.inner.replace(&port(setup.upstream.port()), &port(service.address().port()))
    }

    async fn run(
        &self,
        name: String,
        gateway: &Gateway,
        service: &Counting,
    ) -> anyhow::Result<Run> {
        eprintln!("{name}: finding the capacity");
        let clients = Clients::new(gateway.address(), self.clients);
        clients.capacity(WARM_UP).await;
        let capacity = clients.capacity(CAPACITY_TIME).await;
        anyhow::ensure!(capacity >= 100, "only {capacity} operations succeed in a second");

        eprintln!("{name}: {} s around a surge", self.whole_s());
        let phases = [
            Phase { per_s: capacity / 2, seconds: BEFORE_S },
            Phase { per_s: capacity * self.percent / 100, seconds: self.seconds },
            Phase { per_s: capacity / 2, seconds: self.after },
        ];
        let operations = clients.play(&phases).await;

        let envoy_peak_bytes = peak_bytes(gateway.process().pid()).unwrap_or(0);
        Ok(Run { name, capacity, operations, ran_twice: service.ran_twice(), envoy_peak_bytes })
    }
}

impl Run {
    fn begun_within(&self, from_s: u32, until_s: u32) -> impl Iterator<Item = &Operation> {
        let seconds = u64::from(from_s)..u64::from(until_s);
        self.operations.iter().filter(move |operation| seconds.contains(&operation.due.as_secs()))
    }

    fn succeeded_percent(&self) -> f64 {
        let successes = self.operations.iter().filter(|operation| operation.has_succeeded).count();
        100.0 * successes as f64 / self.operations.len() as f64
    }

    fn late_failures(&self, plan: &SurgePlan) -> usize {
        let late = self.begun_within(plan.whole_s() - CALM_S, u32::MAX);
        late.filter(|operation| operation.failed_tries > 0).count()
    }

    /// The p99 of the successes that began in this time, without the service's own time.
    fn p99_ms(&self, from_s: u32, until_s: u32) -> u128 {
        let successes = self.begun_within(from_s, until_s).filter(|it| it.has_succeeded);
        let mut times: Vec<_> =
            successes.map(|it| it.ended.saturating_sub(it.due + WORK)).collect();
        times.sort_unstable();
        times.get(times.len() * 99 / 100).map_or(0, Duration::as_millis)
    }

    fn row(&self, plan: &SurgePlan) -> String {
        format!(
            "| {} | {} | {} ms | {:.1} % | {} ms | {} | {} | {} |",
            self.name,
            self.capacity,
            self.p99_ms(0, BEFORE_S - 1),
            self.succeeded_percent(),
            self.p99_ms(BEFORE_S, BEFORE_S + plan.seconds),
            self.late_failures(plan),
            self.ran_twice,
            self.envoy_peak_bytes / 1_000_000,
        )
    }
}
