//! From the upstream's response to a report for the server, and a response for the client.
//!
//! An *execution* is the filter's work on one request. In *detached* mode the filter has called the
//! upstream itself, and builds the client's response. In *attached* mode Envoy's router has sent
//! the request, and the response is paused in Envoy. A *tombstone* is an outcome of which only the
//! status and `Location` are stored.
//!
//! A response is either *final*, and stored for retries to replay, or a *failure*, after which a
//! retry may run or the outcome is unknown. Its *origin* says who sent it: the upstream, a later
//! filter, or Envoy itself. A key's *standing* is its state as clients see it, such as succeeded,
//! and a *hint* is the headers that tell a client whether to retry. A *session* is a customer's
//! login, which a rule with `one_at_a_time` locks in place of a key.
//!
//! This file classifies the response. `result` then builds the report and the client's response.

mod result;

use latchkey_core::config::{AnswerWhen, Execute, ExecuteTo, Rule};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::classify::{Meaning, Origin, Route, UpstreamResponse, origin};
use latchkey_core::http::hint::Hint;
use latchkey_core::http::retry_after::RetryAfter;
use latchkey_core::observe::is_resent;
use latchkey_core::operation::Ticket;
use latchkey_core::record::attempts::Fate;
use latchkey_core::record::key_standing::{KeyStanding, Standing};
use latchkey_core::record::{OnAmbiguous, Outcome, Redirect, Terms};
use latchkey_core::request::cookies;
use latchkey_core::time::StoreTime;

use self::result::ExecutionResult;
use super::admission::response_sizes::Endpoint;
use super::client::Stored;
use super::execution::{Execution, FreshResponse, OperationState, Report, Stage};
use super::memory::Usage;
use super::{CallResult, Command, Engine};
use crate::metric::Metric;
use crate::time::Instant;

/// The circumstances in which an upstream's response has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Arrival {
    /// Whether the gateway has the whole body. It does not buffer a body that is too large.
    is_whole: bool,
    /// Whether there is enough memory to keep the response until it is stored.
    has_room: bool,
    /// Whether the client may get a final response before it is stored.
    may_answer_early: bool,
    /// Whether Envoy's router has got the response, which is then paused in Envoy.
    is_attached: bool,
    /// Whether the response has passed the client's own route, in an internal listener.
    has_route_headers: bool,
    /// When the response arrived, by the estimate of the store's clock.
    at: Option<StoreTime>,
}

/// What an upstream's response means for the server, the client and the key.
pub(super) struct Interpretation {
    /// The outcome or failure to report to the server.
    pub(super) report: Report,
    /// The response to give to the client.
    response: FreshResponse,
    /// The key's new state, such as succeeded or unknown. `None` if the rule locks a login session
    /// (`one_at_a_time`).
    key_standing: Option<KeyStanding>,
}

/// A response's classification: who sent it, its outcome, the key's new state, and retry advice for
/// the client.
#[derive(Clone, Copy)]
struct Classified {
    origin: Origin,
    meaning: Meaning,
    key_standing: KeyStanding,
    hint: Option<Hint>,
}

impl Engine {
    /// Handles the end of an upstream call: execution `id` starts reporting its outcome to the
    /// server. `is_whole` says whether `result` has the whole body.
    pub(super) fn on_upstream_response(
        &mut self,
        id: u64,
        result: CallResult,
        is_whole: bool,
        now: Instant,
        out: &mut Vec<Command>,
    ) {
        self.kept_calls.remove(id);

        let answer_by = now.plus(self.client_wait_max());
        let Some(arrival) = self.arrival(id, &result, is_whole, now) else { return };
        let Some(execution) = self.executions.get_mut(&id) else { return };
        // Only a request that was sent can have an outcome.
        if !matches!(execution.stage, Stage::Executing) {
            return;
        }
        let Some(rule) = self.config.rules.get(execution.rule) else { return };

        let is_success = matches!(result, CallResult::Ended { status: Some(200..300), .. });
        let endpoint = Endpoint::of(execution.rule, &execution.claim);
        self.response_sizes.note(endpoint, result.bytes(), is_success);

        execution.lost_before = self.delay.lost();
        if execution.policy().tracks_cookies {
            execution.response.answered_by = self.clock.at(answer_by);
        }
        execution.note_digests(&result, arrival, &self.secrets);
        execution.begin_reporting(rule, result, arrival, answer_by, out);
        execution.recount(&mut self.memory);

        // Queue the outcome's report. If a lease renewal is in flight, the report goes out after
        // its reply.
        if let OperationState::Idle = execution.operation {
            self.enqueue(id, None, now);
        }
    }

    /// Checks whether the upstream's response fits in memory, and whether its client may get it
    /// before it is stored.
    pub(super) fn arrival(
        &self,
        id: u64,
        result: &CallResult,
        is_whole: bool,
        now: Instant,
    ) -> Option<Arrival> {
        let execution = self.executions.get(&id)?;
        let rule = self.config.rules.get(execution.rule)?;

        let needed = Usage { executions: 0, bytes: result.bytes() };
        let has_room = self.memory.has_room(execution.client(), needed, &self.config.limits);

        // Answer before storing only with a valid lease. Otherwise another execution may own the
        // key, and the client must wait for the server's reply.
        let may_answer_early =
            rule.store.answer == AnswerWhen::AtOnce && execution.lease.is_valid(now);

        let at = self.clock.at(now);
        let is_attached = *execution.execute(rule) == Execute::Attached;
        let has_route_headers = execution.request.has_shared_routes;
        Some(Arrival { is_whole, has_room, may_answer_early, is_attached, has_route_headers, at })
    }
}

impl Execution {
    /// Saves keyed digests of the redirect in `result`, and of the cookies that it sets in a login
    /// session. The server cannot decrypt the response, and compares later requests with these
    /// digests.
    pub(super) fn note_digests(
        &mut self,
        result: &CallResult,
        arrival: Arrival,
        secrets: &[Secret],
    ) {
        self.response.redirect = self.redirect_in(result, secrets).map(Box::new);

        if self.policy().tracks_cookies
            && let Some(secret) = secrets.first()
        {
            self.response.set_cookies =
                cookies::set_by(result.headers(), secret, arrival.at.unwrap_or_default());
        }
    }

    /// The target of a redirect in `result`, if the client may follow it by resending the same
    /// request.
    fn redirect_in(&self, result: &CallResult, secrets: &[Secret]) -> Option<Redirect> {
        let (status, location) = result.location()?;
        let secret_id = &self.ticket()?.candidate.fingerprint.secret;
        let secret = secrets.iter().find(|secret| secret.id() == secret_id)?;
        self.request.delivery.redirect(status, location, secret)
    }

    /// Moves on to [`Stage::Reporting`]. The client usually gets its response when the server has
    /// stored the outcome, or at `answer_by`. In two cases it gets it now.
    fn begin_reporting(
        &mut self,
        rule: &Rule,
        result: CallResult,
        arrival: Arrival,
        answer_by: Instant,
        out: &mut Vec<Command>,
    ) {
        let Interpretation { report, response, key_standing } =
            self.interpret(rule, result, arrival);
        if report.is_unknown() {
            out.push(Command::Count(Metric::Ambiguous));
        }
        // A receipt is any response that may mean success, even a redirect to a result page.
        let is_success = matches!(report, Report::Complete(_)) && self.response.may_be_receipt();
        if let Some(stream) = self.stream {
            out.push(Command::NoteMeaning { stream, meaning: self.meaning_of(&report) });
        }

        self.key_standing = key_standing;
        self.stage = Stage::Reporting { report, response: Some(response), answer_by };
        self.tries = 0;

        if !arrival.has_room {
            // There is no memory to keep the body, so the client gets it at once, and the body is
            // not stored.
            self.answer_with_fresh_response(Stored::NotInTime, out);
        } else if arrival.may_answer_early && is_success && self.response.redirect.is_none() {
            // Answer before storing only for a success. After a declined payment, a client pays
            // with a new key, so the decline must be stored first. After a redirect, a client comes
            // back at once, and would find its key in progress.
            self.answer_with_fresh_response(Stored::Later, out);
        }
    }

    /// What the response behind `report` means for its client.
    fn meaning_of(&self, report: &Report) -> Meaning {
        match report {
            Report::Fail { kind, .. } => Meaning::Failed(*kind),
            Report::Complete(_) | Report::Unstored { .. } => Meaning::Final(self.response.kind),
        }
    }

    /// Turns the upstream's response into a report for the server and a response for the client.
    pub(super) fn interpret(
        &mut self,
        rule: &Rule,
        result: CallResult,
        arrival: Arrival,
    ) -> Interpretation {
        // Use the policy for unknown outcomes from the key's record. It may be stricter than the
        // rule's.
        let on_ambiguous =
            self.ticket().map_or(rule.terms.on_ambiguous, |ticket| ticket.terms.on_ambiguous);
        let classified = self.classify(rule, &result, arrival, on_ambiguous);
        let Classified { origin, key_standing, hint, .. } = classified;

        let mut execution_result = self.result_for(result, classified, rule, arrival, on_ambiguous);

        // Store which webhook body or JSON-RPC ids this response answers, so that a replay can be
        // checked or adapted.
        if let Report::Complete(Outcome::Response(stored)) = &mut execution_result.report
            && let Some(recipient) = &self.request.recipient
        {
            recipient.leave_note(stored);
        }
        if let Origin::Upstream(effective_status) | Origin::Filter(effective_status) = origin {
            execution_result.record_status(effective_status);
        }

        if self.policy().has_retries {
            execution_result.for_key(key_standing, hint, rule)
        } else {
            execution_result.for_session()
        }
    }

    /// Chooses the report and the client's response, by what `result` means and who has sent it.
    fn result_for(
        &self,
        result: CallResult,
        classified: Classified,
        rule: &Rule,
        arrival: Arrival,
        on_ambiguous: OnAmbiguous,
    ) -> ExecutionResult {
        let (status, mut headers, body) = match result {
            CallResult::NotDispatched => (None, Vec::new(), Vec::new()),
            CallResult::Ended { status, headers, body } => (status, headers, body),
        };
        // Where the response echoes the key that was sent upstream, give the client its own key.
        if let Some(key_echo) = &self.key_echo {
            key_echo.restore(&mut headers);
        }
        let retry_after = self.retry_after(rule);
        let on_retry = self.policy().has_retries.then_some(on_ambiguous);

        match classified.meaning {
            Meaning::Final(_) => match status {
                Some(status) => ExecutionResult::completed(status, &headers, body, rule, arrival),
                None => ExecutionResult::unknown(None, on_retry, retry_after, rule),
            },
            Meaning::Failed(kind) => match (classified.origin, status) {
                // `effective_status` is what the response means: it differs from the HTTP `status`
                // if, say, a gRPC-Web 200 carries an error.
                (Origin::Upstream(effective_status) | Origin::Filter(effective_status), _) => {
                    let status = status.unwrap_or(effective_status);
                    ExecutionResult::failed(kind, status, &headers, body, rule, arrival)
                }
                // Envoy could not reach the upstream, or did not dispatch the call.
                (Origin::NeverSent, None | Some(503)) => {
                    ExecutionResult::unreachable(kind, retry_after, rule)
                }
                // Envoy has answered for its own reasons, such as a missing route or a rate limit.
                (Origin::NeverSent, Some(status)) => {
                    ExecutionResult::failed(kind, status, &headers, body, rule, arrival)
                }
                (Origin::Unknown, _) => {
                    ExecutionResult::unknown(status, on_retry, retry_after, rule)
                }
            },
        }
    }

    /// Determines whether the upstream or Envoy has sent the response, and what it means for the
    /// key. Also updates `self.response` for the report to the server.
    fn classify(
        &mut self,
        rule: &Rule,
        result: &CallResult,
        arrival: Arrival,
        on_ambiguous: OnAmbiguous,
    ) -> Classified {
        let response = self.upstream_response(rule, result, arrival.is_whole);
        // After an internal redirect, an earlier hop has reached an upstream in any case.
        let was_never_sent =
            matches!(result, CallResult::NotDispatched) && !self.internal_redirect.has_happened();
        let origin = if was_never_sent {
            Origin::NeverSent
        } else {
            origin(route(self.execute(rule)), &response)
        };
        let terms = Terms { on_ambiguous, ..self.claim.terms };
        let meaning = rule.meaning_under(&terms, origin, &response);

        let status = match origin {
            Origin::Upstream(status) | Origin::Filter(status) => Some(status),
            Origin::NeverSent | Origin::Unknown => None,
        };
        let earlier = self.earlier_attempts;
        self.response.has_sign_of_work |= response.has_sign_of_work();
        self.response.is_resent |= is_resent(&response);

        match meaning {
            Meaning::Final(kind) => {
                self.response.kind = kind;
                self.response.missing_condition =
                    rule.statuses.missing_condition(&response, result.headers());

                let status = status.unwrap_or_default();
                let earlier_may_have_acted = earlier.may_have_succeeded || earlier.may_have_acted;
                let key_standing = KeyStanding::with_result(kind, status, earlier_may_have_acted);
                let hint = Hint::for_result(key_standing, status);
                Classified { origin, meaning, key_standing, hint }
            }
            Meaning::Failed(kind) => {
                let may_have_succeeded =
                    earlier.may_have_succeeded || Fate::of_failure(kind, status).may_be_success();
                let standing = Standing::without_result(may_have_succeeded);
                let key_standing = KeyStanding { standing, status };
                let hint = Hint::for_failure(&response, kind, on_ambiguous, standing);
                Classified { origin, meaning, key_standing, hint }
            }
        }
    }

    /// The facts from which `core` classifies `result` for this execution.
    fn upstream_response<'a>(
        &self,
        rule: &Rule,
        result: &'a CallResult,
        is_whole: bool,
    ) -> UpstreamResponse<'a> {
        let ending = result.rpc_ending(is_whole);
        let mut response =
            result.facts_for(&self.request.delivery, self.request.has_payment).with_ending(ending);

        if let CallResult::Ended { headers, body, .. } = result
            && let Some(status) = response.status
        {
            response.described = rule.statuses.describe_at(
                self.claim.subject.own_hosts.as_deref(),
                status,
                headers,
                is_whole.then_some(body),
            );
        }

        response.redirected |= self.internal_redirect.has_happened();
        // After an attempt with an unknown outcome, a response such as 409 may mean "still
        // running". An earlier attempt that got a 503 may still be running too, but
        // `Ticket::follows_unknown` does not count that, so also check `may_have_succeeded`.
        response.follows_unknown = self.earlier_attempts.may_have_succeeded
            || self.ticket().is_some_and(Ticket::follows_unknown);
        response
    }

    /// How long a client should wait before the next attempt.
    fn retry_after(&self, rule: &Rule) -> RetryAfter {
        let attempt = self.ticket().map_or(1, |ticket| ticket.attempt);
        rule.retry.backoff.after(attempt)
    }
}

/// Whether the error for a timeout (504) may tell its client to retry.
///
/// Not under `on_state_failure: pass`: if the retry met an outage of the server, it would run
/// unguarded, and pay again.
pub(super) fn timeout_may_invite_retry(rule: &Rule) -> bool {
    !rule.passes_without_state()
}

/// How calls reach the upstream, which decides how to tell Envoy's own errors from the
/// upstream's responses. With `Internal`, the request passes a router that names who has answered.
pub(super) const fn route(execute: &Execute) -> Route {
    match execute {
        Execute::Detached { to: ExecuteTo::Direct, .. } => Route::Direct,
        Execute::Detached { to: ExecuteTo::Cluster(_), .. } | Execute::Attached => Route::Internal,
    }
}
