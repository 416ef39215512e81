//! The load that many gateways put on servers and their store. Each call has one operation, because
//! no gateway is busy enough to batch more.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use latchkey_core::operation::{FilterEvent, Operation, Reply};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::cpu::{CpuTime, resident_bytes};
use super::load::{ANSWER_BYTES_MAX, Measured, read_response};
use super::store::fill::{claim_of, decode, encode, operation, outcome};
use crate::stage::{StateServer, StateStage, StoreKind};

/// How long gateways call before anything is measured.
const WARM_UP: Duration = Duration::from_secs(2);

/// How much is measured.
#[derive(Clone, Debug)]
pub struct ScalePlan {
    /// Gateways, each with a connection of its own.
    pub gateways: Vec<u64>,
    /// Servers over one store.
    pub servers: Vec<usize>,
    /// Requests per second of all gateways together.
    pub rate: u64,
    /// How long each load lasts.
    pub duration: Duration,
}

/// Measures every number of gateways on every number of servers, and returns a table.
///
/// # Errors
/// When a server does not start, or a response is wrong.
pub async fn scale(plan: &ScalePlan, kind: StoreKind) -> anyhow::Result<String> {
    let mut table = format!(
        "{kind:?}, {} requests per second, one operation per call\n\n\
         | gateways | servers | per s | p50 ms | p99 ms | servers µs | store µs | MB per server |\n\
         |---:|---:|---:|---:|---:|---:|---:|---:|\n",
        plan.rate
    );
    let mut keys = 0;
    for &servers in &plan.servers {
        let flags = vec![&[][..]; servers];
        let stage = StateStage::start(kind, &flags).await?;
        for &gateways in &plan.gateways {
            eprintln!("{gateways} gateways, {servers} servers");
            table += &measure(plan, &stage, gateways, &mut keys).await?;
        }
    }
    Ok(table)
}

/// One row.
async fn measure(
    plan: &ScalePlan,
    stage: &StateStage,
    gateways: u64,
    keys: &mut u64,
) -> anyhow::Result<String> {
    let servers = stage.servers();
    let start = Instant::now() + WARM_UP;
    let pause = Duration::from_secs_f64(gateways as f64 / plan.rate as f64);
    // More than any gateway needs.
    let keys_each = plan.rate * (plan.duration + 2 * WARM_UP).as_secs() + 1;
    let mut fleet = JoinSet::new();
    for number in 0..gateways {
        let gateway = Gateway {
            server: servers[number as usize % servers.len()].service.address(),
            next_key: *keys + number * keys_each,
            pause,
            // Spread over the pause.
            first: start - WARM_UP + pause.mul_f64(number as f64 / gateways as f64),
            end: start + plan.duration,
        };
        fleet.spawn(gateway.call(start));
    }
    *keys += gateways * keys_each;
    let pid = |server: &StateServer| server.service.pid();
    let mut processes: Vec<_> = servers.iter().map(|server| ("servers", pid(server))).collect();
    processes.extend(stage.store().map(|store| ("store", store.pid())));
    tokio::time::sleep_until(start.into()).await;
    let before = CpuTime::of(&processes);
    tokio::time::sleep(plan.duration).await;
    let used = CpuTime::of(&processes).since(&before);
    let memory: u64 = servers.iter().filter_map(|server| resident_bytes(pid(server))).sum();
    let mut times = Vec::new();
    while let Some(called) = fleet.join_next().await {
        times.extend(called??);
    }
    ensure!(!times.is_empty(), "no gateway had a response");
    times.sort_unstable();
    let measured = Measured { elapsed: plan.duration, latencies: times, ..Measured::default() };
    let ms = |share: f64| measured.quantile(share).as_secs_f64() * 1e3;
    let cpu = |process: &str| {
        let used = used.iter().filter(|(name, _)| *name == process);
        used.map(|(_, used)| used.as_secs_f64()).sum::<f64>() * 1e6 / measured.requests() as f64
    };
    Ok(format!(
        "| {gateways} | {} | {:.0} | {:.1} | {:.1} | {:.0} | {:.0} | {:.0} |\n",
        servers.len(),
        measured.throughput(),
        ms(0.5),
        ms(0.99),
        cpu("servers"),
        cpu("store"),
        memory as f64 / servers.len() as f64 / 1e6,
    ))
}

/// A gateway that has a request now and then.
struct Gateway {
    server: SocketAddr,
    next_key: u64,
    pause: Duration,
    first: Instant,
    end: Instant,
}

impl Gateway {
    /// Claims and completes a key after each pause. Returns how long each took that ended after `start`
    /// and before the end.
    async fn call(mut self, start: Instant) -> anyhow::Result<Vec<Duration>> {
        // Like Envoy, it connects when it has a call. A server keeps few connections that have sent nothing.
        tokio::time::sleep_until(self.first.into()).await;
        let mut stream = TcpStream::connect(self.server).await.context("no connection")?;
        stream.set_nodelay(true)?;
        let mut times = Vec::new();
        let mut next = self.first;
        while next < self.end {
            tokio::time::sleep_until(next.into()).await;
            self.claim_and_complete(&mut stream).await?;
            if (start..self.end).contains(&Instant::now()) {
                times.push(next.elapsed());
            }
            next += self.pause;
        }
        Ok(times)
    }

    async fn claim_and_complete(&mut self, stream: &mut TcpStream) -> anyhow::Result<()> {
        let number = self.next_key;
        self.next_key += 1;
        let claim = claim_of(number);
        let claim_operation = operation(number, FilterEvent::Claim(claim.clone()));
        let Reply::Claimed(claimed) = call(stream, claim_operation).await? else {
            anyhow::bail!("a new key was not claimed")
        };
        let complete =
            FilterEvent::Complete { ticket: claim.ticket(claimed), outcome: outcome(number) };
        let settled = call(stream, operation(number, complete)).await?;
        ensure!(settled == Reply::Reported, "an outcome was not stored: {settled:?}");
        Ok(())
    }
}

async fn call(stream: &mut TcpStream, operation: Operation) -> anyhow::Result<Reply> {
    let body = encode(vec![operation])?;
    let mut request = format!(
        "POST /state/v2/batch HTTP/1.1\r\nhost: latchkey\r\ncontent-type: application/x-protobuf\r\n\
         content-length: {}\r\n\r\n",
        body.len()
    )
    .into_bytes();
    request.extend(body);
    stream.write_all(&request).await?;
    let mut response = vec![0; ANSWER_BYTES_MAX];
    let (head, end) = read_response(stream, &mut response).await?;
    ensure!(response.starts_with(b"HTTP/1.1 200 "), "a call failed: {:?}", &response[..head]);
    decode(&response[head..end])?.pop().context("no result")
}
