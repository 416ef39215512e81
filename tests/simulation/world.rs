//! Everything in one run, and the loop that moves its time.
//!
//! The other files add what each party does when its [`Event`] comes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use fastrand::Rng;
use latchkey_core::time::StoreTime;
use latchkey_state::StoreClock;
use latchkey_state::stores::memory::MemoryStore;

use crate::clients::ClientEvent;
use crate::counts::Counts;
use crate::deliveries::{Deliveries, DeliveryEvent};
use crate::faults::Fault;
use crate::fleet::{FleetEvent, GatewayProcess};
use crate::judge::Judgement;
use crate::ledger::Ledger;
use crate::operator::OperatorEvent;
use crate::pending::PendingEvent;
use crate::plan::{BUSY_US, EPOCH_US, MS, Plan, SECOND};
use crate::server::{Output, Server};
use crate::service::ServiceEvent;
use crate::store_link::StoreLink;
use crate::story::Story;

/// The filter's own period. A gateway without work gets fewer ticks, which saves most of a run's time.
const TICK_US: u64 = 50 * MS;

/// After this time, a key without a result counts as one that never gets any.
const END_US: u64 = 50 * 60 * SECOND;

pub(crate) enum Event {
    Client(ClientEvent),
    Delivery(DeliveryEvent),
    Fleet(FleetEvent),
    Service(ServiceEvent),
    Pending(PendingEvent),
    Operator(OperatorEvent),
    Fault(Fault),
}

pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) random: Rng,
    /// The time since the run began.
    pub(crate) now_us: u64,
    events: BTreeMap<u64, Vec<Event>>,
    clock: StoreClock,
    store: Arc<MemoryStore>,
    output: (Sender<Output>, Receiver<Output>),
    pub(crate) gateways: Vec<GatewayProcess>,
    pub(crate) servers: Vec<Server>,
    pub(crate) operator_token: String,
    pub(crate) ledger: Ledger,
    pub(crate) counts: Counts,
    pub(crate) deliveries: Deliveries,
    pub(crate) story: Story,
    pub(crate) judgement: Judgement,
}

impl World {
    /// Runs `plan` until every client has its result, and judges it.
    pub(crate) async fn run(plan: Plan, random: Rng) -> (Judgement, Story) {
        let clock = StoreClock::manual(StoreTime(EPOCH_US));
        let mut world = Self {
            plan,
            counts: Counts::new(random.get_seed()),
            random,
            now_us: 0,
            events: BTreeMap::new(),
            store: Arc::new(MemoryStore::new(clock.clone())),
            clock,
            output: channel(),
            gateways: (0..2).map(|number| GatewayProcess::start(number, &plan)).collect(),
            servers: Vec::new(),
            operator_token: String::new(),
            ledger: Ledger::default(),
            deliveries: Deliveries::default(),
            story: Story::default(),
            judgement: Judgement::default(),
        };
        for number in 0..2 {
            let server = world.start_server(number).await;
            world.servers.push(server);
        }
        world.operator_token = world.servers[0].create_operator().await;
        if plan.deliveries {
            world.plan_deliveries();
            world.plan_faults();
            world.run_until_at_rest().await;
            world.judge_deliveries();
            return (world.judgement, world.story);
        }
        world.plan_orders();
        world.plan_faults();
        // After a silence, each overdue key gets its next question within a minute.
        let first_visit_us =
            if plan.faults.silence_us > 0 { plan.faults.silence_us + 2 * BUSY_US } else { SECOND };
        world.after(first_visit_us, Event::Operator(OperatorEvent::Visit));

        world.run_until_at_rest().await;
        if plan.once_per {
            world.pay_all_orders_again();
            world.run_until_at_rest().await;
        }
        // The gateways report their counts, and the servers write what they have buffered.
        let end_us = world.now_us + 15 * SECOND;
        while world.now_us < end_us {
            world.step().await;
        }
        world.judge().await;
        (world.judgement, world.story)
    }

    pub(crate) async fn start_server(&mut self, number: usize) -> Server {
        let link = StoreLink::new(self.store.clone());
        let mut server =
            Server::start(number, link, &self.clock, &self.plan, self.output.0.clone()).await;
        server.start_background_tasks();
        server
    }

    async fn run_until_at_rest(&mut self) {
        while !self.is_at_rest() && self.now_us < END_US + self.plan.faults.silence_us {
            self.step().await;
        }
    }

    fn is_at_rest(&self) -> bool {
        self.now_us > 2 * BUSY_US
            && self.ledger.is_at_rest()
            && self.deliveries.is_at_rest()
            && self.gateways.iter().all(GatewayProcess::is_at_rest)
    }

    /// Goes to the next event or tick.
    async fn step(&mut self) {
        let is_busy = self.gateways.iter().any(GatewayProcess::is_busy);
        let period_us = if is_busy { TICK_US } else { SECOND };
        let tick_us = (self.now_us / period_us + 1) * period_us;
        let next_us = self.events.keys().next().map_or(tick_us, |at_us| tick_us.min(*at_us));
        let passed_us = next_us - self.now_us;
        self.now_us = next_us;
        self.clock.advance(passed_us);
        for process in &self.gateways {
            process.gateway.envoy.now_us.update(|now_us| now_us + passed_us);
        }
        tokio::time::advance(Duration::from_micros(passed_us)).await;
        self.let_servers_work().await;

        for event in self.events.remove(&next_us).unwrap_or_default() {
            match event {
                Event::Client(event) => self.client_event(event),
                Event::Delivery(event) => self.delivery_event(event),
                Event::Fleet(event) => self.fleet_event(event),
                Event::Service(event) => self.service_event(event),
                Event::Pending(event) => self.pending_event(event).await,
                Event::Operator(event) => self.operator_event(event).await,
                Event::Fault(fault) => self.fault(fault).await,
            }
            self.let_gateways_work(false);
            self.let_servers_work().await;
        }
        self.let_gateways_work(next_us == tick_us);
    }

    /// Runs the servers' tasks until all of them wait, and takes what they have sent.
    async fn let_servers_work(&mut self) {
        let requests =
            |world: &Self| world.servers.iter().map(|it| it.link.requests()).sum::<u64>();
        loop {
            let before = requests(self);
            tokio::task::yield_now().await;
            if requests(self) == before {
                break;
            }
        }
        while let Ok(output) = self.output.1.try_recv() {
            match output {
                Output::Reply { gateway, token, reply } => self.send_reply(gateway, token, reply),
                Output::Success { key } if self.plan.deliveries => {
                    self.deliveries.note_stored_success(&key)
                }
                Output::Success { key } => self.ledger.note_stored_success(&key, self.now_us),
                Output::Question { server, body, answer } => self.question(server, &body, answer),
            }
        }
    }

    pub(crate) fn after(&mut self, us: u64, event: Event) {
        self.events.entry(self.now_us + us).or_default().push(event);
    }

    pub(crate) fn within(&mut self, us: u64, event: Event) {
        let us = self.random.u64(..us);
        self.after(us, event);
    }

    pub(crate) fn chance(&mut self, percent: u8) -> bool {
        self.random.u8(..100) < percent
    }

    /// Whether the service and the network may still have trouble.
    pub(crate) const fn has_faults(&self) -> bool {
        self.now_us < 2 * BUSY_US
    }

    /// Adds a line about the key with this index to the story.
    pub(crate) fn tell(&mut self, key: usize, text: impl std::fmt::Display) {
        let key = &self.ledger.keys[key];
        self.story.add(self.now_us, Some(key.order), format!("{}: {text}", key.name));
    }
}
