//! The payment service and the proxy in front of it. The service's answers to questions are true.

use latchkey_fuzz::envoy::Manner;
use latchkey_fuzz::envoy::upstream::Upstream;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use crate::judge::Promise;
use crate::ledger::{Attempt, Booking};
use crate::plan::{Duplicates, EXECUTE_TIMEOUT_US, MS, SECOND, one_of};
use crate::store_link::Condition;
use crate::world::{Event, World};

/// The longest work on a request. It ends within five minutes of any contact.
const WORK_MAX_US: u64 = 295 * SECOND;

pub(crate) const PENDING: &str = "pending";

pub(crate) const REFUSED: &str = r#"{"result": "Refused"}"#;

pub(crate) enum ServiceEvent {
    /// The service ends its work on an attempt.
    Finish {
        attempt: usize,
        work: Work,
    },
    /// The proxy, or Envoy's router, stops waiting for the service.
    GiveUp {
        attempt: usize,
        response: Upstream,
    },
    /// A response reaches the gateway, if that still waits.
    Respond {
        attempt: usize,
        response: Upstream,
    },
    Answer(oneshot::Sender<Vec<u8>>, Value),
}

/// What an attempt leaves in the ledger, and the response to it.
pub(crate) struct Work(Booking, Upstream);

fn says(status: u16, text: &str) -> Upstream {
    Upstream::answer(status, text.as_bytes())
}

pub(crate) fn receipt(attempt: &Attempt) -> String {
    format!("paid by attempt {}", attempt.number)
}

impl World {
    /// A gateway has sent a request with this call or stream.
    pub(crate) fn call_service(&mut self, gateway: usize, call: u32) {
        let attempt = self.book_attempt(gateway, call);
        let key = self.ledger.attempts[attempt].key;
        if self.plan.manner == Manner::Attached {
            let timeout = ServiceEvent::GiveUp { attempt, response: Upstream::timeout() };
            self.after(EXECUTE_TIMEOUT_US, Event::Service(timeout));
        }
        if self.has_faults() && self.chance(self.plan.faults.after_sending) {
            self.plan_gateway_fault(gateway, 50 * MS);
        }
        if self.plan.faults.gone_hosts > 0
            && self.has_faults()
            && self.chance(self.plan.faults.gone_hosts)
        {
            self.ledger.attempts[attempt].booking = Booking::Nothing;
            // Only an internal listener can tell that a refused stream was not sent.
            let is_goaway = self.plan.manner == Manner::Cluster && attempt.is_multiple_of(2);
            let response =
                if is_goaway { Upstream::refused_stream(false) } else { Upstream::unreachable() };
            let refusal = ServiceEvent::Respond { attempt, response };
            let connect_max_us = one_of(&mut self.random, [MS, MS, 10 * SECOND]);
            return self.within(connect_max_us, Event::Service(refusal));
        }
        let has_trouble = self.has_faults() && self.chance(self.plan.faults.service);
        let is_slow = has_trouble && self.chance(50);
        let fails = has_trouble && (!is_slow || self.chance(40));
        let work = if fails && self.plan.steps && self.random.bool() {
            self.unfinished_step(key)
        } else if fails {
            self.failure()
        } else {
            self.result(attempt)
        };
        if let Some(response) = self.answer_without_work(attempt) {
            // The service can fail while it looks for a duplicate, too.
            let response = if fails && self.now_us >= self.ledger.maintenance_until_us {
                work.1
            } else {
                response
            };
            self.ledger.attempts[attempt].booking = Booking::Nothing;
            let respond = Event::Service(ServiceEvent::Respond { attempt, response });
            return self.within(if is_slow { 12 * SECOND } else { 100 * MS }, respond);
        }
        let mut work_max_us = 400 * MS;
        if is_slow {
            work_max_us = one_of(&mut self.random, [12 * SECOND, 35 * SECOND, WORK_MAX_US]);
            if self.chance(30) {
                let status = one_of(&mut self.random, [408, 499, 502, 503, 504, 598]);
                let response = says(status, "a proxy gave up");
                self.within(5 * SECOND, Event::Service(ServiceEvent::GiveUp { attempt, response }));
            }
            if work.0 == Booking::Declined && self.chance(70) {
                self.ledger.attempts[attempt].booking = Booking::Authorised;
                self.tell(key, "The provider authorises the payment.");
            }
        }
        self.within(work_max_us, Event::Service(ServiceEvent::Finish { attempt, work }));
    }

    fn book_attempt(&mut self, gateway: usize, call: u32) -> usize {
        let process = &self.gateways[gateway];
        let envoy = &process.gateway.envoy;
        let body = envoy.calls.borrow().get(&call).map(|call| call.body.clone());
        let body = body.or_else(|| process.gateway.model(call, |model| model.whole_body.clone()));
        let body: Value = serde_json::from_slice(&body.expect("the call is open")).unwrap();
        let key = self.ledger.key_named(body["key"].as_str().unwrap());
        let (upstream_key, fence) = {
            let execution = &envoy.executions.borrow()[&call];
            (String::from_utf8(execution.key.clone()).unwrap(), execution.fence)
        };
        let has_open_call = self
            .ledger
            .attempts_of(key)
            .any(|it| it.gateway == gateway && process.is_open(it.call));

        for (_, closed) in
            self.ledger.closed_before_arrival.iter().filter(|it| it.0 == upstream_key)
        {
            let key = &mut self.ledger.keys[key];
            key.closed_up_to = key.closed_up_to.max(*closed);
        }
        self.judge_repeat(key, fence, &upstream_key);
        self.ledger.keys[key].upstream_key = upstream_key;
        let number = self.ledger.attempts_of(key).count() + 1;
        self.ledger.attempts.push(Attempt {
            key,
            number,
            fence,
            gateway,
            call,
            began_us: self.now_us,
            ended_us: self.now_us,
            booking: Booking::Working,
            is_refused: false,
            is_given_up: false,
            was_pending: false,
            declined_to_gateway_at_us: None,
        });
        self.tell(key, format!("Gateway {gateway} sends attempt {number}."));
        if has_open_call {
            self.broken(Promise::OneOpenCall, key, format!("attempt {number} is a second one"));
        }
        self.ledger.attempts.len() - 1
    }

    /// The response if the attempt is turned away, or is a duplicate.
    fn answer_without_work(&self, attempt: usize) -> Option<Upstream> {
        let Attempt { key, fence, number, .. } = self.ledger.attempts[attempt];
        if self.now_us < self.ledger.maintenance_until_us {
            return Some(says(503, "maintenance"));
        }
        if fence <= self.ledger.keys[key].closed_up_to {
            return Some(says(409, "this attempt is closed"));
        }
        let earlier = || self.ledger.attempts_of(key).filter(|it| it.number < number);
        let charge = earlier().find(|it| it.booking == Booking::Charged);
        let is_running = earlier().any(Attempt::is_running);
        let is_pending = self.ledger.has(key, Booking::Pending);
        match (self.plan.duplicates, charge) {
            (_, Some(charge)) if self.ledger.keys[key].has_step => Some(if fence % 3 == 0 {
                says(201, &receipt(charge))
            } else {
                says(422, "the quote has expired")
            }),
            (Duplicates::Replayed, _) if is_pending => Some(says(202, PENDING)),
            (Duplicates::Replayed, Some(charge)) => Some(says(201, &receipt(charge))),
            (Duplicates::Replayed, None) if is_running => Some(says(409, "still running")),
            (Duplicates::Replayed, None) if self.ledger.has(key, Booking::Declined) => {
                Some(says(402, "declined before"))
            }
            (Duplicates::Refused, _) if is_running && number % 3 == 0 => {
                Some(says(422, "duplicate, try again").with("transient-error", b"true"))
            }
            (Duplicates::Refused, _) if is_running || is_pending || charge.is_some() => {
                Some(says(422, "duplicate"))
            }
            _ => None,
        }
    }

    /// The service pays or declines, and says so.
    fn result(&mut self, attempt: usize) -> Work {
        if !self.chance(self.plan.declines) {
            let paid = says(201, &receipt(&self.ledger.attempts[attempt]));
            return Work(
                Booking::Charged,
                if self.plan.event_streams { paid.streamed() } else { paid },
            );
        }
        if self.plan.once_per && self.plan.pending && self.chance(40) {
            let by_word = says(200, PENDING).with("idempotency-outcome", b"pending");
            return Work(
                Booking::Pending,
                if self.plan.steps { by_word } else { says(202, PENDING) },
            );
        }
        let response = match self.random.u8(..6) {
            0 => says(422, "invalid card"),
            1..=3 if self.plan.conditions => says(200, REFUSED),
            1 => says(400, "declined").with("idempotency-outcome", b"declined"),
            _ => says(402, "declined"),
        };
        Work(Booking::Declined, response)
    }

    /// The service asks for the key's next request, before or after it has charged.
    fn unfinished_step(&mut self, key: usize) -> Work {
        let either = if self.random.bool() { Booking::Charged } else { Booking::Nothing };
        self.ledger.keys[key].has_step = true;
        let is_first = self.ledger.attempts_of(key).count() == 1;
        match self.random.u8(..6) {
            0 if is_first => {
                Work(either, says(307, "see the receipt").with("location", b"/payments/7"))
            }
            1 if is_first => {
                Work(Booking::Nothing, says(308, "add a slash").with("location", b"/payments/"))
            }
            2 => Work(either, says(302, "a receipt or a login").with("location", b"/account")),
            3 => Work(
                Booking::Nothing,
                says(503, "maintenance").with("idempotency-outcome", b"not_done"),
            ),
            _ => Work(either, says(503, "after a step").with("idempotency-outcome", b"retryable")),
        }
    }

    /// The service gives no result.
    fn failure(&mut self) -> Work {
        let either = if self.random.bool() { Booking::Charged } else { Booking::Nothing };
        match self.random.u8(..8) {
            0 => Work(Booking::Nothing, says(429, "busy")),
            1 => Work(Booking::Nothing, Upstream::unreachable()),
            2 if self.plan.faults.false_proofs => {
                Work(either, Upstream { executed: true, ..Upstream::unreachable() })
            }
            // A later filter has acted before the connection failed, and says so.
            2 if self.ledger.attempts.len().is_multiple_of(3) => {
                let refusal = Upstream { executed: true, ..Upstream::unreachable() };
                Work(either, refusal.with("idempotency-outcome", b"ambiguous"))
            }
            2 if self.ledger.attempts.len().is_multiple_of(2) => {
                Work(either, Upstream::refused_stream(true))
            }
            2 => Work(either, Upstream::terminated()),
            3 if self.plan.event_streams => Work(either, Upstream::broken_stream()),
            3 => Work(either, Upstream::reset()),
            4 => {
                let status = one_of(&mut self.random, [202, 402]);
                Work(either, says(status, "ambiguous").with("idempotency-outcome", b"ambiguous"))
            }
            5 if self.plan.once_per => {
                let response = says(503, "rolled back").with("idempotency-outcome", b"retryable");
                Work(Booking::Nothing, response)
            }
            _ => Work(either, says(500, "crashed")),
        }
    }

    pub(crate) fn service_event(&mut self, event: ServiceEvent) {
        match event {
            ServiceEvent::Finish { attempt, work } => self.finish(attempt, work),
            ServiceEvent::GiveUp { attempt, response } => {
                if self.ledger.attempts[attempt].is_running() {
                    self.ledger.attempts[attempt].is_given_up = true;
                    self.respond(attempt, response);
                }
            }
            ServiceEvent::Respond { attempt, response } => self.respond(attempt, response),
            ServiceEvent::Answer(server, answer) => {
                let _has_stopped_waiting = server.send(answer.to_string().into_bytes());
            }
        }
    }

    fn finish(&mut self, attempt: usize, mut work: Work) {
        let Attempt { key, number, fence, gateway, call, is_given_up, .. } =
            self.ledger.attempts[attempt];
        let has_caller = !is_given_up && self.gateways[gateway].is_open(call);
        if fence <= self.ledger.keys[key].closed_up_to {
            work = Work(Booking::Nothing, says(409, "this attempt is closed"));
        } else if self.plan.duplicates == Duplicates::RolledBack && !has_caller {
            work.0 = Booking::Nothing;
        }
        let Work(booking, response) = work;
        self.ledger.attempts[attempt].booking = booking;
        self.ledger.attempts[attempt].ended_us = self.now_us;
        self.tell(key, format!("The service ends attempt {number}. Its ledger says: {booking:?}."));
        if booking == Booking::Pending {
            self.plan_failure(attempt);
        }
        if !is_given_up {
            self.respond(attempt, response);
        }
    }

    fn respond(&mut self, attempt: usize, response: Upstream) {
        let Attempt { key, number, gateway, call, .. } = self.ledger.attempts[attempt];
        if let Some(us) = self.frozen_for_us(gateway) {
            return self.after(us, Event::Service(ServiceEvent::Respond { attempt, response }));
        }
        if !self.gateways[gateway].is_open(call) {
            return;
        }
        self.ledger.attempts[attempt].is_refused = !response.executed;
        let body = String::from_utf8_lossy(&response.body);
        let text = match response.status {
            Some(_) if response.breaks => "a stream that breaks off".to_owned(),
            Some(status) if response.details == "via_upstream" => format!("{status} ({body})"),
            Some(_) => response.details.to_owned(),
            None => "a reset".to_owned(),
        };
        if text == "402 (declined)" {
            self.ledger.attempts[attempt].declined_to_gateway_at_us = Some(self.now_us);
        }
        self.tell(key, format!("Gateway {gateway} gets {text} for attempt {number}."));
        self.gateways[gateway].gateway.upstream_answers(call, &response, 0);
    }

    /// A server asks about a key. To drop `reply` ends the call without a response.
    pub(crate) fn question(&mut self, server: usize, body: &[u8], reply: oneshot::Sender<Vec<u8>>) {
        let has_trouble = self.has_faults() && self.chance(self.plan.faults.service / 2);
        let is_dead = self.servers[server].link.condition() == Condition::Dead;
        if is_dead
            || self.now_us < self.plan.faults.silence_us
            || (has_trouble && self.random.bool())
        {
            return;
        }
        let question: Value = serde_json::from_slice(body).unwrap();
        let (upstream_key, fence) = (&question["data"]["key"], &question["data"]["fence"]);
        let mut answer = json!({"key": upstream_key, "fence": fence, "answer": "not_done"});
        // The service does not know a key whose first attempt has not reached it.
        if let Some(key) = self.ledger.keys.iter().position(|key| *upstream_key == key.upstream_key)
        {
            self.answer(key, fence.as_u64().unwrap(), &mut answer);
            self.ledger.note_handled(key, server, self.now_us);
            self.tell(key, format!("The service answers {} to server {server}.", answer["answer"]));
        } else {
            self.ledger.closed_before_arrival.push((upstream_key.clone(), fence.as_u64().unwrap()));
        }
        let delay_max_us = if has_trouble { 12 * SECOND } else { 100 * MS };
        self.within(delay_max_us, Event::Service(ServiceEvent::Answer(reply, answer)));
    }

    fn answer(&mut self, key: usize, fence: u64, answer: &mut Value) {
        let charge = self.ledger.attempts_of(key).find(|it| it.booking == Booking::Charged);
        if let Some(charge) = charge {
            answer["answer"] = json!("done");
            answer["response"] = json!({"status": 201, "body": receipt(charge)});
            return;
        }
        if self.ledger.has(key, Booking::Pending) {
            answer["answer"] = json!("done");
            answer["response"] = json!({"status": 202, "body": PENDING});
            return;
        }
        let is_running = self.ledger.attempts_of(key).any(Attempt::is_running);
        let is_declined = self
            .ledger
            .attempts_of(key)
            .any(|it| it.fence == fence && it.booking == Booking::Declined);
        if is_running && (self.ledger.has(key, Booking::Authorised) || self.chance(70)) {
            answer["answer"] = json!("still_working");
            return;
        }
        let key = &mut self.ledger.keys[key];
        key.closed_up_to = key.closed_up_to.max(fence);
        if is_declined {
            answer["answer"] = json!("done");
            answer["response"] = if self.plan.conditions {
                json!({"status": 200, "body": REFUSED})
            } else {
                json!({"status": 402, "body": "declined, as the service has answered"})
            };
        }
    }
}
