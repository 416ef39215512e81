//! Encodes the results of a batch's operations as the reply to the gateway, within its size limit.
//!
//! A key's *standing* tells a rejected client whether the key's request has taken effect.

use std::time::Duration;

use latchkey_core::data_loss::SeenStamp;
use latchkey_core::operation::{Reply, Verdict};
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::wire::state_v1::{
    Alone, BatchReply, Failed, FailureCode, Result as ResultMessage, Unreadable, result,
};
use latchkey_core::wire::{Message, WireError, encode_reply, with_key_standing};

use super::{Pending, PendingOperation};
use crate::endpoint::call_log::CallLog;
use crate::endpoint::{Meters, OperationKind, REPLY_BYTES_MAX, ResultKind};
use crate::statistics::Note;
use crate::{Applied, StoreError};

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

// === impl Pending ===

impl Pending {
    /// Encodes the reply, and returns it with what the statistics should count. In a batch of
    /// several operations, a result that exceeds the reply's size limit becomes `Alone`: the filter
    /// must resend that operation alone.
    pub(in crate::endpoint) fn encode(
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

        // A session (`one_at_a_time`) replays a response only to a request that has overlapped with
        // an identical request. Under `on_conflict: reject`, answer 409 instead, so that a webhook
        // with the same body is sent again, and not lost. `InProgress` makes the gateway send 409.
        if self.rejects_overlap && matches!(reply, Reply::NotClaimed(Verdict::Completed(_))) {
            reply = Reply::NotClaimed(Verdict::InProgress {
                age: Duration::ZERO,
                lease_left: Duration::ZERO,
            });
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
