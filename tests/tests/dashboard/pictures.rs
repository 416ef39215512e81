//! The pictures in `docs/images`. The statistics are simulated, and the keys are real requests.

use std::path::Path;

use anyhow::Context as _;
use latchkey_tests::browser::Scheme;
use latchkey_tests::client::Client::{self, Acme, Globex};
use latchkey_tests::scenario::{Act, pay};
use latchkey_tests::stage::{Options, Setup, StoreKind};
use latchkey_tests::wait::until;
use serde_json::json;
use tokio::task::JoinSet;

use super::stand::{Seat, prove_with, route_by_header};
use super::traffic::fill_day;

const WIDTH: u32 = 1_280;

/// The least height of a page's picture.
const HEIGHT: u32 = 1_000;

/// What the service does with a request.
const FAILS: &str = "flaky";
const HANGS_UP: &str = "commit-then-close";
const RUNS: &str = "on-approval";

/// The key that has a picture of its own.
const STUCK: &str = "pay-48213-7f3a9c";

const KEYS: [(&str, Client, &str, &str); 10] = [
    (STUCK, Acme, "/payments/48213/capture?status=500", FAILS),
    ("invoice-20927-61bd", Globex, "/payments/48216/capture?status=500", FAILS),
    ("pay-48220-d904e1", Acme, "/payments/48220/capture?status=500", FAILS),
    ("pay-48224-15c7b2", Acme, "/payments/48224/capture?status=500", FAILS),
    ("invoice-20931-c41e", Globex, "/payments", HANGS_UP),
    ("refund-47790-b82d05", Acme, "/refunds?status=500", FAILS),
    ("cart-88412-5d0b", Globex, "/orders?status=503", FAILS),
    ("pay-48251-e19b44", Acme, "/payments", RUNS),
    ("order-48254-03cf7e", Acme, "/orders", RUNS),
    ("refund-47802-6ae1d8", Acme, "/refunds?status=500", FAILS),
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes docs/images: run `cargo xtask test --test dashboard pictures -- --ignored`"]
async fn the_docs_show_a_day_of_traffic() {
    let flags = &["--admin-environment", "demo"];
    let options = Options { flags, gateways: 2, ..Options::on(StoreKind::Redis) };
    prove_with(options, shop, async |act, visit| {
        let mut running = JoinSet::new();
        send(act, &mut running, |behaviour| behaviour != RUNS).await?;
        fill_day(act.stage.store().context("no Redis")?.address()).await?;
        let seat = visit.sign_in(act, "operator", "/in-flight").await?;
        send(act, &mut running, |behaviour| behaviour == RUNS).await?;
        until("the server has counted the running keys", async || {
            let reply = visit.api(act, &seat.token, "/statistics", None).await?;
            Ok((reply["open"]["in_progress"] == running.len()).then_some(()))
        })
        .await?;

        let identity = visit.identity(act, &seat.token, STUCK).await?;
        seat.goto(&format!("{}/keys/{identity}", visit.url)).await?;
        seat.sees("button[data-act=resolve]").await?;
        take(&seat, "key", None).await?;

        seat.goto(&format!("{}/?minutes=1440", visit.url)).await?;
        seat.sees("#outcomes .drawing > svg").await?;
        take(&seat, "overview", None).await?;
        take(&seat, "outcomes", Some("#outcomes")).await
    })
    .await;
}

/// The rules of a shop. A header chooses what the service does, since the pictures show paths.
fn shop(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("direct")["name"] = json!("refunds");
    for name in ["payments", "orders", "refunds"] {
        let rule = setup.rule(name);
        rule["match"]["path_prefix"] = json!(format!("/{name}"));
        rule["execute"] = json!({ "cluster": "latchkey_execute", "timeout_ms": 300_000 });
    }
    for behaviour in [FAILS, HANGS_UP, RUNS] {
        route_by_header(setup, behaviour)?;
    }
    Ok(())
}

/// Sends the keys with a `wanted` behaviour to the gateways in turn.
async fn send(
    act: &Act<'_>,
    running: &mut JoinSet<anyhow::Result<()>>,
    wanted: fn(&str) -> bool,
) -> anyhow::Result<()> {
    let keys = KEYS.into_iter().filter(|(.., behaviour)| wanted(behaviour));
    for ((key, client, path, behaviour), gateway) in keys.zip(act.stage.gateways().iter().cycle()) {
        let request = pay(path, key).client(client).header("x-behaviour", behaviour);
        let address = gateway.address();
        if behaviour == RUNS {
            running.spawn(async move { request.send(address).await.map(drop) });
        } else {
            request.send(address).await?;
        }
        act.begun(key, 1).await?;
    }
    Ok(())
}

/// Takes a picture of the page, or of one `element`, in each colour scheme.
async fn take(seat: &Seat, name: &str, element: Option<&str>) -> anyhow::Result<()> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/images");
    seat.size(WIDTH, HEIGHT).await?;
    seat.is_live().await?;
    seat.until("it is drawn", "!document.querySelector('.waiting, .live.waits')").await?;
    // The menu is as tall as the window, so the window has to hold the whole page.
    let height = seat.evaluate("document.documentElement.scrollHeight").await?;
    seat.size(WIDTH, serde_json::from_value(height)?).await?;
    for scheme in [Scheme::Light, Scheme::Dark] {
        seat.prefers(scheme).await?;
        let drawn = "new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))";
        seat.evaluate(drawn).await?;
        let file = folder.join(format!("{name}-{}.png", scheme.name()));
        match element {
            Some(selector) => seat.screenshot_of(selector, &file).await?,
            None => seat.screenshot(&file).await?,
        }
    }
    Ok(())
}
