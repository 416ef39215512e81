//! Requests whose replay is not the stored response as it is: webhooks, and JSON-RPC calls that get a new `id`.
//!
//! A run with `deliveries` has these in place of orders, with the same faults. Its senders retry until they have a
//! result. A forger knows each event's id, and sometimes its whole body, but never its signature.

use latchkey_fuzz::envoy::Manner;
use latchkey_fuzz::envoy::stream::{ClientResponse, Model, header, pair};
use latchkey_fuzz::envoy::upstream::Upstream;
use serde_json::{Value, json};

use crate::judge::{Breach, Promise};
use crate::plan::{BUSY_US, EXECUTE_TIMEOUT_US, MS, SECOND, one_of};
use crate::world::{Event, World};

const MESSAGES: usize = 20;
const TIMEOUT_US: u64 = 10 * SECOND;

/// The status with which the service refuses an event for good. The rule lists it as final.
const INVALID: u16 = 422;

/// The statuses with which the service ends a valid event. The rule lists 409 as a success, and 408 and 499 as final.
/// None is a refusal, so a delivery with another body gets its replay.
const EVENT_RESULTS: [u16; 5] = [201, 409, 201, 408, 499];

/// Only the real sender may read this.
const RECEIPT: &str = "receipt";

pub(crate) enum DeliveryEvent {
    Send { sender: usize },
    Timeout { sender: usize, gateway: usize, stream: u32 },
    Respond { gateway: usize, call: u32, response: Upstream },
}

#[derive(Default)]
pub(crate) struct Deliveries {
    messages: Vec<Message>,
    senders: Vec<Sender>,
}

/// An event, or a call. Latchkey knows it by the key `message-N`.
#[derive(Default)]
struct Message {
    is_call: bool,
    /// The status of the service's result, unless the message is invalid.
    status: u16,
    /// Whether the service refuses the real event.
    is_invalid: bool,
    /// Whether the service has seen the real one.
    is_handled: bool,
    has_stored_success: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Real,
    /// It sends another body, once.
    Forger,
    /// It sends the real body, once.
    GuessingForger,
}

struct Sender {
    message: usize,
    role: Role,
    /// The `id` of its latest call.
    id: u64,
    /// The gateway and the stream of the request that is under way.
    request: Option<(usize, u32)>,
    is_done: bool,
}

/// The rules for both kinds, which have the settings of `payments` otherwise.
pub(crate) fn rules(payments: &Value) -> Value {
    let rule = |name: &str| {
        json!({
            "name": name, "match": {"path_prefix": format!("/{name}")}, "client": {"fixed": "provider"},
            "execute": payments["execute"], "on_conflict": payments["on_conflict"], "lease_ms": payments["lease_ms"],
            "on_ambiguous": "reexecute",
        })
    };
    let (mut events, mut calls) = (rule("events"), rule("calls"));
    (events["profile"], events["outcomes"]) =
        (json!("events"), json!({"succeeded": [201, 409], "final": [INVALID, 408, 499]}));
    calls["fingerprint"] = json!({"body": "json", "body_exclude": ["id"]});
    calls["retry"] = json!({"attempts_max": 1_000, "budget": null});
    json!([events, calls])
}

impl Message {
    /// Whether `response` tells a sender that the service has processed the message.
    const fn is_confirmed_by(&self, response: &ClientResponse) -> bool {
        matches!(response.status, 200..=299) || response.status == self.status
    }
}

impl Deliveries {
    pub(crate) fn is_at_rest(&self) -> bool {
        self.senders.iter().all(|sender| sender.is_done)
    }

    pub(crate) fn note_stored_success(&mut self, name: &str) {
        let number = name.strip_prefix("message-").and_then(|it| it.parse::<usize>().ok());
        self.messages[number.expect("a sender has named it")].has_stored_success = true;
    }
}

impl World {
    pub(crate) fn plan_deliveries(&mut self) {
        for message in 0..MESSAGES {
            let is_call = message % 3 == 0;
            let is_invalid = !is_call && self.chance(self.plan.declines);
            let status = if is_call { 201 } else { EVENT_RESULTS[message % EVENT_RESULTS.len()] };
            self.deliveries.messages.push(Message {
                is_call,
                status,
                is_invalid,
                ..Message::default()
            });
            let forgers: &[Role] =
                if is_call { &[] } else { &[Role::Forger, Role::Forger, Role::GuessingForger] };
            let start_us = self.random.u64(..BUSY_US);
            for &role in [Role::Real, Role::Real].iter().chain(forgers) {
                let sender = self.deliveries.senders.len();
                self.deliveries.senders.push(Sender {
                    message,
                    role,
                    id: 0,
                    request: None,
                    is_done: false,
                });
                let delay_max_us = one_of(&mut self.random, [20 * MS, 20 * SECOND]);
                let delay_us = self.random.u64(..delay_max_us);
                self.after(start_us + delay_us, Event::Delivery(DeliveryEvent::Send { sender }));
            }
        }
    }

    pub(crate) fn delivery_event(&mut self, event: DeliveryEvent) {
        match event {
            DeliveryEvent::Send { sender } => self.deliver(sender),
            DeliveryEvent::Timeout { gateway, .. } | DeliveryEvent::Respond { gateway, .. }
                if let Some(us) = self.frozen_for_us(gateway) =>
            {
                self.after(us, Event::Delivery(event));
            }
            DeliveryEvent::Timeout { sender, gateway, stream } => {
                if self.deliveries.senders[sender].request == Some((gateway, stream)) {
                    self.delivery_ended(gateway, stream, None);
                }
                self.gateways[gateway].gateway.gone(stream, b"downstream_remote_disconnect");
            }
            DeliveryEvent::Respond { gateway, call, response } => {
                if self.gateways[gateway].is_open(call) {
                    self.gateways[gateway].gateway.upstream_answers(call, &response, 0);
                }
            }
        }
    }

    fn deliver(&mut self, sender: usize) {
        let gateway = self.random.usize(..self.gateways.len());
        if self.frozen_for_us(gateway).is_some() {
            return self.within(SECOND, Event::Delivery(DeliveryEvent::Send { sender }));
        }
        let id = self.random.u64(..1_000_000);
        let Sender { message, role, .. } = self.deliveries.senders[sender];
        let (path, body) = if self.deliveries.messages[message].is_call {
            (
                "/calls",
                json!({"jsonrpc": "2.0", "id": id, "method": "pay", "params": {"message": message}}),
            )
        } else {
            // Some providers change the body between deliveries, as Stripe does with `pending_webhooks`.
            let version = if role == Role::Real && message % 4 != 0 { sender % 2 } else { 0 };
            let is_made_up = role == Role::Forger;
            (
                "/events",
                json!({"params": {"message": message}, "is_made_up": is_made_up, "version": version}),
            )
        };
        let name = format!("message-{message}");
        let mut request = Model::post(path, Some(&name));
        request.request.push(pair("x-request-id", name.as_bytes()));
        request.request.push(pair("content-type", b"application/json"));
        request
            .request
            .push(pair("x-signature", if role == Role::Real { b"right" } else { b"wrong" }));
        let stream = self.gateways[gateway].gateway.open(request, false);
        (self.deliveries.senders[sender].id, self.deliveries.senders[sender].request) =
            (id, Some((gateway, stream)));
        self.gateways[gateway].gateway.request_piece(stream, body.to_string().as_bytes(), true);
        self.after(TIMEOUT_US, Event::Delivery(DeliveryEvent::Timeout { sender, gateway, stream }));
    }

    /// A gateway has sent a request to the service, with this call or stream.
    pub(crate) fn receive_delivery(&mut self, gateway: usize, call: u32) {
        let process = &self.gateways[gateway].gateway;
        let detached =
            process.envoy.calls.borrow().get(&call).map(|it| (it.headers.clone(), it.body.clone()));
        let attached =
            || process.model(call, |model| (model.request.clone(), model.whole_body.clone()));
        let (headers, body) = detached.or_else(attached).expect("the call is open");
        let body: Value = serde_json::from_slice(&body).unwrap();
        let number = body["params"]["message"].as_u64().unwrap() as usize;
        let is_real = header(&headers, "x-signature") == Some(b"right");
        let has_trouble = self.has_faults() && self.chance(self.plan.faults.service);
        let message = &mut self.deliveries.messages[number];
        message.is_handled |= is_real;
        let has_stored_success = message.has_stored_success;

        let response = if !is_real {
            // A service can find a body invalid before it checks the signature.
            let status = if body["is_made_up"] == true {
                one_of(&mut self.random, [401, 429, INVALID])
            } else {
                401
            };
            Upstream::answer(status, b"forged").with("retry-after", b"36000")
        } else if message.is_invalid {
            Upstream::answer(INVALID, b"invalid")
        } else {
            let result = json!({"jsonrpc": "2.0", "id": body["id"], "result": RECEIPT});
            Upstream::answer(message.status, result.to_string().as_bytes())
                .with("content-type", b"application/json")
        };
        let response = match has_trouble.then(|| self.random.u8(..4)) {
            Some(0) => Upstream::answer(500, b"crashed"),
            Some(1) => Upstream::reset(),
            Some(_) | None => response,
        };
        let status = response.status;
        self.tell_of_message(
            number,
            format!("The service gets a request (real: {is_real}), and answers {status:?}."),
        );
        if has_stored_success {
            self.broken_for_sender(
                Promise::NoAttemptAfterSuccess,
                number,
                "the service gets it again",
            );
        }
        let respond =
            |response| Event::Delivery(DeliveryEvent::Respond { gateway, call, response });
        self.within(if has_trouble { 25 * SECOND } else { 400 * MS }, respond(response));
        if self.plan.manner == Manner::Attached {
            self.after(EXECUTE_TIMEOUT_US, respond(Upstream::timeout()));
        }
    }

    /// A sender's stream has ended, with a whole `response` or without one.
    pub(crate) fn delivery_ended(
        &mut self,
        gateway: usize,
        stream: u32,
        response: Option<&ClientResponse>,
    ) {
        let mut senders = self.deliveries.senders.iter();
        let Some(sender) = senders.position(|it| it.request == Some((gateway, stream))) else {
            return;
        };
        self.deliveries.senders[sender].request = None;
        let Sender { message, role, .. } = self.deliveries.senders[sender];
        if let Some(response) = response {
            let body = String::from_utf8_lossy(&response.body);
            self.tell_of_message(message, format!("{role:?} gets {}: {body}", response.status));
            self.judge_delivery(sender, response);
        }
        let has_result = response.is_some_and(|response| {
            response.status == INVALID
                || self.deliveries.messages[message].is_confirmed_by(response)
        });
        if has_result || role != Role::Real {
            self.deliveries.senders[sender].is_done = true;
            return;
        }
        let seconds = response.and_then(|it| header(&it.headers, "retry-after"));
        let seconds = seconds.map_or(0, |it| String::from_utf8_lossy(it).parse::<u64>().unwrap());
        let pause_us = seconds * SECOND + self.random.u64(MS..5 * SECOND);
        self.after(pause_us, Event::Delivery(DeliveryEvent::Send { sender }));
    }

    fn judge_delivery(&mut self, sender: usize, response: &ClientResponse) {
        let Sender { message, role, id, .. } = self.deliveries.senders[sender];
        let Message { is_call, is_invalid, is_handled, .. } = self.deliveries.messages[message];
        let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let is_success = self.deliveries.messages[message].is_confirmed_by(response);
        if role != Role::Real {
            if String::from_utf8_lossy(&response.body).contains(RECEIPT) {
                self.broken_for_sender(
                    Promise::ForgerReadsNothing,
                    message,
                    "a forger has its receipt",
                );
            }
            self.judgement.confirmations += usize::from(is_success);
        } else if is_success && (!is_handled || is_invalid) {
            self.broken_for_sender(Promise::RealSenderHearsItsResult, message, "it was not done");
        } else if response.status == INVALID && (!is_handled || !is_invalid) {
            self.broken_for_sender(
                Promise::RealSenderHearsItsResult,
                message,
                "a forgery was refused",
            );
        } else if is_success && is_call && body["id"] != id {
            self.broken_for_sender(
                Promise::ResponseHasItsId,
                message,
                &format!("the call had the id {id}"),
            );
        }
        self.judgement.replays +=
            usize::from(header(&response.headers, "idempotent-replayed").is_some());
    }

    pub(crate) fn judge_deliveries(&mut self) {
        let waiting = self.deliveries.senders.iter().find(|sender| !sender.is_done);
        if let Some(&Sender { message, .. }) = waiting {
            self.broken_for_sender(Promise::EveryKeyEnds, message, "its sender has no result");
        }
    }

    fn broken_for_sender(&mut self, promise: Promise, message: usize, what: &str) {
        let text = format!("message-{message}: {what}");
        self.judgement.breaches.push(Breach { promise, order: message, text });
    }

    fn tell_of_message(&mut self, message: usize, text: String) {
        self.story.add(self.now_us, Some(message), text);
    }
}
