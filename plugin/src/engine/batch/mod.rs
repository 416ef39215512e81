//! Calls to the server: how large a batch is, its timeout, the heartbeat, and reading the replies.
//!
//! An *execution* is the filter's work on one request. Its *operations* are its messages to the
//! server, such as the claim of its key. They wait in a queue (`Lane`), and one call carries many
//! of them. Each operation has a deadline on the store's clock (`void_after`), after which it does
//! nothing. So none is sent until a reply has brought the store's time.

mod failed_calls;
pub(super) mod lanes;
pub(super) mod pacing;

use std::time::Duration;

use latchkey_core::config::RuleMode;
use latchkey_core::operation::{Event, Operation};
use latchkey_core::time::StoreTime;
use latchkey_core::wire::{Message, RawReply, encode_operation, read_result, state_v1 as wire};

use self::failed_calls::read_call_result;
use self::lanes::{Batch, Lane};
use self::pacing::Gathering;
use super::execution::{Need, OperationState, Stage};
use super::log::reply_name;
use super::{CallResult, Command, Engine};
use crate::time::{Instant, millis};

/// The longest time without a call to the server. Then the gateway sends a heartbeat.
const HEARTBEAT: Duration = Duration::from_secs(10);

/// The interval between the empty calls to the server that fetch the store's time, until one
/// succeeds.
const CLOCK_FETCH_INTERVAL: Duration = Duration::from_millis(250);

/// The most operations in one call. With a small stored response for each claim, the reply stays
/// far below its size limit.
pub(super) const OPERATIONS_MAX: usize = 256;

/// A batch takes no more operations once it is this large, in bytes. Even if its last operation has
/// the largest possible size, the call stays below the server's limit of 4 MiB.
const BATCH_BYTES_MAX: usize = 900_000;

impl Engine {
    /// Sends the queued operations to the server, up to each queue's limit on concurrent calls. If
    /// nothing can be sent, may send an empty call instead. `out` gets the commands for the calls.
    pub(super) fn flush(&mut self, now: Instant, out: &mut Vec<Command>) {
        if self.is_probe_due(now) {
            self.send_empty_call(now, out);
        }

        let is_clock_known = self.clock.at(now).is_some();
        if !is_clock_known || self.lanes.is_empty() {
            self.send_empty_call_if_due(now, out);
            return;
        }

        for lane in Lane::ALL {
            let mut free_calls = self.free_calls(lane, now);
            // Operations that do not fit into one batch go out in the next batch.
            while free_calls > 0 && !self.lanes.of(lane).is_empty() {
                let (batch, operations) = self.fill_batch(lane, now);
                if !operations.is_empty() {
                    self.send_batch(batch, operations, out);
                    free_calls = free_calls.saturating_sub(1);
                }
            }
        }
    }

    /// The timeout of a call to the server. It is doubled for claims of retries, which need three
    /// round trips to the store.
    fn call_timeout_ms(&self, lane: Lane) -> u32 {
        let factor = if lane == Lane::Retries { 2 } else { 1 };
        self.config.state.timeout_ms.saturating_mul(factor)
    }

    fn call_timeout(&self, lane: Lane) -> Duration {
        millis(self.call_timeout_ms(lane))
    }

    /// Sends an empty call to the server if one is due. The call announces this gateway and fetches
    /// the store's time.
    fn send_empty_call_if_due(&mut self, now: Instant, out: &mut Vec<Command>) {
        let is_clock_known = self.clock.at(now).is_some();
        // A draining engine sends no heartbeats. It only fetches the store's time if requests need
        // that for their claims.
        let needs_no_empty_call = self.draining && (is_clock_known || self.executions.is_empty());
        if !self.batches.is_empty() || needs_no_empty_call {
            return;
        }

        let interval = if is_clock_known { HEARTBEAT } else { CLOCK_FETCH_INTERVAL };
        let is_due = self.last_call_at.is_none_or(|last| now.since(last) >= interval);
        if is_due {
            self.send_empty_call(now, out);
        }
    }

    fn send_empty_call(&mut self, now: Instant, out: &mut Vec<Command>) {
        self.last_empty_call_at = Some(now);
        self.send_batch(Batch::new(Lane::Usual, now), Vec::new(), out);
    }

    /// Takes the operations for one call from the front of the queue `lane`. A failed batch is
    /// split into groups for its retry, and a call takes only operations of one group.
    fn fill_batch(&mut self, lane: Lane, now: Instant) -> (Batch, Vec<wire::Operation>) {
        let operations_max = if self.is_serial(lane, now) { 1 } else { OPERATIONS_MAX };
        let group = self.lanes.first_group(lane);
        let mut batch = Batch { group, ..Batch::new(lane, now) };
        let mut operations = Vec::with_capacity(self.lanes.of(lane).len().min(operations_max));

        let new_claims_before = self.lanes.new_claims();
        let mut bytes = 0_usize;
        while operations.len() < operations_max && bytes <= BATCH_BYTES_MAX {
            let Some(id) = self.lanes.pop_if_in_group(lane, group) else { break };
            let Some(operation) = self.take_operation(id, lane, now) else { continue };
            // Skip computing the size if no other operation could join the batch, which is the
            // usual case.
            if !self.lanes.of(lane).is_empty() {
                bytes = bytes.saturating_add(operation.encoded_len());
            }
            batch.executions.push(id);
            operations.push(operation);
        }

        batch.new_claims = new_claims_before.saturating_sub(self.lanes.new_claims());
        (batch, operations)
    }

    /// Builds the operation of execution `id`, and marks it as sent. `None` if the execution no
    /// longer has anything to send in `lane`.
    fn take_operation(&mut self, id: u64, lane: Lane, now: Instant) -> Option<wire::Operation> {
        let timeout = self.call_timeout(lane);
        let first_claim_deadline = self.first_claim_deadline(now);
        let execution = self.executions.get_mut(&id)?;
        if execution.operation != OperationState::Queued {
            return None;
        }

        let need = execution.needs(now);
        // The upstream's response has arrived while the execution was queued for a lease renewal.
        // It is large, so move its report to the queue for large responses.
        if lane != Lane::Large && Lane::of(execution, need) == Lane::Large {
            self.enqueue(id, None, now);
            return None;
        }

        // To save hashing, a new request's claim is brief. A waiting duplicate sends a full one,
        // because the request that it waits for may end with a redirect.
        let rule = self.config.rules.get(execution.rule)?;
        let is_new_request = matches!(execution.stage, Stage::Claiming { .. });
        if need == Need::Claim && !is_new_request {
            execution.complete_claim(rule, &self.secrets);
        }

        let Some(event) = execution.event(need, &self.secrets, now) else {
            execution.operation = OperationState::Idle;
            return None;
        };
        // `flush` has checked that the store's time is known.
        let store_now = self.clock.at(now).unwrap_or_default();
        let void_after = store_now.plus(timeout);
        let event = Event::Filter { void_after, event };
        let mut message = encode_operation(Operation { identity: execution.identity, event })?;

        // Tell the server whether the request would wait if its key has no result yet, and whether
        // it is already waiting.
        message.may_wait = rule.on_conflict.wait_ms > 0 && is_new_request;
        message.waits = matches!(execution.stage, Stage::Waiting { .. });

        if execution.waits_for_first_call()
            && let Stage::Claiming { give_up_at, .. } = &mut execution.stage
        {
            *give_up_at = first_claim_deadline.max(*give_up_at);
        }

        execution.operation = OperationState::Sent { need, at: now };
        // The same deadline on our own clock. An unanswered operation is not resent before it.
        execution.void_at = now.plus(timeout);
        Some(message)
    }

    /// Adds the command that sends `operations` to `out`, and keeps `batch` until the call ends.
    /// Each call also carries this gateway's status and its latest counts.
    fn send_batch(
        &mut self,
        batch: Batch,
        operations: Vec<wire::Operation>,
        out: &mut Vec<Command>,
    ) {
        let in_flight = u32::try_from(self.executions_in_flight()).unwrap_or(u32::MAX);
        let reported = std::mem::take(&mut self.unreported);
        self.gateway.executions_in_flight = in_flight;
        self.gateway.timeout_ms = self.config.state.timeout_ms;
        self.gateway.unkeyed = reported.unkeyed;
        self.gateway.state_failures = reported.state_failures;

        // Send the list of rules only periodically, so that most calls stay small.
        if operations.is_empty() || batch.sent_at >= self.next_rule_list_at {
            self.next_rule_list_at = batch.sent_at.plus(HEARTBEAT);
            self.gateway.enforcing_rules = self.rule_names_in(RuleMode::Enforce);
            self.gateway.observing_rules = self.rule_names_in(RuleMode::Observe);
            self.gateway.paused_paths.clone_from(&self.config.paused.paths);
            self.gateway.paused_rules.clone_from(&self.config.paused.rules);
        }
        let body = encode_request(&mut self.gateway, operations);
        self.gateway.enforcing_rules.clear();
        self.gateway.observing_rules.clear();
        self.gateway.paused_paths.clear();
        self.gateway.paused_rules.clear();

        let id = self.allocate_id();
        out.push(Command::CallState {
            batch: id,
            body,
            timeout_ms: self.call_timeout_ms(batch.lane),
        });
        self.last_call_at = Some(batch.sent_at);
        self.batches.insert(id, Batch { reported, lost_before: self.delay.lost(), ..batch });
    }

    /// Sets what each call says about the worker's file of rules. The server hears of a change at
    /// once, because `latchkey apply` may be waiting for it.
    pub(crate) fn describe_rules(
        &mut self,
        generation: u32,
        is_rejected: bool,
        is_finishing: bool,
    ) {
        let gateway = &mut self.gateway;
        let old = (gateway.generation, gateway.has_rejected_rules, gateway.finishes_observing);
        if old != (generation, is_rejected, is_finishing) {
            gateway.generation = generation;
            gateway.has_rejected_rules = is_rejected;
            gateway.finishes_observing = is_finishing;
            self.last_call_at = None;
        }
    }

    fn rule_names_in(&self, mode: RuleMode) -> Vec<String> {
        self.config
            .rules
            .iter()
            .filter(|rule| rule.mode == mode)
            .map(|rule| rule.name.clone())
            .collect()
    }

    /// Whether the latest call to the server got a reply. `None` if no call has ended since this
    /// method last ran.
    pub(crate) const fn take_server_reached(&mut self) -> Option<bool> {
        self.server_reached.take()
    }

    /// A call to the server has ended.
    pub(super) fn on_state_response(
        &mut self,
        batch_id: u64,
        result: CallResult,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(batch) = self.batches.remove(&batch_id) else { return };
        // After a large batch, the next one waits a moment to fill up.
        self.gathering = Gathering::after(batch.executions.len(), self.lanes.usual.len(), now);

        let reply = read_call_result(result);
        // Any service's empty body decodes as a reply, so check for the store's time, which only
        // our server sends.
        self.server_reached = Some(reply.as_ref().is_ok_and(|reply| reply.now_us > 0));

        match reply {
            Ok(reply) => self.on_batch_reply(batch, reply, now, out),
            Err(error) => self.on_batch_failure(batch, &error, now, out),
        }
    }

    /// `reply` has one result for each execution of `batch`, in the same order.
    fn on_batch_reply(
        &mut self,
        batch: Batch,
        reply: RawReply,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        self.health.note_reply(!batch.executions.is_empty(), self.delay.working(now));

        // Update the estimate of the store's clock, on which the deadlines are based. A busy worker
        // can read a reply after the call's timeout. That reply's time is old, but not wrong.
        let took = now.since(batch.sent_at);
        let age_max = self.call_timeout(batch.lane).max(took);
        self.clock.observe(StoreTime(reply.now_us), now, age_max);
        if batch.lane == Lane::Usual {
            self.round_trip.observe(took);
        }

        if batch.group.is_some() {
            // A failed batch was split for the retry, and one part has now succeeded. So the
            // remaining parts no longer need separate calls.
            self.lanes.merged_up_to = self.allocate_id();
        }
        // A sighting is the store's id and last write. Later calls send it back, so that a server
        // can notice that the store has lost data.
        self.gateway.sighting = reply.sighting.or(self.gateway.sighting);

        let mut results = reply.results.into_iter();
        for id in batch.executions {
            let result = results.next().map(|result| read_result(&result));
            if self.is_debugging {
                let reply = if let Some(Ok((result, _))) = &result {
                    reply_name(result)
                } else {
                    "invalid"
                };
                self.log_operation(id, reply, now, out);
            }

            match result {
                Some(Ok((result, key_standing))) => {
                    self.on_operation_result(id, result, key_standing, now, out);
                }
                Some(Err(_)) | None => self.retry_unanswered(id, now),
            }
            self.remove_if_finished(id);
        }
    }
}

/// Encodes the body of a call. `gateway` is moved into the request and back, to avoid cloning its
/// strings.
fn encode_request(gateway: &mut wire::Gateway, operations: Vec<wire::Operation>) -> Vec<u8> {
    let request = wire::BatchRequest { gateway: Some(std::mem::take(gateway)), operations };
    let body = request.encode_to_vec();
    *gateway = request.gateway.unwrap_or_default();
    body
}
