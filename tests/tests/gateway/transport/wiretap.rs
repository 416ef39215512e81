//! What an attacker can read on the network or the disk. The tests record every connection, and
//! search the store's files.

use std::path::Path;

use anyhow::{Context as _, ensure};
use latchkey_tests::browser::Browser;
use latchkey_tests::chaos::ChaosProxy;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::check_status;
use latchkey_tests::stage::{Options, Stage, StoreKind};
use serde_json::json;

const KEY: &str = "order-only-acme-knows";

/// It is in the request's body, and in that of the response.
const REFERENCE: &str = "DE02120300000000202051";

/// What was recorded in one place.
struct Recorded {
    place: &'static str,
    bytes: Vec<u8>,
}

impl Recorded {
    fn has(&self, text: &str) -> bool {
        self.bytes.windows(text.len()).any(|it| it == text.as_bytes())
    }
}

/// Pays, retries, and has an operator read the response in a browser. Returns the operator's token and
/// what was recorded.
async fn record(stage: &mut Stage, scheme: &str) -> anyhow::Result<(String, Vec<Recorded>)> {
    let browser_tap = ChaosProxy::start(stage.admin()).await?;
    let taps = [
        ("gateway to server", Some(stage.chaos())),
        ("server to store", stage.store_chaos()),
        ("browser to server", Some(&browser_tap)),
    ];
    taps.iter().filter_map(|(_, tap)| *tap).for_each(ChaosProxy::record);
    let token = stage.token("operator")?;
    let payment = Request::post("/payments").key(KEY);
    let payment = payment.json(&json!({ "amount": 1, "currency": "EUR", "reference": REFERENCE }));
    for replayed in [false, true] {
        let response = payment.send(stage.gateway()).await?;
        check_status(&response, 201)?;
        ensure!(response.is_replayed() == replayed, "{response}");
        ensure!(response.json()["reference"] == REFERENCE, "{response}");
    }
    read_response(&format!("{scheme}://{}", browser_tap.address()), &token).await?;
    let recorded = taps
        .iter()
        .filter_map(|(place, tap)| tap.map(|tap| Recorded { place, bytes: tap.recorded() }));
    Ok((token, recorded.collect()))
}

/// Signs in, finds the key, and opens its response.
async fn read_response(url: &str, token: &str) -> anyhow::Result<()> {
    let browser = Browser::start().await?;
    let page = browser.page().await?;
    page.goto(url).await?;
    page.fill("form input[name=token]", token).await?;
    page.click_named("button", "Sign in").await?;
    page.sees("nav[aria-label=Pages]").await?;
    page.press("/").await?;
    page.fill("dialog[open] input[name=find]", KEY).await?;
    page.click_named("dialog[open] button", "Find").await?;
    page.fill("#response input[name=client-key]", KEY).await?;
    page.click_named("#response button", "Show response").await?;
    page.sees("#response pre").await?;
    let text = page.text("#response pre").await?;
    ensure!(text.contains(REFERENCE), "the response is not shown: {text}");
    Ok(())
}

/// Everything in the files below `folder`.
fn files(folder: &Path) -> anyhow::Result<Recorded> {
    let (mut bytes, mut folders) = (Vec::new(), vec![folder.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).with_context(|| folder.display().to_string())? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else {
                bytes.extend(std::fs::read(path)?);
            }
        }
    }
    Ok(Recorded { place: "store's files", bytes })
}

#[tokio::test(flavor = "multi_thread")]
async fn with_tls_no_key_body_or_token_can_be_read_on_the_network_or_in_the_files() {
    for store in [StoreKind::Sqlite, StoreKind::Postgres] {
        let options = Options { tls: true, chaos: true, ..Options::on(store) };
        Stage::prove(options, async |stage| {
            let (token, mut recorded) = record(stage, "https").await?;
            if store == StoreKind::Sqlite {
                stage.server.end().await?;
                recorded.push(files(&stage.folder().join("state"))?);
            }
            ensure!(recorded.len() == 3, "something was not recorded");
            for place in recorded {
                ensure!(!place.bytes.is_empty(), "{}: nothing was recorded", place.place);
                for secret in [KEY, REFERENCE, &token] {
                    ensure!(!place.has(secret), "{secret} can be read: {}", place.place);
                }
            }
            Ok(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_tls_the_network_shows_keys_and_tokens_but_no_stored_response() {
    let options = Options { chaos: true, ..Options::on(StoreKind::Postgres) };
    Stage::prove(options, async |stage| {
        let (token, recorded) = record(stage, "http").await?;
        let [gateway, store, browser] = &recorded[..] else { anyhow::bail!("3 places") };
        ensure!(gateway.has(KEY) && store.has(KEY), "the recording misses what is there");
        ensure!(browser.has(&token) && browser.has(KEY), "the recording misses what is there");
        ensure!(!gateway.has(REFERENCE) && !store.has(REFERENCE), "a response can be read");
        Ok(())
    })
    .await;
}
