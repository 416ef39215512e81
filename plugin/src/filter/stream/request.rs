//! Envoy's callbacks for a request: admits it, buffers its body, and submits it to the root context.

use std::rc::Rc;

use latchkey_core::config::{Execute, ExecuteTo, Rule, RuleMode};
use latchkey_core::http::retry_after::Backoff;
use latchkey_core::request::find_key::Arrived;
use latchkey_core::request::headers::{NO_PER_TRY_TIMEOUT, is_spoofed};
use latchkey_core::request::misses::{self, Reached};

use super::attributes::route_cluster;
use super::{HostAttributes, Progress, Stream, StreamState, choosing};
use crate::engine::Input;
use crate::filter::bodies::Bodies;
use crate::filter::host::{Map, Turn};
use crate::filter::reply;
use crate::filter::results::Origin;
use crate::filter::shared::{RequestState, Sent, Shared, log, send_once};
use crate::metric::Metric;
use crate::request::{self, Admission, BodySoFar, Decision, Headers, Plan};
use crate::responses::{self, Reader};

impl Stream {
    /// The request's headers are here.
    pub fn on_http_request_headers(&mut self, end_of_stream: bool) -> Turn {
        let Some(shared) = self.shared.clone() else {
            return self.reject(&responses::overloaded(Backoff::default()), None);
        };
        if let Some(sent) = self.redirected(&shared) {
            shared.set_request_state(self.id, RequestState::Sent(sent));
            let input = Input::Adopted { execution: sent.execution, stream: self.id };
            shared.mailbox.put(self.host.as_ref(), input);
            self.state = StreamState::Submitted;
            // Disable retries again: the router removed its `x-envoy-` headers when it sent the first hop.
            send_once(self.host.as_ref());
            self.host.set_header(
                Map::RequestHeaders,
                NO_PER_TRY_TIMEOUT.0,
                NO_PER_TRY_TIMEOUT.1.as_bytes(),
            );
            return Turn::Continue;
        }
        let headers = Headers(self.host.map(Map::RequestHeaders));
        self.has_origin = headers.first("origin").is_some();
        self.reader = Reader::of_request(|name| headers.first(name));
        if shared.guards {
            self.remove_all(Map::RequestHeaders, &headers.0, |name| {
                is_spoofed(name, &shared.config.rules)
            });
        }
        let attributes = HostAttributes(self.host.as_ref());
        let arrived = if end_of_stream { Arrived::Whole } else { Arrived::Headers };
        let admission = request::admit_with(
            &shared.config,
            headers,
            &attributes,
            BodySoFar { arrived, bytes: &[] },
        );
        self.follow(
            &shared,
            admission,
            Progress { buffered: 0, passed: None, is_whole: end_of_stream },
        )
    }

    pub(super) fn follow(
        &mut self,
        shared: &Shared,
        Admission { rule, decision, unguarded }: Admission,
        progress: Progress,
    ) -> Turn {
        self.rule = rule;
        if let Some((reached, headers)) = &unguarded
            && rule.is_none()
        {
            self.missed = misses::why(&shared.config, &headers.0, *reached);
        }
        let (index, rule) = (rule, rule.and_then(|index| shared.config.rules.get(index)));
        if let Some((index, rule)) = index.zip(rule)
            && !matches!(decision, Decision::ReadBody(_))
        {
            self.host.set_property(log::RULE, rule.name.as_bytes());
            if rule.is_for_events() && rule.mode == RuleMode::Enforce {
                self.expect_event(shared, index, rule);
            }
        }
        match (decision, rule) {
            (Decision::ReadBody(request), _) => {
                self.expect_body(shared, request, index.unwrap_or_default())
            }
            (Decision::Pass, _) => self.pass(),
            (Decision::Unmatched, _) => {
                shared.metrics.count(Metric::Unmatched);
                if unguarded
                    .is_some_and(|(_, headers)| misses::has_key_header(&shared.config, &headers.0))
                {
                    shared.results.count(Origin::default(), "unmatched");
                }
                log::answered(self.host.as_ref(), "unmatched", None);
                self.pass()
            }
            (Decision::Unkeyed, _) => {
                self.pass_unguarded(shared, Reached::NoKey, unguarded.map(|(_, headers)| headers))
            }
            (Decision::Bypass, _) => self.pass_unguarded(shared, Reached::NoClient, None),
            (Decision::Reject(_), None) if !shared.guards => self.pass(),
            (Decision::Reject(problem), rule) => self.reject(&problem, rule),
            (Decision::Observe(plan), _) => self.observe(plan, progress),
            (Decision::ObserveRefused(problem), rule) => {
                if let Some(rule) = rule {
                    self.report_refused(shared, rule, &problem);
                }
                self.pass()
            }
            (Decision::Guard(_), None) => {
                self.reject(&responses::overloaded(Backoff::default()), None)
            }
            (Decision::Guard(plan), Some(rule)) => {
                self.guard(plan, rule, progress.buffered, progress.is_whole)
            }
        }
    }

    fn guard(
        &mut self,
        plan: Box<Plan>,
        rule: &Rule,
        buffered: usize,
        end_of_stream: bool,
    ) -> Turn {
        let direct = match &rule.execute {
            Execute::Detached { to: ExecuteTo::Direct, .. } => true,
            Execute::Detached { to: ExecuteTo::Cluster(_), .. } | Execute::Attached => false,
        };
        let cluster = if direct { route_cluster(self.host.as_ref()) } else { None };
        if direct && cluster.is_none() {
            // Let the request pass: its route is a redirect or a direct response, so it reaches no upstream.
            return self.pass();
        }
        let bodies = self.shared.as_ref().map(|shared| &shared.bodies);
        let expect = |bodies: &Bodies| bodies.expect(self.host.as_ref(), self.id, plan.rule());
        if !end_of_stream && bodies.is_some_and(expect) {
            return self.reject(&request::body_unavailable(), Some(rule));
        }
        if let Some(shared) = &self.shared {
            let client = plan.shown_client(rule, &shared.secrets);
            shared.results.begin(self.id, Origin { rule: self.rule, client });
        }
        if let (Some(reader), Some(shared)) = (self.reader, &self.shared) {
            shared.keep_reader(self.id, reader);
        }
        self.is_attached = rule.execute == Execute::Attached;
        if self.has_origin && self.is_attached {
            reply::keep_reader(self.host.as_ref());
        }
        self.state = StreamState::Buffering { plan, cluster, size: 0 };
        if buffered > 0 {
            self.on_http_request_body(buffered, end_of_stream)
        } else if end_of_stream {
            self.submit()
        } else {
            Turn::Pause
        }
    }

    fn pass(&mut self) -> Turn {
        self.state = StreamState::Passed;
        Turn::Continue
    }

    /// The execution whose request Envoy has redirected to this stream, if it has.
    fn redirected(&self, shared: &Shared) -> Option<Sent> {
        // Skip the filter state lookup, which slows every request, unless a rule lets Envoy's
        // router send requests (attached mode). Only those are redirected internally.
        if !shared.attaches {
            return None;
        }
        self.read_pass().map(|(sent, _)| sent)
    }

    /// More of the request's body is here: `size` bytes in all.
    pub fn on_http_request_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        self.uncount_body();
        match (&mut self.state, &self.shared) {
            (StreamState::Passed | StreamState::Bypassed | StreamState::Observed { .. }, _) => {
                Turn::Continue
            }
            (StreamState::Observing { .. }, _) => self.read_along(size, end_of_stream),
            (StreamState::Choosing(_), _) => self.choose(Some(size), end_of_stream),
            (StreamState::Buffering { plan, size: seen, .. }, Some(shared)) => {
                *seen = size;
                let shared = Rc::clone(shared);
                shared.bodies.came();
                let rule = shared.config.rules.get(plan.rule());
                match rule {
                    Some(rule) if size > rule.request_body_max_bytes as usize => {
                        self.reject_body(&request::too_large(rule), rule, size)
                    }
                    _ if end_of_stream => self.submit(),
                    _ if shared.arriving.add(plan.client(), size, &shared.config.limits) => {
                        self.arrived = Some(size);
                        Turn::Pause
                    }
                    _ => {
                        shared.mailbox.put(self.host.as_ref(), Input::Overloaded);
                        let backoff = rule.map(|it| it.retry.backoff).unwrap_or_default();
                        self.reject(&responses::overloaded(backoff), rule)
                    }
                }
            }
            (StreamState::Submitted, Some(shared)) if shared.is_sent_on(self.id) => Turn::Continue,
            (
                StreamState::New
                | StreamState::Buffering { .. }
                | StreamState::Submitted
                | StreamState::Responding { .. }
                | StreamState::Streaming { .. }
                | StreamState::ResponsePaused
                | StreamState::Answered(_),
                Some(_) | None,
            ) => Turn::Pause,
        }
    }

    pub(super) fn uncount_body(&mut self) {
        if let (Some(shared), Some(bytes)) = (&self.shared, self.arrived.take()) {
            let client = if let StreamState::Buffering { plan, .. } = &self.state {
                plan.client()
            } else {
                choosing::UNKNOWN_CLIENT
            };
            shared.arriving.remove(client, bytes);
        }
    }

    /// The request's trailers are here. They end the body without another body callback.
    pub fn on_http_request_trailers(&mut self) -> Turn {
        self.uncount_body();
        match (&self.state, &self.shared) {
            (StreamState::Passed | StreamState::Bypassed | StreamState::Observed { .. }, _) => {
                Turn::Continue
            }
            (StreamState::Observing { .. }, _) => self.read_along(0, true),
            (StreamState::Choosing(_), _) => self.choose(None, true),
            (StreamState::Buffering { .. }, shared) => {
                if let Some(shared) = shared {
                    shared.bodies.came();
                }
                self.submit()
            }
            (StreamState::Submitted, Some(shared)) if shared.is_sent_on(self.id) => Turn::Continue,
            (
                StreamState::New
                | StreamState::Submitted
                | StreamState::Responding { .. }
                | StreamState::Streaming { .. }
                | StreamState::ResponsePaused
                | StreamState::Answered(_),
                Some(_) | None,
            ) => Turn::Pause,
        }
    }

    /// Hands the complete request to the root context, which claims its key.
    fn submit(&mut self) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Submitted);
        let (StreamState::Buffering { plan, cluster, size }, Some(shared)) =
            (state, self.shared.clone())
        else {
            return Turn::Pause;
        };
        let Some(rule) = shared.config.rules.get(plan.rule()) else {
            return self.reject(&responses::overloaded(Backoff::default()), None);
        };
        let has_room = shared.make_room(plan.client(), size);
        // Reject the request unless its whole body can be copied: a truncated body would be a different request.
        let Some(body) = has_room.then(|| self.body_start(size)).flatten() else {
            return self.reject_overloaded(&shared, rule);
        };
        let execution = shared.new_execution();
        let guarded =
            plan.complete(&shared.config, &shared.secrets, execution, &shared.gateway, body);
        match guarded {
            Ok(Some(request)) => {
                self.name_event((!rule.key.is_credential).then_some(&request.claim.subject.key));
                shared.set_request_state(self.id, RequestState::Waiting);
                if let Some(recipient) = &request.recipient {
                    shared.keep_recipient(self.id, recipient.clone(), request.rule);
                }
                self.host.set_property(log::IDENTITY, request.identity.to_hex().as_bytes());
                shared.timings.start(self.host.as_ref(), self.id);
                let request = Box::new(request);
                let input = Input::Submit { stream: self.id, request, cluster };
                shared.mailbox.put(self.host.as_ref(), input);
                Turn::Pause
            }
            Ok(None) => self.pass_unguarded(&shared, Reached::NoKey, None),
            Err(problem) => self.reject_body(&problem, rule, size),
        }
    }
}
