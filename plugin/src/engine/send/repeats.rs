//! Calls the upstream again after a call that provably did not reach it, as when a host refuses
//! connections during a rolling deploy.
//!
//! Envoy's own retries stay off, because a cluster's policy can make them repeat a request that was
//! sent. So the engine keeps each request that it sends. All calls of one *execution*, the filter's
//! work on one request, count as one attempt: they use the same permission from the server (the
//! *claim*), and the upstream gets the same headers.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use latchkey_core::http::classify::is_refused_by_host;
use latchkey_core::time::micros;

use crate::engine::report::route;
use crate::engine::{Call, CallResult, Command, Engine};
use crate::request::header_bytes;
use crate::time::{Instant, millis};

/// The pause before each repeat. A repeat that follows at once gets the next host of a round
/// robin, before other requests take that turn. The pauses give a restarting service time to
/// listen again, and together outlast a restart of one second.
const PAUSES: [Duration; 4] =
    [Duration::ZERO, Duration::ZERO, Duration::from_millis(100), Duration::from_millis(1_100)];

/// The requests that the engine can still repeat, by execution. No limit on other requests counts
/// their memory.
#[derive(Debug, Default)]
pub(in crate::engine) struct KeptCalls {
    by_execution: BTreeMap<u64, KeptCall>,
    bytes: u64,
}

#[derive(Debug)]
struct KeptCall {
    call: Rc<Call>,
    bytes: u64,
    repeats: usize,
    /// No repeat starts after half of the rule's timeout. A later one could time out while it still
    /// connects, and so turn "not sent" into an unknown outcome.
    last_start_at: Instant,
    /// When the first call would have timed out. A repeat gets only the rest of that time.
    deadline: Instant,
    /// Set while no call is open, because the next repeat has to wait.
    paused_until: Option<Instant>,
}

impl KeptCalls {
    /// Keeps the first `call` of execution `id`, which goes out at `now`.
    pub(super) fn keep(&mut self, id: u64, call: &Rc<Call>, rule_timeout_ms: u32, now: Instant) {
        let after = |ms: u32| now.plus(millis(ms));
        let kept = KeptCall {
            call: Rc::clone(call),
            bytes: header_bytes(&call.headers).saturating_add(call.body.len()) as u64,
            repeats: 0,
            last_start_at: after(rule_timeout_ms / 2),
            deadline: after(call.timeout_ms),
            paused_until: None,
        };
        self.bytes = self.bytes.saturating_add(kept.bytes);
        self.by_execution.insert(id, kept);
    }

    pub(in crate::engine) fn remove(&mut self, id: u64) {
        if let Some(kept) = self.by_execution.remove(&id) {
            self.bytes = self.bytes.saturating_sub(kept.bytes);
        }
    }
}

impl Engine {
    /// A call of execution `id` has ended with `result`. Repeats the call if that is safe, and
    /// otherwise reports it.
    pub(in crate::engine) fn repeat_or_report(
        &mut self,
        id: u64,
        result: CallResult,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        // Check the status first, so that the headers of a success need not be read. The last two
        // conditions fail if the request was dropped to free memory, or has had all its repeats.
        if matches!(result, CallResult::Ended { status: Some(500..), .. })
            && let Some(execution) = self.executions.get(&id)
            && let Some(rule) = self.config.rules.get(execution.rule)
            && is_refused_by_host(route(execution.execute(rule)), &result.facts())
            && let Some(kept) = self.kept_calls.by_execution.get_mut(&id)
            && let Some(pause) = PAUSES.get(kept.repeats)
        {
            kept.paused_until = Some(now.plus(*pause));
            self.repeat_if_due(id, now, out);
        } else {
            self.on_upstream_call_ended(id, result, now, out);
        }
    }

    /// Repeats the calls whose pause has ended.
    pub(in crate::engine) fn repeat_paused_calls(&mut self, now: Instant, out: &mut Vec<Command>) {
        let all = self.kept_calls.by_execution.iter();
        let paused: Vec<u64> =
            all.filter(|(_, kept)| kept.paused_until.is_some()).map(|(id, _)| *id).collect();
        for id in paused {
            self.repeat_if_due(id, now, out);
        }
    }

    /// Sends the kept call of execution `id` again if its pause is over. Gives up if the claim has
    /// expired, or it is too late for a repeat.
    fn repeat_if_due(&mut self, id: u64, now: Instant, out: &mut Vec<Command>) {
        let has_claim = self.has_claim(id, now);
        let Some(kept) = self.kept_calls.by_execution.get_mut(&id) else { return };
        let Some(paused_until) = kept.paused_until else { return };
        if !has_claim || now >= kept.last_start_at {
            // Give up. No call has reached the upstream, so report that nothing was sent.
            self.on_upstream_call_ended(id, CallResult::NotDispatched, now, out);
        } else if now >= paused_until {
            kept.paused_until = None;
            kept.repeats = kept.repeats.saturating_add(1);
            let left_ms = micros(kept.deadline.since(now)).div_ceil(1_000);
            Rc::make_mut(&mut kept.call).timeout_ms = u32::try_from(left_ms).unwrap_or(u32::MAX);
            out.push(Command::CallUpstream { execution: id, call: Rc::clone(&kept.call) });

            if let Some(execution) = self.executions.get_mut(&id) {
                execution.called_at = now;
            }
        }
    }

    /// Drops kept requests until they fit into half of the free memory. The other half is for
    /// bodies that streams copy before the engine runs again. The oldest request goes first, since
    /// it has most likely reached its host.
    pub(in crate::engine) fn trim_kept_calls(&mut self, now: Instant, out: &mut Vec<Command>) {
        let free_bytes = self.config.limits.bytes_max.saturating_sub(self.usage().bytes);
        while self.kept_calls.bytes > free_bytes / 2
            && let Some((&id, oldest)) = self.kept_calls.by_execution.first_key_value()
        {
            let is_paused = oldest.paused_until.is_some();
            self.kept_calls.remove(id);
            // This request was waiting for a repeat, so no open call will end its execution.
            if is_paused {
                self.on_upstream_call_ended(id, CallResult::NotDispatched, now, out);
            }
        }
    }
}
