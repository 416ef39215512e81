//! Envoy's callbacks for a request: finds its rule, buffers its body, and submits it to the
//! worker's root context.
//!
//! An *admission* is the decision whether a request passes, is rejected, is only observed, or is
//! *guarded*. A guarded request stays paused here. The root context, which outlives the stream,
//! gets it through a *mailbox*, claims its idempotency key at the server, and then has it sent
//! upstream or answers it. A *plan* is what the headers have shown of such a request, such as its
//! rule and client.

use latchkey_core::config::{Execute, ExecuteTo, Rule, RuleMode, Target};
use latchkey_core::http::retry_after::Backoff;
use latchkey_core::request::find_key::Arrived;
use latchkey_core::request::headers::{NO_PER_TRY_TIMEOUT, is_spoofed};
use latchkey_core::request::misses;

use super::attributes::{HostAttributes, context, route_cluster};
use super::counting::Missing;
use super::{BodyProgress, Stream, StreamState, choosing};
use crate::engine::Input;
use crate::filter::headers::disable_retries;
use crate::filter::host::{Buffer, Map, Turn, read_buffer};
use crate::filter::metrics::Effect;
use crate::filter::results::Attribution;
use crate::filter::shared::{RequestState, Sent, Shared};
use crate::filter::{access_log, reply};
use crate::metric::Metric;
use crate::request::{self, Admission, BodySoFar, Decision, Headers, Pause, Plan};
use crate::responses::{self, Reader};

impl Stream {
    /// The request's headers are here.
    pub fn on_http_request_headers(&mut self, end_of_stream: bool) -> Turn {
        // Without a valid configuration, nothing may pass unguarded.
        let Some(shared) = self.shared.clone() else {
            return self.reject(&responses::overloaded(Backoff::default()), None);
        };
        if let Some(sent) = self.redirected_request(&shared) {
            return self.adopt_redirected(&shared, sent);
        }

        let headers = Headers(self.host.map(Map::RequestHeaders));
        self.has_origin = headers.first("origin").is_some();
        self.reader = Reader::of_request(|name| headers.first(name));
        // Drop the headers by which a client could pose as the gateway or as another client. A
        // configuration that only observes changes no request.
        if shared.may_stop_requests {
            self.remove_reserved_headers(Map::RequestHeaders, &headers.0, |name| {
                is_spoofed(name, &shared.config.rules)
            });
        }

        let has_unsafe_method = headers.first(":method").is_some_and(Target::is_unsafe_method);
        let attributes = HostAttributes(self.host.as_ref());
        let arrived = if end_of_stream { Arrived::Whole } else { Arrived::Headers };
        let body = BodySoFar { arrived, bytes: &[] };
        let mut admission = request::admit_with(&shared.config, headers, &attributes, body);
        self.tell_revision(&shared, &mut admission);
        let is_safe = !has_unsafe_method && matches!(admission.decision, Decision::Pass);
        let effect = if is_safe { Effect::Safe } else { Effect::Unsafe };
        shared.metrics.add_open_requests(effect, 1);
        self.effect = Some(effect);

        let progress = BodyProgress { buffered: 0, passed: None, is_whole: end_of_stream };
        self.apply_admission(&shared, admission, progress)
    }

    /// Counts a request that may be observed, so that a switch to enforcing waits for it. Rejects it
    /// if that switch no longer waits.
    fn tell_revision(&mut self, shared: &Shared, admission: &mut Admission) {
        let Some(revision) = &shared.revision else { return };
        revision.note_request(self.host.as_ref());

        let may_be_observed = match admission.decision {
            Decision::Observe(_) | Decision::ObserveRefused(_) => true,
            // The body can lead to a later rule.
            Decision::ReadBody(_) => revision.observes(),
            Decision::Pass
            | Decision::Unmatched
            | Decision::Unkeyed
            | Decision::Bypass
            | Decision::Reject(_)
            | Decision::Guard(_) => false,
        };
        if may_be_observed {
            self.may_be_observed = revision.begin_observing();
            if !self.may_be_observed {
                admission.decision = Decision::Reject(Pause::OfRule.problem());
            }
        }
    }

    /// More of the request's body is here: `size` bytes in all.
    pub fn on_http_request_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        self.release_body_charge();

        match self.state {
            StreamState::Passed | StreamState::Bypassed => Turn::Continue,
            StreamState::Observed(ref mut observed) => {
                observed.note_request_body(self.host.as_ref(), size);
                Turn::Continue
            }
            StreamState::Observing { .. } => self.observe_request_body(size, end_of_stream),
            StreamState::Choosing(_) => self.choose_rule(Some(size), end_of_stream),
            StreamState::Buffering { .. } => self.buffer_request_body(size, end_of_stream),
            StreamState::Submitted if self.is_request_resumed() => Turn::Continue,
            StreamState::New
            | StreamState::Submitted
            | StreamState::Responding { .. }
            | StreamState::Streaming { .. }
            | StreamState::ResponsePaused
            | StreamState::Answered(_) => Turn::Pause,
        }
    }

    /// The request's trailers are here. They end the body without another body callback.
    pub fn on_http_request_trailers(&mut self) -> Turn {
        self.release_body_charge();

        match self.state {
            StreamState::Passed | StreamState::Bypassed | StreamState::Observed(_) => {
                Turn::Continue
            }
            StreamState::Observing { .. } => self.observe_request_body(0, true),
            StreamState::Choosing(_) => self.choose_rule(None, true),
            StreamState::Buffering { .. } => {
                if let Some(shared) = &self.shared {
                    shared.body_watchdog.note_body_arrived();
                }
                self.submit()
            }
            StreamState::Submitted if self.is_request_resumed() => Turn::Continue,
            StreamState::New
            | StreamState::Submitted
            | StreamState::Responding { .. }
            | StreamState::Streaming { .. }
            | StreamState::ResponsePaused
            | StreamState::Answered(_) => Turn::Pause,
        }
    }

    /// If Envoy has started this stream to follow a redirect itself: the request that was forwarded
    /// in the earlier stream. That request has its claim already, and must not be taken for a
    /// duplicate.
    fn redirected_request(&self, shared: &Shared) -> Option<Sent> {
        // Skip the filter state lookup, which slows every request, unless Envoy's router sends
        // guarded requests. Only those are redirected internally.
        if !shared.uses_router.get() {
            return None;
        }
        self.read_redirect_marker().map(|(sent, _)| sent)
    }

    /// Continues the execution of a request that Envoy has redirected to this stream.
    fn adopt_redirected(&mut self, shared: &Shared, sent: Sent) -> Turn {
        let host = self.host.as_ref();
        shared.set_request_state(self.id, RequestState::Sent(sent));
        shared.mailbox.put(host, Input::Adopted { execution: sent.execution, stream: self.id });
        self.state = StreamState::Submitted;

        // Disable retries again: the router removed its `x-envoy-` headers when it sent the first
        // hop.
        disable_retries(host);
        let (name, value) = NO_PER_TRY_TIMEOUT;
        host.set_header(Map::RequestHeaders, name, value.as_bytes());
        Turn::Continue
    }

    /// Passes, rejects, observes or guards the request, as `admission` says.
    pub(super) fn apply_admission(
        &mut self,
        shared: &Shared,
        admission: Admission,
        progress: BodyProgress,
    ) -> Turn {
        let Admission { rule: index, decision, unguarded } = admission;
        self.rule = index;
        // Note why the request is not guarded, so that the statistics can show gaps in the rules.
        // `pass_unguarded` does that for a request without a key.
        if !matches!(decision, Decision::Unkeyed)
            && let Some((reached, headers)) = &unguarded
        {
            self.missed = misses::why(&shared.config, &headers.0, *reached);
        }

        let rule = index.and_then(|index| shared.config.rules.get(index));
        // While the body has yet to decide, `rule` is only the first that may apply.
        let is_rule_provisional = matches!(decision, Decision::ReadBody(_));
        if !is_rule_provisional {
            self.note_rule(shared);
        }

        let headers = unguarded.map(|(_, headers)| headers);
        match (decision, rule) {
            (Decision::ReadBody(request), _) => {
                self.start_choosing(shared, request, index.unwrap_or_default())
            }
            (Decision::Pass, _) => self.pass(),
            (Decision::Unmatched, _) => self.pass_unmatched(shared, headers.as_ref()),
            (Decision::Unkeyed, _) => self.pass_unguarded(shared, Missing::Key, headers),
            (Decision::Bypass, _) => self.pass_unguarded(shared, Missing::Client, None),
            // A configuration that only observes never rejects a request.
            (Decision::Reject(_), None) if !shared.may_stop_requests => self.pass(),
            (Decision::Reject(problem), rule) => self.reject(&problem, rule),
            (Decision::Observe(plan), _) => self.start_observing(plan, progress),
            (Decision::ObserveRefused(problem), rule) => {
                if let Some(rule) = rule {
                    self.report_refused(shared, rule, &problem);
                }
                self.pass()
            }
            // A guarded request always has a rule. If not, reject it rather than panic.
            (Decision::Guard(_), None) => {
                self.reject(&responses::overloaded(Backoff::default()), None)
            }
            (Decision::Guard(plan), Some(rule)) => self.guard(shared, plan, rule, &progress),
        }
    }

    /// Names the request's rule, if it has one, in the access log. For a webhook event, also
    /// prepares its report.
    fn note_rule(&mut self, shared: &Shared) {
        let Some(index) = self.rule else { return };
        let Some(rule) = shared.config.rules.get(index) else { return };

        self.host.set_property(access_log::RULE, rule.name.as_bytes());
        if rule.is_for_events() && rule.mode == RuleMode::Enforce {
            self.prepare_event_report(shared, index, rule);
        }
    }

    fn pass(&mut self) -> Turn {
        self.state = StreamState::Passed;
        Turn::Continue
    }

    /// Passes and counts a request that has an unsafe method, but no rule.
    fn pass_unmatched(&mut self, shared: &Shared, headers: Option<&Headers>) -> Turn {
        shared.metrics.count(Metric::Unmatched);
        if let Some(headers) = headers
            && misses::has_key_header(&shared.config, &headers.0)
        {
            // Its client has sent a key, and so expects protection. Show it in the statistics.
            shared.results.count(Attribution::default(), "unmatched");
        }
        access_log::set_outcome(self.host.as_ref(), "unmatched", None);

        self.pass()
    }

    /// Starts buffering a guarded request, and submits it if it is already complete.
    fn guard(
        &mut self,
        shared: &Shared,
        mut plan: Box<Plan>,
        rule: &Rule,
        progress: &BodyProgress,
    ) -> Turn {
        // A direct call needs the route's cluster. A route without one refuses or redirects the
        // request, so let Envoy's router answer. The request still needs its claim: a paid key gets
        // its replay, and after a script has changed the path, the router may find a cluster.
        let mut cluster = None;
        if let Execute::Detached { to: ExecuteTo::Direct, .. } = rule.execute {
            cluster = route_cluster(self.host.as_ref());
            if cluster.is_none() {
                plan.is_attached = true;
                shared.uses_router.set(true);
            }
        }

        self.ask_who_calls(shared, &mut plan, rule, cluster.as_deref());
        if self.questions.is_empty()
            && let Some(problem) = plan.sure_refusal()
        {
            return self.reject(problem, Some(rule));
        }

        // A misconfigured Envoy never shows the body of a paused request, which would then hang.
        if !progress.is_whole
            && shared.body_watchdog.watch(self.host.as_ref(), self.id, plan.rule()).is_err()
        {
            return self.reject(&request::body_unavailable(), Some(rule));
        }

        let client = plan.shown_client(rule, &shared.secrets);
        shared.results.begin(self.id, Attribution { rule: self.rule, client });
        if let Some(reader) = self.reader {
            shared.save_reader(self.id, reader);
        }
        if plan.is_attached || plan.has_shared_routes(rule) {
            shared.expect_route_headers(self.id);
        }
        if self.has_origin && plan.is_attached {
            reply::save_cors_origin(self.host.as_ref());
        }

        self.state = StreamState::Buffering { plan, cluster, size: 0 };
        if progress.buffered > 0 {
            self.on_http_request_body(progress.buffered, progress.is_whole)
        } else if progress.is_whole {
            self.submit()
        } else {
            Turn::Pause
        }
    }

    /// Checks the limits for a guarded request, of whose body Envoy has buffered `size` bytes.
    /// Submits the request once it is complete.
    fn buffer_request_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        let Some(shared) = self.shared.clone() else { return Turn::Pause };
        let StreamState::Buffering { plan, size: buffered, .. } = &mut self.state else {
            return Turn::Pause;
        };
        *buffered = size;
        shared.body_watchdog.note_body_arrived();

        let rule = shared.config.rules.get(plan.rule());
        if let Some(rule) = rule
            && size > rule.request_body_max_bytes as usize
        {
            return self.reject_with_body(&request::too_large(rule), rule, size);
        }
        if end_of_stream {
            return self.submit();
        }

        // Count the incomplete body towards the memory limit, until the next callback.
        if !shared.arriving.add(plan.client(), size, &shared.config.limits) {
            shared.mailbox.put(self.host.as_ref(), Input::Overloaded);
            let backoff = rule.map(|rule| rule.retry.backoff).unwrap_or_default();
            return self.reject(&responses::overloaded(backoff), rule);
        }
        self.charged_bytes = Some(size);
        Turn::Pause
    }

    /// Stops counting the incomplete request body towards the memory limit.
    pub(super) fn release_body_charge(&mut self) {
        self.release_unnamed_charge();
        let Some(bytes) = self.charged_bytes.take() else { return };
        let Some(shared) = &self.shared else { return };

        let client = if let StreamState::Buffering { plan, .. } = &self.state {
            plan.client()
        } else {
            choosing::UNKNOWN_CLIENT
        };
        shared.arriving.remove(client, bytes);
    }

    /// Hands the complete request to the root context, which claims its key. Rejects it instead if
    /// it is invalid or memory is short, and lets it pass if it has no key and needs none.
    pub(super) fn submit(&mut self) -> Turn {
        let Some(shared) = self.shared.clone() else { return Turn::Pause };
        if !self.questions.is_empty()
            && let Some(turn) = self.name_client(&shared)
        {
            return turn;
        }

        let state = std::mem::replace(&mut self.state, StreamState::Submitted);
        let StreamState::Buffering { plan, cluster, size } = state else { return Turn::Pause };
        let Some(rule) = shared.config.rules.get(plan.rule()) else {
            return self.reject(&responses::overloaded(Backoff::default()), None);
        };

        if !shared.reserve_memory(plan.client(), size) {
            return self.reject_overloaded(&shared, rule);
        }
        // Reject the request unless its whole body can be copied: a truncated body would be a
        // different request.
        let Some(body) = self.read_request_body(size) else {
            return self.reject_overloaded(&shared, rule);
        };

        let execution = shared.next_execution_id();
        let completed =
            plan.complete(&shared.config, &shared.secrets, execution, &shared.gateway, body);
        let mut request = match completed {
            Ok(Some(request)) => Box::new(request),
            // The body has no key either, and the rule requires none.
            Ok(None) => return self.pass_unguarded(&shared, Missing::Key, None),
            Err(problem) => return self.reject_with_body(&problem, rule, size),
        };

        if !rule.key.is_credential {
            self.set_event_id(&request.claim.subject.key);
        }
        shared.set_request_state(self.id, RequestState::Waiting);
        // A replay will have to be adapted to this request, as to its JSON-RPC ids.
        if let Some(recipient) = &request.recipient {
            shared.save_recipient(self.id, recipient.clone(), request.rule);
        }

        let host = self.host.as_ref();
        // Read this now, because the client may have hung up when the request is sent.
        request.context = rule.sends_context.then(|| context(host));
        host.set_property(access_log::IDENTITY, request.identity.to_hex().as_bytes());
        shared.timings.start_claim(host, self.id);
        shared.mailbox.put(host, Input::Submit { stream: self.id, request, cluster });
        Turn::Pause
    }

    /// The first `size` bytes of the buffered request body. `None` if Envoy returns fewer bytes.
    pub(super) fn read_request_body(&self, size: usize) -> Option<Vec<u8>> {
        if let Some(held) = &self.held_body {
            return held.get(..size).map(<[u8]>::to_vec);
        }

        let bytes = read_buffer(self.host.as_ref(), Buffer::RequestBody, size);
        (bytes.len() == size).then_some(bytes)
    }

    /// Whether the root context has let the submitted request go upstream.
    fn is_request_resumed(&self) -> bool {
        matches!(self.request_state(), Some(RequestState::Sent(_) | RequestState::Unguarded))
    }
}
