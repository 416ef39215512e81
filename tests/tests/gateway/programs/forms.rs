//! The manual's recipe for plain forms, in Chromium.

use std::sync::Arc;

use anyhow::{Context as _, ensure};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::{Method, Request, Response};
use latchkey_tests::browser::Browser;
use latchkey_tests::manual::snippet;
use latchkey_tests::scenario::play;
use latchkey_tests::scripted::{lead_to, path};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;
use serde_json::Value;
use tokio::sync::watch;

use super::site;
use crate::rules::profiles::orders;

/// The gateway's API key, which a form cannot send in a header.
const QUERY: &str = "?key=acme-demo-key";

/// A shop that does what the recipe says. It always renders the same key, like a page from the browser's history.
struct Shop {
    payments: watch::Sender<u32>,
    may_finish: watch::Sender<bool>,
}

impl Shop {
    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Response<String> {
        let form = snippet("docs/recipes.md", "Put a key into the form", "html").unwrap();
        let form = form.replace("{{ key }}", "0b6e3f1c").replace("{{ csrf_token }}", "t");
        let page = Response::builder().header("content-type", "text/html");
        let (head, body) = request.into_parts();
        let response = if head.uri.path().ends_with("/thanks") {
            let cookie = head.headers.get("cookie").map_or("", |it| it.to_str().unwrap());
            page.body(format!("<h1>Thanks, {cookie}</h1>"))
        } else if head.uri.path().ends_with("/paying") {
            self.payments.subscribe().wait_for(|it| *it > 0).await.unwrap();
            page.body(String::new())
        } else if head.method != Method::POST {
            page.header("set-cookie", "session=old").body(form)
        } else if body.collect().await.unwrap().to_bytes().ends_with(b"email=") {
            page.header("idempotency-outcome", "not_done").body(format!("<h1>No email</h1>{form}"))
        } else {
            self.payments.send_modify(|it| *it += 1);
            self.may_finish.subscribe().wait_for(|it| *it).await.unwrap();
            let page = page.status(303).header("location", format!("thanks{QUERY}"));
            page.header("set-cookie", "session=new").body(String::new())
        };
        response.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrected_form_pays_once_after_a_double_click_and_keeps_the_session() {
    let shop =
        Arc::new(Shop { payments: watch::Sender::new(0), may_finish: watch::Sender::new(false) });
    let served = Arc::clone(&shop);
    let address = site::serve(move |request| Arc::clone(&served).respond(request)).await;
    let change = |setup: &mut Setup| {
        let rule = snippet("docs/recipes.md", "Add a rule for the form", "json")?;
        let mut rule: Value = serde_json::from_str(&rule.replace("/thanks", "thanks"))?;
        rule.as_object_mut().context("no rule")?.remove("match");
        orders(rule)(setup)?;
        setup.rule("orders").as_object_mut().context("no rule")?.remove("on_conflict");
        setup.rule("orders")["execute"]["timeout_ms"] = 30_000.into();
        setup.ingress.replace("{ header: x-api-key }", "{ query: key }")?;
        lead_to(address, setup)
    };
    play(change, async |act| {
        let browser = Browser::start().await?;
        let page = browser.page().await?;
        let shows = async |text: &str| {
            let heading = format!("document.querySelector('h1')?.textContent == '{text}'");
            page.until(text, &heading).await
        };
        let url = format!("http://{}{}{QUERY}", act.gateway(), path("orders", "checkout"));
        page.goto(&url).await?;
        page.click("button").await?;
        shows("No email").await?;

        page.fill("input[name=email]", "anna").await?;
        let two_clicks = format!(
            "const click = () => document.querySelector('button').click();
             fetch('paying{QUERY}').then(click); void setTimeout(click)"
        );
        page.evaluate(&two_clicks).await?;
        until("the second click waits", async || {
            let waits = act.stage.gateways()[0].statistic("wasmcustom.latchkey_waits").await?;
            Ok((waits > 0).then_some(()))
        })
        .await?;
        shop.may_finish.send_replace(true);
        shows("Thanks, session=new").await?;

        page.goto(&url).await?;
        page.fill("input[name=email]", "ben").await?;
        page.click("button").await?;
        shows("This form was already sent").await?;
        ensure!(*shop.payments.borrow() == 1, "it has paid again");
        Ok(())
    })
    .await;
}
