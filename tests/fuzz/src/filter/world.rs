//! Gateways and their server, with one time for all.

use latchkey_recordings::MemoryServer;

use super::server::answer;
use super::settings::Settings;
use crate::envoy::gateway::Gateway;
use crate::envoy::stream::Model;
use crate::envoy::upstream::Upstream;

const TICK_US: u64 = 50_000;
const TICKS_PER_PING: u64 = 20;

/// Longer than any timeout, wait or lease of the configuration.
const TICKS_MAX: u64 = 2_000;

pub(super) struct World {
    pub(super) settings: Settings,
    pub(super) gateways: Vec<Gateway>,
    pub(super) server: MemoryServer,
}

impl World {
    pub(super) fn new(settings: Settings) -> Self {
        let gateways = (0..=u64::from(settings.fleet)).map(|it| Gateway::new(it, settings.setup()));
        Self {
            settings,
            gateways: gateways.collect(),
            server: MemoryServer::new(1_000_000_000_000),
        }
    }

    /// Moves all clocks.
    pub(super) fn advance(&self, us: u64) {
        self.server.clock.advance(us);
        for gateway in &self.gateways {
            gateway.envoy.now_us.update(|now_us| now_us + us);
        }
    }

    pub(super) fn tick(&mut self) {
        self.gateways.iter_mut().for_each(Gateway::tick);
    }

    /// Ends all faults and answers everything. Then the gateways must have nothing left to do.
    pub(super) fn come_to_rest(&mut self) {
        for gateway in &self.gateways {
            gateway.envoy.faults.take();
        }
        self.answer_until("streams do not end", |it| it.streams.is_empty());
        self.answer_until("executions do not end", |it| {
            let listens = it.calls().iter().any(|(_, call)| !call.is_to_server());
            !listens && it.roots.values().all(|root| root.executions_in_flight() == 0)
        });
        for gateway in &mut self.gateways {
            for id in gateway.roots.keys() {
                assert_eq!(
                    gateway.envoy.execution_gauges(*id),
                    0,
                    "the gauge still counts executions"
                );
            }
            gateway.replace();
        }
        self.answer_until("replaced roots do not end", |it| it.roots.len() == 1);
    }

    fn answer_until(&mut self, failure: &str, is_done: impl Fn(&Gateway) -> bool) {
        for tick in 1..=TICKS_MAX {
            self.gateways.iter_mut().for_each(Gateway::wake);
            if self.gateways.iter().all(&is_done) {
                return;
            }
            self.answer_all();
            self.advance(TICK_US);
            if tick.is_multiple_of(TICKS_PER_PING) {
                self.server.ping();
            }
            self.tick();
        }
        let streams: Vec<_> = self.gateways.iter().map(|it| it.envoy.streams.take()).collect();
        panic!("{failure}. Open streams: {streams:#?}");
    }

    fn answer_all(&mut self) {
        for gateway in &mut self.gateways {
            for id in gateway.streams_that(|model| !model.request_is_whole) {
                gateway.end_of_request(id);
            }
            gateway.wake();
            for (token, call) in gateway.calls() {
                let answer = if call.is_to_server() {
                    answer(&self.server, &call)
                } else {
                    Upstream::paid()
                };
                gateway.end_call(token, &answer);
            }
            for id in gateway.streams_that(Model::waits_for_upstream) {
                gateway.upstream_answers(id, &Upstream::paid(), 0);
            }
        }
    }
}
