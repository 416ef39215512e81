//! Each service gets 60 orders at once through a gateway, while effects fail and it crashes after commits.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures_util::future::{join_all, try_join_all};
use latchkey_tests::client::{Client, Request};
use latchkey_tests::ports;
use latchkey_tests::processes::{Process, Watchdog};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;
use sqlx::Connection as _;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{
    DEADLINE, Database, EXAMPLES, READ_COMMITTED, REPEATABLE_READ, SCRIPTS, SERIALIZABLE, SQLITE,
    rust, script,
};

const ORDERS: usize = 60;
const FAILURES: usize = 12;
const CRASHES: usize = 2;
const SEED: u64 = 60;

#[derive(Clone, Copy)]
enum Program {
    /// `service.py`, as it is or with a function of `libraries.py`.
    Python(&'static str),
    Node,
    Rust,
}

const SERVICES: [(&str, Program, Database); 11] = [
    ("sqlite3", Program::Python("example"), SQLITE),
    ("psycopg_pool", Program::Python("example"), SERIALIZABLE),
    ("psycopg_connection", Program::Python("driver"), READ_COMMITTED),
    ("django_sqlite", Program::Python("django"), SQLITE),
    ("django_postgres", Program::Python("django"), READ_COMMITTED),
    ("sqlalchemy_sqlite", Program::Python("sqlalchemy"), SQLITE),
    ("sqlalchemy_postgres", Program::Python("sqlalchemy"), REPEATABLE_READ),
    ("node_sqlite", Program::Node, SQLITE),
    ("node_postgres", Program::Node, SERIALIZABLE),
    ("rust_sqlite", Program::Rust, SQLITE),
    ("rust_postgres", Program::Rust, READ_COMMITTED),
];

pub(super) struct Service {
    name: &'static str,
    pub(super) address: SocketAddr,
    database: String,
    command: Command,
    folder: PathBuf,
    watchdog: Watchdog,
}

impl Service {
    pub(super) async fn new(
        name: &'static str,
        database: Database,
        command: impl FnOnce(u16, &str) -> anyhow::Result<Command>,
    ) -> anyhow::Result<Self> {
        let (address, folder) = (ports::free()?, tempfile::tempdir()?.keep());
        let watchdog = Watchdog::start(&folder, false)?;
        let database = database.create(name, &folder).await;
        let mut command = command(address.port(), &database)?;
        command.current_dir(&folder);
        Ok(Self { name, address, database, command, folder, watchdog })
    }

    fn spawn(&mut self) -> anyhow::Result<Process> {
        Process::start(self.name, &mut self.command, &self.folder, &self.watchdog)
    }

    pub(super) async fn start(&mut self) -> anyhow::Result<Process> {
        let mut process = self.spawn()?;
        until("the service listens", async || {
            process.check_alive()?;
            Ok(TcpStream::connect(self.address).await.ok())
        })
        .await?;
        Ok(process)
    }

    /// Starts it again after each crash. Returns only if it ends for another reason.
    async fn supervise(&mut self, process: &mut Process) -> anyhow::Result<()> {
        for _ in 0..CRASHES {
            while process.check_alive().is_ok() {
                sleep(Duration::from_millis(20)).await;
            }
            process.kill();
            *process = self.spawn()?;
        }
        loop {
            process.check_alive()?;
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// The order and the id of each payment.
    pub(super) async fn payments(&self) -> anyhow::Result<Vec<(String, String)>> {
        let sql = "SELECT order_id, id FROM payments";
        if self.database.starts_with("postgres://") {
            let mut database = sqlx::PgConnection::connect(&self.database).await?;
            return Ok(sqlx::query_as(sql).fetch_all(&mut database).await?);
        }
        let database = rusqlite::Connection::open(&self.database)?;
        let mut statement = database.prepare(sql)?;
        Ok(statement.query_map([], |row| row.try_into())?.collect::<Result<_, _>>()?)
    }

    async fn pays_each_order_once(&mut self, gateway: SocketAddr) -> anyhow::Result<()> {
        let mut faults = [["fail"; FAILURES].as_slice(), &["crash"; CRASHES]].concat();
        faults.resize(ORDERS, "plain");
        fastrand::Rng::with_seed(SEED).shuffle(&mut faults);
        let name = self.name;
        let orders: Vec<_> =
            faults.iter().enumerate().map(|(at, fault)| format!("{name}-{at}-{fault}")).collect();

        let mut process = self.start().await?;
        let clients = try_join_all(orders.iter().map(|order| pay(gateway, name, order)));
        let receipts = tokio::select! {
            receipts = timeout(DEADLINE, clients) => receipts.context("orders are still open").flatten(),
            Err(error) = self.supervise(&mut process) => Err(error),
        };
        let mut receipts = receipts.with_context(|| process.log_end())?;
        process.kill();

        let mut payments = self.payments().await?;
        let count = |order| payments.iter().filter(|(paid, _)| paid == order).count();
        let wrong: Vec<_> =
            orders.iter().map(|order| (order, count(order))).filter(|it| it.1 != 1).collect();
        ensure!(wrong.is_empty(), "orders with a receipt and not one payment: {wrong:?}");
        payments.sort();
        receipts.sort();
        ensure!(payments == receipts, "the receipts are {receipts:?}, the payments {payments:?}");
        let happened = orders.iter().filter(|order| self.folder.join(order).exists()).count();
        ensure!(happened == FAILURES + CRASHES, "only {happened} faults happened");
        Ok(())
    }
}

/// Retries until the order is paid, and returns it with the payment's id.
async fn pay(gateway: SocketAddr, service: &str, order: &str) -> anyhow::Result<(String, String)> {
    let request = Request::post(&format!("/orders/{service}/pay")).client(Client::Acme).key(order);
    let request = request.json(&json!({ "order": order, "amount": 100 }));
    loop {
        let mut pause = Duration::from_secs(1);
        if let Ok(response) = request.send(gateway).await {
            match response.status {
                201 => {
                    let id = response.json()["id"].as_str().context("no id")?.to_owned();
                    return Ok((order.to_owned(), id));
                }
                409 | 429 | 502..=504 => pause = response.retry_after().unwrap_or(pause),
                _ => bail!("{order} got {response}"),
            }
        }
        sleep(pause).await;
    }
}

pub(super) fn add_route(setup: &mut Setup, name: &str, address: SocketAddr) -> anyhow::Result<()> {
    let route = format!(
        "- match: {{ prefix: /orders/{name}/ }}\n  route: {{ cluster: {name}, timeout: 0s }}"
    );
    let cluster = include_str!("../../../src/scripted/cluster.yaml").replace("scripted", name);
    setup.ingress.insert_before("- match: { prefix: \"/\" }", &route)?;
    setup.inner.insert_before("- match: { prefix: \"/\" }", &route)?;
    let cluster = cluster.replace("PORT", &address.port().to_string());
    setup.inner.insert_before("- name: payments", &cluster)
}

fn with_faults(program: Program, port: u16, database: &str) -> anyhow::Result<Command> {
    let (file, library) = match program {
        Program::Python(library) => ("faults.py", library),
        Program::Node => ("faults.js", ""),
        Program::Rust => return rust::command(port, database),
    };
    let mut command = script(&Path::new(SCRIPTS).join(file))?;
    command.args([&port.to_string(), database, library]);
    Ok(command)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_order_is_paid_once() -> anyhow::Result<()> {
    let mut services = Vec::new();
    for (name, program, database) in SERVICES {
        let command = |port, database: &str| with_faults(program, port, database);
        services.push(Service::new(name, database, command).await?);
    }
    let routes: Vec<_> = services.iter().map(|service| (service.name, service.address)).collect();
    let change = |setup: &mut Setup| {
        // A busy machine needs more attempts.
        setup.rule("orders")["retry"]["attempts_max"] = json!(100);
        setup.rule("orders")["retry"]["backoff"] = json!({ "base_s": 1, "cap_s": 1 });
        routes.iter().try_for_each(|(name, address)| add_route(setup, name, *address))
    };
    let stage = Stage::start_with(Options::on(StoreKind::Sqlite), change).await?;
    let runs = services.iter_mut().map(async |service| {
        let result = service.pays_each_order_once(stage.gateway()).await;
        result.err().map(|error| format!("{}: {error:#}", service.name))
    });
    let errors: Vec<_> = join_all(runs).await.into_iter().flatten().collect();
    ensure!(errors.is_empty(), stage.explain(anyhow::anyhow!(errors.join("\n"))));
    Ok(())
}

#[tokio::test]
async fn the_example_services_read_the_headers_and_report_the_outcome() -> anyhow::Result<()> {
    for (name, file) in [("python", "service.py"), ("node", "service.js")] {
        let command = |port: u16, database: &str| {
            let mut command = script(&Path::new(EXAMPLES).join(file))?;
            command.args([&port.to_string(), database]);
            Ok(command)
        };
        let mut service = Service::new(name, SQLITE, command).await?;
        let _process = service.start().await?;
        let rows = "INSERT INTO inbox VALUES ('late', 10, NULL), ('escaped', 1, 'blocked')";
        rusqlite::Connection::open(&service.database)?.execute_batch(rows)?;

        let direct = Request::post("/pay").key("new").json(&json!({ "order": "a", "amount": 1 }));
        let guarded = direct.clone().header("idempotency-fence", "9");
        let declined = guarded.clone().header("idempotency-operation", "large");
        let declined = declined.json(&json!({ "order": "b", "amount": 100_001 }));
        let cases = [
            (direct, 403, None),
            (declined.clone(), 402, None),
            (declined, 402, None),
            (guarded.clone().json(&json!([])), 400, None),
            (guarded.clone(), 201, None),
            (guarded.clone(), 201, None),
            (guarded.clone().json(&json!({ "order": "c", "amount": 1 })), 409, Some("final")),
            (guarded.clone().header("idempotency-operation", "late"), 503, Some("retryable")),
            (guarded.header("idempotency-operation", "escaped"), 503, Some("ambiguous")),
        ];
        for (request, status, outcome) in cases {
            let response = request.send(service.address).await?;
            let seen = (response.status, response.header("idempotency-outcome"));
            assert_eq!(seen, (status, outcome), "{file}: {response}");
        }
        assert_eq!(service.payments().await?.len(), 1, "{file}");
    }
    Ok(())
}
