//! Decodes a gateway's call, a protobuf batch of operations on keys, and checks its namespaces.
//!
//! This runs in the server. [`Batch::split`] hands the valid operations to the store, and keeps the
//! rest of what the reply needs in [`Pending`]. The module [`reply`] then encodes the results.

mod reply;

use axum::body::Bytes;
use latchkey_core::operation::{Event, FilterEvent, Operation};
use latchkey_core::questions::AskedRules;
use latchkey_core::wire::state_v1::{Gateway, Operation as OperationMessage};
use latchkey_core::wire::{Message, TEXT_BYTES_MAX, WireError, decode_operation};

use super::call_log::CallLog;
use super::tokens::Access;
use super::{CallError, OPERATIONS_MAX, OperationKind};
use crate::statistics::{CountedOperation, Waiting};

/// `BatchRequest` with its operations still encoded, so that an invalid operation fails alone.
/// Operations are counted before they are decoded, because decoding grows an empty one to 100 times
/// its size.
#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(message, optional, tag = "1")]
    gateway: Option<Gateway>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    operations: Vec<Bytes>,
}

/// The decoded operations of one call from a gateway, including the invalid ones.
pub(super) struct Batch {
    operations: Vec<Result<Operation, WireError>>,
    /// For each operation, whether its client waits at the gateway for the key's outcome.
    waiting: Vec<Waiting>,
}

/// What is kept of a batch while the store applies it: each operation's kind and what statistics
/// need about it, or why it is invalid.
pub(super) struct Pending(Vec<Result<PendingOperation, WireError>>);

struct PendingOperation {
    kind: OperationKind,
    /// Whether this is a session's claim under `on_conflict: reject`.
    rejects_overlap: bool,
    counted: CountedOperation,
    waiting: Waiting,
    /// Whether this server resolves unknown outcomes under the operation's rule by asking the
    /// service.
    is_rule_asked: bool,
}

// === impl Batch ===

impl Batch {
    /// Decodes a batch request into its operations and the description of the calling gateway.
    pub(super) fn decode(body: Bytes) -> Result<(Self, Option<Gateway>), CallError> {
        let envelope =
            Envelope::decode(body).map_err(|error| CallError::Undecodable(error.to_string()))?;
        if envelope.operations.len() > OPERATIONS_MAX {
            return Err(CallError::TooMany);
        }

        let (operations, waiting) = envelope.operations.into_iter().map(decode_one).unzip();
        Ok((Self { operations, waiting }, envelope.gateway))
    }

    pub(super) fn start_log(&self, gateway: Option<&Gateway>) -> CallLog {
        CallLog::start(&self.operations, gateway)
    }

    /// Checks that the `gateway` and all keys are in the caller's namespaces. So a gateway with
    /// another namespace's token fails at its first heartbeat, and not at its first payment.
    pub(super) fn check_namespaces(
        &self,
        gateway: Option<&Gateway>,
        access: &Access,
    ) -> Result<(), CallError> {
        if !access.is_limited() {
            return Ok(());
        }

        if let Some(forbidden) = self.first_forbidden_namespace(gateway, access) {
            let error = CallError::Namespace(forbidden.to_owned());
            access.log_once(&error.detail());
            return Err(error);
        }
        Ok(())
    }

    fn first_forbidden_namespace<'a>(
        &'a self,
        gateway: Option<&'a Gateway>,
        access: &Access,
    ) -> Option<&'a str> {
        for operation in self.operations.iter().flatten() {
            if let Some(namespace) = forbidden_namespace_of_key(operation, access) {
                return Some(namespace);
            }
        }

        let namespace = gateway?.namespace.as_str();
        // A name that is empty or too long is never counted or stored.
        let is_named = (1..=TEXT_BYTES_MAX).contains(&namespace.len());
        if is_named && !access.allows(namespace) { Some(namespace) } else { None }
    }

    /// Splits the batch into what is needed later to encode the reply, and the valid operations for
    /// the store.
    pub(super) fn split(self, asked_rules: &AskedRules) -> (Pending, Vec<Operation>) {
        let mut pending = Vec::with_capacity(self.operations.len());
        let mut valid = Vec::with_capacity(self.operations.len());
        for (operation, waiting) in self.operations.into_iter().zip(self.waiting) {
            match operation {
                Ok(operation) => {
                    pending.push(Ok(PendingOperation {
                        kind: OperationKind::of(&operation),
                        rejects_overlap: rejects_overlap(&operation, waiting),
                        counted: CountedOperation::of(&operation),
                        waiting,
                        is_rule_asked: is_rule_asked(&operation, asked_rules),
                    }));
                    valid.push(operation);
                }
                Err(error) => pending.push(Err(error)),
            }
        }

        (Pending(pending), valid)
    }
}

/// The first namespace of the operation's key that `access` does not allow. A claim also names its
/// key under earlier configurations, and each of these can have another namespace.
fn forbidden_namespace_of_key<'a>(operation: &'a Operation, access: &Access) -> Option<&'a str> {
    let Event::Filter { event, .. } = &operation.event else { return None };
    let previous = if let FilterEvent::Claim(claim) = event { &claim.previous[..] } else { &[] };

    let mut subjects = previous.iter().chain([event.subject()]);
    let forbidden = subjects.find(|subject| !access.allows(&subject.namespace))?;
    Some(forbidden.namespace.as_str())
}

/// Whether this server resolves an unknown outcome of the operation's key by asking the service.
fn is_rule_asked(operation: &Operation, asked_rules: &AskedRules) -> bool {
    let Event::Filter { event, .. } = &operation.event else { return false };
    let subject = event.subject();
    asked_rules.decides(&subject.namespace, &subject.rule)
}

fn rejects_overlap(operation: &Operation, waiting: Waiting) -> bool {
    let Event::Filter { event: FilterEvent::Claim(claim), .. } = &operation.event else {
        return false;
    };
    claim.subject.is_session() && !claim.waited && waiting == Waiting::No
}

/// Decodes one operation, and whether its client waits at the gateway for the key's outcome.
pub(super) fn decode_one(bytes: Bytes) -> (Result<Operation, WireError>, Waiting) {
    let message = match OperationMessage::decode(bytes) {
        Ok(message) => message,
        Err(error) => return (Err(WireError::Undecodable(error.to_string())), Waiting::No),
    };
    let waiting = match (message.waits, message.may_wait) {
        (true, _) => Waiting::Already,
        (false, true) => Waiting::IfUndecided,
        (false, false) => Waiting::No,
    };
    (decode_operation(message), waiting)
}
