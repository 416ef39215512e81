//! Admits new requests as executions, lets them wait in the queue, or refuses them.
//!
//! A refusal costs Envoy almost half as much as a success, and its client comes back. So refusals
//! would keep a worker busy long after a surge. As in linkerd2-proxy's queue, a request that finds
//! no *place* waits while places keep coming free. If none does, the queue has *stalled*, and fails
//! fast until the next request finds a place.
//!
//! A request has a place if `limits` allow another execution for its client, and the next call to
//! the server is not full already. So new claims never pile up in front of admitted work. A worker
//! that is late has only a few of them under way: more would lengthen each turn of its
//! event loop, and so delay all calls.
//!
//! A request whose response will be large also needs memory for that response, which stays reserved
//! until the response is there. If that is lacking at its turn, it steps aside until there is some.
//! Other requests ignore these reservations, and so never wait for them.
//!
//! A session's request never waits in the queue: see [`Policy::may_queue`].

pub(super) mod delay;
pub(super) mod outage;
pub(super) mod queue;
pub(super) mod response_sizes;

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use latchkey_core::config::{Config, Execute, ExecuteTo, Limits};

use self::delay::OVERLOAD_WAIT_MAX;
use self::queue::{NewRequest, WaitsFor};
use self::response_sizes::ResponseSizes;
use super::batch::OPERATIONS_MAX;
use super::client::{overloaded, state_failure};
use super::execution::Execution;
use super::policy::Policy;
use super::{Command, Engine, Ledger, Usage};
use crate::metric::Metric;
use crate::responses::HttpResponse;
use crate::time::Instant;

/// The most requests in a worker's queue. One client's usual share of it is several seconds' work.
pub const QUEUED_MAX: u32 = 16_384;

/// How many first claims a late worker has under way. Their work takes it some tens of ms.
const LATE_WORKER_CLAIMS: usize = 64;

/// The most clients whose requests are refused before they are read. Each is checked at each event.
const REFUSED_CLIENTS_MAX: usize = 32;

/// Whether the queue moves, and whom it has no room for.
#[derive(Debug, Default)]
pub(super) struct Admission {
    /// When a queued request last got a place, in working time.
    moved: Duration,
    is_stalled: bool,
    refused_clients: Rc<BTreeSet<String>>,
}

impl Engine {
    /// Clients whose next request would be refused, so that it need not be read and hashed first.
    #[must_use]
    pub fn refused_clients(&self) -> &Rc<BTreeSet<String>> {
        &self.admission.refused_clients
    }

    /// Whether requests wait for a place, or have just waited in vain.
    pub(super) fn lacks_places(&self) -> bool {
        self.admission.is_stalled || self.queue.has_any(WaitsFor::Place)
    }

    /// Starts an execution for `request`, or queues it, or refuses it.
    pub(super) fn submit(&mut self, request: NewRequest, now: Instant, out: &mut Vec<Command>) {
        let client = request.client();
        if !self.has_memory_for(client, request.bytes) {
            return self.refuse(&request, out);
        }

        let may_wait = request.policy().may_queue;
        let is_next = !may_wait || (!self.queue.has_client(client) && self.takes_claims(now));
        let has_place = is_next && request.fits(&self.memory, &self.config.limits);
        let needs_to_step_aside = may_wait
            && (self.queue.waits_for_memory_like(&request) || !self.can_reserve_for(&request));
        if has_place && !needs_to_step_aside {
            self.start_execution(request, now, out);
        } else if !may_wait && self.is_outage(now) {
            self.give_up_without_claim(&request, out);
        } else if may_wait && self.may_queue(client, now) {
            let was_server_awaited = self.awaits_server();
            let waits_for = if has_place { WaitsFor::Memory } else { WaitsFor::Place };
            self.queue.push(NewRequest { was_server_awaited, ..request }, waits_for);
        } else {
            if self.admission.refused_clients.len() < REFUSED_CLIENTS_MAX {
                Rc::make_mut(&mut self.admission.refused_clients).insert(client.to_owned());
            }
            self.refuse(&request, out);
        }
    }

    /// Gives the free places to queued requests. Returns whether any has got one.
    pub(super) fn admit_queued(&mut self, now: Instant, out: &mut Vec<Command>) -> bool {
        let mut has_admitted = false;
        while self.queue.has_any(WaitsFor::Place) && self.takes_claims(now) {
            let fits = |request: &NewRequest| request.fits(&self.memory, &self.config.limits);
            let Some(request) = self.queue.pop_next(WaitsFor::Place, fits) else { break };
            if !self.can_reserve_for(&request) {
                self.queue.push(request, WaitsFor::Memory);
                continue;
            }

            self.log_queued(&request, now, out);
            self.admission.moved = self.delay.working(now);
            self.start_execution(request, now, out);
            has_admitted = true;
        }
        has_admitted
    }

    /// Lets as many requests wait for a place again as there is memory for their responses.
    pub(super) fn recall_queued(&mut self) {
        let Self { queue, memory, config: Config { limits, .. }, response_sizes, .. } = self;
        let needed = |request: &NewRequest| request.reservation(response_sizes, limits);

        let mut recalled = Vec::new();
        while let Some(request) = queue.pop_next(WaitsFor::Memory, |request| {
            memory.can_reserve(request.client(), needed(request), limits)
        }) {
            memory.reserve(request.client(), needed(&request));
            recalled.push(request);
        }
        // These reservations have only counted how many fit. A request gets its own with its place.
        for request in recalled {
            memory.end_reservation(request.client(), needed(&request));
            queue.push(request, WaitsFor::Place);
        }
    }

    fn can_reserve_for(&self, request: &NewRequest) -> bool {
        let needed = request.reservation(&self.response_sizes, &self.config.limits);
        self.memory.can_reserve(request.client(), needed, &self.config.limits)
    }

    /// Answers the queued requests that have waited too long.
    pub(super) fn time_out_queued(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.queue.drop_gone();
        self.time_out_those_waiting_for(WaitsFor::Place, now, out);
        self.time_out_those_waiting_for(WaitsFor::Memory, now, out);
    }

    fn time_out_those_waiting_for(
        &mut self,
        waits_for: WaitsFor,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        // After a failed call, probes will show whether this is an outage or overload.
        let is_outage = self.is_outage(now);
        let is_cause_known = is_outage || !self.health.is_in_doubt();
        // A service may need seconds for a large response, so a wait for memory shows no stall.
        let can_be_in_vain = is_cause_known && (is_outage || waits_for == WaitsFor::Place);

        let patience = self.client_wait_max();
        let working = self.delay.working(now);
        let moved = self.admission.moved;
        let has_waited_in_vain = |request: &NewRequest| {
            let waited = working.saturating_sub(request.arrived_working.max(moved));
            can_be_in_vain && waited >= patience
        };
        let wait_max = OVERLOAD_WAIT_MAX.saturating_add(patience);
        let overdue = self.queue.take_overdue(waits_for, |request| {
            has_waited_in_vain(request) || now.since(request.arrived_at) >= wait_max
        });

        for request in overdue {
            self.log_queued(&request, now, out);
            if is_outage && self.came_in_outage(&request) && has_waited_in_vain(&request) {
                self.give_up_without_claim(&request, out);
            } else {
                self.admission.is_stalled |= has_waited_in_vain(&request);
                self.refuse(&request, out);
            }
        }
    }

    /// Whether the server has owed an answer ever since `request` came. Otherwise overload has kept
    /// it from a claim that might have succeeded.
    fn came_in_outage(&self, request: &NewRequest) -> bool {
        request.was_server_awaited && request.arrived_working >= self.health.answered()
    }

    /// Whether an operation is about to leave or has no reply yet, or the latest call has failed.
    fn awaits_server(&self) -> bool {
        self.health.is_in_doubt()
            || !self.lanes.usual.is_empty()
            || self.batches.values().any(|batch| !batch.executions.is_empty())
    }

    /// Refuses queued requests while the responses of admitted ones need their memory, and forgets
    /// the refused clients for which there is room again.
    pub(super) fn balance_queue(&mut self, now: Instant, out: &mut Vec<Command>) {
        for waits_for in [WaitsFor::Memory, WaitsFor::Place] {
            while !self.queue.is_empty()
                && self.usage().bytes > self.config.limits.bytes_max
                && let Some(request) = self.queue.pop_next(waits_for, |_| true)
            {
                self.refuse(&request, out);
            }
        }

        if self.admission.refused_clients.is_empty() {
            return;
        }
        let has_room = |client: &String| {
            let needed = Usage { executions: 1, bytes: 0 };
            let has_place = !self.queue.has_client(client)
                && self.takes_claims(now)
                && self.memory.has_room(client, needed, &self.config.limits);
            has_place || self.may_queue(client, now)
        };
        if self.admission.refused_clients.iter().any(has_room) {
            self.admission.refused_clients = Rc::default();
        }
    }

    /// Whether any client's request could be claimed now.
    fn takes_claims(&self, now: Instant) -> bool {
        self.lanes.usual.len() < OPERATIONS_MAX
            && self.memory.total().executions < self.config.limits.executions_max.into()
            && !self.is_outage(now)
            && (self.delay.is_punctual() || self.claims_under_way() < LATE_WORKER_CLAIMS)
    }

    /// How many first claims are in the next call, or in calls that have no reply yet.
    fn claims_under_way(&self) -> usize {
        let sent = self.batches.values().map(|batch| batch.new_claims);
        sent.fold(self.lanes.new_claims(), usize::saturating_add)
    }

    /// Queued requests share `limits.bytes_max` with executions.
    fn has_memory_for(&self, client: &str, bytes: u64) -> bool {
        self.memory.has_bytes_next_to(self.queue.ledger(), client, bytes, &self.config.limits)
    }

    /// An outage uses up no limit: its requests wait for a probe even if the queue has stalled.
    fn may_queue(&self, client: &str, now: Instant) -> bool {
        if self.admission.is_stalled && !self.is_outage(now) {
            return false;
        }

        let limits = Limits { executions_max: QUEUED_MAX, ..self.config.limits };
        self.queue.ledger().has_room(client, Usage { executions: 1, bytes: 0 }, &limits)
    }

    /// Starts the execution of a `request` that fits, and counts its memory.
    fn start_execution(&mut self, request: NewRequest, now: Instant, out: &mut Vec<Command>) {
        self.admission.is_stalled = false;
        let waited = self.delay.working(now).saturating_sub(request.arrived_working);
        let give_up_at = now.plus(self.client_wait_max().saturating_sub(waited));
        let may_wait = request.policy().may_queue;
        let reserved = request.reservation(&self.response_sizes, &self.config.limits);

        let NewRequest { stream, guarded, cluster, bytes, arrived_at, .. } = request;
        let Some(rule) = self.config.rules.get(guarded.rule) else { return };
        // In detached mode the filter calls the upstream itself, through the rule's cluster or the
        // route's. In attached mode Envoy's router sends the request, so the cluster is unused.
        let cluster = match (&rule.execute, cluster) {
            (Execute::Detached { to: ExecuteTo::Cluster(cluster), .. }, _) => cluster.clone(),
            (Execute::Detached { to: ExecuteTo::Direct, .. } | Execute::Attached, of_route) => {
                of_route.unwrap_or_default()
            }
        };
        // If the server has just told an identical request to wait, this one need not ask again.
        let joins_waiters = rule.on_conflict.wait_ms > 0 && self.can_join_waiters(&guarded, now);

        let id = self.allocate_id();
        let mut execution =
            Box::new(Execution::new(stream, *guarded, bytes, cluster, arrived_at, give_up_at));
        execution.lost_before = self.delay.lost();
        execution.reserved = reserved;
        self.memory.add_unchecked(execution.client(), bytes);
        self.memory.reserve(execution.client(), reserved);
        self.executions.insert(id, execution);

        if joins_waiters {
            self.join_waiters(id, now, out);
        } else if may_wait {
            self.lanes.push_new_claim(id);
        } else {
            // The report of a double click's first request must not overtake this claim.
            self.enqueue(id, None, now);
        }
    }

    /// The earliest deadline for a claim that is first sent now. Its wait so far counts only as far
    /// as the server has answered nobody, and it gets at least one call.
    pub(super) fn first_claim_deadline(&self, now: Instant) -> Instant {
        let silent = self.delay.working(now).saturating_sub(self.health.answered());
        let left = self.client_wait_max().saturating_sub(silent);
        now.plus(left.max(self.timeout()))
    }

    fn refuse(&self, request: &NewRequest, out: &mut Vec<Command>) {
        let Some(rule) = self.config.rules.get(request.guarded.rule) else { return };

        out.push(Command::Count(Metric::Overloads));
        out.push(request.answer(overloaded(rule)));
    }

    /// Does what `on_state_failure` says.
    fn give_up_without_claim(&self, request: &NewRequest, out: &mut Vec<Command>) {
        let Some(rule) = self.config.rules.get(request.guarded.rule) else { return };

        out.push(Command::Count(Metric::StateFailures));
        match state_failure(rule, &request.guarded.claim) {
            Some(response) => out.push(request.answer(response)),
            None => out.extend(Command::pass(request.stream, rule)),
        }
    }
}

impl NewRequest {
    fn policy(&self) -> Policy {
        Policy::of(&self.guarded.claim)
    }

    /// The memory to reserve for the response. None for a small one: `executions_max` of those fit
    /// into `bytes_max`.
    fn reservation(&self, sizes: &ResponseSizes, limits: &Limits) -> u64 {
        let predicted = sizes.predict(self.endpoint);
        let is_small = predicted.saturating_mul(limits.executions_max.into()) <= limits.bytes_max;
        if is_small { 0 } else { predicted }
    }

    /// Whether `limits` allow an execution for this request.
    fn fits(&self, memory: &Ledger, limits: &Limits) -> bool {
        memory.has_room(self.client(), Usage { executions: 1, bytes: self.bytes }, limits)
    }

    fn answer(&self, response: HttpResponse) -> Command {
        let answer = if self.guarded.cross_origin { response.exposed() } else { response };
        Command::Answer { stream: self.stream, answer, attempt: None }
    }
}
