//! Chromium buys in a shop that empties its cart only on its receipt page, and so charges every click before that.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::ensure;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::{Request, Response};
use latchkey_tests::browser::{Browser, Page};
use latchkey_tests::scenario::play;
use latchkey_tests::scripted::{lead_to, path};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;
use serde_json::json;
use tokio::sync::watch;

use super::site;

/// The gateway's API key, which a form cannot send in a header.
const QUERY: &str = "?key=acme-demo-key";
const REFUSED: &str = "A payment may have gone through";

/// It serves one customer at a time.
#[derive(Default)]
struct Shop {
    has_cart: AtomicBool,
    charges: watch::Sender<u32>,
    is_slow: watch::Sender<bool>,
}

impl Shop {
    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Response<String> {
        let buttons = ["visa", "amex", "declined", "lost"]
            .map(|card| format!("<button id={card} name=card value={card}>Pay</button>"));
        let form = format!("<form method=post action='pay{QUERY}'>{}</form>", buttons.concat());
        let page = Response::builder().header("content-type", "text/html");
        let (head, body) = request.into_parts();
        let card = body.collect().await.unwrap().to_bytes();
        let response = match head.uri.path().rsplit('/').next().unwrap() {
            "cart" => {
                self.has_cart.store(true, Ordering::SeqCst);
                page.body(form)
            }
            "receipt" => {
                self.has_cart.store(false, Ordering::SeqCst);
                page.body(format!("<h1>Receipt {}</h1>", *self.charges.borrow()))
            }
            "charged" => {
                self.charges.subscribe().wait_for(|charges| *charges > 0).await.unwrap();
                page.body(String::new())
            }
            "pay" if card.ends_with(b"declined") => page.body(format!("<h1>Declined</h1>{form}")),
            "pay" if self.has_cart.load(Ordering::SeqCst) => {
                self.charges.send_modify(|charges| *charges += 1);
                self.is_slow.subscribe().wait_for(|is_slow| !is_slow).await.unwrap();
                let status = if card.ends_with(b"lost") { 504 } else { 303 };
                page.status(status)
                    .header("location", format!("receipt{QUERY}"))
                    .body(format!("<h1>Timeout</h1>{form}"))
            }
            _ => page.status(404).body(String::new()),
        };
        response.unwrap()
    }
}

async fn heading(page: &Page) -> anyhow::Result<serde_json::Value> {
    page.until("a heading", "document.querySelector('h1')?.textContent").await
}

async fn shows(page: &Page, text: &str) -> anyhow::Result<()> {
    page.until(text, &format!("document.querySelector('h1')?.textContent == '{text}'"))
        .await
        .map(drop)
}

/// Clicks without waiting for the next page. The script `then` runs once the shop has charged.
async fn pay(page: &Page, card: &str, then: &str) -> anyhow::Result<()> {
    page.evaluate(&format!(
        "fetch('charged{QUERY}').then(() => {{ {then} }}); void setTimeout(() => {card}.click())"
    ))
    .await
    .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cooldown_lets_a_browser_pay_each_purchase_once() {
    let shop = Arc::new(Shop::default());
    let served = Arc::clone(&shop);
    let address = site::serve(move |request| Arc::clone(&served).respond(request)).await;
    let change = |setup: &mut Setup| {
        for (name, cooldown_s) in [("orders", 600), ("payments", 2)] {
            let rule = setup.rule(name);
            *rule = json!({
                "name": name, "paths": [path(name, "pay")], "execute": rule["execute"],
                "one_at_a_time": "cookie:sid", "cooldown_s": cooldown_s, "outcomes": { "declined": [200] },
            });
            rule["execute"]["timeout_ms"] = 30_000.into();
        }
        setup.ingress.replace("{ header: x-api-key }", "{ query: key }")?;
        lead_to(address, setup)
    };
    play(change, async |act| {
        let browser = Browser::start().await?;
        let cart = |rule| format!("http://{}{}{QUERY}", act.gateway(), path(rule, "cart"));
        let customer = async |rule, name: &str, is_slow| {
            let page = browser.page().await?;
            page.goto(&cart(rule)).await?;
            page.evaluate(&format!("document.cookie = 'sid=the-session-of-{name}'")).await?;
            shop.charges.send_replace(0);
            shop.is_slow.send_replace(is_slow);
            anyhow::Ok(page)
        };
        let finish_when = async |metric: &str, count| {
            let name = format!("wasmcustom.latchkey_{metric}");
            until(metric, async || {
                Ok((act.stage.gateways()[0].statistic(&name).await? == count).then_some(()))
            })
            .await?;
            anyhow::Ok(shop.is_slow.send_replace(false))
        };
        let is_refused = async |page: &Page| {
            shows(page, REFUSED).await?;
            ensure!(page.text("body").await?.contains("orders") && *shop.charges.borrow() == 1);
            Ok(())
        };

        let page = customer("orders", "double-click", true).await?;
        pay(&page, "visa", "visa.click()").await?;
        finish_when("waits", 1).await?;
        shows(&page, "Receipt 1").await?;

        let page = customer("orders", "two-tabs", true).await?;
        let tab = browser.tab(&page).await?;
        tab.goto(&cart("orders")).await?;
        pay(&page, "visa", "").await?;
        shop.charges.subscribe().wait_for(|charges| *charges > 0).await?;
        pay(&tab, "amex", "").await?;
        finish_when("waits", 2).await?;
        shows(&page, "Receipt 1").await?;
        is_refused(&tab).await?;

        let page = customer("orders", "lost-before-the-browser", true).await?;
        pay(&page, "visa", "stop(); window.hasStopped = true").await?;
        page.until("the browser has given up", "window.hasStopped").await?;
        shop.is_slow.send_replace(false);
        finish_when("executions_in_flight", 0).await?;
        page.click("#visa").await?;
        is_refused(&page).await?;

        let page = customer("orders", "lost-before-the-gateway", false).await?;
        page.click("#lost").await?;
        shows(&page, "Timeout").await?;
        page.click("#lost").await?;
        is_refused(&page).await?;

        let page = customer("orders", "second-card", false).await?;
        page.click("#declined").await?;
        shows(&page, "Declined").await?;
        page.click("#visa").await?;
        shows(&page, "Receipt 1").await?;

        let page = customer("payments", "next-purchase", false).await?;
        page.click("#visa").await?;
        shows(&page, "Receipt 1").await?;
        until("the cooldown has ended", async || {
            page.goto(&cart("payments")).await?;
            page.click("#visa").await?;
            Ok((heading(&page).await? != REFUSED).then_some(()))
        })
        .await?;
        shows(&page, "Receipt 2").await
    })
    .await;
}
