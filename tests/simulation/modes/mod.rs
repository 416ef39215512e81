//! Observing and enforcing, without faults. So a test can say what each request must get.
//!
//! `forecasts` plays one history in both modes. `lives` switches between them, and has operators and restores.
//! `sessions` has tabs under `one_at_a_time`, and `repeats` a shop that charges each of them. `conditions` has
//! bodies and responses that are hard to read. `moves` has a store that has moved, `losses` one that has lost
//! data, and `not_done` a proxy that calls each response not done. `renames` has gateways that name clients in
//! two ways, and `callers` one client for all.

mod callers;
mod conditions;
mod forecasts;
mod lives;
mod losses;
mod moves;
mod not_done;
mod renames;
mod repeats;
mod sessions;
mod timeouts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::Observations;
use latchkey_core::wire::{BATCH_PATH, Message as _, OBSERVATIONS_PATH};
use latchkey_fuzz::envoy::Setup;
use latchkey_fuzz::envoy::gateway::Gateway;
use latchkey_fuzz::envoy::stream::{ClientResponse, Model, Pairs, header, pair};
use latchkey_fuzz::envoy::upstream::Upstream;
use latchkey_state::StoreClock;
use latchkey_state::stores::memory::MemoryStore;
use serde_json::{Value, json};

use crate::plan::{EPOCH_US, Faults, Plan, SECOND};
use crate::server::Server;
use crate::store_link::StoreLink;

/// The first two gateways enforce, and the other two observe.
const OBSERVING: usize = 2;

#[derive(Clone, Debug)]
struct Payment {
    /// Each order has a client with the same name.
    order: String,
    key: Option<String>,
    card: usize,
    path: &'static str,
    /// See [`upstream`].
    answer: &'static str,
    duration_us: u64,
}

/// A request that a client has sent.
struct Sent {
    payment: Payment,
    gateway: usize,
    stream: u32,
    /// Set once the service has the request.
    upstream_key: Option<String>,
    response: Option<ClientResponse>,
    sent_us: u64,
    /// When the service has got it.
    began_us: Option<u64>,
}

struct Shop {
    has_sessions: bool,
    clock: StoreClock,
    store: Arc<MemoryStore>,
    server: Server,
    token: String,
    gateways: Vec<Gateway>,
    sent: Vec<Sent>,
    /// For each time and request, the call or stream that the service answers then.
    working: BTreeMap<(u64, usize), u32>,
    /// One for each observed request that the server has not got yet, with the time at which it was sent.
    reports: Vec<(u64, Observations)>,
    /// How many of the next calls to the service find no host.
    refusals: usize,
    /// Whether the server may refuse a gateway's call.
    is_moving: bool,
}

/// `reset`, or a status with a word, a result in the body, a location, an emptied cookie, or seconds to wait:
/// `503 retryable`, `200 Refused`, `307 /payments/`, `201 cart=` or `429 2`.
fn upstream(answer: &'static str) -> Upstream {
    let (status, more) = answer.split_once(' ').unwrap_or((answer, ""));
    let Ok(status) = status.parse() else { return Upstream::terminated() };
    let response = Upstream::answer(status, b"from the service");
    match more.as_bytes() {
        [] => response,
        [b'/', ..] => response.with("location", more.as_bytes()),
        [.., b'='] => response.with("set-cookie", more.as_bytes()),
        [b'A'..=b'Z', ..] => {
            Upstream::answer(status, json!({"result": more}).to_string().as_bytes())
        }
        [b'1'..=b'9'] => response.with("retry-after", more.as_bytes()),
        word => response.with("idempotency-outcome", word),
    }
}

impl Sent {
    /// The error's code, or `replay`. `None` if the request has run.
    fn code(&self) -> Option<String> {
        if self.upstream_key.is_some() {
            return None;
        }
        let response = self.response.as_ref().expect("a request that does not run gets an answer");
        let problem: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let replay = header(&response.headers, "idempotent-replayed").map(|_| "replay");
        Some(replay.or(problem["code"].as_str()).expect("a replay or an error").to_owned())
    }
}

impl Shop {
    async fn open(plan: Plan) -> Self {
        Self::open_with(plan, &json!({})).await
    }

    /// The plan's rule gets these further `fields`.
    async fn open_with(plan: Plan, fields: &Value) -> Self {
        Self::open_with_each(plan, [fields; 4]).await
    }

    /// Each gateway's rule gets its own further `fields`.
    async fn open_with_each(plan: Plan, fields: [&Value; 4]) -> Self {
        let clock = StoreClock::manual(StoreTime(EPOCH_US));
        let store = Arc::new(MemoryStore::new(clock.clone()));
        let server =
            Server::start(0, StoreLink::new(store.clone()), &clock, &plan, channel().0).await;
        let gateway = |number: usize| {
            let mut setup: Setup =
                Plan { streams: false, faults: Faults::default(), ..plan }.gateway_setup();
            setup.json["mode"] = json!(if number < OBSERVING { "enforce" } else { "observe" });
            setup.json["rules"][0]
                .as_object_mut()
                .unwrap()
                .extend(fields[number].as_object().unwrap().clone());
            let gateway = Gateway::new(number as u64, setup);
            // One gateway of each mode has the right time.
            gateway.envoy.now_us.set(EPOCH_US + number as u64 % 2 * 3_600 * SECOND);
            gateway
        };
        let token = server.create_operator().await;
        let (sent, working, reports) = Default::default();
        Self {
            has_sessions: plan.sessions,
            gateways: (0..4).map(gateway).collect(),
            clock,
            store,
            server,
            token,
            sent,
            working,
            reports,
            refusals: 0,
            is_moving: false,
        }
    }

    async fn send(&mut self, gateway: usize, payment: Payment) {
        let mut headers = vec![pair("content-type", b"application/json")];
        if self.has_sessions {
            let cookies =
                format!("sessionid=the-secret-of-{}; visits={}", payment.order, self.sent.len());
            headers.push(pair("cookie", cookies.as_bytes()));
        }
        let body = json!({"order": payment.order, "card": payment.card}).to_string();
        self.send_as(gateway, payment, headers, &[body.as_bytes()]).await;
    }

    async fn send_as(
        &mut self,
        gateway: usize,
        payment: Payment,
        headers: Pairs,
        pieces: &[&[u8]],
    ) {
        let (number, is_observed) = (self.sent.len(), gateway >= OBSERVING);
        let mut request =
            Model { is_guarded: !is_observed, ..Model::post(payment.path, payment.key.as_deref()) };
        request.request.retain(|(name, _)| name != b"idempotency-fence");
        request.request.push(pair("x-request-id", number.to_string().as_bytes()));
        request.request.push(pair("x-client", payment.order.as_bytes()));
        request.request.extend(headers);
        let stream = self.gateways[gateway].open(request, false);
        for (at, piece) in pieces.iter().enumerate() {
            self.gateways[gateway].request_piece(stream, piece, at + 1 == pieces.len());
        }
        let key = payment.key.clone().unwrap_or_default();
        self.sent.push(Sent {
            payment,
            gateway,
            stream,
            upstream_key: None,
            response: None,
            sent_us: self.clock.now().0,
            began_us: None,
        });
        if is_observed {
            self.begin_work(number, stream, key);
        }
        self.exchange().await;
    }

    fn begin_work(&mut self, number: usize, call: u32, upstream_key: String) {
        self.sent[number].began_us = Some(self.clock.now().0);
        self.sent[number].upstream_key = Some(upstream_key);
        self.working
            .insert((self.clock.now().0 + self.sent[number].payment.duration_us, number), call);
    }

    /// Time passes, the service ends the work that is due, and the gateways get a tick.
    async fn pass(&mut self, us: u64) {
        self.clock.advance(us);
        tokio::time::advance(Duration::from_micros(us)).await;
        for gateway in &mut self.gateways {
            gateway.envoy.now_us.update(|now_us| now_us + us);
        }
        while let Some(due) =
            self.working.first_entry().filter(|first| first.key().0 <= self.clock.now().0)
        {
            let ((_, number), call) = due.remove_entry();
            let Sent { gateway, stream, ref payment, .. } = self.sent[number];
            if payment.answer == "hang-up" {
                self.gateways[gateway].model(stream, |model| model.attempts = 1);
                self.gateways[gateway].gone(stream, b"downstream_remote_disconnect");
                self.gateways[gateway].end_call(call, &upstream("402"));
            } else {
                let mut response = upstream(payment.answer);
                if self.has_sessions {
                    response = response.with("set-cookie", number.to_string().as_bytes());
                }
                self.gateways[gateway].upstream_answers(call, &response, 0);
            }
        }
        self.gateways.iter_mut().for_each(Gateway::tick);
        self.exchange().await;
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
                self.sent
                    .iter_mut()
                    .rfind(|sent| (sent.gateway, sent.stream) == (at, stream))
                    .unwrap()
                    .response = response;
            }
        }
    }

    async fn carry(&mut self, at: usize, id: u32) {
        let gateway = &self.gateways[at];
        let call = gateway.envoy.calls.borrow().get(&id).cloned();
        let Some(call) = call.as_ref().filter(|call| call.is_to_server()) else {
            if self.refusals > 0 {
                self.refusals -= 1;
                self.gateways[at].upstream_answers(id, &Upstream::unreachable(), 0);
                return;
            }
            let headers = call
                .map(|call| call.headers.clone())
                .or(gateway.model(id, |model| model.request.clone()))
                .unwrap();
            let text = |name| String::from_utf8_lossy(header(&headers, name).unwrap()).into_owned();
            return self.begin_work(
                text("x-request-id").parse().unwrap(),
                id,
                text("idempotency-key"),
            );
        };
        let mut report = Observations::default();
        let reply = if header(&call.headers, ":path") == Some(BATCH_PATH.as_bytes()) {
            self.server.answer(BATCH_PATH, call.body.clone()).await
        } else {
            report.merge(&call.body[..]).unwrap();
            Upstream::answer(200, &[])
        };
        assert!(reply.status == Some(200) || self.is_moving, "{:?}", reply.body);
        for (index, observation) in std::mem::take(&mut report.observations).into_iter().enumerate()
        {
            let id = [&report.id[..], &index.to_be_bytes()].concat();
            self.reports.push((
                self.clock.now().0,
                Observations { observations: vec![observation], id, ..report.clone() },
            ));
        }
        self.gateways[at].end_call(id, &reply);
    }

    /// The server gets the reports so far, in a random order.
    async fn deliver_reports(&mut self, random: &mut fastrand::Rng) {
        self.pass(SECOND).await;
        self.server.driver.ping().await.unwrap();
        random.shuffle(&mut self.reports);
        for (sent_us, mut report) in std::mem::take(&mut self.reports) {
            report.observations[0].ago_us += self.clock.now().0 - sent_us;
            self.server.call(OBSERVATIONS_PATH, report.encode_to_vec()).await;
        }
        self.server.endpoint.flush(true).await.unwrap();
    }

    async fn api(&self, path: &str, body: Option<Value>) -> Value {
        self.server.api(&self.token, path, body).await
    }
}
