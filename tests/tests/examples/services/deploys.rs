//! gunicorn runs `service.py`, and is restarted, killed and in maintenance while clients pay five times a
//! second. The rule asks, so no key needs a person.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_harness::sizes::size;
use latchkey_tests::client::Request;
use latchkey_tests::payments::WEBHOOK_SECRET;
use latchkey_tests::ports;
use latchkey_tests::processes::{Process, Watchdog};
use latchkey_tests::questions::{ask_flag, count_held_keys, follow_the_guide, options_with};
use latchkey_tests::scenario::check_status;
use latchkey_tests::stage::{Setup, Stage, StoreKind};
use latchkey_tests::tools::{fetched, fetched_or_skip};
use latchkey_tests::wait::until;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::json;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::orders::add_route;
use super::{EXAMPLES, SCRIPTS};

/// A new payment begins this often, also while others wait.
const PACE: Duration = Duration::from_millis(200);

/// While one of these files exists, the service or nginx answers everything with 503.
const SERVICE_MAINTENANCE: &str = "maintenance";
const PROXY_MAINTENANCE: &str = "proxy-maintenance";

/// `deploys.py` lets these orders hang, so that `kill -9` meets a payment on each side of its commit.
const KILLED_ORDERS: [&str; 2] = ["killed-before-commit", "killed-after-commit"];

struct Gunicorn {
    process: Process,
    address: SocketAddr,
    command: Command,
    folder: PathBuf,
    watchdog: Watchdog,
}

struct Receipt {
    order: String,
    payment_id: String,
    waited: Duration,
}

impl Gunicorn {
    fn start() -> anyhow::Result<Self> {
        let (address, folder) = (ports::free()?, tempfile::tempdir()?.keep());
        let watchdog = Watchdog::start(&folder, false)?;
        let modules = [fetched(&["gunicorn"])?, EXAMPLES.into(), SCRIPTS.into()];
        let mut command = Command::new("python3");
        command.args(["-m", "gunicorn", "--workers", "4", "--bind", &address.to_string()]);
        // Tests that run at once would share one control socket in the home folder.
        command.arg("--no-control-socket");
        command.arg("deploys:application").current_dir(&folder);
        command.env("PYTHONPATH", std::env::join_paths(modules)?);
        // Compiled files make each start cheaper, and must stay out of the repository.
        command.env("PYTHONPYCACHEPREFIX", folder.join("compiled"));
        command.env_remove("PYTHONDONTWRITEBYTECODE");
        command.env("SHOP_DATABASE", "shop.sqlite").env("LATCHKEY_WEBHOOK_SECRET", WEBHOOK_SECRET);
        let process = Process::start("gunicorn", &mut command, &folder, &watchdog)?;
        Ok(Self { process, address, command, folder, watchdog })
    }

    async fn start_again(&mut self) -> anyhow::Result<()> {
        self.process = Process::start("gunicorn", &mut self.command, &self.folder, &self.watchdog)?;
        wait_for_service(self.address).await
    }

    async fn stop(&mut self) -> anyhow::Result<()> {
        self.process.signal(Signal::TERM)?;
        until("gunicorn has ended", async || Ok(self.process.check_alive().err())).await?;
        self.process.kill();
        Ok(())
    }

    /// Kills the workers too, which are in the process group of their master.
    fn kill(&mut self) {
        let group = i32::try_from(self.process.pid()).ok().and_then(Pid::from_raw);
        if let Some(group) = group.filter(|_| self.process.check_alive().is_ok()) {
            let _already_ended = kill_process_group(group, Signal::KILL);
        }
        self.process.kill();
    }

    /// The order and the id of each payment, sorted.
    fn payments(&self) -> anyhow::Result<Vec<(String, String)>> {
        let database = rusqlite::Connection::open(self.folder.join("shop.sqlite"))?;
        let mut statement = database.prepare("SELECT order_id, id FROM payments ORDER BY 1, 2")?;
        Ok(statement.query_map([], |row| row.try_into())?.collect::<Result<_, _>>()?)
    }

    /// Lets the next fault meet a service that is at work.
    async fn wait_for_payments(&self) -> anyhow::Result<()> {
        let before = until("the database can be read", async || self.payments().map(Some)).await?;
        until("the service pays", async || {
            Ok((self.payments()?.len() >= before.len() + 5).then_some(()))
        })
        .await
    }
}

impl Drop for Gunicorn {
    fn drop(&mut self) {
        self.kill();
    }
}

/// `service.py` answers a GET with 501.
async fn wait_for_service(address: SocketAddr) -> anyhow::Result<()> {
    until("the service responds", async || {
        let response = Request::new(Method::GET, "/").send(address).await?;
        check_status(&response, 501).map(Some)
    })
    .await
}

fn start_nginx(program: &Path, address: SocketAddr, service: &Gunicorn) -> anyhow::Result<Process> {
    let configuration = include_str!("nginx.conf")
        .replace("NGINX_ADDRESS", &address.to_string())
        .replace("MAINTENANCE_FILE", &service.folder.join(PROXY_MAINTENANCE).to_string_lossy())
        .replace("SERVICE_ADDRESS", &service.address.to_string());
    std::fs::write(service.folder.join("nginx.conf"), configuration)?;
    let mut command = Command::new(program);
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(&service.folder);
    Process::start("nginx", &mut command, &service.folder, &service.watchdog)
}

async fn pay(gateway: SocketAddr, order: String) -> anyhow::Result<Receipt> {
    let request = Request::post("/orders/shop/pay").key(&order);
    let request = request.json(&json!({ "order": order, "amount": 100 }));
    let began = Instant::now();
    let response = follow_the_guide(&request, gateway).await?;
    check_status(&response, 201).with_context(|| format!("the client of {order} gave up"))?;
    let payment_id = response.json()["id"].as_str().context("no id")?.to_owned();
    Ok(Receipt { order, payment_id, waited: began.elapsed() })
}

async fn pay_until_stopped(
    gateway: SocketAddr,
    mut stopped: oneshot::Receiver<()>,
) -> Vec<anyhow::Result<Receipt>> {
    let mut clients = JoinSet::new();
    while timeout(PACE, &mut stopped).await.is_err() {
        clients.spawn(pay(gateway, format!("order-{}", clients.len())));
    }
    clients.join_all().await
}

/// Returns the receipts of all clients.
async fn deploy(
    gunicorn: &mut Gunicorn,
    gateway: SocketAddr,
    maintenance: &str,
) -> anyhow::Result<Vec<Receipt>> {
    let (stop, stopped) = oneshot::channel();
    let clients = tokio::spawn(pay_until_stopped(gateway, stopped));
    for _ in 0..2 {
        gunicorn.wait_for_payments().await?;
        gunicorn.stop().await?;
        gunicorn.start_again().await?;
    }

    let killed: JoinSet<_> =
        KILLED_ORDERS.iter().map(|it| pay(gateway, (*it).to_owned())).collect();
    until("both payments hang", async || {
        Ok(KILLED_ORDERS.iter().all(|order| gunicorn.folder.join(order).exists()).then_some(()))
    })
    .await?;
    gunicorn.kill();
    gunicorn.start_again().await?;

    gunicorn.wait_for_payments().await?;
    let maintenance = gunicorn.folder.join(maintenance);
    std::fs::write(&maintenance, "")?;
    sleep(Duration::from_secs(size(5, 120))).await;
    std::fs::remove_file(&maintenance)?;

    drop(stop);
    clients.await?.into_iter().chain(killed.join_all().await).collect()
}

/// The gateway reaches the service at `upstream`, and the server at `asked`.
async fn check_deploys(mut gunicorn: Gunicorn, upstream: SocketAddr, asked: SocketAddr) {
    let has_proxy = upstream != gunicorn.address;
    let maintenance = if has_proxy { PROXY_MAINTENANCE } else { SERVICE_MAINTENANCE };
    let change = |setup: &mut Setup| {
        let rule = setup.rule("orders");
        rule["on_ambiguous"] = json!("ask");
        rule["execute"]["listen_ms"] = json!(5_000);
        // The default budgets and attempts must be enough.
        rule["retry"] = json!({});
        add_route(setup, "shop", upstream)
    };
    let options = options_with(StoreKind::Sqlite, vec![ask_flag("orders", asked)]);
    Stage::prove_with(options, change, async |stage| {
        wait_for_service(upstream).await.with_context(|| gunicorn.process.log_end())?;
        let receipts = deploy(&mut gunicorn, stage.gateway(), maintenance).await;
        let receipts = receipts.with_context(|| gunicorn.process.log_end())?;
        let longest = receipts.iter().map(|receipt| receipt.waited).max().unwrap_or_default();
        println!("{} orders. The longest wait for a result was {longest:.1?}", receipts.len());

        let mut receipts: Vec<_> =
            receipts.into_iter().map(|it| (it.order, it.payment_id)).collect();
        receipts.sort();
        let payments = gunicorn.payments()?;
        ensure!(payments == receipts, "the receipts are {receipts:?}, the payments {payments:?}");
        let held = count_held_keys(stage, &stage.token("operator")?, 100).await?;
        ensure!(held == 0, "{held} keys are left for a person");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deploys_of_gunicorn_leave_no_key_for_a_person() -> anyhow::Result<()> {
    let gunicorn = Gunicorn::start()?;
    let address = gunicorn.address;
    check_deploys(gunicorn, address, address).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn deploys_behind_nginx_leave_no_key_for_a_person() -> anyhow::Result<()> {
    let Some(program) = fetched_or_skip("nginx", "deploys behind nginx") else { return Ok(()) };
    let (gunicorn, address) = (Gunicorn::start()?, ports::free()?);
    let _nginx = start_nginx(&program, address, &gunicorn)?;
    check_deploys(gunicorn, address, address).await;
    Ok(())
}

/// During the maintenance, each retry gets 503 and then `not_done`.
#[tokio::test(flavor = "multi_thread")]
async fn deploys_behind_nginx_leave_no_key_for_a_person_if_questions_pass_it_by()
-> anyhow::Result<()> {
    let Some(program) = fetched_or_skip("nginx", "deploys behind nginx") else { return Ok(()) };
    let (gunicorn, address) = (Gunicorn::start()?, ports::free()?);
    let _nginx = start_nginx(&program, address, &gunicorn)?;
    let asked = gunicorn.address;
    check_deploys(gunicorn, address, asked).await;
    Ok(())
}
