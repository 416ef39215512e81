//! A server that asks a real service on this machine. The store's clock moves only when a test moves it.

mod answers;
mod decisions;
mod lookups;
mod outcomes;
mod overdue;
mod pace;
mod releases;
mod successes;

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Bytes;
use axum::response::{IntoResponse as _, Response};
use latchkey_api::questions::KeyQuestions;
use latchkey_core::operation::{Claim, FailKind, FilterEvent, Reply, Ticket};
use latchkey_core::record::{OnAmbiguous, Record, State};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::world::{SECOND_US, World, claim, defaults, fail, identity};
use crate::questions::history;
use crate::{AdminPlane, AdminSettings, Asker};

type Respond = Box<dyn Fn(&Value) -> Response + Send>;

/// A service that records its questions. It ends with the test's runtime.
#[derive(Clone)]
struct Service {
    url: String,
    questions: watch::Sender<Vec<Value>>,
    respond: Arc<Mutex<Respond>>,
    /// While this is true, questions arrive, but get no response.
    hangs: watch::Sender<bool>,
}

impl Service {
    async fn start(members: Value) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let service = Self {
            url: format!("http://{}/questions", listener.local_addr().unwrap()),
            questions: watch::Sender::new(Vec::new()),
            respond: Arc::new(Mutex::new(answering(members))),
            hangs: watch::Sender::new(false),
        };
        let shared = service.clone();
        let routes = Router::new().fallback(move |body: Bytes| shared.clone().handle(body));
        tokio::spawn(async move { axum::serve(listener, routes).await });
        service
    }

    async fn handle(self, body: Bytes) -> Response {
        let question: Value = serde_json::from_slice(&body).unwrap_or_default();
        self.questions.send_modify(|all| all.push(question.clone()));
        self.hangs.subscribe().wait_for(|hangs| !hangs).await.unwrap();
        let respond = self.respond.lock().unwrap();
        respond(&question)
    }

    /// From now on, answers repeat key and fence, and have these members.
    fn answer(&self, members: Value) {
        *self.respond.lock().unwrap() = answering(members);
    }

    fn respond(&self, respond: impl Fn(&Value) -> Response + Send + 'static) {
        *self.respond.lock().unwrap() = Box::new(respond);
    }

    fn count(&self) -> usize {
        self.questions.borrow().len()
    }

    async fn wait_for_questions(&self, count: usize) {
        self.questions.subscribe().wait_for(|all| all.len() >= count).await.unwrap();
    }

    /// The settings of a server that asks this service about the rule `payments`.
    fn settings(&self, is_trial: bool) -> AdminSettings {
        let mut settings = defaults();
        settings.webhooks.asked.add(&format!("payments={}", self.url), is_trial).unwrap();
        settings
    }
}

fn answering(members: Value) -> Respond {
    Box::new(move |question| answer_to(question, &members).into_response())
}

fn answer_to(question: &Value, members: &Value) -> String {
    let mut answer = json!({ "key": question["data"]["key"], "fence": question["data"]["fence"] });
    answer.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    answer.to_string()
}

fn says(answer: &str) -> Value {
    json!({ "answer": answer })
}

/// A server, and a service that answers with these members.
async fn start(members: Value) -> (World, Asker, Service) {
    let service = Service::start(members).await;
    let world = World::start_with(service.settings(false)).await;
    let asker = world.plane.asker().unwrap();
    (world, asker, service)
}

/// A new server with the store of `world`.
async fn another_server(world: &World, settings: AdminSettings) -> AdminPlane {
    let other = world.restarted().await;
    AdminPlane::new(other.driver, other.endpoint, settings)
}

async fn begin_asking(asker: &mut Asker) {
    asker.find_keys().await.unwrap();
    asker.start_questions();
}

async fn finish_asking(asker: &mut Asker) {
    while asker.finish_question().await {
        asker.start_questions();
    }
}

/// Sends all questions that the limits allow at this time, and follows their answers.
async fn ask(asker: &mut Asker) {
    begin_asking(asker).await;
    finish_asking(asker).await;
}

async fn pass(world: &World, seconds: u64) {
    for _ in 0..seconds {
        world.clock.advance(SECOND_US);
        world.driver.ping().await.unwrap();
    }
}

async fn run(world: &World, claim: Claim) -> Ticket {
    let reply = world.filter(&claim.subject.key, FilterEvent::Claim(claim.clone())).await;
    let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
    claim.ticket(claimed)
}

/// Runs `claim`, and ends it with a 500.
async fn hold_claim(world: &World, claim: Claim) -> Ticket {
    let ticket = run(world, claim).await;
    world.filter(&ticket.subject.key, FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous))).await;
    ticket
}

async fn hold(world: &World, name: &str) -> Ticket {
    hold_claim(world, claim(name, OnAmbiguous::Ask, 1)).await
}

async fn record(world: &World, name: &str) -> Record {
    world.driver.get(identity(name)).await.unwrap().unwrap()
}

async fn questions(world: &World, name: &str) -> KeyQuestions {
    let record = record(world, name).await;
    history::of_key(&world.plane.0, identity(name), &record).await.unwrap().unwrap()
}

async fn is_held(world: &World, name: &str) -> bool {
    matches!(record(world, name).await.state, State::Held { .. })
}

/// Checks that the key waits for a person, and returns why.
async fn why_left_to_person(world: &World, name: &str) -> String {
    assert!(is_held(world, name).await);
    assert_eq!(record(world, name).await.terms.on_ambiguous, OnAmbiguous::Hold);
    let questions = questions(world, name).await;
    assert_eq!(questions.next_at_us, None);
    questions.stopped_because.unwrap()
}
