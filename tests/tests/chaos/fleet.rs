//! Two gateways with a server each, the clients that pay through both, and the final check.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use latchkey_tests::payments::carts::Carts;
use latchkey_tests::stage::{Options, Setup, Side, Stage, StoreKind, counted};
use latchkey_tests::wait::until;
use latchkey_tests::{questions, second_tab};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;

use crate::history::History;
use crate::shoppers::Shoppers;

/// A new payment begins this often, also while others hang.
const PACE: Duration = Duration::from_millis(40);

/// At full pace, a fleet takes almost a whole processor. On a busy machine, calls to the store then keep timing out.
const SLOW_PACE: Duration = Duration::from_millis(160);

const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The rules' `execute.timeout_ms`. It is longer than the time between two renewals of a lease.
const TIMEOUT_MS: u64 = 2_500;

/// The `execute.listen_ms` under `hold`. If a gateway dies while it listens, retries get "in progress" for this long.
const LISTEN_MS: u64 = 15_000;

/// What the service does: it pays, is slow, answers after the timeout, refuses once, or pays and then fails.
const BEHAVIOURS: [&str; 9] = [
    "",
    "",
    "",
    "/slow?ms=300",
    "/slow?ms=2000",
    "/slow?ms=3200",
    "/flaky?status=429",
    "/commit-then-close",
    "/answer?status=500",
];

/// Under a rule that asks, the service also fails without paying, and commits after the listening has ended.
const ASKED_BEHAVIOURS: [&str; 2] = ["/flaky?status=503", "/commit-late?ms=5000"];

/// How far replicas may lag behind, and how long servers may stay with an old primary.
const MARGIN: Duration = Duration::from_secs(2);

pub(crate) struct Fleet {
    pub(crate) sides: [Side; 2],
    pub(crate) stage: Stage,
    /// When the store may have lost what it took.
    pub(crate) lossy: Vec<Range<Instant>>,
    /// A server that dies cannot count the lost requests that it knew.
    pub(crate) server_died: Option<Instant>,
    /// Dropping it stops the clients.
    pace: Option<watch::Sender<Duration>>,
    clients: JoinHandle<Vec<History>>,
    shoppers: Option<Shoppers>,
}

/// The payments service, and a store if `kind` has a process.
pub(crate) async fn stage(kind: StoreKind) -> anyhow::Result<Stage> {
    let mut stage = Stage::start(Options { gateways: 0, ..Options::on(kind) }).await?;
    stage.server.kill();
    Ok(stage)
}

/// For a store that may lose data. By default, payments would stop until an operator has looked.
pub(crate) fn go_on_after_a_loss(setup: &mut Setup) {
    for rule in setup.filter["rules"].as_array_mut().into_iter().flatten() {
        rule["on_store_loss"] = "continue".into();
    }
}

impl Fleet {
    /// Clients pay in `books` from now on.
    pub(crate) async fn start(
        stage: Stage,
        [a, b]: [&str; 2],
        (books, seed): (&'static [&'static str], u64),
        change: fn(&mut Setup),
    ) -> anyhow::Result<Self> {
        // Older builds know neither the rule nor the flag.
        let asks = books.contains(&questions::BOOK);
        let flags = Vec::from_iter(
            asks.then(|| questions::ask_flag("transfers", stage.payments.address())),
        );
        let (has_orders, carts) = (books.contains(&second_tab::BOOK), Carts::start().await?);
        let change = |setup: &mut Setup| {
            for rule in ["payments", "orders", "direct"] {
                setup.rule(rule)["execute"]["timeout_ms"] = TIMEOUT_MS.into();
            }
            for rule in ["payments", "direct"] {
                setup.rule(rule)["execute"]["listen_ms"] = LISTEN_MS.into();
            }
            if asks {
                questions::add_rule(setup);
            }
            if has_orders {
                second_tab::add_rule(setup);
                carts.stand_behind(setup)?;
            }
            change(setup);
            Ok(())
        };
        let sides = tokio::try_join!(
            Side::start_with_flags(&stage, "a", a, &flags, change),
            Side::start_with_flags(&stage, "b", b, &flags, change)
        )?;
        let mut sides = <[Side; 2]>::from(sides);
        let gateways = sides.each_mut().map(|it| it.gateway().address());
        let (pace, paces) = watch::channel(PACE);
        let clients = tokio::spawn(pay(gateways, books, seed, paces));
        until(
            "payments run",
            async || Ok((stage.all_executions().await?.len() > 10).then_some(())),
        )
        .await?;
        let shoppers =
            if has_orders { Some(Shoppers::start(carts, gateways).await?) } else { None };
        Ok(Self {
            shoppers,
            sides,
            stage,
            lossy: Vec::new(),
            server_died: None,
            pace: Some(pace),
            clients,
        })
    }

    /// Begins fewer payments from now on, so that the fleet can recover from its fault.
    pub(crate) fn slow_down(&self) {
        if let Some(pace) = &self.pace {
            pace.send_replace(SLOW_PACE);
        }
    }

    /// Retries and checks every payment on both sides. Returns the number of duplicates.
    pub(crate) async fn verdict(mut self) -> anyhow::Result<u64> {
        self.check().await.with_context(|| self.logs())
    }

    /// The last lines of each server's log.
    pub(crate) fn logs(&self) -> String {
        self.sides.each_ref().map(|it| it.server.log_end()).join("---\n")
    }

    async fn check(&mut self) -> anyhow::Result<u64> {
        self.pace = None;
        if let Some(shoppers) = self.shoppers.take() {
            shoppers.verdict(!self.lossy.is_empty()).await?;
        }
        let mut histories = (&mut self.clients).await?;
        let gateways = self.sides.each_mut().map(|it| it.gateway().address());
        let retry = async |history: &mut History| {
            for gateway in gateways {
                let what = format!("{} has a result", history.name);
                let retry = async || {
                    let has_ended = history.send(&[gateway]).await;
                    // Without a pause, the retries of waiting keys overload the machine that has to end them.
                    sleep(if has_ended { Duration::ZERO } else { RETRY_PAUSE }).await;
                    Ok(has_ended.then_some(()))
                };
                let ended = until(&what, retry).await;
                ended.with_context(|| format!("at {gateway}: {history:?}"))?;
            }
            anyhow::Ok(())
        };
        stream::iter(&mut histories).map(Ok).try_for_each_concurrent(16, &retry).await?;
        let mut ledger = BTreeMap::<_, Vec<_>>::new();
        for execution in self.stage.all_executions().await? {
            ledger.entry(execution.reference.clone()).or_default().push(execution);
        }
        let (mut twice, mut to_count, mut violations) = (0, 0, Vec::new());
        for history in &histories {
            let executions = ledger.remove(&history.name).unwrap_or_default();
            let may_be_lost = self.lossy.iter().any(|it| {
                history.began < it.end + MARGIN && history.settled > Some(it.start - MARGIN)
            });
            let violation = history.violation(&executions, may_be_lost);
            violations.extend(violation.map(|what| format!("{what}: {history:?}")));
            let more = executions.iter().filter(|it| it.paid).skip(1).count() as u64;
            twice += more;
            to_count +=
                if may_be_lost && self.server_died > Some(history.began) { 0 } else { more };
        }
        ensure!(
            violations.is_empty(),
            "{} violations:\n{}",
            violations.len(),
            violations.join("\n")
        );
        let suspected = until("all duplicates are counted", async || {
            let suspected = counted(self.sides[0].metrics, "suspected_duplicates").await?;
            ensure!(suspected >= to_count, "{suspected} of {to_count}");
            Ok(Some(suspected))
        })
        .await?;
        let losses = counted(self.sides[0].metrics, "store_lost").await?;
        ensure!(losses == 0 || !self.lossy.is_empty(), "a false alarm of lost data");
        let late = histories.iter().filter(|it| it.was_answered_late()).count();
        let questions = self.stage.questions_us().await?.len();
        println!(
            "{} keys, {late} late answers, {questions} questions, {twice} duplicates, {suspected} counted, {losses} losses, no violation",
            histories.len()
        );
        Ok(twice)
    }
}

async fn pay(
    gateways: [SocketAddr; 2],
    books: &[&str],
    seed: u64,
    paces: watch::Receiver<Duration>,
) -> Vec<History> {
    let (mut random, mut clients) = (fastrand::Rng::with_seed(seed), JoinSet::new());
    while paces.has_changed().is_ok() {
        let book = books[random.usize(..books.len())];
        let more: &[&str] = if book == questions::BOOK { &ASKED_BEHAVIOURS } else { &[] };
        let behaviours = [&BEHAVIOURS[..], more].concat();
        let path = format!("{book}{}", behaviours[random.usize(..behaviours.len())]);
        let (mut history, mut random) =
            (History::new(format!("order-{}", clients.len()), path), random.fork());
        clients.spawn(async move {
            let first = random.usize(..2);
            for turn in first..first + 4 {
                let one = [gateways[turn % 2]];
                let to = if random.u8(..4) == 0 { &gateways[..] } else { &one };
                let patience = Duration::from_millis(if random.u8(..8) == 0 { 50 } else { 10_000 });
                let _hangs_up = tokio::time::timeout(patience, history.send(to)).await;
                sleep(Duration::from_millis(random.u64(..700))).await;
            }
            history
        });
        let pace = *paces.borrow();
        sleep(pace).await;
    }
    clients.join_all().await
}
