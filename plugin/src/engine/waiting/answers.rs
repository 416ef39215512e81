//! What waiting duplicates (*waiters*) get: the running request's response, the server's *verdict*
//! on their key, or an error if they time out.
//!
//! An *execution* is the filter's work on one request. The first waiter in a queue is its *leader*,
//! which polls the server for all. The parent module has the queues, and the rules for waiting.

use std::collections::BTreeSet;

use latchkey_core::config::Rule;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::Verdict;
use latchkey_core::record::key_standing::{KeyStanding, Standing};
use latchkey_core::record::{OnAmbiguous, Outcome};

use super::{Awaited, session_queue_id};
use crate::engine::client::IN_PROGRESS;
use crate::engine::execution::{
    Execution, FreshResponse, Listening, OperationState, Report, Stage,
};
use crate::engine::policy::Duplicates;
use crate::engine::{Command, Engine};
use crate::metric::Metric;
use crate::responses::HttpResponse;
use crate::time::Instant;

/// How many waiting requests of a login session retry their claim as soon as the session's running
/// request ends. The others finish their backoff first.
const WOKEN_MAX: usize = 16;

impl Engine {
    /// Answers the waiters whose deadline has passed, and tells their clients to retry.
    pub(in crate::engine) fn time_out_waiters(&mut self, now: Instant, out: &mut Vec<Command>) {
        if self.waits.by_key.is_empty() {
            return;
        }

        let mut timed_out = Vec::new();
        for (&id, execution) in &self.executions {
            if let Stage::Waiting { until, .. } = execution.stage
                && now >= until
            {
                timed_out.push(id);
            }
        }

        for id in timed_out {
            self.answer_timed_out_waiter(id, out);
            self.end_waiter(id, now);
        }
    }

    fn answer_timed_out_waiter(&mut self, id: u64, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        let awaited = self.waits.by_key.get(&execution.queue_id()).map(|queue| queue.awaited);
        let (verdict, standing) = match awaited {
            Some(Awaited::Answer { .. }) => {
                (Verdict::Asking { last_status: None, has_open_call: false }, Standing::Unknown)
            }
            Some(Awaited::Execution) | None => (IN_PROGRESS, Standing::Running),
        };

        // If the request has waited for a different key of the same order, its own key is not
        // running. So omit the key's state from its error response.
        let policy = execution.policy();
        let waited_for_own_key =
            policy.duplicates == Duplicates::SameRecord || execution.key_standing.is_some();
        let key_standing = if waited_for_own_key && policy.has_retries {
            Some(KeyStanding { standing, status: None })
        } else {
            None
        };

        let (response, metric) = HttpResponse::verdict(verdict, rule);
        out.push(Command::Count(metric));
        execution.report_waited(metric, response.status, out);
        execution.answer_client(response.with_key_standing(key_standing, &rule.responses), out);
    }

    /// Gives the response of execution `id` to its waiting duplicates, once the server has replied
    /// to the report of the outcome. If that response cannot be shared, the first duplicate polls
    /// the server immediately.
    pub(in crate::engine) fn wake_waiters(
        &mut self,
        id: u64,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(finished) = self.executions.get(&id) else { return };
        if finished.policy().duplicates == Duplicates::ServerDecides {
            return self.wake_session(finished.identity, now);
        }

        let Some(queue) = self.waits.by_key.get(&finished.queue_id()) else { return };
        let Some(leader_id) = queue.members.front().copied() else { return };
        let Some(leader) = self.executions.get(&leader_id) else { return };

        let is_same_request =
            finished.ticket().is_some_and(|ticket| leader.claim.is_request_of(&ticket.candidate));
        if is_same_request
            && let Some(rule) = self.config.rules.get(finished.rule)
            && let Some((response, metric)) = finished.response_for_waiters(rule)
        {
            self.answer_waiters(leader_id, response, metric, now, out);
        } else if let OperationState::Paused { .. } = leader.operation {
            self.enqueue(leader_id, None, now);
        }
    }

    /// Lets the waiting requests of a login `session` claim again at once, because its running
    /// request has ended. They get no shared response: the server decides for each of them.
    fn wake_session(&mut self, session: Identity, now: Instant) {
        // The lowest and the highest execution id span all queues of this session.
        let first_id = session_queue_id(session, [0; 16]);
        let last_id = session_queue_id(session, [u8::MAX; 16]);
        let queues = self.waits.by_key.range(first_id..=last_id).take(WOKEN_MAX);

        // Ids ascend, so the set sorts these waiters by arrival.
        let mut waiters = BTreeSet::new();
        for (_, queue) in queues {
            if let Some(&id) = queue.members.front() {
                waiters.insert(id);
            }
        }

        for id in waiters {
            if let Some(waiter) = self.executions.get(&id)
                && let OperationState::Paused { .. } = waiter.operation
            {
                self.enqueue(id, None, now);
            }
        }
    }

    /// Answers the polling duplicate `leader`, and those queued behind it, with the server's reply
    /// to its claim.
    pub(in crate::engine) fn answer_waiters_with_verdict(
        &mut self,
        leader: u64,
        verdict: Verdict<Outcome>,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(execution) = self.executions.get(&leader) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        let (response, metric) = HttpResponse::verdict(verdict, rule);
        let response = response.with_key_standing(execution.key_standing, &rule.responses);
        self.answer_waiters(leader, response, metric, now, out);
    }

    /// Gives `response` to the polling duplicate, and to all in its queue with the same
    /// fingerprint. The rest keep waiting.
    pub(in crate::engine) fn answer_waiters(
        &mut self,
        leader_id: u64,
        response: HttpResponse,
        metric: Metric,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        let Some(answered) = self.dequeue_same_requests(leader_id, now) else { return };

        let mut streams = Vec::new();
        for id in answered {
            if let Some(execution) = self.executions.get_mut(&id) {
                if let Some(stream) = execution.stream.take() {
                    streams.push(stream);
                    out.push(Command::Count(metric));
                    execution.report_waited(metric, response.status, out);
                }
                execution.stop_waiting();
            }
            self.remove_if_finished(id);
        }

        out.push(Command::AnswerAll { streams, answer: response.exposed() });
    }
}

impl Execution {
    /// The response for duplicates that waited for this execution. `None` if the response is gone
    /// or paused in Envoy, if the request may be a forged webhook event, or if the server will ask
    /// the service for the outcome. The duplicates then poll the server for their response.
    fn response_for_waiters(&self, rule: &Rule) -> Option<(HttpResponse, Metric)> {
        let Stage::Reporting { report, response, .. } = &self.stage else { return None };
        // A timeout is no result while its call stays open. The server says what a late answer
        // means for the key.
        if !matches!(self.listening, Listening::No) {
            return None;
        }

        match report {
            Report::Complete(outcome) => self.replay_for_waiters(outcome, rule),
            Report::Unstored { .. } => None,
            Report::Fail { .. } => self.failure_for_waiters(report, response.as_ref()?, rule),
        }
    }

    fn replay_for_waiters(&self, outcome: &Outcome, rule: &Rule) -> Option<(HttpResponse, Metric)> {
        // The service has refused a webhook event that may be forged. The real one must run.
        if self.claim.terms.refuses_event(outcome.status(), self.response.kind) {
            return None;
        }

        let verdict = Verdict::Completed(outcome.clone());
        let (replay, metric) = HttpResponse::verdict(verdict, rule);
        Some((replay.with_key_standing(self.key_standing, &rule.responses), metric))
    }

    fn failure_for_waiters(
        &self,
        report: &Report,
        fresh: &FreshResponse,
        rule: &Rule,
    ) -> Option<(HttpResponse, Metric)> {
        let asks_service =
            self.ticket().is_some_and(|ticket| ticket.terms.on_ambiguous == OnAmbiguous::Ask);
        let will_ask_service = asks_service && report.is_unknown();
        if self.claim.terms.allows_forged_events() || will_ask_service {
            return None;
        }
        let FreshResponse::FromFilter { response, .. } = fresh else { return None };

        // Note which JSON-RPC ids this response answers, so that it can be adapted to each waiter.
        let made_for = self.request.recipient.as_ref().map(|recipient| recipient.note().to_vec());
        let shared = HttpResponse { made_for, ..response.clone().shared(rule) };
        Some((shared, Metric::RetryLater))
    }
}
