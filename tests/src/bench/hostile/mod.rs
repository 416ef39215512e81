//! Payments through a real gateway while strangers attack the server, or a client the gateway.

mod attack;

use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use serde_json::json;
use tokio::task::JoinSet;

use super::cpu::peak_bytes;
use super::load::Measured;
use crate::client::Client;
use crate::scenario::pay;
use crate::stage::{Options, Setup, Stage, StoreKind};
use attack::{Attack, Target};

/// The most memory that the server may use.
const MEMORY_MAX_MB: u64 = 150;

/// Payments at once.
const PAYERS: u32 = 4;

/// The pause between two slow requests, and how long their client waits. Fewer than a small machine can
/// serve: they take up places, not processors.
const PAUSE: Duration = Duration::from_millis(2);
const PATIENCE: Duration = Duration::from_millis(200);

/// The gateways' token, which strangers do not have.
const TOKEN: &str = "0123456789abcdef0123456789abcdef";

/// How hard the attacks are.
#[derive(Clone, Copy, Debug)]
pub struct HostilePlan {
    /// Connections of each attack.
    pub connections: usize,
    /// Slow requests of the hostile client.
    pub requests: usize,
    /// How long payments run during each attack.
    pub duration: Duration,
}

/// The results.
#[derive(Debug, Default)]
pub struct Hostile(Vec<Row>);

#[derive(Debug)]
struct Row {
    target: &'static str,
    attack: String,
    paid: Measured,
    /// Why payments failed.
    refused: Vec<String>,
    memory_mb: u64,
}

/// Runs all attacks.
///
/// # Errors
/// When a stage does not start, or an attack cannot begin.
pub async fn hostile(plan: HostilePlan) -> anyhow::Result<Hostile> {
    let mut rows = Vec::new();
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, TOKEN)?;
    // Needed until the program ends.
    let path: &'static str =
        file.path().to_str().context("the path is not UTF-8")?.to_owned().leak();
    let flags: &'static [&'static str] = vec!["--token-file", path].leak();
    for tls in [false, true] {
        let flags = if tls { &[] } else { flags };
        let options = Options { tls, flags, ..Options::on(StoreKind::Sqlite) };
        let stage = Stage::start_with(options, |setup| set_up(setup, !tls)).await?;
        rows.push(Row::measure(&stage, plan.duration, "none", "none".to_owned()).await?);
        for attack in Attack::ALL.into_iter().filter(|it| it.needs_tls() == tls) {
            for target in Target::ALL {
                let attackers = attack.begin(&stage, target, plan.connections).await?;
                let name = format!("{} × {}", plan.connections, attack.name());
                rows.push(Row::measure(&stage, plan.duration, target.name(), name).await?);
                drop(attackers);
            }
        }
        if !tls {
            let attacker = tokio::spawn(hang_up(stage.gateway(), plan.requests));
            let name = format!("{} slow requests that hang up", plan.requests);
            let duration = plan.duration + PAUSE * u32::try_from(plan.requests)?;
            rows.push(Row::measure(&stage, duration, "gateway", name).await?);
            attacker.await?;
        }
    }
    Ok(Hostile(rows))
}

/// Makes the gateway open new connections to the server all the time, and send the token.
fn set_up(setup: &mut Setup, token: bool) -> anyhow::Result<()> {
    if token {
        setup.filter["state"]["token_env"] = json!("LATCHKEY_TOKEN");
        let variables = "environment_variables: {";
        let token = format!("{variables} key_values: {{ LATCHKEY_TOKEN: {TOKEN} }},");
        setup.ingress.replace(variables, &token)?;
    }
    let state = "`latchkey serve`\n";
    setup.inner.replace(state, &format!("{state}{}\n", include_str!("short.yaml")))
}

/// A client whose requests take long, and who never waits for them.
async fn hang_up(gateway: SocketAddr, requests: usize) {
    let (mut open, mut due) = (JoinSet::new(), tokio::time::interval(PAUSE));
    for number in 0..requests {
        due.tick().await;
        let request =
            pay("/direct/slow?ms=15000", &format!("slow-{number}")).client(Client::Globex);
        open.spawn(async move { request.send_and_hang_up(gateway, PATIENCE).await });
    }
    open.join_all().await;
}

// === impl Row ===

impl Row {
    /// Pays for a while.
    async fn measure(
        stage: &Stage,
        duration: Duration,
        target: &'static str,
        attack: String,
    ) -> anyhow::Result<Self> {
        eprintln!("{target}: {attack}");
        let (mut payers, end) = (JoinSet::new(), Instant::now() + duration);
        for payer in 0..PAYERS {
            let keys = format!("{target}-{attack}-{payer}").replace(|it: char| !it.is_ascii(), "x");
            payers.spawn(pay_until(end, stage.gateway(), keys.replace(' ', "-")));
        }
        let (mut paid, mut refused) = (Measured::default(), Vec::new());
        while let Some(done) = payers.join_next().await {
            let (latencies, failures) = done?;
            paid.latencies.extend(latencies);
            refused.extend(failures);
        }
        paid.latencies.sort_unstable();
        let memory = peak_bytes(stage.server.pid()).context("the system reports no memory")?;
        Ok(Self { target, attack, paid, refused, memory_mb: memory / 1_000_000 })
    }
}

/// How long each payment took, and why others failed.
async fn pay_until(
    end: Instant,
    gateway: SocketAddr,
    keys: String,
) -> (Vec<Duration>, Vec<String>) {
    let (mut latencies, mut refused) = (Vec::new(), Vec::new());
    while Instant::now() < end {
        let request = pay("/direct", &format!("{keys}-{}", latencies.len() + refused.len()));
        let started = Instant::now();
        match request.send(gateway).await {
            Ok(response) if response.status == 201 => latencies.push(started.elapsed()),
            Ok(response) => refused.push(response.to_string()),
            Err(error) => refused.push(format!("{error:#}")),
        }
    }
    (latencies, refused)
}

// === impl Hostile ===

impl Hostile {
    /// The attacks that had an effect.
    #[must_use]
    pub fn broken(&self) -> Vec<String> {
        let failed = |row: &&Row| !row.refused.is_empty() || row.memory_mb >= MEMORY_MAX_MB;
        let explain = |Row { target, attack, refused, .. }: &Row| {
            let first = refused.first().map(|it| format!(": {it}")).unwrap_or_default();
            format!("{target}: {attack}{first}")
        };
        self.0.iter().filter(failed).map(explain).collect()
    }
}

impl fmt::Display for Hostile {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            formatter,
            "| target | attack | payments | refused | p99 ms | server's peak MB |\n\
             |---|---|---:|---:|---:|---:|"
        )?;
        for Row { target, attack, paid, refused, memory_mb } in &self.0 {
            let refused = refused.len();
            let (payments, p99) = (paid.requests() + refused, paid.quantile(0.99).as_secs_f64());
            let p99 = p99 * 1e3;
            writeln!(
                formatter,
                "| {target} | {attack} | {payments} | {refused} | {p99:.0} | {memory_mb} |"
            )?;
        }
        Ok(())
    }
}
