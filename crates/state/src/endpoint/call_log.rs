//! The debug log of a gateway's call: a line for each of its operations, within the span `call`.
//!
//! Operations contain keys, clients and responses, and their `Debug` prints some of them. So this
//! module logs only single, named fields.

use std::time::Instant;

use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Event, FilterEvent, Operation};
use latchkey_core::wire::state_v1::Gateway;
use latchkey_core::wire::{TEXT_BYTES_MAX, WireError};
use tracing::{Level, Span, debug, debug_span, enabled};

use super::gateways::ID_BYTES_MAX;
use super::{CallError, ResultKind};

/// Logs the operations of one call. If the level debug is off, it is empty and does nothing.
pub(super) struct CallLog(Option<Call>);

struct Call {
    span: Span,
    started: Instant,
    /// The operations that have no line yet, in the order of the batch. `None` for an invalid one.
    unlogged: std::vec::IntoIter<Option<LoggedOperation>>,
}

struct LoggedOperation {
    name: &'static str,
    request_id: String,
    rule: String,
    identity: Identity,
}

// === impl CallLog ===

impl CallLog {
    pub(super) fn start(
        operations: &[Result<Operation, WireError>],
        gateway: Option<&Gateway>,
    ) -> Self {
        // An empty batch is a heartbeat, which belongs to no request.
        if !enabled!(Level::DEBUG) || operations.is_empty() {
            return Self(None);
        }

        // Nothing has checked these lengths yet, and each line repeats both names.
        let gateway = gateway.filter(|gateway| {
            gateway.node.len() <= TEXT_BYTES_MAX && gateway.worker.len() <= ID_BYTES_MAX
        });
        let span = debug_span!(
            "call",
            gateway = gateway.map(|gateway| gateway.node.as_str()),
            worker = gateway.map(|gateway| hex::encode(&gateway.worker)),
            operations = operations.len(),
            // A worker has several calls at once, and their lines interleave.
            id = format!("{:08x}", fastrand::u32(..)),
        );

        let unlogged: Vec<_> = operations.iter().map(LoggedOperation::of).collect();
        Self(Some(Call { span, started: Instant::now(), unlogged: unlogged.into_iter() }))
    }

    /// The span in which to call the store.
    pub(super) fn span(&self) -> Span {
        self.0.as_ref().map_or_else(Span::none, |call| call.span.clone())
    }

    /// Logs the reply to the batch's next operation.
    pub(super) fn next_reply(&mut self, reply: ResultKind) {
        if let Some(call) = &mut self.0 {
            call.log_next(reply.name(), None);
        }
    }

    /// Logs each operation of a call that has failed as a whole.
    pub(super) fn failed(&mut self, error: &CallError) {
        if let Some(call) = &mut self.0 {
            call.log_rest(ResultKind::Failed.name(), Some(&error.detail()));
        }
    }
}

// === impl Call ===

impl Call {
    fn log_next(&mut self, reply: &str, error: Option<&str>) {
        let took_us = self.started.elapsed().as_micros();
        let Some(LoggedOperation { name, request_id, rule, identity }) =
            self.unlogged.next().flatten()
        else {
            debug!(parent: &self.span, %reply, error, took_us, "invalid operation");
            return;
        };

        let identity = identity.to_hex();
        debug!(parent: &self.span, request_id, rule, identity, %reply, error, took_us, "{name}");
    }

    fn log_rest(&mut self, reply: &str, error: Option<&str>) {
        for _ in 0..self.unlogged.len() {
            self.log_next(reply, error);
        }
    }
}

/// The server drops a call whose gateway has hung up, for example after its timeout.
impl Drop for Call {
    fn drop(&mut self) {
        self.log_rest("cancelled", None);
    }
}

// === impl LoggedOperation ===

impl LoggedOperation {
    fn of(operation: &Result<Operation, WireError>) -> Option<Self> {
        let Ok(Operation { identity, event: Event::Filter { event, .. } }) = operation else {
            return None;
        };

        let name = match event {
            FilterEvent::Claim(_) => "claim",
            FilterEvent::Renew(_) => "renewal",
            // Without a fence, the gateway has never heard that its claim was granted.
            FilterEvent::Fail(fail) if fail.fence.is_none() => "withdrawal",
            FilterEvent::Complete { .. } | FilterEvent::Fail(_) | FilterEvent::Unstored(_) => {
                "report"
            }
        };
        let subject = event.subject();
        Some(Self {
            name,
            request_id: subject.request_id.clone(),
            rule: subject.rule.clone(),
            identity: *identity,
        })
    }
}
