//! Decodes a gateway's call, a protobuf batch of operations on keys, and encodes their results as
//! the reply.
//!
//! This runs in the server. [`Batch::split`] hands the valid operations to the store, and keeps the
//! rest of what the reply needs in [`Pending`]. A key's *standing* tells a rejected client whether
//! the key's request has taken effect.

use axum::body::Bytes;
use latchkey_core::data_loss::SeenStamp;
use latchkey_core::operation::{Event, FilterEvent, Operation, Reply, Verdict};
use latchkey_core::questions::AskedRules;
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::wire::state_v1::{
    Alone, BatchReply, Failed, FailureCode, Gateway, Operation as OperationMessage,
    Result as ResultMessage, Unreadable, result,
};
use latchkey_core::wire::{
    Message, TEXT_BYTES_MAX, WireError, decode_operation, encode_reply, with_key_standing,
};

use super::call_log::CallLog;
use super::tokens::Access;
use super::{CallError, Meters, OPERATIONS_MAX, OperationKind, REPLY_BYTES_MAX, ResultKind};
use crate::statistics::{CountedOperation, Note, Waiting};
use crate::{Applied, StoreError};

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

/// The result of one operation, ready for the batch's reply.
struct EncodedResult {
    kind: ResultKind,
    message: ResultMessage,
    /// What the statistics should count. `None` if the operation is invalid or has failed.
    note: Option<Note>,
}

/// The protobuf overhead of one result in a batch's reply: its field tag, and its length in up to
/// four bytes, which is enough for everything under [`REPLY_BYTES_MAX`].
const FRAME_BYTES: usize = 5;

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
        // The first release's filters do not name their namespace.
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
    claim.subject.is_session && !claim.waited && waiting == Waiting::No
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

// === impl Pending ===

impl Pending {
    /// Encodes the reply, and returns it with what the statistics should count. In a batch of
    /// several operations, a result that exceeds the reply's size limit becomes `Alone`: the filter
    /// must resend that operation alone.
    pub(super) fn encode(
        self,
        applied: Applied,
        seen_stamp: Option<SeenStamp>,
        meters: &Meters,
        log: &mut CallLog,
    ) -> (Vec<u8>, Vec<Note>) {
        let count = self.0.len();
        let bytes_max = if count > 1 { REPLY_BYTES_MAX } else { usize::MAX };
        let mut used_bytes = 0;
        // Only the valid operations went to the store, so only they have a result and a standing.
        let mut applied_results = applied.results.into_iter();
        let mut standings = applied.standings.into_iter();
        let mut results = Vec::with_capacity(count);
        let mut notes = Vec::with_capacity(count);

        for (index, pending) in self.0.into_iter().enumerate() {
            let kind = pending.as_ref().map_or(OperationKind::Invalid, |operation| operation.kind);
            let mut result = match pending {
                Ok(operation) => {
                    operation.encode(applied_results.next(), standings.next().flatten())
                }
                Err(error) => EncodedResult::invalid(&error),
            };

            // Reserve enough bytes to answer each remaining operation with `Alone` ("resend it in
            // its own batch").
            let reserved_bytes = (count - index) * FRAME_BYTES;
            if used_bytes + result.framed_len() + reserved_bytes > bytes_max {
                result = result.into_alone();
            }
            used_bytes += result.framed_len();

            meters.operation(kind, result.kind);
            log.next_reply(result.kind);
            results.push(result.message);
            notes.extend(result.note);
        }

        let reply = BatchReply {
            now_us: applied.now.0,
            results,
            // The store's id and last write time, which the gateway remembers to detect data loss.
            sighting: seen_stamp,
            // Claims may omit the digests that recognise a followed redirect, because this server
            // asks for them when it needs them.
            asks_for_deliveries: true,
        };
        (reply.encode_to_vec(), notes)
    }
}

// === impl PendingOperation ===

impl PendingOperation {
    fn encode(
        self,
        result: Option<Result<Reply, StoreError>>,
        standing: Option<KeyStanding>,
    ) -> EncodedResult {
        let encoded = match result {
            Some(Ok(reply)) => self.encode_reply(reply),
            Some(Err(StoreError::Unreadable(why))) => EncodedResult::unreadable(why),
            Some(Err(error)) => EncodedResult::failed(error.reason().to_owned()),
            None => EncodedResult::failed("the store gave no result".to_owned()),
        };
        EncodedResult { message: with_key_standing(encoded.message, standing), ..encoded }
    }

    fn encode_reply(self, mut reply: Reply) -> EncodedResult {
        if !self.is_rule_asked {
            // Nobody will ask the service, so tell the client that its key waits for an operator.
            reply.hold_instead_of_asking();
        }

        // A session replays only to a request that has overlapped with its twin. This rule wants 409
        // for that, so that a webhook with the same body is sent again, and not lost.
        if self.rejects_overlap && matches!(reply, Reply::NotClaimed(Verdict::Completed(_))) {
            reply = Reply::NotClaimed(Verdict::InProgress { age_us: 0, lease_left_us: 0 });
        }

        // Omit the stored response: a lease renewal has no use for it, and it may be too large for
        // a slow network.
        if self.kind == OperationKind::Renew
            && let Reply::Fenced(Verdict::Completed(outcome)) = &mut reply
        {
            outcome.text = Vec::new();
        }

        let note = Note::new(self.counted, &reply).with_waiting(self.waiting);
        EncodedResult {
            kind: ResultKind::of(&reply),
            message: encode_reply(reply),
            note: Some(note),
        }
    }
}

// === impl EncodedResult ===

impl EncodedResult {
    fn new(kind: ResultKind, content: result::Kind) -> Self {
        let message = ResultMessage { kind: Some(content), ..ResultMessage::default() };
        Self { kind, message, note: None }
    }

    /// The result for an operation that could not be decoded. It has its own code if the reason is
    /// that this server is too old.
    fn invalid(error: &WireError) -> Self {
        let WireError::OldServer(_) = error else {
            return Self::failed(format!("not an operation: {error}"));
        };
        let failed = Failed { why: error.to_string(), code: FailureCode::ServerTooOld.into() };
        Self::new(ResultKind::Failed, result::Kind::Failed(failed))
    }

    fn failed(why: String) -> Self {
        Self::new(ResultKind::Failed, result::Kind::Failed(Failed { why, ..Failed::default() }))
    }

    fn unreadable(why: String) -> Self {
        let unreadable = Unreadable { why, ..Unreadable::default() };
        Self::new(ResultKind::Unreadable, result::Kind::Unreadable(unreadable))
    }

    /// Replaces a result that does not fit the reply.
    fn into_alone(self) -> Self {
        let alone = Self::new(ResultKind::Alone, result::Kind::Alone(Alone::default()));
        Self { note: self.note.map(Note::unanswered), ..alone }
    }

    /// The most bytes that this result takes in the reply.
    fn framed_len(&self) -> usize {
        FRAME_BYTES + self.message.encoded_len()
    }
}
