//! The store fails over, or restarts, while clients pay. Through the whole product.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::ensure;
use latchkey_harness::redis::{Cluster, RedisServer};
use latchkey_harness::wait::{until, until_some};
use latchkey_tests::scenario::pay;
use latchkey_tests::stage::{Options, Stage, StoreKind};
use tokio::task::JoinSet;

const CLIENTS: usize = 12;

/// Payments of all clients before the store fails, and after it works again.
const PAYMENTS: usize = 150;

/// The longest replication lag. A failover can lose writes that are newer.
const LAG: Duration = Duration::from_secs(1);

/// A payment that its client knows to have succeeded.
struct Paid {
    name: String,
    at: Instant,
}

/// Clients that pay one order after the other, and retry each until it is paid.
struct Load {
    paid: Arc<AtomicUsize>,
    stop: Arc<AtomicBool>,
    clients: JoinSet<anyhow::Result<Vec<Paid>>>,
}

impl Load {
    fn start(gateway: SocketAddr) -> Self {
        let (paid, stop) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
        let mut clients = JoinSet::new();
        for client in 0..CLIENTS {
            let (count, stop) = (Arc::clone(&paid), Arc::clone(&stop));
            clients.spawn(async move {
                let mut paid = Vec::new();
                while !stop.load(Ordering::SeqCst) {
                    let name = format!("failover-{client}-{}", paid.len());
                    retry(gateway, &name).await?;
                    paid.push(Paid { name, at: Instant::now() });
                    count.fetch_add(1, Ordering::SeqCst);
                }
                Ok(paid)
            });
        }
        Self { paid, stop, clients }
    }

    /// Waits for more payments.
    async fn go_on(&self) {
        let wanted = self.paid.load(Ordering::SeqCst) + PAYMENTS;
        until_some("more payments", async || {
            (self.paid.load(Ordering::SeqCst) >= wanted).then_some(())
        })
        .await;
    }

    async fn end(self) -> anyhow::Result<Vec<Paid>> {
        self.stop.store(true, Ordering::SeqCst);
        let paid: anyhow::Result<Vec<_>> = self.clients.join_all().await.into_iter().collect();
        Ok(paid?.into_iter().flatten().collect())
    }
}

/// Sends a payment until it succeeds.
async fn retry(gateway: SocketAddr, name: &str) -> anyhow::Result<bool> {
    loop {
        let response = pay("/orders", name).send(gateway).await?;
        match response.status {
            201 => return Ok(response.is_replayed()),
            409 | 503 => tokio::time::sleep(Duration::from_millis(50)).await,
            _ => anyhow::bail!("{name} got {response}: {:?}", response.body),
        }
    }
}

/// How often each payment was made.
async fn executions(stage: &Stage) -> anyhow::Result<BTreeMap<String, u64>> {
    let mut executions = BTreeMap::new();
    for execution in stage.all_executions().await? {
        *executions.entry(execution.reference).or_default() += 1;
    }
    Ok(executions)
}

/// Pays during `fail_over`, and checks every payment. The store may lose those of the last `lag` before it.
async fn pay_through(
    stage: &mut Stage,
    lag: Duration,
    fail_over: impl AsyncFnOnce(&mut Stage) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let load = Load::start(stage.gateway());
    load.go_on().await;
    let failed = Instant::now();
    fail_over(stage).await?;
    let works_again = Instant::now();
    load.go_on().await;
    let paid = load.end().await?;

    let made = executions(stage).await?;
    let twice: u64 = made.values().map(|times| times - 1).sum();
    let suspected = stage.counted("suspected_duplicates").await?;
    ensure!(twice <= suspected, "{twice} payments ran twice, and {suspected} are counted");

    let mut forgotten = 0;
    for Paid { name, at } in &paid {
        let replayed = retry(stage.gateway(), name).await?;
        let may_be_lost = *at + lag > failed && *at < works_again + lag && !lag.is_zero();
        ensure!(replayed || may_be_lost, "{name} was forgotten");
        forgotten += u64::from(!replayed);
    }
    println!("{} paid, {twice} of them twice, {forgotten} forgotten", paid.len());
    Ok(())
}

/// A stage whose server has its state at `url`.
fn on(url: String) -> Options {
    // Flags must live as long as the test.
    let flags = Box::leak(Box::new(["--store", &*url.leak()]));
    Options { flags, ..Options::on(StoreKind::Sqlite) }
}

async fn becomes_master(replica: &RedisServer) {
    until_some("the replica is the master", async || {
        replica.info("replication").await.contains("role:master").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sentinels_fail_over_while_clients_pay() {
    let mut master = RedisServer::start(&[]).await;
    let replica = RedisServer::start(&["--replicaof", "127.0.0.1", &master.port.to_string()]).await;
    let sentinel = RedisServer::sentinel(&master).await;
    until_some("the sentinel knows the replica", async || {
        let mut ask = redis::cmd("SENTINEL");
        let replicas: Vec<redis::Value> = sentinel.ask(ask.arg("REPLICAS").arg("latchkey")).await;
        let copied = replica.info("replication").await.contains("master_link_status:up");
        (!replicas.is_empty() && copied).then_some(())
    })
    .await;
    let url = format!("redis+sentinel://127.0.0.1:{}/latchkey", sentinel.port);
    Stage::prove(on(url), async |stage| {
        pay_through(stage, LAG, async |_| {
            master.kill();
            becomes_master(&replica).await;
            Ok(())
        })
        .await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_fails_over_while_clients_pay() {
    let mut cluster = Cluster::start(1).await;
    Stage::prove(on(cluster.url()), async |stage| {
        pay_through(stage, LAG, async |_| {
            cluster.masters[0].kill();
            becomes_master(&cluster.replicas[0]).await;
            Ok(())
        })
        .await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_restarts_while_clients_pay_and_loses_nothing() {
    Stage::prove(Options::on(StoreKind::Postgres), async |stage| {
        pay_through(stage, Duration::ZERO, async |stage| {
            stage.store_process().kill();
            // Postgres does not start while its old sessions end.
            until("it starts", async || stage.store_process().start_again().await.map(Some)).await
        })
        .await
    })
    .await;
}
