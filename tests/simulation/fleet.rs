//! The gateways, and the network between them and the servers.

use std::rc::Rc;

use latchkey_core::operation::Event as OperationEvent;
use latchkey_core::wire::OBSERVATIONS_PATH;
use latchkey_fuzz::envoy::gateway::Gateway;
use latchkey_fuzz::envoy::host::Call;
use latchkey_fuzz::envoy::stream::Model;
use latchkey_fuzz::envoy::upstream::Upstream;

use crate::plan::{MS, Plan, STATE_TIMEOUT_US};
use crate::server::operations_in;
use crate::store_link::Condition;
use crate::world::{Event, World};

/// The longest time that a message usually takes.
pub(crate) const LATENCY_US: u64 = 30 * MS;

pub(crate) enum FleetEvent {
    /// A gateway's call reaches a server. Without a token, the reply gets lost.
    Arrival {
        gateway: usize,
        call: Rc<Call>,
        token: Option<u32>,
    },
    Reply {
        gateway: usize,
        token: u32,
        reply: Upstream,
    },
    /// No lease depends on this call, so its failure is no trouble.
    ReplyToReports {
        gateway: usize,
        token: u32,
        reply: Upstream,
    },
}

pub(crate) struct GatewayProcess {
    pub(crate) gateway: Gateway,
    pub(crate) cut_off_until_us: u64,
    pub(crate) frozen_until_us: u64,
    pub(crate) crashed_at_us: Option<u64>,
    /// When it was frozen, or one of its calls to a server failed. It may have lost leases then.
    pub(crate) troubled_at_us: Vec<u64>,
}

impl GatewayProcess {
    pub(crate) fn start(number: u64, plan: &Plan) -> Self {
        let gateway = Gateway::new(number, plan.gateway_setup());
        // So a freeze counts as the worker's own delay.
        gateway.envoy.keeps_tick_period.set(true);
        Self {
            gateway,
            cut_off_until_us: 0,
            frozen_until_us: 0,
            crashed_at_us: None,
            troubled_at_us: Vec::new(),
        }
    }

    pub(crate) fn crash(&mut self, now_us: u64) {
        self.gateway.crash();
        self.frozen_until_us = 0;
        self.crashed_at_us = Some(now_us);
    }

    pub(crate) fn is_busy(&self) -> bool {
        let has_executions =
            self.gateway.roots.values().any(|root| root.executions_in_flight() > 0);
        has_executions || !self.gateway.streams.is_empty()
    }

    pub(crate) fn is_at_rest(&self) -> bool {
        !self.is_busy() && self.gateway.calls().iter().all(|(_, call)| call.is_to_server())
    }

    /// Whether the gateway still waits for the service's response to this call or stream.
    pub(crate) fn is_open(&self, call: u32) -> bool {
        self.gateway.envoy.calls.borrow().contains_key(&call)
            || self.gateway.model(call, |model| Model::waits_for_upstream(model)) == Some(true)
    }
}

impl World {
    /// For how long nothing can happen at the gateway. `None` unless it is frozen.
    pub(crate) fn frozen_for_us(&self, gateway: usize) -> Option<u64> {
        self.gateways[gateway].frozen_until_us.checked_sub(self.now_us).filter(|us| *us > 0)
    }

    /// Lets each gateway act, and decides what happens to the messages that it has sent.
    pub(crate) fn let_gateways_work(&mut self, is_tick: bool) {
        for at in 0..self.gateways.len() {
            if self.frozen_for_us(at).is_some() {
                self.note_trouble(at);
                continue;
            }
            let gateway = &mut self.gateways[at].gateway;
            if is_tick {
                gateway.tick();
            }
            gateway.wake();
            let envoy = Rc::clone(&gateway.envoy);
            for (stream, response) in std::mem::take(&mut gateway.responses) {
                self.counts.note_end(at, stream, response.as_ref());
                if self.plan.deliveries {
                    self.delivery_ended(at, stream, response.as_ref());
                } else {
                    self.stream_ended(at, stream, response.as_ref());
                }
            }
            for id in envoy.outgoing.take() {
                let call = envoy.calls.borrow().get(&id).cloned();
                match call {
                    Some(call) if call.is_to_server() => self.call_server(at, id, &call),
                    Some(_) | None if self.plan.deliveries => self.receive_delivery(at, id),
                    Some(_) | None => self.call_service(at, id),
                }
            }
        }
    }

    fn note_trouble(&mut self, gateway: usize) {
        self.gateways[gateway].troubled_at_us.push(self.now_us);
    }

    fn call_server(&mut self, gateway: usize, token: u32, call: &Rc<Call>) {
        let arrival =
            |token| Event::Fleet(FleetEvent::Arrival { gateway, call: Rc::clone(call), token });
        let reply = |reply| Event::Fleet(FleetEvent::Reply { gateway, token, reply });
        if call.headers.iter().any(|(_, value)| value == OBSERVATIONS_PATH.as_bytes()) {
            let reply = self.carry_reports(gateway, call);
            return self
                .after(MS, Event::Fleet(FleetEvent::ReplyToReports { gateway, token, reply }));
        }
        // This has no effect if the call ends earlier.
        self.after(STATE_TIMEOUT_US, reply(Upstream::timeout()));
        if self.now_us < self.gateways[gateway].cut_off_until_us {
            if self.random.bool() {
                self.after(MS, reply(Upstream::unreachable()));
            }
        } else if !self.has_faults() || !self.chance(self.plan.faults.network) {
            self.within(LATENCY_US, arrival(Some(token)));
        } else if self.chance(75) {
            // A copy arrives late, after a reply, a reset or the timeout.
            self.within(8 * STATE_TIMEOUT_US, arrival(None));
            match self.random.u8(..3) {
                0 => self.within(LATENCY_US, arrival(Some(token))),
                1 => self.within(LATENCY_US, reply(Upstream::reset())),
                _ => {}
            }
        }
    }

    pub(crate) fn send_reply(&mut self, gateway: usize, token: Option<u32>, reply: Upstream) {
        if let Some(token) = token {
            self.within(LATENCY_US, Event::Fleet(FleetEvent::Reply { gateway, token, reply }));
        }
    }

    pub(crate) fn fleet_event(&mut self, event: FleetEvent) {
        match event {
            FleetEvent::Arrival { gateway, call, token } => self.arrive(gateway, &call, token),
            FleetEvent::Reply { gateway, token, reply } => {
                if let Some(us) = self.frozen_for_us(gateway) {
                    return self
                        .after(us, Event::Fleet(FleetEvent::Reply { gateway, token, reply }));
                }
                if reply.status != Some(200) && self.gateways[gateway].is_open(token) {
                    self.note_trouble(gateway);
                }
                self.gateways[gateway].gateway.end_call(token, &reply);
            }
            FleetEvent::ReplyToReports { gateway, token, ref reply } => {
                match self.frozen_for_us(gateway) {
                    Some(us) => self.after(us, Event::Fleet(event)),
                    None => self.gateways[gateway].gateway.end_call(token, reply),
                }
            }
        }
    }

    fn arrive(&mut self, gateway: usize, call: &Call, token: Option<u32>) {
        let at = self.random.usize(..self.servers.len());
        if self.servers[at].link.condition() == Condition::Dead {
            return self.send_reply(gateway, token, Upstream::unreachable());
        }
        let operations = operations_in(&call.body);
        for operation in &operations {
            if let OperationEvent::Filter { event, .. } = &operation.event
                && !self.plan.deliveries
            {
                let key = self.ledger.key_named(&event.subject().request_id);
                self.ledger.note_handled(key, at, self.now_us);
            }
        }
        self.servers[at].take_batch(gateway, token, operations);
    }
}
