//! A gateway and a server on a store of the test's choice, and what its administrator and clients do.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::Method;
use latchkey_harness::postgres::PostgresServer;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::scenario::{OUTCOME_UNKNOWN, check_problem, check_status, is_in_progress, pay};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::tools::{Tools, output, postgres, program};
use latchkey_tests::wait::until;
use serde_json::Value;

/// The rule that goes on after a loss, and the one that rejects requests then. Both say `hold`.
pub(crate) const CONTINUES: &str = "/direct";
pub(crate) const REJECTS: &str = "/payments";

/// In the stage's folder.
pub(crate) const SQLITE: &str = "sqlite:state.sqlite";

const CLIENTS: usize = 64;

pub(crate) struct Site<'a> {
    pub(crate) stage: &'a mut Stage,
    config: PathBuf,
}

pub(crate) struct Paid {
    pub(crate) name: String,
    path: &'static str,
    body: Vec<u8>,
}

pub(crate) async fn on(url: &str, proof: impl AsyncFnOnce(&mut Site<'_>) -> anyhow::Result<()>) {
    with(url, "reject", proof).await;
}

pub(crate) async fn with(
    url: &str,
    on_store_loss: &str,
    proof: impl AsyncFnOnce(&mut Site<'_>) -> anyhow::Result<()>,
) {
    let rules = |setup: &mut Setup| {
        // The tests rely on the default for `reject`.
        if on_store_loss != "reject" {
            setup.rule("payments")["on_store_loss"] = on_store_loss.into();
        }
        setup.rule("direct")["on_store_loss"] = "continue".into();
        setup.be_patient()
    };
    with_rules(url, rules, proof).await;
}

pub(crate) async fn with_rules(
    url: &str,
    rules: impl Fn(&mut Setup) -> anyhow::Result<()>,
    proof: impl AsyncFnOnce(&mut Site<'_>) -> anyhow::Result<()>,
) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let config = file.path().to_owned();
    std::fs::write(&config, format!("store = {url:?}")).unwrap();
    let flags = Box::leak(Box::new(["--config", &*config.display().to_string().leak()]));
    let options = Options { flags, ..Options::on(StoreKind::Sqlite) };
    Stage::prove_with(options, rules, async |stage| proof(&mut Site { stage, config }).await).await;
}

pub(crate) fn postgres_url(server: &PostgresServer) -> String {
    server.url("postgres", "sslmode=disable")
}

/// The first line of a script whose Postgres programs use `server`.
pub(crate) fn with_postgres(server: &PostgresServer) -> String {
    format!("export PGHOST=127.0.0.1 PGPORT={} PGUSER=postgres\n", server.port)
}

impl Site<'_> {
    /// A shell with the server's settings, in its folder.
    pub(crate) fn shell(&self, script: &str) -> anyhow::Result<Command> {
        let programs = [Tools::find()?.latchkey, postgres()?.canonicalize()?];
        let [ours, theirs] = programs.map(|it| it.with_file_name("").display().to_string());
        let mut shell = program(Path::new("bash"));
        shell.args(["-eu", "-c", script]).current_dir(self.stage.folder());
        shell.env("PATH", format!("{ours}:{theirs}:{}", std::env::var("PATH")?));
        shell.env("LATCHKEY_CONFIG", &self.config);
        shell.env("LATCHKEY_SERVER", format!("http://{}", self.stage.admin()));
        Ok(shell)
    }

    pub(crate) fn run(&self, script: &str) -> anyhow::Result<String> {
        output(&mut self.shell(script)?).with_context(|| script.to_owned())
    }

    pub(crate) fn json(&self, script: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&self.run(&format!("{script} --json"))?)?)
    }

    pub(crate) fn fails(&self, script: &str, code: i32, says: &str) -> anyhow::Result<()> {
        let output = self.shell(script)?.output()?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(code) && said.contains(says), "{script}: {output:?}");
        Ok(())
    }

    /// Starts the stopped server with another store and `more` settings.
    pub(crate) async fn start_on(&mut self, url: &str, more: &str) -> anyhow::Result<()> {
        std::fs::write(&self.config, format!("store = {url:?}\n{more}"))?;
        self.stage.server.start_again().await
    }

    /// Checks that the server ends at its start, and why.
    pub(crate) async fn cannot_start_on(
        &mut self,
        url: &str,
        more: &str,
        says: &str,
    ) -> anyhow::Result<()> {
        self.start_on(url, more).await.err().with_context(|| format!("it serves {url}"))?;
        let log = self.stage.server.log()?;
        let last = log.lines().last().unwrap_or_default();
        ensure!(last.contains(says) && !last.contains("store_wait_s"), "{last}");
        Ok(())
    }

    /// Retries as clients do, since a busy machine can make the store late.
    pub(crate) async fn send(&self, request: &Request) -> anyhow::Result<Response> {
        until("the gateway has a result", async || {
            let response = request.send(self.stage.gateway()).await?;
            let is_stored = response.header("idempotency-status").is_none();
            Ok((response.status != 503 && is_stored && !is_in_progress(&response))
                .then_some(response))
        })
        .await
    }

    pub(crate) async fn pay(
        &self,
        path: &'static str,
        name: &str,
        count: usize,
    ) -> anyhow::Result<Vec<Paid>> {
        let one = async |n| {
            let name = format!("{name}-{n}");
            let response = self.send(&pay(path, &name)).await?;
            check_status(&response, 201)?;
            Ok(Paid { name, path, body: response.body.to_vec() })
        };
        stream::iter(0..count).map(one).buffer_unordered(CLIENTS).try_collect().await
    }

    /// Retries all, and returns how many get their first response.
    pub(crate) async fn replays(&self, paid: &[Paid]) -> anyhow::Result<usize> {
        let one = async |it: &Paid| {
            let response = self.send(&pay(it.path, &it.name)).await?;
            Ok(usize::from(response.is_replayed() && response.body == it.body))
        };
        let replays = stream::iter(paid).map(one).buffer_unordered(CLIENTS);
        replays.try_fold(0, async |sum, one| Ok(sum + one)).await
    }

    pub(crate) async fn keeps(&self, paid: &[Paid]) -> anyhow::Result<()> {
        let replays = self.replays(paid).await?;
        ensure!(
            replays == paid.len(),
            "{replays} replays. Ran twice: {:?}",
            self.twice().await?.keys()
        );
        Ok(())
    }

    pub(crate) async fn rejects(&self, paid: &[Paid]) -> anyhow::Result<()> {
        let one = async |it: &Paid| {
            let response = pay(it.path, &it.name).send(self.stage.gateway()).await?;
            check_problem(&response, 503, "idempotency-state-unavailable").context(it.name.clone())
        };
        stream::iter(paid).map(one).buffer_unordered(CLIENTS).try_collect().await
    }

    /// Sends a payment without a known outcome, and checks that its key is held.
    pub(crate) async fn holds(&self, name: &str) -> anyhow::Result<()> {
        let request = pay(&format!("{CONTINUES}/flaky?status=500"), name);
        self.send(&request).await?;
        check_problem(&self.send(&request).await?, 409, OUTCOME_UNKNOWN)
    }

    /// The payments that the ledger has more than once, with the upstream's keys.
    pub(crate) async fn twice(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let mut seen = BTreeSet::new();
        let again = self
            .stage
            .all_executions()
            .await?
            .into_iter()
            .filter(|it| !seen.insert(it.reference.clone()));
        Ok(again.map(|it| (it.reference, it.key.unwrap_or_default())).collect())
    }

    /// Checks that no payment ran twice, and that this server has seen so many losses.
    pub(crate) async fn paid_once(&self, losses: u64) -> anyhow::Result<()> {
        let twice = self.twice().await?;
        ensure!(twice.is_empty(), "ran twice: {:?}", twice.keys());
        self.shows("store_lost_total", losses).await
    }

    pub(crate) async fn shows(&self, metric: &str, value: u64) -> anyhow::Result<()> {
        let line = format!("latchkey_{metric} {value}");
        until(&line, async || {
            let metrics = Request::new(Method::GET, "/metrics").send(self.stage.metrics()).await?;
            Ok(String::from_utf8_lossy(&metrics.body).lines().any(|it| it == line).then_some(()))
        })
        .await
    }

    pub(crate) async fn logs(&self, text: &str) -> anyhow::Result<()> {
        until(text, async || Ok(self.stage.server.log()?.contains(text).then_some(()))).await
    }

    pub(crate) async fn is_not_ready(&self, says: &str) -> anyhow::Result<()> {
        until(says, async || {
            let ready =
                Request::new(Method::GET, "/readyz").send(self.stage.server.address()).await?;
            let said = String::from_utf8_lossy(&ready.body);
            ensure!(ready.status == 503 && said.contains(says), "{said}");
            Ok(Some(()))
        })
        .await
    }
}
