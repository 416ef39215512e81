//! What operators do, through a real gateway: by identity, by the client's own key, and on the
//! command line.

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::scenario::{
    Act, OUTCOME_UNKNOWN, any_mode, check_problem, check_replay, check_status, pay, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::tools::{Tools, program};
use latchkey_tests::wait::until;
use serde_json::{Value, json};

/// Calls the admin API with a token.
pub(crate) struct Operator {
    pub(crate) token: String,
}

impl Operator {
    pub(crate) fn new(act: &Act<'_>) -> anyhow::Result<Self> {
        Ok(Self { token: act.stage.token("operator")? })
    }

    async fn ask(&self, act: &Act<'_>, request: Request) -> anyhow::Result<Response> {
        let admin = act.stage.admin();
        let host = format!("127.0.0.1:{}", admin.port());
        let bearer = format!("Bearer {}", self.token);
        request.header("host", host).header("authorization", bearer).send(admin).await
    }

    pub(crate) async fn get(&self, act: &Act<'_>, path: &str) -> anyhow::Result<Value> {
        let path = format!("/api/v1{path}");
        let response = self.ask(act, Request::new(Method::GET, &path)).await?;
        check_status(&response, 200)?;
        Ok(response.json())
    }

    async fn post(&self, act: &Act<'_>, path: &str, body: &Value) -> anyhow::Result<Response> {
        self.ask(act, Request::post(&format!("/api/v1{path}")).json(body)).await
    }

    /// The key `name` of the demo's first client.
    pub(crate) async fn find(&self, act: &Act<'_>, name: &str) -> anyhow::Result<Value> {
        let body = json!({ "client": "acme", "text": name });
        let response = self.post(act, "/keys/find", &body).await?;
        check_status(&response, 200)?;
        let found = response.json();
        let identity = found["keys"][0]["identity"].as_str().context("not found")?;
        self.get(act, &format!("/keys/{identity}")).await
    }

    pub(crate) async fn release(
        &self,
        act: &Act<'_>,
        key: &Value,
        force: bool,
    ) -> anyhow::Result<Value> {
        let seen = json!({ "fence": key["fence"], "revision": key["revision"] });
        let body = json!({ "seen": seen, "reason": "a test", "force": force });
        let identity = key["identity"].as_str().context("no identity")?;
        let response = self.post(act, &format!("/keys/{identity}/release"), &body).await?;
        Ok(response.json()["outcome"].clone())
    }
}

/// Runs `latchkey` with these arguments and the token.
pub(crate) fn run(
    act: &Act<'_>,
    token: &str,
    arguments: &[&str],
) -> anyhow::Result<(Option<i32>, String)> {
    let mut command = program(&Tools::find()?.latchkey);
    command.args(arguments).env("LATCHKEY_ADMIN_TOKEN", token);
    command.env("LATCHKEY_SERVER", format!("http://{}", act.stage.admin()));
    let output = command.output()?;
    let text = [output.stdout, output.stderr].concat();
    Ok((output.status.code(), String::from_utf8_lossy(&text).into_owned()))
}

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
pub(super) fn as_it_is(_: &mut Setup) -> anyhow::Result<()> {
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_key_can_be_released_by_identity_by_name_and_on_the_command_line() {
    play_scripted(any_mode(), as_it_is, async |act, upstream, _| {
        let operator = Operator::new(act)?;
        for name in ["by-identity", "by-key", "by-command"] {
            upstream.respond_with(name, &[response(500, &[], ""), response(201, &[], "paid")]);
            let request = Request::post(&path("payments", name)).key(name).bytes("an order");
            check_status(&act.send(&request).await?, 500)?;
            check_problem(&act.send(&request).await?, 409, OUTCOME_UNKNOWN)?;
            let listed = operator.get(act, "/keys?state=held").await?;
            ensure!(listed["keys"][0]["stuck"] == true, "{listed}");
            let key = match name {
                "by-identity" => listed["keys"][0].clone(),
                _ => operator.find(act, name).await?,
            };
            if name == "by-command" {
                let named = [name, "--client", "acme"];
                let release = ["keys", "release", "--reason", "not in the ledger", "--yes"];
                let (code, text) = run(act, &operator.token, &[&release[..], &named].concat())?;
                ensure!(code == Some(0) && text.contains("released"), "{code:?}: {text}");
            } else {
                ensure!(operator.release(act, &key, false).await? == "released");
            }
            let paid = act.send(&request).await?;
            check_status(&paid, 201)?;
            let replayed = act.send(&request).await?;
            ensure!(replayed.is_replayed() && replayed.body == paid.body, "{replayed:?}");
            let received = upstream.received(name, 2)?;
            ensure!(received[1].header("idempotency-attempt") == Some("2"), "{received:?}");
            let key = operator.find(act, name).await?;
            ensure!(key["state"] == "completed" && key["attempt"] == 2, "{key}");
            let timeline = key["timeline"].to_string();
            ensure!(timeline.contains("release: released"), "{timeline}");
        }
        let audit = operator.get(act, "/audit?action=release").await?;
        ensure!(audit["entries"].as_array().map(Vec::len) == Some(6), "{audit}");
        Ok(())
    })
    .await;
}

async fn on_each_store(step: impl AsyncFn(&mut Act<'_>) -> anyhow::Result<()>) {
    for store in [StoreKind::Sqlite, StoreKind::Redis] {
        let act = async |stage: &mut Stage| {
            step(&mut Act::new(stage, &latchkey_tests::scenario::Narrator)).await
        };
        Stage::prove(Options::on(store), act).await;
    }
}

/// Waits until the state knows that `name` is in progress.
async fn in_progress(act: &Act<'_>, operator: &Operator, name: &str) -> anyhow::Result<Value> {
    act.begun(name, 1).await?;
    let key = operator.find(act, name).await?;
    ensure!(key["state"] == "in_progress", "{key}");
    Ok(key)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_success_of_a_released_key_is_kept_unless_it_was_claimed_again() {
    on_each_store(async |act| {
        let operator = Operator::new(act)?;
        let suspected = act.stage.counted("suspected_duplicates").await?;

        let kept = pay("/orders/on-approval", "kept");
        let first = act.send_for_later(&kept);
        let key = in_progress(act, &operator, "kept").await?;
        ensure!(operator.release(act, &key, false).await? == "live");
        ensure!(operator.release(act, &key, true).await? == "released");
        act.stage.approve("kept").await?;
        let first = act.get(first).await?;
        check_status(&first, 201)?;
        check_replay(&first, &act.known(&kept).await?)?;
        act.executed("kept", 1).await?;

        let refused = pay("/orders/on-approval", "refused");
        let first = act.send_for_later(&refused);
        let key = in_progress(act, &operator, "refused").await?;
        ensure!(operator.release(act, &key, true).await? == "released");
        let second = act.send_for_later(&refused);
        act.begun("refused", 2).await?;
        act.stage.approve("refused").await?;
        let statuses = (act.get(first).await?.status, act.get(second).await?.status);
        act.executed("refused", 2).await?;
        let now = act.stage.counted("suspected_duplicates").await?;
        ensure!(now > suspected, "{suspected} suspected before, {now} now; {statuses:?}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_operators_release_a_key_once_and_both_are_in_the_audit_log() {
    on_each_store(async |act| {
        let (anna, ben) = (Operator::new(act)?, Operator::new(act)?);
        let request = pay("/payments/flaky?status=500&times=1", "contested");
        check_status(&act.send(&request).await?, 500)?;
        let key = anna.find(act, "contested").await?;
        let (first, second) =
            tokio::join!(anna.release(act, &key, false), ben.release(act, &key, false));
        let mut outcomes = [first?, second?].map(|it| it.as_str().unwrap_or("?").to_owned());
        outcomes.sort();
        ensure!(outcomes == ["already_released", "released"], "{outcomes:?}");
        let audit = anna.get(act, "/audit?action=release").await?;
        ensure!(audit["entries"].as_array().map(Vec::len) == Some(4), "{audit}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_reports_an_unavailable_store_and_recovers() {
    let act = async |stage: &mut Stage| {
        let act = &mut Act::new(stage, &latchkey_tests::scenario::Narrator);
        let operator = Operator::new(act)?;
        check_status(&act.send(&pay("/payments", "before")).await?, 201)?;
        operator.get(act, "/keys").await?;
        act.does("kills the store");
        act.stage.store_process().kill();
        for path in ["/keys", "/statistics", "/audit", "/budgets"] {
            let path = format!("/api/v1{path}");
            let response = operator.ask(act, Request::new(Method::GET, &path)).await?;
            check_status(&response, 503)?;
            let problem = response.json();
            ensure!(problem["code"] == "store-unavailable", "{problem}");
            let detail = problem["detail"].as_str().unwrap_or_default();
            ensure!(detail.contains("The store is unavailable: Redis"), "{detail}");
        }
        for path in ["/me", "/gateways"] {
            operator.get(act, path).await?;
        }
        act.stage.store_process().start_again().await?;
        until("the API has recovered", async || {
            let request = Request::new(Method::GET, "/api/v1/keys");
            Ok((operator.ask(act, request).await?.status == 200).then_some(()))
        })
        .await
    };
    Stage::prove(Options::on(StoreKind::Redis), act).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn statistics_and_gateways_show_the_requests_of_clients() {
    on_each_store(async |act| {
        let operator = Operator::new(act)?;
        let request = pay("/payments", "counted");
        check_status(&act.send(&request).await?, 201)?;
        ensure!(act.send(&request).await?.is_replayed());
        until("it is counted", async || {
            let statistics = operator.get(act, "/statistics?by=client").await?;
            let wholes = statistics["wholes"].as_array().cloned().unwrap_or_default();
            Ok(wholes
                .iter()
                .any(|it| {
                    it["rule"] == "payments"
                        && it["client"] == "acme"
                        && it["first_executions"] == 1
                        && it["replays"] == 1
                })
                .then_some(()))
        })
        .await?;
        until("the gateway is listed", async || {
            let gateways = operator.get(act, "/gateways").await?;
            ensure!(gateways["workers"][0]["live"] == true, "{gateways}");
            Ok(Some(()))
        })
        .await
    })
    .await;
}

/// Waits until the statistics have these sums.
pub(crate) async fn check_counted(act: &Act<'_>, expected: &[(&str, u64)]) -> anyhow::Result<()> {
    let operator = Operator::new(act)?;
    let mut sums = Value::Null;
    let are_counted = until("the requests are counted", async || {
        sums = operator.get(act, "/statistics?by=total").await?["wholes"][0].clone();
        Ok(expected.iter().all(|(name, sum)| sums[name] == *sum).then_some(()))
    });
    are_counted.await.with_context(|| sums.to_string())
}
