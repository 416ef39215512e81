//! What an old snapshot in Postgres does to payments, as during a long `pg_dump`.
//!
//! Two whole deployments get the same load at the same time, and one of them has the snapshot. So
//! other work on the machine slows both alike.

use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use hyper::Method;
use tokio::task::JoinSet;
use tokio::time::sleep_until;
use tokio_postgres::{Client, NoTls};

use super::load::Measured;
use super::store::fill::encode;
use crate::client::Request;
use crate::scenario::pay;
use crate::stage::{Options, Stage, StoreKind};

/// How often an idle worker of Envoy calls the server.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

/// How often Envoy checks readiness, and Prometheus reads the metrics, which list the open keys.
const READINESS_INTERVAL: Duration = Duration::from_secs(1);
const SCRAPE_INTERVAL: Duration = Duration::from_secs(15);

/// By how much the snapshot may multiply p99.
const P99_FACTOR_MAX: u32 = 2;

/// What to measure.
#[derive(clap::Args, Debug)]
pub struct SnapshotPlan {
    /// Seconds for which the snapshot is open.
    #[arg(long, default_value_t = 1_800, value_parser = clap::value_parser!(u32).range(6..=86_400))]
    seconds: u32,
    /// Idle workers, each of which sends a heartbeat every 10 s.
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    idle_workers: u32,
    /// Payments per second.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=2_000))]
    rate: u32,
}

/// The results of both deployments.
#[derive(Debug)]
pub struct SnapshotReport {
    without_snapshot: Results,
    with_snapshot: Results,
}

#[derive(Debug)]
struct Results {
    payments: Calls,
    heartbeats: Calls,
    readiness: Calls,
    lists: Calls,
}

/// Requests of one kind.
#[derive(Debug, Default)]
struct Calls {
    /// In the order in which they ended.
    latencies: Vec<Duration>,
    errors: usize,
}

/// When requests of one kind go out.
#[derive(Clone, Copy)]
struct Schedule {
    start: Instant,
    end: Instant,
    interval: Duration,
}

/// Measures both deployments.
///
/// # Errors
/// If a part does not start, or the snapshot ends early.
pub async fn snapshot(plan: &SnapshotPlan) -> anyhow::Result<SnapshotReport> {
    let options = Options { bench: true, ..Options::on(StoreKind::Postgres) };
    let (plain, dumped) = (Stage::start(options).await?, Stage::start(options).await?);
    let session = open_snapshot(&dumped).await?;
    let rows_at_start = visible_rows(&session).await?;
    let start = Instant::now();
    // Otherwise the payments of one deployment would always queue behind those of the other.
    let half_interval = Duration::from_secs(1) / plan.rate / 2;
    let (without_snapshot, with_snapshot) =
        tokio::try_join!(load(plan, &plain, start), load(plan, &dumped, start + half_interval))?;
    ensure!(visible_rows(&session).await? == rows_at_start, "the snapshot has not stayed open");
    Ok(SnapshotReport { without_snapshot, with_snapshot })
}

async fn open_snapshot(stage: &Stage) -> anyhow::Result<Client> {
    let address = stage.store().context("no Postgres")?.address();
    let url = format!("postgres://postgres@{address}/postgres?application_name=pg_dump");
    let (session, connection) = tokio_postgres::connect(&url, NoTls).await?;
    tokio::spawn(connection);
    session.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
    Ok(session)
}

async fn visible_rows(session: &Client) -> anyhow::Result<i64> {
    Ok(session.query_one("SELECT count(*) FROM latchkey.entries", &[]).await?.get(0))
}

async fn load(plan: &SnapshotPlan, stage: &Stage, start: Instant) -> anyhow::Result<Results> {
    let end = start + Duration::from_secs(plan.seconds.into());
    let every = |interval| Schedule { start, end, interval };
    let server = stage.server.address();
    let heartbeat = Request::post("/state/v2/batch")
        .header("content-type", "application/x-protobuf")
        .bytes(encode(Vec::new())?);
    let (payments, heartbeats, readiness, lists) = tokio::join!(
        call(every(Duration::from_secs(1) / plan.rate), |number| {
            has_status(pay("/direct", &format!("snapshot-{number}")), stage.gateway(), 201)
        }),
        call(every(HEARTBEAT_INTERVAL / plan.idle_workers), |_| {
            has_status(heartbeat.clone(), server, 200)
        }),
        call(every(READINESS_INTERVAL), |_| has_status(
            Request::new(Method::GET, "/readyz"),
            server,
            200
        )),
        call(every(SCRAPE_INTERVAL), |_| has_held_keys(stage.metrics())),
    );
    Ok(Results { payments, heartbeats, readiness, lists })
}

/// Sends on schedule, also while earlier requests wait for their responses.
async fn call<F>(schedule: Schedule, request: impl Fn(u32) -> F) -> Calls
where
    F: Future<Output = bool> + Send + 'static,
{
    let (mut calls, mut running) = (Calls::default(), JoinSet::new());
    for number in 0.. {
        let due = schedule.start + schedule.interval * number;
        if due >= schedule.end {
            break;
        }
        sleep_until(due.into()).await;
        let response = request(number);
        running.spawn(async move { response.await.then(|| due.elapsed()) });
        while let Some(ended) = running.try_join_next() {
            calls.add(ended.ok().flatten());
        }
    }
    while let Some(ended) = running.join_next().await {
        calls.add(ended.ok().flatten());
    }
    calls
}

async fn has_status(request: Request, to: SocketAddr, status: u16) -> bool {
    request.send(to).await.is_ok_and(|response| response.status == status)
}

/// The gauge is missing if the list of open keys has failed.
async fn has_held_keys(metrics: SocketAddr) -> bool {
    let Ok(response) = Request::new(Method::GET, "/metrics").send(metrics).await else {
        return false;
    };
    String::from_utf8_lossy(&response.body).contains("latchkey_held_keys{")
}

// === impl Calls ===

impl Calls {
    /// Adds the latency of a success, or an error.
    fn add(&mut self, latency: Option<Duration>) {
        match latency {
            Some(latency) => self.latencies.push(latency),
            None => self.errors += 1,
        }
    }

    /// The calls of the last sixth of the time, when the snapshot is oldest.
    fn last_sixth(&self) -> &[Duration] {
        &self.latencies[self.latencies.len() * 5 / 6..]
    }
}

fn quantile(latencies: &[Duration], share: f64) -> Duration {
    let mut latencies = latencies.to_vec();
    latencies.sort_unstable();
    Measured { latencies, ..Measured::default() }.quantile(share)
}

// === impl SnapshotReport ===

impl SnapshotReport {
    /// Whether nothing failed with the snapshot, and p99 of payments stayed within its limit.
    #[must_use]
    pub fn is_good(&self) -> bool {
        let Results { payments, heartbeats, readiness, lists } = &self.with_snapshot;
        let usual_p99 = quantile(&self.without_snapshot.payments.latencies, 0.99);
        [payments, heartbeats, readiness, lists].iter().all(|calls| calls.errors == 0)
            && quantile(&payments.latencies, 0.99) <= usual_p99 * P99_FACTOR_MAX
    }
}

impl fmt::Display for SnapshotReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "| snapshot | requests | succeeded | errors | p50 ms | p99 ms | p99 ms, last sixth |\n\
             |---|---|---:|---:|---:|---:|---:|"
        )?;
        let ms = |latencies: &[Duration], share| quantile(latencies, share).as_secs_f64() * 1e3;
        for (snapshot, results) in [("none", &self.without_snapshot), ("open", &self.with_snapshot)]
        {
            let Results { payments, heartbeats, readiness, lists } = results;
            for (kind, calls) in [
                ("payments", payments),
                ("heartbeats", heartbeats),
                ("readiness", readiness),
                ("metrics", lists),
            ] {
                writeln!(
                    f,
                    "| {snapshot} | {kind} | {} | {} | {:.1} | {:.1} | {:.1} |",
                    calls.latencies.len(),
                    calls.errors,
                    ms(&calls.latencies, 0.5),
                    ms(&calls.latencies, 0.99),
                    ms(calls.last_sixth(), 0.99),
                )?;
            }
        }
        Ok(())
    }
}
