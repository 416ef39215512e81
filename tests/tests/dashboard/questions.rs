//! Keys whose rule asks the service.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::ensure;
use axum::Router;
use axum::routing::post;
use hyper::Method;
use latchkey_tests::client::{Client, Request};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::tools::{Tools, program};
use latchkey_tests::wait;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::looks::is_readable;
use super::stand::{held_once, prove_with};

const MARKUP: &str = "<b id=injected>waiting for the bank</b>";

/// Starts a service that says "still working" until `has_failed`, and then "not done". Returns its URL.
async fn start_service(has_failed: Arc<AtomicBool>) -> String {
    let answer = move |body: String| async move {
        let question: Value = serde_json::from_str(&body).unwrap();
        let (key, fence) = (&question["data"]["key"], &question["data"]["fence"]);
        let answer = if has_failed.load(Ordering::SeqCst) { "not_done" } else { "still_working" };
        let body = json!({ "key": key, "fence": fence, "answer": answer, "detail": MARKUP });
        ([("content-type", "application/json")], body.to_string())
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let routes = Router::new().route("/", post(answer));
    tokio::spawn(async move { axum::serve(listener, routes).await });
    url
}

pub(super) fn command_line(
    server: &str,
    token: &str,
    arguments: &[&str],
) -> anyhow::Result<String> {
    let mut command = program(&Tools::find()?.latchkey);
    command.args(arguments).env("LATCHKEY_ADMIN_TOKEN", token).env("LATCHKEY_SERVER", server);
    Ok(String::from_utf8(command.output()?.stdout)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_is_asked_about_needs_nobody_unless_its_rule_has_no_address() {
    let has_failed = Arc::new(AtomicBool::new(false));
    let url = start_service(Arc::clone(&has_failed)).await;
    let flags: Vec<&'static str> = vec![format!("--ask=payments={url}").leak()];
    let options = Options { flags: flags.leak(), ..Options::on(StoreKind::Redis) };
    let both_rules_ask = |setup: &mut Setup| {
        for rule in ["payments", "direct"] {
            setup.rule(rule)["on_ambiguous"] = "ask".into();
        }
        Ok(())
    };
    prove_with(options, both_rules_ask, async |act, visit| {
        act.send(&held_once("payments", "asked-about")).await?;
        visit.hold(act, Client::Acme, "direct", "no-address").await?;

        let metrics = wait::until("the gauges count both keys", async || {
            let response = Request::new(Method::GET, "/metrics").send(act.stage.metrics()).await?;
            let text = String::from_utf8_lossy(&response.body).into_owned();
            ensure!(text.contains("latchkey_held_keys{rule=\"direct\"} 1"), "{text}");
            ensure!(text.contains("latchkey_asking_keys{rule=\"payments\"} 1"), "{text}");
            Ok(Some(text))
        })
        .await?;
        ensure!(!metrics.contains("latchkey_held_keys{rule=\"payments\"}"), "{metrics}");

        let anna = visit.sign_in(act, "operator", "/").await?;
        anna.sees_named(".verdict a", "1 stuck key needs a decision").await?;
        anna.sees_text(".verdict", "--ask direct=URL").await?;

        anna.follow("Open keys").await?;
        anna.sees_named("#keys .second-line", "Asking the service").await?;
        ensure!(anna.count("#keys tr.stuck").await? == 1);
        anna.choose("select[aria-label=State]", "asking").await?;
        anna.lists(1).await?;
        anna.sees_named("#keys a.key-link", "asked-about").await?;
        anna.choose("select[aria-label=State]", "stuck").await?;
        anna.click_named("#keys a.key-link", "no-address").await?;
        anna.sees("#not-asking").await?;
        ensure!(anna.text("#not-asking").await?.contains("--ask direct=URL"));

        anna.follow("Open keys").await?;
        anna.click_named("#keys a.key-link", "asked-about").await?;
        anna.sees_named("#questions p", MARKUP).await?;
        ensure!(anna.count("#injected").await? == 0, "the service's text became HTML");
        anna.sees("button[data-act=release]:enabled").await?;
        anna.click("button[data-act=ask]").await?;
        anna.sees_named("[data-asked]", "Asking the service about 1 key now.").await?;
        is_readable(&anna, "key-asking").await?;

        let identity = visit.identity(act, &anna.token, "asked-about").await?;
        let list = command_line(&visit.url, &anna.token, &["keys", "list"])?;
        ensure!(list.contains("Wait for answer"), "{list}");
        let list = command_line(&visit.url, &anna.token, &["keys", "list", "--asking"])?;
        ensure!(list.contains("asked-about") && !list.contains("no-address"), "{list}");
        let page = command_line(&visit.url, &anna.token, &["keys", "show", &identity])?;
        for part in ["is asking your service", "Still working", MARKUP] {
            ensure!(page.contains(part), "{part}: {page}");
        }

        has_failed.store(true, Ordering::SeqCst);
        anna.sees_named(".state-line .second-line", "Waiting for retry").await?;
        anna.sees_named(".state-line .badge", "Not done").await?;
        ensure!(anna.text(".why").await?.contains("confirmed that the request did not run"));
        anna.sees_named("#questions strong", "Not done").await
    })
    .await;
}
