//! Calls to the state: puts operations into them, and reads the replies.

use latchkey_core::http::classify::{Origin, Route, origin};
use latchkey_core::operation::{Event, Operation};
use latchkey_core::time::StoreTime;
use latchkey_core::wire::{
    Message, NOT_APPLIED_HEADER, RawReply, encode_operation, read_reply, read_result,
    state_v1 as wire,
};

use super::execution::{Need, Op, Stage};
use super::lanes::{Batch, Lane, Ready};
use super::pacing::Gathering;
use super::{CallResult, Command, Engine, GREETING_AGAIN_US, HEARTBEAT_US};
use crate::metric::Metric;

/// The most operations in one call: a reply to as many claims, each with a small response, stays
/// far below its cap.
const OPERATIONS_MAX: usize = 256;

/// A call is closed once its body is this large, in bytes: with one more operation of the
/// largest kind it stays below the server's cap of 4 MiB.
const BATCH_BYTES_MAX: usize = 900_000;

/// The longest pause after [`Lost::Refused`] while a client waits, in µs. By default that allows about
/// 15 tries, and costs servers 10 connections a second for each worker if all have lost their store.
const REFUSED_PAUSE_MAX_US: u64 = 100_000;

/// What is known of a call whose operations were not answered.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lost {
    /// It did not reach the state: a copy may go out at once.
    NeverSent,
    /// A server without a store has refused it: a copy may go out at once. A proxy on the way may have
    /// retried the call, so an earlier copy can have reached another server.
    Refused,
    /// It came too late. The network may have delivered it twice, and the first copy in time.
    Void,
    /// It may have reached the state, or may still reach it.
    Unknown,
}

impl Engine {
    /// Sends what is ready, as far as calls are free.
    pub(super) fn flush(&mut self, now_us: u64, out: &mut Vec<Command>) {
        if self.clock.at(now_us).is_none() || self.lanes.is_empty() {
            self.greet(now_us, out);
            return;
        }
        for lane in Lane::ALL {
            let mut free = self.free_calls(lane, now_us);
            // What did not fit into one call goes out with the next.
            while free > 0 && !self.lanes.of(lane).is_empty() {
                let (batch, operations) = self.gather(lane, now_us);
                if !operations.is_empty() {
                    self.call(batch, operations, out);
                    free = free.saturating_sub(1);
                }
            }
        }
    }

    /// A retry needs three round trips to the store.
    fn timeout_ms(&self, lane: Lane) -> u32 {
        self.config.state.timeout_ms.saturating_mul(if lane == Lane::Retries { 2 } else { 1 })
    }

    /// An empty call. It announces this gateway and fetches the store's time.
    fn greet(&mut self, now_us: u64, out: &mut Vec<Command>) {
        let known = self.clock.at(now_us).is_some();
        // A draining engine greets only if requests still wait to claim.
        let over = self.draining && (known || self.executions.is_empty());
        if !self.batches.is_empty() || over {
            return;
        }
        let pause_us = if known { HEARTBEAT_US } else { GREETING_AGAIN_US };
        let due = self.last_call_us.is_none_or(|at| now_us.saturating_sub(at) >= pause_us);
        if due {
            self.call(Batch::new(Lane::Usual, now_us), Vec::new(), out);
        }
    }

    fn gather(&mut self, lane: Lane, now_us: u64) -> (Batch, Vec<wire::Operation>) {
        let timeout_us = u64::from(self.timeout_ms(lane)).saturating_mul(1_000);
        let void_after = StoreTime(self.clock.at(now_us).unwrap_or(0).saturating_add(timeout_us));
        let (mut executions, mut operations, mut bytes) = (Vec::new(), Vec::new(), 0_usize);
        let most = if self.is_narrow(lane, now_us) { 1 } else { OPERATIONS_MAX };
        let joined = self.lanes.joined;
        let group_of = |ready: &Ready| ready.group.map(|it| it.max(joined));
        let group = self.lanes.of(lane).front().and_then(group_of);
        while executions.len() < most
            && bytes <= BATCH_BYTES_MAX
            && let Some(ready) = self.lanes.of(lane).pop_front_if(|it| group_of(it) == group)
        {
            let Some(execution) = self.executions.get_mut(&ready.execution) else { continue };
            if execution.op != Op::Queued {
                continue;
            }
            let need = execution.needs(now_us);
            // It was in line to renew its lease when its outcome came.
            if lane != Lane::Large && Lane::of(execution, need) == Lane::Large {
                self.enqueue(ready.execution, None, now_us);
                continue;
            }
            let Some(event) = execution.event(need, &self.secrets, now_us) else {
                execution.op = Op::Idle;
                continue;
            };
            let event = Event::Filter { void_after, event };
            let operation = Operation { identity: execution.identity, event };
            let Some(message) = encode_operation(operation) else { continue };
            execution.op = Op::Sent { need, at_us: now_us };
            execution.void_us = now_us.saturating_add(timeout_us);
            bytes = bytes.saturating_add(message.encoded_len());
            executions.push(ready.execution);
            operations.push(message);
        }
        (Batch { executions, group, ..Batch::new(lane, now_us) }, operations)
    }

    fn call(&mut self, batch: Batch, operations: Vec<wire::Operation>, out: &mut Vec<Command>) {
        let in_flight = u32::try_from(self.executions_in_flight()).unwrap_or(u32::MAX);
        let reported = std::mem::take(&mut self.unreported);
        let gateway = wire::Gateway {
            executions_in_flight: in_flight,
            timeout_ms: self.config.state.timeout_ms,
            unkeyed: reported.unkeyed,
            state_failures: reported.state_failures,
            ..self.gateway.clone()
        };
        let body = wire::BatchRequest { gateway: Some(gateway), operations }.encode_to_vec();
        let id = self.fresh_id();
        out.push(Command::CallState { batch: id, body, timeout_ms: self.timeout_ms(batch.lane) });
        self.last_call_us = Some(batch.sent_us);
        self.batches.insert(id, Batch { reported, ..batch });
    }

    /// A call to the state has ended.
    pub(super) fn state_answered(
        &mut self,
        batch: u64,
        answer: CallResult,
        now_us: u64,
        out: &mut Vec<Command>,
    ) {
        let Some(batch) = self.batches.remove(&batch) else { return };
        self.gathering = Gathering::after(batch.executions.len(), self.lanes.usual.len(), now_us);
        match read(answer) {
            Ok(reply) => {
                let timeout_us = u64::from(self.timeout_ms(batch.lane)).saturating_mul(1_000);
                self.clock.observe(reply.now_us, now_us, timeout_us);
                if batch.lane == Lane::Usual {
                    self.round_trip.observe(now_us.saturating_sub(batch.sent_us));
                }
                if batch.group.is_some() {
                    self.lanes.joined = self.fresh_id();
                }
                self.gateway.sighting = reply.sighting.or(self.gateway.sighting);
                let mut results = reply.results.into_iter();
                for id in batch.executions {
                    let answer = results.next().map(|result| read_result(&result));
                    match answer {
                        Some(Ok(answer)) => self.operation_answered(id, answer, now_us, out),
                        Some(Err(_)) | None => {
                            self.failed(id, now_us);
                        }
                    }
                    self.drop_if_over(id);
                }
            }
            Err((lost, why)) => {
                // Report them again: counting them twice is better than losing them.
                self.unreported = self.unreported.and(batch.reported);
                out.push(Command::Count(Metric::StateCallsFailed));
                self.warn(now_us, &format!("a call to the state failed: {why}"), out);
                // It is tried again in halves; one that was alone stays alone.
                let (first, second) = match lost {
                    Lost::NeverSent | Lost::Refused | Lost::Void => (None, None),
                    Lost::Unknown => (Some(self.fresh_id()), Some(self.fresh_id())),
                };
                let half = batch.executions.len() / 2;
                for (at, id) in batch.executions.into_iter().enumerate() {
                    let group = if at < half { first } else { second };
                    self.again(id, lost, group, now_us);
                    self.drop_if_over(id);
                }
            }
        }
    }

    /// An operation got no reply. A copy goes out when no earlier one can take effect.
    fn again(&mut self, id: u64, lost: Lost, group: Option<u64>, now_us: u64) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let was_large =
            matches!(execution.op, Op::Sent { need: Need::Settle, .. }) && execution.is_large();
        if was_large && lost != Lost::NeverSent {
            self.lanes.narrow_until_us = execution.gives_way(now_us);
        }
        if matches!(execution.op, Op::Sent { need: Need::Claim, .. }) && lost != Lost::NeverSent {
            execution.claim_may_have_landed = true;
        }
        if execution.has_nothing_to_say() {
            execution.stage = Stage::Gone;
            return;
        }
        execution.tries = execution.tries.saturating_add(1);
        let paused_us = now_us.saturating_add(execution.pause_us());
        let until_us = match lost {
            // Each copy may meet another server, and a client that waits has little time.
            Lost::Refused if execution.stream.is_some() => {
                paused_us.min(now_us.saturating_add(REFUSED_PAUSE_MAX_US))
            }
            Lost::NeverSent | Lost::Refused | Lost::Void => paused_us,
            Lost::Unknown => paused_us.max(execution.void_us),
        };
        execution.op = Op::Waiting { until_us, group };
    }

    /// The operation came too late and did nothing. The pause avoids a busy loop if the store's
    /// clock never agrees.
    pub(super) fn voided(&mut self, id: u64, now_us: u64) {
        self.again(id, Lost::Void, None, now_us);
    }

    /// The store failed. A copy goes out after a pause.
    pub(super) fn failed(&mut self, id: u64, now_us: u64) {
        self.again(id, Lost::Unknown, None, now_us);
    }
}

fn read(answer: CallResult) -> Result<RawReply, (Lost, String)> {
    let lost = match origin(Route::Direct, &answer.classified()) {
        Origin::NeverSent => Lost::NeverSent,
        Origin::Upstream(_) | Origin::Filter(_) | Origin::Unknown => Lost::Unknown,
    };
    match answer {
        CallResult::NotDispatched => Err((
            Lost::NeverSent,
            "Envoy rejected the call. Check that `state.cluster` exists".to_owned(),
        )),
        CallResult::Ended { status: Some(200), body, .. } => {
            read_reply(&body).map_err(|error| (Lost::Unknown, format!("invalid response: {error}")))
        }
        CallResult::Ended { status: Some(401), .. } => {
            Err((lost, "the server rejected the token. Check `state.token_env`".to_owned()))
        }
        CallResult::Ended { status: Some(404), .. } => Err((
            Lost::NeverSent,
            "status 404. Upgrade the server first, and check `state.cluster`".to_owned(),
        )),
        CallResult::Ended { status: Some(504), .. } => Err((
            lost,
            "status 504, no answer within `state.timeout_ms`. Long or slow links need more"
                .to_owned(),
        )),
        CallResult::Ended { status: Some(status), headers, body } => {
            let is_not_applied = headers.iter().any(|(name, _)| name == NOT_APPLIED_HEADER);
            let lost = if is_not_applied { Lost::Refused } else { lost };
            Err((lost, format!("status {status}{}", reason(&body).unwrap_or_default())))
        }
        CallResult::Ended { status: None, .. } => Err((lost, "no answer".to_owned())),
    }
}

/// Why the server or Envoy failed. The status is 503 for a full disk, a dead store and a dead server alike.
fn reason(body: &[u8]) -> Option<String> {
    const BYTES_MAX: usize = 1024;
    let body = String::from_utf8_lossy(body.get(..BYTES_MAX).unwrap_or(body));
    // The server sends a problem, which may be cut off here. Envoy sends plain text.
    let detail = body.split(r#""detail":""#).nth(1).and_then(|it| it.split(r#"",""#).next());
    let text = detail.map_or(&*body, |it| it.trim_end_matches(['"', '}']));
    (!text.is_empty()).then(|| format!(": {}", text.replace(char::is_control, " ")))
}
