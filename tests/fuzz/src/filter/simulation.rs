//! A run in which a seed plans a minute of traffic and faults for two gateways.
//!
//! Messages take realistic times here, so runs get as far as expired leases and late outcomes.

use std::collections::BTreeMap;
use std::rc::Rc;

use fastrand::Rng;
use latchkey_core::record::OnAmbiguous;

use super::host::Call;
use super::invariants::{self, Summary};
use super::settings::{Manner, STATE_TIMEOUT_MS, Settings};
use super::stream::Model;
use super::upstream::Upstream;
use super::world::{TICK_US, TICKS_PER_PING, World};

/// Few keys, so that most requests meet one that is in use.
const KEYS: u32 = 12;
const REQUESTS: u32 = 36;
const TRAFFIC_US: u64 = 60_000_000;
const END_US: u64 = 75_000_000;
const TIMEOUT_US: u64 = STATE_TIMEOUT_MS * 1_000;

/// What goes wrong in a simulation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scenario {
    /// The percentage of calls to the server that get lost, arrive late or arrive twice.
    pub network: u8,
    /// The percentage of executions that fail.
    pub upstream: u8,
    /// Whether the store and each gateway's link to it are away for a while.
    pub outages: bool,
    /// Whether a gateway crashes.
    pub crashes: bool,
}

/// What happens at a gateway, or to its calls.
enum Event {
    Request {
        key: u32,
    },
    HangUp {
        stream: u32,
    },
    /// A call reaches the server. Without a token, the reply gets lost.
    Arrival(Rc<Call>, Option<u32>),
    Reply(u32, Upstream),
    UpstreamResponse(u32, Upstream),
    Store {
        up: bool,
    },
    Link {
        up: bool,
    },
    Crash,
}

struct Simulation {
    world: World,
    scenario: Scenario,
    random: Rng,
    now_us: u64,
    /// Events and their gateways, by time.
    events: BTreeMap<u64, Vec<(usize, Event)>>,
    store_up: bool,
    links_up: [bool; 2],
}

/// Runs a scenario, and checks the invariants. Six seeds in a row cover all ways to execute, each
/// with duplicates that wait and that are rejected. The next six use streams to the server.
pub fn simulate(seed: u64, scenario: Scenario, policy: OnAmbiguous) -> Summary {
    let manner = [Manner::Direct, Manner::Cluster, Manner::Attached][(seed % 3) as usize];
    let mut settings = Settings::fleet(manner, seed % 2 == 1, policy == OnAmbiguous::Hold);
    settings.stream = seed / 6 % 2 == 1;
    let mut it = Simulation {
        world: World::new(settings),
        scenario,
        random: Rng::with_seed(seed),
        now_us: 0,
        events: BTreeMap::new(),
        store_up: true,
        links_up: [true; 2],
    };
    it.plan();
    for tick in 0..END_US / TICK_US {
        it.run_until(tick * TICK_US);
        if it.store_up && tick.is_multiple_of(TICKS_PER_PING) {
            it.world.server.ping();
        }
        it.world.tick();
        it.send(0);
        it.send(1);
    }
    it.world.come_to_rest();
    invariants::check(&it.world)
}

impl Simulation {
    fn after(&mut self, us: u64, gateway: usize, event: Event) {
        self.events.entry(self.now_us + us).or_default().push((gateway, event));
    }

    fn within(&mut self, us: u64, gateway: usize, event: Event) {
        let us = self.random.u64(..us);
        self.after(us, gateway, event);
    }

    fn chance(&mut self, percent: u8) -> bool {
        self.random.u8(..100) < percent
    }

    fn plan(&mut self) {
        for _ in 0..REQUESTS {
            let (us, key) = (self.random.u64(..TRAFFIC_US), self.random.u32(..KEYS));
            // A few duplicates at nearly the same moment.
            for _ in 0..self.random.u8(1..=3) {
                let (us, gateway) = (us + self.random.u64(..2_000), self.random.usize(..2));
                self.after(us, gateway, Event::Request { key });
            }
        }
        if self.scenario.outages {
            self.plan_outage(0, |up| Event::Store { up });
            self.plan_outage(0, |up| Event::Link { up });
            self.plan_outage(1, |up| Event::Link { up });
        }
        if self.scenario.crashes {
            self.within(TRAFFIC_US, 0, Event::Crash);
        }
    }

    fn plan_outage(&mut self, gateway: usize, event: fn(bool) -> Event) {
        let (from, length) =
            (self.random.u64(..TRAFFIC_US), self.random.u64(1_000_000..13_000_000));
        self.after(from, gateway, event(false));
        self.after(from + length, gateway, event(true));
    }

    fn run_until(&mut self, end_us: u64) {
        while self.now_us < end_us {
            let next_us = self.events.keys().next().map_or(end_us, |us| end_us.min(*us));
            self.world.advance(next_us - self.now_us);
            self.now_us = next_us;
            for (gateway, event) in self.events.remove(&next_us).unwrap_or_default() {
                self.handle(gateway, event);
                self.send(gateway);
            }
        }
    }

    fn handle(&mut self, at: usize, event: Event) {
        let gateway = &mut self.world.gateways[at];
        match event {
            Event::Request { key } => {
                let key = format!("key-{key}");
                let stream = gateway.open(Model::post("/payments", Some(&key)), false);
                gateway.request_piece(stream, key.as_bytes(), true);
                // Hanging up resets an attached execution, so there it counts as a fault.
                let is_fault = self.world.settings.manner == Manner::Attached;
                if (!is_fault || self.scenario != Scenario::default()) && self.chance(20) {
                    self.within(5_000_000, at, Event::HangUp { stream });
                }
            }
            Event::HangUp { stream } => gateway.gone(stream, b"downstream_remote_disconnect"),
            Event::Arrival(call, token) => {
                let reply = if self.store_up {
                    self.world.server.answer(&call)
                } else {
                    Upstream::answer(503, b"the store is unavailable")
                };
                if let Some(token) = token {
                    self.within(30_000, at, Event::Reply(token, reply));
                }
            }
            Event::Reply(token, reply) => gateway.end_call(token, &reply),
            Event::UpstreamResponse(id, response) => gateway.upstream_answers(id, &response, 0),
            Event::Store { up } => self.store_up = up,
            Event::Link { up } => self.links_up[at] = up,
            Event::Crash => gateway.crash(),
        }
    }

    /// Decides what happens to the messages that a gateway has just sent.
    fn send(&mut self, at: usize) {
        self.world.gateways[at].wake();
        let envoy = Rc::clone(&self.world.gateways[at].envoy);
        for id in envoy.outgoing.take() {
            match envoy.executions.borrow().get(&id) {
                Some(execution) => self.call_upstream(at, id, execution.fence),
                None => self.call_server(at, id, &envoy.calls.borrow()[&id]),
            }
        }
    }

    fn call_server(&mut self, at: usize, token: u32, call: &Rc<Call>) {
        let arrival = |token| Event::Arrival(Rc::clone(call), token);
        // This has no effect if the call ends earlier.
        self.after(TIMEOUT_US, at, Event::Reply(token, Upstream::timeout()));
        if !self.store_up || !self.links_up[at] {
            if self.chance(50) {
                self.after(1_000, at, Event::Reply(token, Upstream::unreachable()));
            }
        } else if !self.chance(self.scenario.network) {
            self.within(30_000, at, arrival(Some(token)));
        } else if self.chance(75) {
            // A copy arrives late, after a reply, a reset or the timeout.
            self.within(8 * TIMEOUT_US, at, arrival(None));
            match self.random.u8(..3) {
                0 => self.within(30_000, at, arrival(Some(token))),
                1 => self.within(30_000, at, Event::Reply(token, Upstream::reset())),
                _ => {}
            }
        }
    }

    fn call_upstream(&mut self, at: usize, id: u32, fence: u64) {
        let response = match self.chance(self.scenario.upstream).then(|| self.random.u8(..5)) {
            None => Upstream::answer(201, format!("paid {fence}").as_bytes()),
            Some(0) => Upstream { executed: false, ..Upstream::answer(503, b"busy") },
            Some(1) => Upstream::unreachable(),
            Some(2) => Upstream::terminated(),
            Some(3) => Upstream::reset(),
            Some(_) => Upstream { executed: self.chance(50), ..Upstream::answer(500, b"oops") },
        };
        // Some take longer than a lease. Only a faulty upstream takes longer than the timeout.
        let slow_us = if self.scenario.upstream > 0 { 20_000_000 } else { 12_000_000 };
        let longest_us = if self.chance(20) { slow_us } else { 400_000 };
        self.within(longest_us, at, Event::UpstreamResponse(id, response));
    }
}
