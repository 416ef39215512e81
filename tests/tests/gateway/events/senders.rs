//! Each ready source gets the requests that its sender documents. `senders/cases.py` has them.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use axum::extract::State;
use bytes::Bytes;
use hyper::http::request::Parts;
use latchkey_core::config::Source;
use latchkey_harness::sizes::size;
use latchkey_tests::client::{Request, Response};
use latchkey_tests::scenario::{Act, check_status, play};
use latchkey_tests::scripted::{lead_to, path};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::programs::client_libraries::tools::{output, python};

const WAITS: &str = "wasmcustom.latchkey_waits";

/// One form of a sender's requests.
#[derive(Deserialize)]
struct Case {
    source: Source,
    name: String,
    /// The first delivery, a retry at once, and a retry after a minute.
    attempts: [Delivery; 3],
    /// The nearest different events.
    others: Vec<Delivery>,
    /// Whether the request names no event.
    #[serde(default)]
    unguarded: bool,
}

#[derive(Deserialize, Serialize)]
struct Delivery {
    method: String,
    target: String,
    headers: BTreeMap<String, String>,
    body: PathBuf,
    /// The name of its functions in `signatures.py`, or empty.
    signer: String,
}

/// Answers each request with its number.
#[derive(Default)]
struct Service {
    received: Mutex<Vec<(Parts, Bytes)>>,
    /// Responses wait while the test holds this.
    gate: Mutex<()>,
}

struct Deliveries<'a> {
    act: &'a Act<'a>,
    service: &'a Service,
    folder: &'a Path,
    /// The requests that must have run, as the service received them.
    runs: Vec<Delivery>,
}

#[tokio::test(flavor = "multi_thread")]
async fn each_event_of_each_sender_runs_once_with_a_valid_signature() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let cases: Vec<Case> = serde_json::from_str(&script("write", folder.path())?)?;
    for source in Source::ALL {
        let has = |unguarded: bool| {
            cases.iter().any(|it| it.source == source && it.unguarded == unguarded)
        };
        ensure!(has(false), "{source:?} has no case");
        ensure!(has(true) == source.sender().without_id.is_some(), "{source:?}: `without_id`");
    }
    let service = Arc::new(Service::default());
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    let app = axum::Router::new().fallback(respond).with_state(Arc::clone(&service));
    tokio::spawn(async move { axum::serve(listener, app).await });
    let change = |setup: &mut Setup| {
        setup.filter["rules"] = Source::ALL.into_iter().map(rule).collect();
        let limit = |mib: u32| format!("per_connection_buffer_limit_bytes: {}", mib << 20);
        setup.ingress.replace(&limit(2), &limit(64))?;
        lead_to(address, setup)
    };
    play(change, async |act| {
        let (service, folder) = (&*service, folder.path());
        Deliveries { act, service, folder, runs: Vec::new() }.all(&cases).await
    })
    .await;
    Ok(())
}

fn rule(source: Source) -> Value {
    let name = json!(source);
    json!({
        "name": name,
        "source": name,
        "match": { "path_exact": path("events", name.as_str().unwrap_or_default()) },
        "client": { "fixed": "sender" },
        "execute": { "cluster": "latchkey_execute" },
        "on_ambiguous": "reexecute",
    })
}

fn script(command: &str, folder: &Path) -> anyhow::Result<String> {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/gateway/events/senders/run.py");
    tokio::task::block_in_place(|| output(python()?.args(["-B", file, command]).arg(folder)))
}

async fn respond(State(service): State<Arc<Service>>, request: axum::extract::Request) -> String {
    let (parts, body) = request.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap_or_default();
    let number = {
        let mut received = service.received.lock().await;
        received.push((parts, body));
        received.len()
    };
    drop(service.gate.lock().await);
    number.to_string()
}

fn check_response(response: &Response, number: usize, replayed: bool) -> anyhow::Result<()> {
    check_status(response, 200)?;
    ensure!(response.body == number.to_string(), "got {:?} and not {number}", response.body);
    ensure!(response.is_replayed() == replayed, "replayed: {:?}", response.headers);
    Ok(())
}

// === impl Delivery ===

impl Delivery {
    /// This delivery repeats `first`, whose run had this `number`. Only the very same one surely gets that.
    fn check_replay(&self, first: &Self, number: usize, got: &Response) -> anyhow::Result<()> {
        let has_same_body = std::fs::read(&self.body)? == std::fs::read(&first.body)?;
        let is_same =
            has_same_body && (&self.target, &self.headers) == (&first.target, &first.headers);
        if is_same || (has_same_body && !got.body.is_empty()) {
            return check_response(got, number, true);
        }
        ensure!(
            got.status == 200 && got.is_replayed() && got.body.is_empty(),
            "no confirmation: {got}"
        );
        Ok(())
    }

    fn request(&self) -> anyhow::Result<Request> {
        let request = Request::new(self.method.parse()?, &self.target);
        let request = self.headers.iter().fold(request, |it, (name, value)| it.header(name, value));
        Ok(request.bytes(std::fs::read(&self.body)?))
    }
}

// === impl Deliveries ===

impl Deliveries<'_> {
    async fn all(mut self, cases: &[Case]) -> anyhow::Result<()> {
        let what = |case: &Case| format!("{:?}, {}", case.source, case.name);
        let mut numbers = Vec::new();
        for case in cases {
            self.act.does(what(case));
            numbers.push(self.begin(case).await.with_context(|| what(case))?);
        }
        // The last retry has the timestamps of a minute later, however soon it is sent.
        let last_retry_at = Instant::now() + Duration::from_secs(size(1, 60));
        std::fs::write(self.folder.join("received.json"), serde_json::to_vec(&self.runs)?)?;
        script("verify", self.folder)?;
        sleep_until(last_retry_at).await;
        for (case, number) in cases.iter().zip(numbers) {
            let checked = self.end(case, number).await;
            checked.with_context(|| format!("{}, the last retry", what(case)))?;
        }
        ensure!(self.service.received.lock().await.len() == self.runs.len(), "too many runs");
        Ok(())
    }

    /// Sends the first two attempts and the other events. Returns the number of the first run.
    async fn begin(&mut self, case: &Case) -> anyhow::Result<usize> {
        let number = self.runs.len() + 1;
        let [first, second, _] = &case.attempts;
        if case.unguarded {
            self.check_runs(first).await?;
            self.check_runs(second).await?;
        } else {
            self.check_runs_once(first, second).await?;
        }
        for (index, other) in case.others.iter().enumerate() {
            self.check_runs(other).await.with_context(|| format!("other event {index}"))?;
        }
        Ok(number)
    }

    async fn end(&mut self, case: &Case, number: usize) -> anyhow::Result<()> {
        let [first, _, last] = &case.attempts;
        if case.unguarded {
            return self.check_runs(last).await;
        }
        last.check_replay(first, number, &self.act.send(&last.request()?).await?)
    }

    async fn check_runs(&mut self, delivery: &Delivery) -> anyhow::Result<()> {
        let response = self.act.send(&delivery.request()?).await?;
        check_response(&response, self.runs.len() + 1, false)?;
        self.record(delivery).await
    }

    /// The service holds its response to `first` until `second` waits at the gateway.
    async fn check_runs_once(&mut self, first: &Delivery, second: &Delivery) -> anyhow::Result<()> {
        let (act, service, number) = (self.act, self.service, self.runs.len() + 1);
        let gateway = act.stage.first_gateway();
        let waits = gateway.statistic(WAITS).await?;
        let (request, retry) = (first.request()?, second.request()?);
        let gate = service.gate.lock().await;
        let running = act.send_for_later(&request);
        until("the service has the event", async || {
            Ok((service.received.lock().await.len() >= number).then_some(()))
        })
        .await?;
        let waiting = act.send_for_later(&retry);
        until("the retry waits", async || {
            Ok((gateway.statistic(WAITS).await? > waits).then_some(()))
        })
        .await?;
        drop(gate);
        check_response(&act.get(running).await?, number, false)?;
        second.check_replay(first, number, &act.get(waiting).await?)?;
        self.record(first).await
    }

    /// Checks that `sent` is the only new request and arrived unchanged, and keeps what arrived.
    async fn record(&mut self, sent: &Delivery) -> anyhow::Result<()> {
        let service = self.service;
        let received = service.received.lock().await;
        ensure!(received.len() == self.runs.len() + 1, "the service got {}", received.len());
        let (parts, body) = received.last().context("no request")?;
        let mut headers = BTreeMap::new();
        for (name, value) in &parts.headers {
            headers.insert(name.to_string(), value.to_str()?.to_owned());
        }
        for (name, value) in &sent.headers {
            ensure!(headers.get(name) == Some(value), "{name} has changed: {headers:?}");
        }
        ensure!(body[..] == std::fs::read(&sent.body)?[..], "the body has changed");
        let file = self.folder.join(format!("received-{}", received.len()));
        std::fs::write(&file, body)?;
        self.runs.push(Delivery {
            method: parts.method.to_string(),
            target: parts.uri.to_string(),
            headers,
            body: file,
            signer: sent.signer.clone(),
        });
        Ok(())
    }
}
