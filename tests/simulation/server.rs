//! One server: the shipped driver, budgets and admin plane, with the background tasks that payments need.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use latchkey_admin_api::{
    AdminPlane, AdminSettings, Dashboard, GatewaySecrets, ManualFiles, Peer, Rights,
    WebhookSettings, create_token,
};
use latchkey_api::access::Role;
use latchkey_core::operation::{Event, FilterEvent, Operation, Reply};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::wire::{
    Message as _, OBSERVATIONS_PATH, decode_operation, encode_reply, state_v1 as wire,
    with_key_standing,
};
use latchkey_fuzz::envoy::upstream::Upstream;
use latchkey_state::endpoint::{Endpoint, Tokens};
use latchkey_state::{Driver, StoreClock};
use serde_json::Value;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;

use crate::plan::Plan;
use crate::store_link::StoreLink;

/// What the model of Envoy has in each environment variable.
const SECRET: &str = "a-secret-of-enough-bytes";

/// How often the background tasks run.
const PERIOD: Duration = Duration::from_secs(1);

/// What a server's tasks send into the world.
pub(crate) enum Output {
    /// The reply to a gateway's call. Without a token, it gets lost.
    Reply {
        gateway: usize,
        token: Option<u32>,
        reply: Upstream,
    },
    /// The store has taken an execution's report that this key has succeeded.
    Success {
        key: String,
    },
    Question {
        server: usize,
        body: Vec<u8>,
        answer: oneshot::Sender<Vec<u8>>,
    },
}

pub(crate) struct Server {
    pub(crate) link: Arc<StoreLink>,
    pub(crate) plane: AdminPlane,
    pub(crate) driver: Arc<Driver>,
    pub(crate) endpoint: Endpoint,
    /// Whether it answers its next call like a server that is too old: it refuses claims without their
    /// deliveries, and applies the rest.
    pub(crate) is_older: bool,
    gateway_routes: Router,
    output: Sender<Output>,
    /// Building the routes takes much longer than a request.
    routes: OnceCell<Router>,
    /// They end when the server is dropped.
    tasks: JoinSet<()>,
}

impl Server {
    pub(crate) async fn start(
        number: usize,
        link: StoreLink,
        clock: &StoreClock,
        plan: &Plan,
        output: Sender<Output>,
    ) -> Self {
        let link = Arc::new(link);
        let driver = Arc::new(Driver::new(link.clone(), clock.clone()).without(plan.without));
        driver.ping().await.expect("a new server has its store");
        let endpoint = Endpoint::new(driver.clone(), Tokens::none());
        let questions = output.clone();
        let network = Arc::new(move |body| {
            let (answer, answered) = oneshot::channel();
            let _run_has_ended = questions.send(Output::Question { server: number, body, answer });
            answered
        });
        let plane = AdminPlane::new(driver.clone(), endpoint.clone(), settings(plan.policy))
            .simulated(network);
        let (routes, tasks) = (OnceCell::new(), JoinSet::new());
        Self {
            link,
            plane,
            driver,
            is_older: false,
            gateway_routes: endpoint.router(),
            endpoint,
            output,
            routes,
            tasks,
        }
    }

    /// As in the program, a task that fails tries again in its next run.
    pub(crate) fn start_background_tasks(&mut self) {
        let (driver, endpoint) = (self.driver.clone(), self.endpoint.clone());
        self.tasks.spawn(async move {
            loop {
                let _tried_again = driver.ping().await;
                let _tried_again = driver.watch().await;
                assert_eq!(driver.last_loss(), None, "the store has lost nothing");
                let _tried_again = endpoint.budgets().flush().await;
                let _tried_again = driver.bookkeeping().flush().await;
                let _tried_again = endpoint.flush_statistics(false).await;
                sleep(PERIOD).await;
            }
        });
        if let Some(mut asker) = self.plane.asker() {
            self.tasks.spawn(async move {
                loop {
                    let _tried_again = asker.find_keys().await;
                    let _never_ends = timeout(PERIOD, asker.keep_asking()).await;
                }
            });
        }
    }

    /// Begins to apply a gateway's batch.
    pub(crate) fn take_batch(
        &mut self,
        gateway: usize,
        token: Option<u32>,
        mut operations: Vec<Operation>,
    ) {
        let asks_for_deliveries = !std::mem::take(&mut self.is_older);
        let is_refused = |operation: &Operation| !asks_for_deliveries && is_brief(operation);
        let refused: Vec<_> =
            (0..operations.len()).filter(|at| is_refused(&operations[*at])).collect();
        operations.retain(|operation| !is_refused(operation));
        let (endpoint, output) = (self.endpoint.clone(), self.output.clone());
        while self.tasks.try_join_next().transpose().expect("no task panics").is_some() {}
        self.tasks.spawn(async move {
            let successes: Vec<_> = operations.iter().map(key_of_success).collect();
            let reply = match endpoint.budgets().apply(operations).await {
                Ok(applied) => {
                    let mut results = Vec::new();
                    let answers = applied.results.into_iter().zip(applied.standings);
                    for ((result, standing), success) in answers.zip(successes) {
                        if let (Some(key), Ok(Reply::Reported | Reply::Fenced(_))) =
                            (success, &result)
                        {
                            let _run_has_ended = output.send(Output::Success { key });
                        }
                        let result = result.map_or_else(|_| failed(), encode_reply);
                        results.push(with_key_standing(result, standing));
                    }
                    for place in refused {
                        results.insert(place, failed());
                    }
                    let now_us = applied.now.0;
                    let reply =
                        wire::BatchReply { now_us, results, sighting: None, asks_for_deliveries };
                    Upstream::answer(200, &reply.encode_to_vec())
                }
                Err(_) => Upstream::answer(503, b"the store is unavailable"),
            };
            let _run_has_ended = output.send(Output::Reply { gateway, token, reply });
        });
    }

    /// Begins to take a gateway's reports.
    pub(crate) fn take_reports(&mut self, reports: &wire::Observations) {
        let (routes, body) = (self.gateway_routes.clone(), reports.encode_to_vec());
        self.tasks.spawn(async move {
            let _reply_is_played = post(routes, OBSERVATIONS_PATH, body).await;
        });
    }

    /// A gateway's call, which must succeed. Returns the reply.
    pub(crate) async fn call(&self, path: &str, body: Vec<u8>) -> Vec<u8> {
        let (status, body) = post(self.gateway_routes.clone(), path, body).await;
        assert_eq!(status, 200, "{body:?}");
        body
    }

    /// A gateway's call, whatever its status.
    pub(crate) async fn answer(&self, path: &str, body: Vec<u8>) -> Upstream {
        let (status, body) = post(self.gateway_routes.clone(), path, body).await;
        Upstream::answer(status.as_u16(), &body)
    }

    pub(crate) async fn create_operator(&self) -> String {
        let signer = GatewaySecrets::Text(SECRET.to_owned()).signer().await;
        let rights = Rights::everywhere(Role::Operator, true);
        create_token(&self.driver, &signer, "operator", rights, None).await.unwrap().1
    }

    /// Calls the admin API, with POST if there is a `body`. Returns the response's body, whatever its status.
    pub(crate) async fn api(&self, token: &str, path: &str, body: Option<Value>) -> Value {
        let request = Request::builder()
            .method(if body.is_some() { "POST" } else { "GET" })
            .uri(format!("/api/v1{path}"))
            .header("host", "127.0.0.1")
            .header("authorization", format!("Bearer {token}"))
            .header("content-type", "application/json")
            .extension(Peer(Some([127, 0, 0, 1].into())))
            .body(body.map_or_else(Body::empty, |body| body.to_string().into()));
        let routes = self.routes.get_or_init(|| self.plane.router()).clone();
        let response = routes.oneshot(request.unwrap()).await.unwrap();
        let (status, body) = (response.status(), response.into_body());
        let json: Value =
            serde_json::from_slice(&to_bytes(body, usize::MAX).await.unwrap()).unwrap();
        // A server that finds the end of an outage gives all leases more time, also right after a preview.
        let is_outdated = json["detail"].as_str().is_some_and(|it| it.starts_with("No key would"));
        let is_without_store = path == "/status" && status == 503 && !self.link.is_reliable();
        let is_expected =
            status == 200 || is_without_store || json["outcome"].is_string() || is_outdated;
        assert!(is_expected, "{path} gets {status}: {json}");
        json
    }
}

async fn post(routes: Router, path: &str, body: Vec<u8>) -> (StatusCode, Vec<u8>) {
    let request = Request::post(path)
        .header("content-type", "application/x-protobuf")
        .header("content-length", body.len());
    let response = routes.oneshot(request.body(Body::from(body)).unwrap()).await.unwrap();
    (response.status(), to_bytes(response.into_body(), usize::MAX).await.unwrap().to_vec())
}

pub(crate) fn operations_in(body: &[u8]) -> Vec<Operation> {
    let request = wire::BatchRequest::decode(body).expect("a valid batch");
    request.operations.into_iter().map(|it| decode_operation(it).expect("an operation")).collect()
}

fn key_of_success(operation: &Operation) -> Option<String> {
    let Event::Filter { event: FilterEvent::Complete { ticket, outcome }, .. } = &operation.event
    else {
        return None;
    };
    (outcome.status == 201).then(|| ticket.subject.request_id.clone())
}

fn is_brief(operation: &Operation) -> bool {
    matches!(&operation.event, Event::Filter { event: FilterEvent::Claim(claim), .. } if claim.is_brief)
}

fn failed() -> wire::Result {
    let failed =
        wire::Failed { why: "the store is unavailable".to_owned(), ..wire::Failed::default() };
    wire::Result { kind: Some(wire::result::Kind::Failed(failed)), ..wire::Result::default() }
}

fn settings(policy: OnAmbiguous) -> AdminSettings {
    static NO_MANUAL: ManualFiles = ManualFiles::new();
    let mut webhooks = WebhookSettings::default();
    if policy == OnAmbiguous::Ask {
        webhooks.asked.add("payments=http://127.0.0.1/questions", false).unwrap();
    }
    AdminSettings {
        base_path: String::new(),
        read_only: false,
        hosts: Vec::new(),
        trusted_proxies: Vec::new(),
        environment: String::new(),
        stuck_after: Duration::from_secs(300),
        tool_links: Vec::new(),
        secrets: GatewaySecrets::Text(SECRET.to_owned()),
        redact: Vec::new(),
        dashboard: Dashboard { index: "", assets: &[], manual: || &NO_MANUAL },
        secure: false,
        sso: None,
        webhooks,
    }
}
