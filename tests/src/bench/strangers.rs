//! What unsigned events with different ids leave in the store, while payments and real events pass.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use futures_util::future::try_join_all;
use latchkey_core::retention::strangers::KEYS_MAX_DEFAULT;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::load::{ANSWER_BYTES_MAX, read_response};
use crate::client::{Client, HOST_NAME, Request};
use crate::scenario::{check_status, pay};
use crate::scripted::{lead_to, path};
use crate::stage::{Options, Setup, Stage, StoreKind};
use crate::wait::until;

/// The connections that bring unsigned events, each one at a time.
const CONNECTIONS: u64 = 20;

/// Long ids take the most space.
const ID_BYTES: usize = 900;

/// The pause after each payment and real event.
const PAUSE: Duration = Duration::from_millis(100);

/// How much is sent.
#[derive(Clone, Debug, clap::Args)]
pub struct StrangersPlan {
    /// Unsigned events, each with its own id and label.
    #[arg(long, default_value_t = 100_000)]
    pub events: u64,
    /// The rule's `stranger_keys_max`.
    #[arg(long, default_value_t = KEYS_MAX_DEFAULT)]
    pub keys_max: u32,
    /// What the service answers to them; more than one for each in turn.
    #[arg(long, value_delimiter = ',', default_value = "400,500")]
    pub status: Vec<u16>,
    /// Where keys are remembered; more than one for each in turn.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "redis,postgres,sqlite")]
    pub store: Vec<StoreKind>,
}

/// What a store holds.
#[derive(Debug)]
struct Contents {
    keys: u64,
    marks: u64,
    labels: u64,
    /// Of all collections.
    bytes: u64,
}

/// Gives `print` the rows of a table.
///
/// # Errors
/// When a request gets a wrong response, or the store keeps too much.
pub async fn strangers(plan: &StrangersPlan, print: impl Fn(String)) -> anyhow::Result<()> {
    print(
        "| store | status | events per second | payments, and real events | keys after the last event | \
         keys that stay | marks | labels | content |"
            .to_owned(),
    );
    print("|---|---|---:|---:|---:|---:|---:|---:|---:|".to_owned());
    for &store in &plan.store {
        for &status in &plan.status {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            let address = listener.local_addr()?;
            // Dropping the set ends the service.
            let mut service = JoinSet::new();
            service.spawn(axum::serve(listener, webhook(status.try_into()?)).into_future());
            let options = Options { durable: false, ..Options::on(store) };
            let change = |setup: &mut Setup| set_up(setup, address, plan.keys_max);
            let stage = Stage::start_with(options, change).await?;
            let row = measure(&stage, plan, status).await.map_err(|error| stage.explain(error))?;
            print(format!("| {store:?} | {status} | {row} |"));
        }
    }
    Ok(())
}

/// A service that answers `refusal` to events without a signature.
fn webhook(refusal: StatusCode) -> Router {
    Router::new().fallback(async move |headers: HeaderMap| {
        if headers.contains_key("x-signature") { StatusCode::OK } else { refusal }
    })
}

/// GitHub's events leave the most: each has a second name, and so a mark.
fn set_up(setup: &mut Setup, service: SocketAddr, keys_max: u32) -> anyhow::Result<()> {
    *setup.rule("orders") = json!({
        "name": "orders",
        "source": "github-events",
        "match": { "path_prefix": "/orders" },
        "client": { "fixed": "github" },
        "label": "x-order",
        "execute": { "direct": true },
        "on_ambiguous": "reexecute",
        "stranger_keys_max": keys_max,
    });
    // The store's size is measured here, so a busy machine must not cause timeouts.
    setup.filter["state"]["timeout_ms"] = json!(3_000);
    for book in ["payments", "orders", "direct"] {
        setup.rule(book)["lease_ms"] = json!(18_000);
    }
    lead_to(service, setup)
}

async fn measure(stage: &Stage, plan: &StrangersPlan, status: u16) -> anyhow::Result<String> {
    let (gateway, began) = (stage.gateway(), Instant::now());
    // These are older than every forgery.
    send_real(gateway, 0, Delivery::First).await?;
    let mut real = 1;
    let senders = (0..CONNECTIONS).map(|first| send_unsigned(gateway, first, plan.events, status));
    let mut flood = tokio::spawn(try_join_all(senders));
    loop {
        send_real(gateway, real, Delivery::First).await?;
        real += 1;
        if let Ok(ended) = tokio::time::timeout(PAUSE, &mut flood).await {
            ended??;
            break;
        }
    }
    let rate = plan.events as f64 / began.elapsed().as_secs_f64();
    let keys_at_end = Contents::of(stage)?.keys;

    // A server trims after a twentieth of the limit has been added.
    let strangers_max = u64::from(plan.keys_max) * 21 / 20;
    let mut last = None;
    let bounded = until("the store is within its bounds", async || {
        let contents = last.insert(Contents::of(stage)?);
        let is_bounded = contents.keys <= strangers_max + 2 * real
            && contents.marks <= 3 * strangers_max + real
            && contents.labels <= strangers_max + real;
        Ok(is_bounded.then_some(()))
    });
    bounded.await.with_context(|| format!("{last:?} with {real} payments"))?;
    let Contents { keys, marks, labels, bytes } = Contents::of(stage)?;
    for number in 0..real {
        send_real(gateway, number, Delivery::Repeated).await?;
    }
    let megabytes = bytes as f64 / 1e6;
    Ok(format!(
        "{rate:.0} | {real} each | {keys_at_end} | {keys} | {marks} | {labels} | {megabytes:.1} MB"
    ))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Delivery {
    First,
    Repeated,
}

/// Sends a payment and a signed event.
async fn send_real(gateway: SocketAddr, number: u64, delivery: Delivery) -> anyhow::Result<()> {
    let name = format!("real-{number}");
    let event = Request::post(&path("orders", "events"))
        .header("x-github-hook-id", "1")
        .header("x-github-delivery", &name)
        .header("x-order", &name)
        .header("x-signature", "valid");
    for (request, status) in [(pay("/direct", &name), 201), (event, 200)] {
        let response = request.send(gateway).await?;
        check_status(&response, status)?;
        let is_repeated = delivery == Delivery::Repeated;
        ensure!(response.is_replayed() == is_repeated, "{request} ({name}) got {response}");
    }
    Ok(())
}

/// Sends one connection's share of the events. The service must get each of them.
async fn send_unsigned(to: SocketAddr, first: u64, events: u64, status: u16) -> anyhow::Result<()> {
    let mut stream = TcpStream::connect(to).await?;
    let (path, api_key) = (path("orders", "events"), Client::Acme.api_key());
    let (expected, mut response) = (format!("HTTP/1.1 {status} "), vec![0; ANSWER_BYTES_MAX]);
    for number in (first..events).step_by(CONNECTIONS as usize) {
        let request = format!(
            "POST {path} HTTP/1.1\r\nhost: {HOST_NAME}\r\nx-api-key: {api_key}\r\ncontent-length: 0\r\n\
             x-github-hook-id: 1\r\nx-github-delivery: {number:x>ID_BYTES$}\r\nx-order: forged-{number}\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await?;
        let (_, end) = read_response(&mut stream, &mut response).await?;
        let text = String::from_utf8_lossy(&response[..end]);
        ensure!(text.starts_with(&expected), "event {number} got {text}");
        // Envoy ends a connection after a 400.
        if text.contains("\r\nconnection: close\r\n") {
            stream = TcpStream::connect(to).await?;
        }
    }
    Ok(())
}

impl Contents {
    fn of(stage: &Stage) -> anyhow::Result<Self> {
        let ask = |command| -> anyhow::Result<Value> {
            Ok(serde_json::from_str(&stage.latchkey(&["store", command, "--json"])?)?)
        };
        let (size, check) = (ask("size")?, ask("check")?);
        let kinds = size["kinds"].as_object().context("no kinds")?;
        let entries = |kind: &str| size["kinds"][kind]["entries"].as_u64().unwrap_or(0);
        let keys = check["keys"].as_u64().context("no keys")?;
        Ok(Self {
            keys,
            marks: (entries("keys") + entries("key_aliases")).saturating_sub(keys),
            labels: entries("labels"),
            bytes: kinds.values().filter_map(|kind| kind["bytes"].as_u64()).sum(),
        })
    }
}
