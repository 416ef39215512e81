//! What tests, the benchmark and the demo share to let Latchkey ask the payments service.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hyper::Method;
use serde_json::{Value, json};

use crate::chaos::ChaosProxy;
use crate::client::{Request, Response};
use crate::payments::QUESTIONS_PATH;
use crate::ports;
use crate::scenario::{check_status, pay};
use crate::stage::{Options, Setup, Stage, StoreKind};
use crate::wait::until;

/// The book whose rule [`add_rule`] adds.
pub const BOOK: &str = "/transfers";

/// The server's flag that lets this rule ask the stage's payments service.
pub const ASK_PAYMENTS: &str = "--ask=transfers={payments}/latchkey/questions";

/// Only a test that fails waits this long for a result.
/// In a run of full size, 600 keys wait for the end of an outage, and the default budget lets 10 a second run.
fn client_deadline() -> Duration {
    Duration::from_secs(latchkey_harness::sizes::size(180, 600))
}

const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// Adds the rule `transfers`, which is like `payments` but asks, and returns it.
pub fn add_rule(setup: &mut Setup) -> &mut Value {
    let mut rule = setup.rule("payments").clone();
    rule["name"] = json!("transfers");
    rule["match"]["path_prefix"] = json!(BOOK);
    rule["on_ambiguous"] = json!("ask");
    // No question is sent until the listening ends, even if the gateway has died.
    rule["execute"]["listen_ms"] = json!(1_000);
    if let Some(rules) = setup.filter["rules"].as_array_mut() {
        rules.push(rule);
    }
    setup.rule("transfers")
}

/// The server's flag that lets `rule` ask the service at `address`.
#[must_use]
pub fn ask_flag(rule: &str, address: SocketAddr) -> String {
    format!("--ask={rule}=http://{address}{QUESTIONS_PATH}")
}

/// [`Options::on`] with flags that are known only at run time.
#[must_use]
pub fn options_with(store: StoreKind, flags: Vec<String>) -> Options {
    let flags: Vec<&'static str> = flags.into_iter().map(|flag| &*flag.leak()).collect();
    Options { flags: flags.leak(), ..Options::on(store) }
}

/// A stage whose questions take a link of their own. The link is broken until you let it pass.
///
/// # Errors
/// As [`Stage::start_with`].
pub async fn stage_with_broken_link(
    store: StoreKind,
    mut flags: Vec<String>,
    change_rule: impl Fn(&mut Value),
) -> anyhow::Result<(Stage, ChaosProxy)> {
    let link = ChaosProxy::start(ports::free()?).await?;
    link.break_off();
    flags.push(ask_flag("transfers", link.address()));
    let change = |setup: &mut Setup| {
        change_rule(add_rule(setup));
        Ok(())
    };
    let stage = Stage::start_with(options_with(store, flags), change).await?;
    link.lead_to(stage.payments.address());
    Ok((stage, link))
}

/// Retries as `docs/clients.md` says, and returns the response that ends the retries.
///
/// # Errors
/// When no such response comes before the client's deadline.
pub async fn follow_the_guide(request: &Request, gateway: SocketAddr) -> anyhow::Result<Response> {
    let mut last = String::new();
    let retries = async {
        let mut pause = FIRST_PAUSE;
        loop {
            let mut wait = pause.mul_f64(fastrand::f64());
            match request.send(gateway).await {
                Ok(response) if !should_retry(&response) => return response,
                Ok(response) => {
                    wait += response.retry_after().unwrap_or_default();
                    last = response.to_string();
                }
                Err(error) => last = format!("{error:#}"),
            }
            tokio::time::sleep(wait).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    };
    let response = tokio::time::timeout(client_deadline(), retries).await;
    response.with_context(|| format!("{request} has no result. Its last attempt got {last}"))
}

fn should_retry(response: &Response) -> bool {
    match response.header("x-should-retry") {
        Some(hint) => hint == "true",
        None => matches!(response.status, 429 | 502..=504),
    }
}

/// How many keys are held, up to `limit`, whether the server asks about them or not.
///
/// # Errors
/// When the admin API does not list them.
pub async fn count_held_keys(stage: &Stage, token: &str, limit: usize) -> anyhow::Result<usize> {
    let response = Request::new(Method::GET, &format!("/api/v1/keys?state=held&limit={limit}"))
        .header("authorization", format!("Bearer {token}"))
        .header("host", stage.admin().to_string())
        .send(stage.admin())
        .await?;
    check_status(&response, 200)?;
    Ok(response.json()["keys"].as_array().context("the list has no keys")?.len())
}

/// Kills the service in the middle of a payment, and returns the story for the demo.
///
/// # Errors
/// Unless the client gets its receipt, and is charged once.
pub async fn crash_in_mid_payment(stage: &mut Stage) -> anyhow::Result<String> {
    let (order, gateway) = ("order-7011-crashed", stage.gateway());
    let request = pay("/transfers/on-approval", order);
    let crash = async {
        until("the service has charged", async || Ok(stage.executions(order).await?.pop())).await?;
        stage.payments.kill();
        stage.payments.start_again().await
    };
    let (first, ()) = tokio::try_join!(request.send(gateway), crash)?;
    // This client ignores Retry-After, so that the demo goes on as soon as the key is decided.
    let retry = until("the key has decided itself", async || {
        Ok(Some(request.send(gateway).await?).filter(|response| !should_retry(response)))
    })
    .await?;
    check_status(&retry, 201)?;
    let charges = stage.executions(order).await?.len();
    ensure!(charges == 1, "{order} was charged {charges} times");
    Ok(format!(
        "Then the service crashed in the middle of a payment, and the key decided itself.

  The service charged {order}, and was killed before it could respond.
  The client got    {first}
  Latchkey asked the service what had happened, and the answer was \"done\".
  The retry got     {retry}, with {charges} charge and no operator"
    ))
}
