//! Customers' browser tabs. They retry and decide as `docs/examples/pay.html` and `pay.py` do.

use latchkey_fuzz::envoy::Manner;
use latchkey_fuzz::envoy::stream::{ClientResponse, Model, header, pair};
use serde_json::{Value, json};

use crate::ledger::{Key, Order};
use crate::plan::{BUSY_US, Faults, MS, SECOND, one_of};
use crate::world::{Event, World};

const ORDERS: usize = 20;

/// The examples' limits for one attempt, and for all attempts together.
const TIMEOUT_US: u64 = 10 * SECOND;
const DEADLINE_US: u64 = 60 * SECOND;

const CARDS_MAX: usize = 3;

pub(crate) enum ClientEvent {
    /// The customer presses "Pay".
    Pay {
        tab: usize,
    },
    Send {
        tab: usize,
    },
    /// The tab stops waiting for this stream.
    Timeout {
        tab: usize,
        gateway: usize,
        stream: u32,
    },
}

pub(crate) struct Tab {
    name: String,
    order: usize,
    pub(crate) key: usize,
    /// How many more cards the customer tries. `pay.py` tries none.
    cards_left: usize,
    /// The gateway and the stream of the request that is under way.
    request: Option<(usize, u32)>,
    deadline_us: u64,
    pause_us: u64,
    pub(crate) is_done: bool,
}

/// What a tab shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shown {
    Paid,
    Declined,
    /// Another request has completed the order.
    OrderCompleted,
    Unknown,
}

impl World {
    pub(crate) fn plan_orders(&mut self) {
        for order in 0..ORDERS {
            let (client, number) = (["ann", "bob"][order % 2], format!("{}", 1001 + order / 2));
            self.ledger.orders.push(Order {
                client,
                number,
                handled_at_us: [None; 2],
                has_lost_server: false,
            });
            let start_us = self.random.u64(..BUSY_US);
            let first = self.open_tab(order, "a", start_us);
            if self.chance(self.plan.twins) {
                let twin = Tab {
                    name: String::new(),
                    cards_left: 0,
                    request: None,
                    ..self.ledger.tabs[first]
                };
                self.ledger.tabs.push(twin);
                let delay_max_us = one_of(&mut self.random, [2 * MS, 20 * SECOND]);
                let pay = ClientEvent::Pay { tab: first + 1 };
                let delay_us = self.random.u64(..delay_max_us);
                self.after(start_us + delay_us, Event::Client(pay));
            }
            if self.chance(self.plan.second_tabs) {
                let delay_max_us = one_of(&mut self.random, [5, 40, 400]) * SECOND;
                let delay_us = self.random.u64(..delay_max_us);
                self.open_tab(order, "b", start_us + delay_us);
            }
        }
    }

    /// Long after all faults, each customer tries once more, with a good card.
    pub(crate) fn pay_all_orders_again(&mut self) {
        self.plan.declines = 0;
        for order in 0..ORDERS {
            self.open_tab(order, "z", 0);
        }
    }

    pub(crate) fn open_tab(&mut self, order: usize, letter: &str, start_us: u64) -> usize {
        let Order { client, number, .. } = &self.ledger.orders[order];
        let name = format!("{client}-{number}-{letter}");
        let cards_left = if self.random.bool() { CARDS_MAX } else { 1 };
        let tab = self.ledger.tabs.len();
        self.ledger.tabs.push(Tab {
            name,
            order,
            key: 0,
            cards_left,
            request: None,
            deadline_us: 0,
            pause_us: 0,
            is_done: false,
        });
        self.take_next_key(tab);
        self.after(start_us, Event::Client(ClientEvent::Pay { tab }));
        tab
    }

    fn take_next_key(&mut self, tab: usize) {
        let tab = &mut self.ledger.tabs[tab];
        tab.cards_left -= 1;
        tab.key = self.ledger.keys.len();
        let name = format!("{}{}", tab.name, tab.key);
        let is_unsent = self.plan.keyless && tab.name.ends_with('b');
        let (order, card) = (tab.order, tab.cards_left);
        self.ledger.keys.push(Key { name, order, card, is_unsent, ..Key::default() });
    }

    pub(crate) fn client_event(&mut self, event: ClientEvent) {
        match event {
            ClientEvent::Pay { tab } => {
                self.ledger.tabs[tab].deadline_us = self.now_us + DEADLINE_US;
                self.ledger.tabs[tab].pause_us = 250 * MS;
                self.send(tab, "/payments");
            }
            ClientEvent::Send { tab } => self.send(tab, "/payments"),
            ClientEvent::Timeout { tab, gateway, stream } => {
                if self.ledger.tabs[tab].request == Some((gateway, stream)) {
                    self.stream_ended(gateway, stream, None);
                }
                match self.frozen_for_us(gateway) {
                    Some(us) => self.after(us, Event::Client(event)),
                    None => {
                        self.gateways[gateway].gateway.gone(stream, b"downstream_remote_disconnect")
                    }
                }
            }
        }
    }

    fn send(&mut self, tab: usize, path: &str) {
        let gateway = self.random.usize(..self.gateways.len());
        if self.frozen_for_us(gateway).is_some() {
            return self.retry(tab, 0);
        }
        let Key { name, order, card, is_unsent, .. } = &self.ledger.keys[self.ledger.tabs[tab].key];
        let Order { client, number, .. } = &self.ledger.orders[*order];
        let mut request = Model::post(path, (!is_unsent).then_some(name.as_str()));
        request.request.push(pair("x-request-id", name.as_bytes()));
        request.request.push(pair("x-client", client.as_bytes()));
        request.request.push(pair("content-type", b"application/json"));
        // The service's ledger knows a request by the member `key`.
        let body = json!({"order": number, "card": card, "key": name}).to_string();
        let stream = self.gateways[gateway].gateway.open(request, false);
        self.counts.note_request(gateway, stream, client);
        self.ledger.tabs[tab].request = Some((gateway, stream));
        self.gateways[gateway].gateway.request_piece(stream, body.as_bytes(), true);

        // Hanging up resets an attached execution, so there it counts as a fault.
        let may_hang_up =
            self.plan.manner != Manner::Attached || self.plan.faults != Faults::default();
        let hangs_up = may_hang_up && self.has_faults() && self.chance(15);
        // Some clients outlast the rule's timeout, as SDKs do.
        let patience_us = if tab.is_multiple_of(3) { 2 * TIMEOUT_US } else { TIMEOUT_US };
        let timeout_us = if hangs_up { self.random.u64(..5 * SECOND) } else { patience_us };
        self.after(timeout_us, Event::Client(ClientEvent::Timeout { tab, gateway, stream }));
    }

    /// A stream has ended, with a whole `response` or without one.
    pub(crate) fn stream_ended(
        &mut self,
        gateway: usize,
        stream: u32,
        response: Option<&ClientResponse>,
    ) {
        let request = Some((gateway, stream));
        let Some(tab) = self.ledger.tabs.iter().position(|tab| tab.request == request) else {
            return;
        };
        self.ledger.tabs[tab].request = None;
        let Some(response) = response else { return self.retry(tab, 0) };
        let text = |name| header(&response.headers, name).map(String::from_utf8_lossy);
        if let (307 | 308, Some(location), None) =
            (response.status, text("location"), text("idempotency-status"))
        {
            return self.send(tab, &location);
        }
        let is_retried = match text("x-should-retry") {
            Some(hint) => hint == "true",
            None => matches!(response.status, 429 | 502 | 503 | 504),
        };
        let is_unknown =
            problem_code(response).is_some_and(|code| code == "idempotency-outcome-unknown");
        self.judge_advice(self.ledger.tabs[tab].key, is_unknown && !is_retried);
        if is_retried {
            let seconds = text("retry-after").map_or(0, |seconds| seconds.parse().unwrap());
            return self.retry(tab, seconds * SECOND);
        }

        let (key, shown, heard) = (self.ledger.tabs[tab].key, shown(response), describe(response));
        self.tell(key, format!("The client gets {heard}, and shows {shown:?}."));
        let has_result =
            text("idempotent-replayed").is_some() || heard.contains("replay-unavailable");
        let is_pending = response.status == 202
            || ["idempotency-key-status", "idempotency-order-status"]
                .into_iter()
                .any(|name| text(name).is_some_and(|status| status == "202"));
        let noted = &mut self.ledger.keys[key];
        match shown {
            // The customer leaves for their bank's page.
            Shown::Paid if is_pending => {}
            Shown::Paid => {
                if response.status == 201 && text("idempotency-status").is_none() {
                    noted.receipts.insert(String::from_utf8_lossy(&response.body).into_owned());
                }
                noted.heard_success = Some(heard);
            }
            Shown::Declined => noted.heard_decline = Some(heard),
            Shown::OrderCompleted => noted.has_heard_order_completed |= !is_pending,
            // Whatever its hint says, a stored decline is what a charged key must not end with.
            Shown::Unknown if has_result && heard == "402 (declined)" => {
                noted.heard_decline = Some(heard)
            }
            Shown::Unknown if has_result => {}
            Shown::Unknown => return self.come_back_later(tab),
        }
        if shown == Shown::Declined && self.ledger.tabs[tab].cards_left > 0 {
            self.take_next_key(tab);
            self.within(10 * SECOND, Event::Client(ClientEvent::Pay { tab }));
        } else {
            self.ledger.tabs[tab].is_done = true;
        }
    }

    fn retry(&mut self, tab: usize, retry_after_us: u64) {
        let Tab { pause_us, deadline_us, .. } = self.ledger.tabs[tab];
        let wait_us = retry_after_us + self.random.u64(1..pause_us);
        if self.now_us + wait_us >= deadline_us {
            return self.come_back_later(tab);
        }
        self.ledger.tabs[tab].pause_us = (2 * pause_us).min(10 * SECOND);
        self.after(wait_us, Event::Client(ClientEvent::Send { tab }));
    }

    fn come_back_later(&mut self, tab: usize) {
        let longest_us = one_of(&mut self.random, [20, 200]) * SECOND;
        self.within(longest_us, Event::Client(ClientEvent::Pay { tab }));
    }
}

pub(crate) fn problem_code(response: &ClientResponse) -> Option<String> {
    let body: Value = serde_json::from_slice(&response.body).ok()?;
    Some(body["code"].as_str()?.to_owned())
}

fn shown(response: &ClientResponse) -> Shown {
    let has_hint = header(&response.headers, "x-should-retry").is_some();
    let standing = header(&response.headers, "idempotency-key-standing");
    if problem_code(response).is_some_and(|code| code == "idempotency-order-completed") {
        return Shown::OrderCompleted;
    }
    if problem_code(response).is_some_and(|code| code == "idempotency-replay-unavailable") {
        return match standing {
            Some(b"succeeded") => Shown::Paid,
            Some(b"declined") => Shown::Declined,
            Some(_) | None => Shown::Unknown,
        };
    }
    match response.status {
        200..=299 if !has_hint || standing == Some(b"succeeded") => Shown::Paid,
        200 if standing == Some(b"declined") => Shown::Declined,
        400 | 402 | 422 if !has_hint => Shown::Declined,
        _ => Shown::Unknown,
    }
}

fn describe(response: &ClientResponse) -> String {
    let body = problem_code(response)
        .unwrap_or_else(|| String::from_utf8_lossy(&response.body).into_owned());
    let is_unstored = header(&response.headers, "idempotency-status").is_some();
    format!("{} ({body}){}", response.status, if is_unstored { ", unstored" } else { "" })
}
