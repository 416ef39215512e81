//! What operators see, compared with what clients get. One server, and gateways whose requests a test writes itself.
//!
//! `codes` provokes every error. `status` tests which situations raise an alert. `errors` does
//! that for a plain API's 4xx and 5xx. `events` has the results of two deliveries with one id. `ledger` judges the status
//! in days that seeds choose (`day`).

mod codes;
mod conflicts;
mod day;
mod errors;
mod events;
pub(crate) mod ledger;
mod ordinary_api;
mod overload;
pub(crate) mod reports;
mod silent;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use fastrand::Rng;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::OBSERVATIONS_PATH;
use latchkey_fuzz::envoy::gateway::Gateway;
use latchkey_fuzz::envoy::stream::{Model, header, pair};
use latchkey_fuzz::envoy::upstream::Upstream;
use latchkey_fuzz::envoy::{Manner, Setup};
use latchkey_state::StoreClock;
use latchkey_state::stores::memory::MemoryStore;
use serde_json::{Value, json};

use crate::clients::problem_code;
use crate::plan::{EPOCH_US, Plan, SECOND};
use crate::server::Server;
use crate::store_link::StoreLink;

struct Site {
    clock: StoreClock,
    server: Server,
    token: String,
    gateways: Vec<Gateway>,
    /// Whether no call reaches the server.
    is_cut_off: bool,
    /// The gateways whose calls reach no server, and those that no longer run.
    cut_off: BTreeSet<usize>,
    stopped: BTreeSet<usize>,
    /// Whether the server takes calls with reports, and its replies get lost.
    loses_replies: bool,
    /// The status of each response, by gateway and stream.
    statuses: BTreeMap<(usize, u32), u16>,
    /// How many calls have reached the service.
    served: usize,
    /// The streams that have passed without a claim.
    passed: BTreeSet<(usize, u32)>,
    /// The client of each open stream, by gateway and stream.
    senders: BTreeMap<(usize, u32), String>,
    /// What clients have got, by client and result.
    got: BTreeMap<(String, String), u64>,
}

/// A client's request. The service answers with its header `x-answer`: see [`Site::serve`].
struct Request {
    model: Model,
    body: String,
}

impl Request {
    /// A payment of the client `shop`, with this `key` and `order`.
    fn new(path: &str, key: &str, order: &str) -> Self {
        let model = Model::post(path, Some(key).filter(|key| !key.is_empty()));
        let request = Self { model, body: json!({ "order": order }).to_string() };
        request.with("content-type", "application/json").with("x-client", "shop")
    }

    /// Replaces a header. An empty `value` removes it.
    fn with(mut self, name: &str, value: impl AsRef<[u8]>) -> Self {
        self.model.request.retain(|(other, _)| other != name.as_bytes());
        self.model.request.extend((!value.as_ref().is_empty()).then(|| pair(name, value.as_ref())));
        self
    }

    fn with_body(self, body: &Value) -> Self {
        Self { body: body.to_string(), ..self }
    }

    /// No rule is expected to guard it.
    fn unguarded(self) -> Self {
        Self { model: Model { is_guarded: false, ..self.model }, ..self }
    }
}

/// A rule for `/{name}` with these further `fields`.
fn rule(name: &str, fields: &Value) -> Value {
    let mut rule = json!({
        "name": name, "paths": [format!("/{name}")], "client": {"header": "x-client"}, "execute": {"direct": true},
        "on_conflict": {"reject": {}},
    });
    rule.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    rule
}

/// A filter's configuration with these `rules`.
fn configuration(rules: &[Value]) -> Value {
    json!({
        "namespace": "shop",
        "secrets": [{"id": "s", "env": "S"}],
        "state": {"cluster": "state", "stream": false},
        "rules": rules,
    })
}

impl Site {
    async fn open() -> Self {
        let clock = StoreClock::manual(StoreTime(EPOCH_US));
        let link = StoreLink::new(Arc::new(MemoryStore::new(clock.clone())));
        let server =
            Server::start(0, link, &clock, &Plan::draw(&mut Rng::with_seed(0)), channel().0).await;
        let token = server.create_operator().await;
        let (gateways, senders, got, cut_off, stopped, statuses) = Default::default();
        Self {
            clock,
            server,
            token,
            gateways,
            is_cut_off: false,
            cut_off,
            stopped,
            loses_replies: false,
            served: 0,
            passed: BTreeSet::new(),
            statuses,
            senders,
            got,
        }
    }

    /// Starts another gateway, and returns its number.
    async fn start_gateway(&mut self, json: Value) -> usize {
        let setup = Setup {
            passes: json["rules"][0]["on_state_failure"] == "pass",
            json,
            manner: Manner::Direct,
            holds: true,
            response_body_max_bytes: 1 << 20,
        };
        self.gateways.push(Gateway::new(self.gateways.len() as u64, setup));
        self.pass(1).await;
        self.gateways.len() - 1
    }

    /// Sends the headers of `request`, and returns its stream.
    fn begin(&mut self, gateway: usize, request: Request) -> u32 {
        let client = header(&request.model.request, "x-client").unwrap_or_default();
        let client = String::from_utf8_lossy(client).into_owned();
        let stream = self.gateways[gateway].open(request.model, false);
        self.senders.insert((gateway, stream), client);
        stream
    }

    async fn send(&mut self, gateway: usize, request: Request) -> u32 {
        let (body, is_guarded) = (request.body.clone(), request.model.is_guarded);
        let answer =
            String::from_utf8_lossy(header(&request.model.request, "x-answer").unwrap_or_default())
                .into_owned();
        let stream = self.begin(gateway, request);
        self.gateways[gateway].request_piece(stream, body.as_bytes(), true);
        if !is_guarded
            && self.gateways[gateway].model(stream, |model| model.waits_for_upstream())
                == Some(true)
        {
            self.passed.insert((gateway, stream));
            self.gateways[gateway].upstream_answers(stream, &Self::serve(&answer).unwrap(), 0);
        }
        self.exchange().await;
        stream
    }

    /// Lets time pass, with a tick of each gateway and the server's background work in each second.
    async fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.clock.advance(SECOND);
            tokio::time::advance(Duration::from_secs(1)).await;
            let pinged = self.server.driver.ping().await.and(self.server.driver.probe().await);
            for (_, gateway) in
                self.gateways.iter_mut().enumerate().filter(|(at, _)| !self.stopped.contains(at))
            {
                gateway.envoy.now_us.update(|now_us| now_us + SECOND);
                gateway.tick();
            }
            self.exchange().await;
            let worked = pinged.and(self.server.endpoint.flush(false).await);
            assert!(worked.is_ok() || !self.server.link.is_reliable(), "{worked:?}");
        }
    }

    /// Carries messages without any delay, until no gateway sends one.
    async fn exchange(&mut self) {
        for at in 0..self.gateways.len() {
            self.gateways[at].wake();
            while let outgoing @ [_, ..] = &self.gateways[at].envoy.outgoing.take()[..] {
                for id in outgoing {
                    self.carry(at, *id).await;
                }
                self.gateways[at].wake();
            }
            for (stream, response) in std::mem::take(&mut self.gateways[at].responses) {
                self.statuses
                    .entry((at, stream))
                    .or_insert(response.as_ref().map_or(499, |response| response.status));
                let result = match response {
                    Some(response)
                        if header(&response.headers, "idempotent-replayed").is_some() =>
                    {
                        "replayed".to_owned()
                    }
                    Some(response) => {
                        problem_code(&response).unwrap_or_else(|| "executed".to_owned())
                    }
                    None => "abandoned".to_owned(),
                };
                *self
                    .got
                    .entry((self.senders.remove(&(at, stream)).unwrap(), result))
                    .or_default() += 1;
            }
        }
    }

    async fn carry(&mut self, at: usize, id: u32) {
        let Some(call) = self.gateways[at].envoy.calls.borrow().get(&id).cloned() else { return };
        let text = |name| {
            String::from_utf8_lossy(header(&call.headers, name).unwrap_or_default()).into_owned()
        };
        if !call.is_to_server() {
            self.served += 1;
            if let Some(response) = Self::serve(&text("x-answer")) {
                self.gateways[at].upstream_answers(id, &response, 0);
            }
        } else if self.is_cut_off || self.cut_off.contains(&at) {
            self.gateways[at].end_call(id, &Upstream::unreachable());
        } else {
            let reply = self.server.answer(&text(":path"), call.body.clone()).await;
            assert!(
                reply.status == Some(200) || !self.server.link.is_reliable(),
                "{:?}",
                reply.body
            );
            let is_lost = self.loses_replies && text(":path") == OBSERVATIONS_PATH;
            self.gateways[at].end_call(id, &if is_lost { Upstream::timeout() } else { reply });
        }
    }

    /// The service's response to a request that asks for `answer`. `None` if it never responds.
    fn serve(answer: &str) -> Option<Upstream> {
        Some(match answer {
            "" => Upstream::paid(),
            "never" => return None,
            "reset" => Upstream::terminated(),
            "refused" => Upstream::unreachable(),
            "no-store" => Upstream::paid().with("cache-control", b"no-store"),
            "wait" => Upstream::answer(429, b"").with("retry-after", b"60"),
            status => Upstream::answer(status.parse().unwrap(), b""),
        })
    }

    async fn get<T: serde::de::DeserializeOwned>(&self, path: &str) -> T {
        serde_json::from_value(self.server.api(&self.token, path, None).await).unwrap()
    }
}
