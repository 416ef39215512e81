//! Lets a request wait until its service has said who calls.
//!
//! Envoy has no callback for a paused stream whose body is whole. So such a stream *parks* itself in
//! [`Parked`], where the root context finds it and submits it. Envoy keeps an empty stream
//! meanwhile, which takes the real one back in its next callback.

use std::rc::Rc;

use latchkey_core::config::Rule;
use latchkey_core::hex;
use latchkey_core::request::login::{LoginCall, NoName};

use super::Parked;
use super::attributes::route_cluster;
use super::{Stream, StreamState};
use crate::filter::host::Turn;
use crate::filter::logins::{CallId, Question, Waiter, open_call};
use crate::filter::results::Attribution;
use crate::filter::shared::Shared;
use crate::request::Plan;

/// Gives `plan` the answers to `questions`, and drops those, unless one is still open.
pub(super) fn take_answers(questions: &mut Vec<Question>, plan: &mut Plan, rule: &Rule) {
    if open_call(questions).is_some() {
        return;
    }
    // The current setting comes first, because a failure under an earlier one overrides its name.
    for question in questions.drain(..) {
        if let Some(answer) = question.answer() {
            plan.set_name(rule, question.version, answer.clone());
        }
    }
}

impl Stream {
    /// Asks who calls, if `rule` says so. `plan` gets the names at once if the worker remembers them.
    ///
    /// `cluster` is the route's cluster if the caller has read it, because Envoy is slow to tell.
    pub(super) fn ask_who_calls(
        &mut self,
        shared: &Shared,
        plan: &mut Plan,
        rule: &Rule,
        cluster: Option<&str>,
    ) {
        if !rule.asks_who_calls() {
            return;
        }

        let host = self.host.as_ref();
        // A route without a cluster refuses or redirects the request, and has no service to ask.
        let cluster = cluster.map(str::to_owned).or_else(|| route_cluster(host));
        for (version, login) in rule.logins() {
            let (Some(cluster), Some(secret)) = (&cluster, shared.secrets.first()) else {
                self.questions.push(Question::refused(version, NoName::Failed(None)));
                continue;
            };
            self.questions.push(match LoginCall::new(login, rule, cluster, &plan.headers) {
                Some(call) => {
                    shared.logins.ask(version, login, &call, call.digest(secret), host.now())
                }
                None => Question::refused(version, NoName::Unauthenticated),
            });
        }

        take_answers(&mut self.questions, plan, rule);
        if !self.questions.is_empty() {
            shared.mailbox.wake(host);
        }
    }

    /// Names the client of a whole request that has been asked about. `Some` if the request must
    /// wait for that, or has been rejected.
    pub(super) fn name_client(&mut self, shared: &Rc<Shared>) -> Option<Turn> {
        let StreamState::Buffering { plan, size, .. } = &mut self.state else { return None };
        let rule = shared.config.rules.get(plan.rule())?;

        let Some(call) = open_call(&self.questions) else {
            take_answers(&mut self.questions, plan, rule);
            let client = plan.shown_client(rule, &shared.secrets);
            shared.results.begin(self.id, Attribution { rule: self.rule, client });
            return None;
        };

        // Envoy holds the body meanwhile. Until its client has a name, the call stands for it.
        let caller = hex::encode(&call);
        if !shared.unnamed.add(&caller, *size, &shared.config.limits) {
            return Some(self.reject_overloaded(shared, rule));
        }
        self.unnamed_charge = Some((caller, *size));
        Some(self.wait_for(shared, call, rule))
    }

    fn wait_for(&mut self, shared: &Rc<Shared>, call: CallId, rule: &Rule) -> Turn {
        if !shared.logins.wait(call, Waiter::Stream(self.id)) {
            self.release_body_charge();
            return self.reject_overloaded(shared, rule);
        }

        let parked = Rc::clone(&self.parked);
        let mut empty =
            Self::new(self.id, Rc::clone(&self.host), Some(Rc::clone(shared)), Rc::clone(&parked));
        empty.is_parked = true;
        parked.put_stream(self.id, std::mem::replace(self, empty));
        Turn::Pause
    }

    pub(super) fn release_unnamed_charge(&mut self) {
        if let Some(((caller, bytes), shared)) =
            self.unnamed_charge.take().zip(self.shared.as_ref())
        {
            shared.unnamed.remove(&caller, bytes);
        }
    }

    /// Takes the parked stream back, if this is its empty stand-in.
    pub(super) fn unpark(&mut self) {
        if self.is_parked
            && let Some(parked) = self.parked.take_stream(self.id)
        {
            *self = parked;
        }
    }

    /// Goes on with the parked stream `id`, whose context is active, and parks it again.
    pub(in crate::filter) fn submit_parked(parked: &Parked, id: u32) {
        let Some(mut stream) = parked.take_stream(id) else { return };
        stream.release_body_charge();
        if stream.submit() == Turn::Continue {
            stream.host.resume_request();
        }

        // With another open question, the stream has parked itself.
        if !stream.is_parked {
            stream.held_body = None;
            parked.put_stream(id, stream);
        }
    }
}
