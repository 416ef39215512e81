//! Sends a request to the upstream once its claim is granted. No other code of the engine does
//! that.
//!
//! In *detached* mode the filter calls the upstream itself. In *attached* mode it lets Envoy's
//! router forward the paused request. A *ticket* is the granted claim. The upstream usually gets a
//! *upstream key*, which the gateway computes, in place of the client's idempotency key.
//!
//! An *execution* is the filter's work on one request. Its *claim* is the server's permission to
//! run it, which lasts for a *lease*. Each run of a key is an *attempt*, and has a *fence*: a
//! number that only rises, by which the upstream can reject an older attempt.

mod repeats;

use std::rc::Rc;

use latchkey_core::config::{Execute, Rule};
use latchkey_core::operation::Ticket;
use latchkey_core::request::headers::{
    NO_PER_TRY_TIMEOUT, NOT_ENCODED, SENT_ONCE, ours, with_upstream_key,
};
use latchkey_core::request::key_echo::KeyEcho;

pub(super) use self::repeats::KeptCalls;
use super::execution::{Execution, Listening, Request, Stage};
use super::{Call, Command, Engine, Forward};
use crate::metric::Metric;
use crate::request::{Send, context_headers, derives_key, value};
use crate::time::Instant;

impl Engine {
    /// Sends the request of execution `id`, by a command in `out`. If its lease has already ended,
    /// sends nothing, and the execution claims again.
    pub(super) fn send(&mut self, id: u64, now: Instant, out: &mut Vec<Command>) {
        let Some(execution) = self.executions.get_mut(&id) else { return };
        let Some(rule) = self.config.rules.get(execution.rule) else { return };
        if !execution.check_lease_or_drop_ticket(now) {
            return;
        }

        // Move the request out of the execution's state, so that only `repeats` can send it again.
        let stage = std::mem::replace(&mut execution.stage, Stage::Executing);
        let (Stage::Claiming { request, .. } | Stage::Waiting { request, .. }) = stage else {
            execution.stage = stage;
            return;
        };

        execution.called_at = now;
        // Decide whether the call may stay open after the rule's timeout, to get a late response.
        let execute = execution.execute(rule);
        execution.listening =
            self.allowance.admit(id, execute, self.config.limits.listening_max, now);
        execution.key_echo = execution.key_echo_for(&request, rule).map(Box::new);

        match execution.command_to_send(request, rule, id) {
            Some(command) => {
                let is_first = execution.ticket().is_some_and(|ticket| ticket.attempt == 1);
                let metric = if is_first { Metric::FirstExecutions } else { Metric::Reexecutions };
                out.push(Command::Count(metric));

                if let Command::CallUpstream { call, .. } = &command
                    && let Execute::Detached { timeout_ms, .. } = *execute
                {
                    self.kept_calls.keep(id, call, timeout_ms, now);
                }
                out.push(command);
            }
            // Nothing can be sent, so withdraw the claim. Usually the client has hung up.
            None => execution.abandon(),
        }

        execution.recount(&mut self.memory);
    }
}

impl Execution {
    /// What is needed to give the client its own key back, if the service echoes the upstream key
    /// in a response header. `None` without a ticket.
    fn key_echo_for(&self, request: &Request, rule: &Rule) -> Option<KeyEcho> {
        let upstream_key = &self.ticket()?.candidate.upstream_key;

        let sent = self.key_to_echo(request, rule, upstream_key);

        Some(KeyEcho {
            derived: upstream_key.clone(),
            headers: rule.keys().flat_map(|key| key.headers.iter().cloned()).collect(),
            sent,
        })
    }

    /// The key that the client gets back in place of `upstream_key`: its own, as it has sent it.
    fn key_to_echo(&self, request: &Request, rule: &Rule, upstream_key: &str) -> Vec<u8> {
        // Prefer a header that the rule reads. `client_key` can also have `Idempotency-Key`.
        for (name, key) in &request.client_key {
            if rule.keys().any(|source| source.headers.contains(name)) {
                return value::bytes(key).to_vec();
            }
        }
        if let Some((_, key)) = request.client_key.first() {
            return value::bytes(key).to_vec();
        }

        // If the request has no key at all, or the key is a credential, the response keeps the
        // upstream key.
        let key = &self.claim.subject.key;
        if key.is_empty() || rule.key.is_credential {
            return upstream_key.as_bytes().to_vec();
        }

        // The key came from elsewhere, such as the body.
        key.as_bytes().to_vec()
    }

    /// The command that sends the client's request upstream, with Latchkey's headers added.
    ///
    /// `None` in attached mode if the client has hung up, because Envoy's router then has no
    /// request to send. Also `None` in two cases that should not occur: there is no ticket, or the
    /// request was prepared for the other mode.
    fn command_to_send(&self, mut request: Request, rule: &Rule, id: u64) -> Option<Command> {
        let ticket = self.ticket()?;

        let mut our_headers = Vec::with_capacity(8);
        if let Some(context) = &request.context {
            our_headers.extend(context_headers(context, &request.send, &request.digests, rule));
        }
        if self.policy().has_retries {
            our_headers.push((ours::ATTEMPT.to_owned(), ticket.attempt.to_string()));
            our_headers.push((ours::FENCE.to_owned(), ticket.fence.0.to_string()));
            set_key_headers(&mut request, &mut our_headers, ticket, rule);
        }
        // Ask for an uncompressed response, which can be replayed to any client.
        if !request.keeps_encoding {
            our_headers.push(owned_header(NOT_ENCODED));
        }
        // Disable Envoy's retries, both for a forwarded request and for the filter's own HTTP call.
        our_headers.push(owned_header(SENT_ONCE));

        match (request.send, self.execute(rule)) {
            (
                Send::Detached { mut headers, body },
                Execute::Detached { timeout_ms, listen_ms, .. },
            ) => {
                headers.retain(|(name, _)| !has_header(&our_headers, name));
                headers.extend(our_headers);

                // Add `listen_ms` only if the call may wait for a late response.
                let listen_ms = if let Listening::No = self.listening { 0 } else { *listen_ms };
                let timeout_ms = timeout_ms.saturating_add(listen_ms);
                let call = Call { cluster: request.cluster, headers, body, timeout_ms };
                Some(Command::CallUpstream { execution: id, call: Rc::new(call) })
            }
            (Send::Attached { remove }, Execute::Attached) => {
                our_headers.push(owned_header(NO_PER_TRY_TIMEOUT));
                let forward = Forward {
                    remove,
                    set: our_headers,
                    attempt: ticket.attempt,
                    key_echo: self.key_echo.clone()?,
                    response_body_max_bytes: rule.response_buffer_bytes(),
                };
                Some(Command::Forward { stream: self.stream?, execution: id, forward })
            }
            (Send::Detached { .. }, Execute::Attached)
            | (Send::Attached { .. }, Execute::Detached { .. }) => None,
        }
    }
}

/// Shows the upstream the same key in all attempts, also if the rule has changed between them.
///
/// Say that attempt 1 of `order-7` sent the client's own key, and the rule now sends upstream keys.
/// A service that removes duplicates would take an upstream key for a new payment. So the settings
/// in the record decide, and attempt 2 sends `order-7` again.
fn set_key_headers(
    request: &mut Request,
    our_headers: &mut Vec<(String, String)>,
    ticket: &Ticket,
    rule: &Rule,
) {
    let client_key = &request.client_key;
    let rule_derives_key = derives_key(rule);
    // Older records do not store this setting, and then the rule decides.
    let sends_upstream_key = ticket.terms.derives_key.unwrap_or(rule_derives_key);

    // Rebuild the idempotency key headers, which were prepared for the current rule. They are wrong
    // if the record and the rule disagree on whether to send the client's key or an upstream key.
    // They may also be wrong if the client used the key header of a previous version of the rule.
    let may_use_previous_header = !sends_upstream_key && !rule.previous.is_empty();
    if sends_upstream_key != rule_derives_key || may_use_previous_header {
        remove_headers(&mut request.send, client_key);
        if !sends_upstream_key {
            our_headers.extend(client_key.iter().cloned());
        }
    }

    let upstream_key = &ticket.candidate.upstream_key;
    if sends_upstream_key {
        our_headers.extend(with_upstream_key(rule, request.upstream_key, upstream_key, client_key));
    } else {
        // The service gets the client's key, and the upstream key in a header of its own.
        our_headers.push((ours::OPERATION.to_owned(), upstream_key.clone()));
    }
}

fn remove_headers(send: &mut Send, unwanted: &[(String, String)]) {
    match send {
        Send::Detached { headers, .. } => headers.retain(|header| !unwanted.contains(header)),
        Send::Attached { remove } => remove.extend(unwanted.iter().map(|(name, _)| name.clone())),
    }
}

fn has_header(headers: &[(String, String)], wanted: &str) -> bool {
    headers.iter().any(|(name, _)| name == wanted)
}

fn owned_header((name, value): (&str, &str)) -> (String, String) {
    (name.to_owned(), value.to_owned())
}
