//! A server without sockets, and keys in each state.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, Request, StatusCode};
use futures_util::StreamExt as _;
use latchkey_api::access::Role;
use latchkey_api::audit::AuditEntry;
use latchkey_core::budget::Budget;
use latchkey_core::fingerprint::{Candidate, Fingerprint, PartDigests, Secret};
use latchkey_core::key::identity::Identity;
use latchkey_core::key::{KeySyntax, parse};
use latchkey_core::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, Reply, Ticket, Timing,
};
use latchkey_core::record::{self, ExecutionId, OnAmbiguous, Outcome, Subject, Terms};
use latchkey_core::seal::{Lock, Sealed};
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{
    BatchReply, BatchRequest, Observations, ResultCount, ResultReport,
};
use latchkey_core::wire::{self, Message as _};
use latchkey_state::endpoint::{BATCH_PATH, Endpoint, OBSERVATIONS_PATH, PROTOBUF, Tokens};
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Driver, StoreClock};
use serde_json::Value;
use tower::ServiceExt as _;

use crate::auth::tokens::create;
use crate::{AdminPlane, AdminSettings, GatewaySecrets, Peer};

pub(super) const SECOND_US: u64 = 1_000_000;
pub(super) const LEASE_US: u64 = 10 * SECOND_US;

/// The gateways' secret.
const SECRET: &str = "of-sixteen-bytes";

/// A server, its clock, and a token of each kind.
#[derive(Clone)]
pub(super) struct World {
    pub(super) store: Arc<MemoryStore>,
    pub(super) driver: Arc<Driver>,
    pub(super) clock: StoreClock,
    pub(super) endpoint: Endpoint,
    pub(super) plane: AdminPlane,
    pub(super) operator: String,
    pub(super) viewer: String,
    /// The routes, and the plane that they belong to. Building the routes takes much longer than a request.
    pub(super) routes: Arc<Mutex<Option<(AdminPlane, Router)>>>,
}

/// The default settings.
pub(super) fn defaults() -> AdminSettings {
    static NO_MANUAL: crate::ManualFiles = crate::ManualFiles::new();
    AdminSettings {
        base_path: String::new(),
        read_only: false,
        hosts: Vec::new(),
        trusted_proxies: Vec::new(),
        environment: String::new(),
        stuck_after: std::time::Duration::from_secs(300),
        tool_links: Vec::new(),
        secrets: GatewaySecrets::Text(SECRET.to_owned()),
        redact: crate::REDACTED.split(',').map(str::to_owned).collect(),
        dashboard: crate::Dashboard {
            index: include_str!("../../../dashboard/static/index.html"),
            assets: &[],
            manual: || &NO_MANUAL,
        },
        secure: false,
        sso: None,
        webhooks: crate::WebhookSettings::default(),
    }
}

/// A response of the server.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) text: String,
}

impl World {
    pub(super) async fn start() -> Self {
        Self::start_with(defaults()).await
    }

    pub(super) async fn start_with(settings: AdminSettings) -> Self {
        let clock = StoreClock::manual(StoreTime(1_800_000_000 * SECOND_US));
        let store = Arc::new(MemoryStore::new(clock.clone()));
        let driver = Arc::new(Driver::new(store.clone(), clock.clone()));
        driver.ping().await.unwrap();
        let endpoint = Endpoint::new(driver.clone(), Tokens::none());
        let plane = AdminPlane::new(driver.clone(), endpoint.clone(), settings);
        let signer = GatewaySecrets::Text(SECRET.to_owned()).signer().await;
        let mut tokens = Vec::new();
        for (name, role) in [("anna", Role::Operator), ("vic", Role::Viewer)] {
            let may_see_bodies = role == Role::Operator;
            tokens.push(
                create(
                    &driver,
                    &signer,
                    name,
                    crate::Rights::everywhere(role, may_see_bodies),
                    None,
                )
                .await
                .unwrap()
                .1,
            );
        }
        let (viewer, operator) = (tokens.pop().unwrap(), tokens.pop().unwrap());
        Self { store, driver, clock, endpoint, plane, operator, viewer, routes: Arc::default() }
    }

    /// Another server with the same store.
    pub(super) async fn restarted(&self) -> Self {
        self.restarted_with(self.clock.clone()).await
    }

    /// The same, but the new server has `own_clock`, while the store keeps its clock.
    pub(super) async fn restarted_with(&self, own_clock: StoreClock) -> Self {
        let Self { store, clock, operator, viewer, .. } = self;
        let (store, clock, operator, viewer) =
            (store.clone(), clock.clone(), operator.clone(), viewer.clone());
        let driver = Arc::new(Driver::new(store.clone(), own_clock));
        driver.ping().await.unwrap();
        let endpoint = Endpoint::new(driver.clone(), Tokens::none());
        let plane = AdminPlane::new(driver.clone(), endpoint.clone(), defaults());
        Self { store, driver, clock, endpoint, plane, operator, viewer, routes: Arc::default() }
    }

    /// A gateway's batch, which the server counts.
    pub(super) async fn gateway(&self, events: Vec<FilterEvent>) -> Vec<Reply> {
        let operation = |event: FilterEvent| {
            let identity = Identity::of(event.subject());
            let event = Event::Filter { void_after: StoreTime(1 << 53), event };
            wire::encode_operation(Operation { identity, event }).unwrap()
        };
        let batch =
            BatchRequest { gateway: None, operations: events.into_iter().map(operation).collect() };
        let call = Request::post(BATCH_PATH).header("content-type", PROTOBUF);
        let response =
            self.endpoint.router().oneshot(call.body(Body::from(batch.encode_to_vec())).unwrap());
        let bytes = to_bytes(response.await.unwrap().into_body(), usize::MAX).await.unwrap();
        let reply = |result| {
            let result = wire::decode_result(result).unwrap();
            let wire::OperationResult::Reply(reply) = result else { panic!("{result:?}") };
            reply
        };
        BatchReply::decode(bytes).unwrap().results.into_iter().map(reply).collect()
    }

    /// Reports, as a gateway does, that this many `requests` have got this `result`.
    pub(super) async fn report_results(&self, result: &str, requests: u64) {
        let count = ResultCount {
            rule: "payments".to_owned(),
            client: "acme".to_owned(),
            result: result.to_owned(),
            requests,
            ..ResultCount::default()
        };
        let report = Observations {
            namespace: "prod".to_owned(),
            id: self.clock.now().0.to_be_bytes().into(),
            results: Some(ResultReport { counts: vec![count], ..ResultReport::default() }),
            ..Observations::default()
        };
        let call = Request::post(OBSERVATIONS_PATH).header("content-type", PROTOBUF);
        let call = call.body(Body::from(report.encode_to_vec())).unwrap();
        assert_eq!(self.endpoint.router().oneshot(call).await.unwrap().status(), 200);
    }

    pub(super) async fn send(&self, request: Request<Body>) -> Response {
        self.send_from("127.0.0.1", request).await
    }

    /// The routes of the current plane. They are built again if a test has replaced the plane.
    fn routes(&self) -> Router {
        let mut known = self.routes.lock().unwrap();
        known.take_if(|(plane, _)| !Arc::ptr_eq(&plane.0, &self.plane.0));
        known.get_or_insert_with(|| (self.plane.clone(), self.plane.router())).1.clone()
    }

    pub(super) async fn send_from(&self, address: &str, mut request: Request<Body>) -> Response {
        request.extensions_mut().insert(Peer(Some(address.parse().unwrap())));
        let response = self.routes().oneshot(request).await.unwrap();
        let (head, body) = response.into_parts();
        let is_stream =
            head.headers.get("content-type").is_some_and(|it| it == "text/event-stream");
        let bytes = if is_stream {
            // The stream never ends, so read only its beginning.
            body.into_data_stream().next().await.unwrap().unwrap()
        } else {
            to_bytes(body, usize::MAX).await.unwrap()
        };
        let text = String::from_utf8(bytes.to_vec()).unwrap();
        Response { status: head.status, headers: head.headers, text }
    }

    /// A valid request from an operator.
    pub(super) fn request(&self, method: &str, path: &str, body: Option<&Value>) -> Request<Body> {
        let builder = Request::builder()
            .method(method)
            .uri(format!("/api/v1{path}"))
            .header("host", "localhost:7072")
            .header("authorization", format!("Bearer {}", self.operator));
        match body {
            Some(body) => {
                let builder = builder.header("content-type", "application/json");
                builder.body(Body::from(body.to_string())).unwrap()
            }
            None => builder.body(Body::empty()).unwrap(),
        }
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        let result = self.send(self.request("GET", path, None)).await;
        assert_eq!(result.status, StatusCode::OK, "{path}: {}", result.text);
        result.json()
    }

    pub(super) async fn post(&self, path: &str, body: &Value) -> Response {
        self.send(self.request("POST", path, Some(body))).await
    }

    /// The same server for the holder of a new token with these rights.
    pub(super) async fn for_user(&self, name: &str, rights: crate::Rights) -> Self {
        let signer = GatewaySecrets::Text(SECRET.to_owned()).signer().await;
        let (_, operator) = create(&self.driver, &signer, name, rights, None).await.unwrap();
        Self { operator, ..self.clone() }
    }

    /// The same for an operator of all namespaces whose token expires after `life_s` seconds.
    pub(super) async fn for_visitor(&self, name: &str, life_s: u64) -> Self {
        let signer = GatewaySecrets::Text(SECRET.to_owned()).signer().await;
        let rights = crate::Rights::everywhere(Role::Operator, false);
        let life = Some(std::time::Duration::from_secs(life_s));
        let (_, operator) = create(&self.driver, &signer, name, rights, life).await.unwrap();
        Self { operator, ..self.clone() }
    }

    /// Revokes a token with this name.
    pub(super) async fn revoke(&self, name: &str) {
        let tokens = self.get("/tokens").await["tokens"].take();
        let token = tokens.as_array().unwrap().iter().find(|it| it["name"] == name).unwrap();
        let path = format!("/tokens/{}/revoke", token["id"].as_str().unwrap());
        assert_eq!(
            self.post(&path, &serde_json::json!({ "reason": "has left" })).await.status,
            200
        );
    }

    pub(super) async fn audit(&self) -> Vec<AuditEntry> {
        let mut entries: Vec<AuditEntry> = self
            .driver
            .side_data()
            .audit_entries()
            .latest(None, 1_000)
            .await
            .unwrap()
            .into_iter()
            .map(|(number, text)| AuditEntry { number, ..serde_json::from_str(&text).unwrap() })
            .collect();
        entries.reverse();
        entries
    }

    pub(super) async fn filter(&self, name: &str, event: FilterEvent) -> Reply {
        let event = Event::Filter { void_after: StoreTime(u64::MAX), event };
        let operation = Operation { identity: identity(name), event };
        self.driver.apply(vec![operation]).await.unwrap().results.remove(0).unwrap()
    }

    pub(super) async fn claim(&self, name: &str, on_ambiguous: OnAmbiguous) -> Ticket {
        let claim = claim(name, on_ambiguous, 1);
        let reply = self.filter(name, FilterEvent::Claim(claim.clone())).await;
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        claim.ticket(claimed)
    }

    /// A key whose outcome is unknown, and held.
    pub(super) async fn hold(&self, name: &str) -> Ticket {
        let ticket = self.claim(name, OnAmbiguous::Hold).await;
        self.filter(name, FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous))).await;
        ticket
    }

    pub(super) async fn complete(&self, name: &str) -> Ticket {
        let ticket = self.claim(name, OnAmbiguous::Hold).await;
        let event = FilterEvent::Complete { ticket: ticket.clone(), outcome: outcome(name) };
        assert_eq!(self.filter(name, event).await, Reply::Reported);
        ticket
    }

    /// What an operator sees of a key, for a change of it.
    pub(super) async fn seen(&self, name: &str) -> Value {
        let key = self.get(&format!("/keys/{}", identity(name).to_hex())).await;
        serde_json::json!({ "fence": key["fence"], "revision": key["revision"] })
    }
}

impl Response {
    pub(super) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }

    #[track_caller]
    pub(super) fn check(&self, status: u16, code: &str) {
        assert_eq!(self.status.as_u16(), status, "{}", self.text);
        let problem = self.json();
        assert_eq!(problem["code"], code, "{problem}");
        assert_eq!(problem["status"], status, "{problem}");
        assert_eq!(self.headers["content-type"], "application/problem+json");
        assert_eq!(problem["request"], self.headers["x-request-id"].to_str().unwrap());
        assert!(problem["detail"].as_str().is_some_and(|it| !it.is_empty()), "{problem}");
    }
}

pub(super) fn identity(name: &str) -> Identity {
    let key = parse(&[name.as_bytes()], KeySyntax::Lenient, 1024).unwrap().unwrap();
    Identity::new("prod", "acme", &key)
}

pub(super) fn claim(name: &str, on_ambiguous: OnAmbiguous, execution: u8) -> Claim {
    let fingerprint = Fingerprint { version: 1, secret: "1".to_owned(), digest: [7; 32] };
    Claim {
        execution: ExecutionId([execution; 16]),
        candidates: vec![Candidate {
            fingerprint,
            upstream_key: upstream_key(name),
            recipe: 0,
            parts: PartDigests::default(),
        }],
        terms: Terms {
            on_ambiguous,
            attempts_max: 3,
            lease: Duration::from_micros(LEASE_US),
            ttl: Duration::from_hours(1),
            held_ttl: Duration::from_hours(2),
            strangers: None,
            derives_key: None,
            second_person: false,
            label_repeats: false,
            outcomes: 0,
        },
        subject: Subject {
            namespace: "prod".to_owned(),
            rule: "payments".to_owned(),
            client: "acme".to_owned(),
            key: name.to_owned(),
            request: "POST /payments".to_owned(),
            request_id: format!("request-of-{name}"),
            scope: None,
            host: String::new(),
            label: format!("label-of-{name}"),
            ..Subject::default()
        },
        gateway: "gateway-1".to_owned(),
        budget: Budget::default(),
        waited: false,
        age: Duration::ZERO,
        heeds_loss: false,
        has_default_loss: false,
        only_looks: false,
        deliveries: Vec::new(),
        is_brief: false,
        previous: Vec::new(),
    }
}

pub(super) fn fail(ticket: &Ticket, kind: FailKind) -> Fail {
    Fail {
        execution: ticket.execution,
        fence: Some(ticket.fence),
        fingerprint: Some(ticket.candidate.fingerprint.clone()),
        kind,
        status: Some(500),
        retry_after: Duration::ZERO,
        subject: ticket.subject.clone(),
        timing: Timing::InTime,
    }
}

pub(super) fn secret() -> Secret {
    Secret::new("1".to_owned(), SECRET.as_bytes())
}

/// What the service gets as the key.
pub(super) fn upstream_key(name: &str) -> String {
    secret().upstream_key(&identity(name))
}

/// What a gateway stores.
pub(super) fn outcome(name: &str) -> Sealed {
    let candidate = claim(name, OnAmbiguous::Hold, 1).candidates.remove(0);
    let identity = &identity(name);
    let lock = Lock { identity, key: name, fingerprint: &candidate.fingerprint };
    let outcome = Outcome::Response(record::Response {
        made_for: None,
        has_route_headers: false,
        status: 201,
        headers: vec![
            ("content-type".to_owned(), b"application/json".to_vec()),
            ("set-cookie".to_owned(), b"session=4711".to_vec()),
        ],
        body: br#"{"id": 17, "card": {"number": "4242"}}"#.to_vec(),
    });
    lock.seal(&[secret()], [1; 16], outcome).unwrap()
}
