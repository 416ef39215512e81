//! Messages between filter and server, and stored records.
//!
//! [`state_v1`] and [`record_v1`] are generated from `proto/state.proto` and `proto/record.proto`,
//! and a test compares them. This module converts them to the core's types and checks them.

mod attempts;
mod budgets;
mod checks;
mod final_kind;
mod key_standing;
mod mask;
mod observed;
mod old_records;
mod operations;
mod outcome;
mod record_message;
mod record_parts;
mod replies;
pub mod seal;
mod session;
mod stored;
pub mod stream;

#[expect(
    missing_docs,
    clippy::doc_markdown,
    reason = "generated from proto/record.proto, which has the comments"
)]
#[rustfmt::skip]
pub mod record_v1;
#[expect(
    missing_docs,
    clippy::doc_markdown,
    reason = "generated from proto/state.proto, which has the comments"
)]
#[rustfmt::skip]
pub mod state_v1;

pub use key_standing::with_key_standing;
pub use observed::{decode_run, encode_run};
pub use old_records::FirstRecord;
pub use operations::{decode_operation, encode_operation};
pub use prost::Message;
pub use replies::{STOPPED_BY_LOSS, decode_result, encode_reply};
pub use stored::{decode_record, decode_stored, encode_placeholder, encode_record, is_placeholder};

pub use crate::bounds::{CANDIDATES_MAX, CLAIM_CANDIDATES_MAX, PREVIOUS_MAX};
use crate::operation::Reply;
use crate::record::key_standing::KeyStanding;

/// The version of the protocol that this server understands. Raise it if an older server must not
/// ignore a new field, and let [`encode_operation`] ask for it in the operations that have this
/// field.
pub const PROTOCOL: u32 = 1;

/// The server's batch endpoint.
pub const BATCH_PATH: &str = "/state/v2/batch";

/// A server's 503 has this header if none of the batch's operations has reached the store.
pub const NOT_APPLIED_HEADER: &str = "x-latchkey-not-applied";

/// The endpoint at which filters report requests in observe mode (not enforced), and webhooks that
/// they refuse.
pub const OBSERVATIONS_PATH: &str = "/state/v1/observations";

/// How often a worker calls [`OBSERVATIONS_PATH`] if it has nothing to report, in s.
pub const SIGN_OF_LIFE_EVERY_S: u64 = 15;

/// For how long after its last request a worker does that, in s. So idle gateways cost the store
/// nothing.
pub const SIGNS_OF_LIFE_FOR_S: u64 = 15 * 60;

/// The size limit of text fields in messages, such as a key, a secret's id or a gateway's name, in
/// bytes. Keys are the longest of them.
pub const TEXT_BYTES_MAX: usize = crate::key::KEY_LENGTH_MAX_BYTES;

/// The largest reply that a filter accepts, in bytes: the server's own limit, plus one large stored
/// response.
const REPLY_BYTES_MAX: usize = 8 << 20;

/// A `BatchReply` whose results are not decoded yet. That bounds memory: an empty result of two
/// bytes would grow fiftyfold.
#[derive(Clone, PartialEq, Message)]
pub struct RawReply {
    /// The store's clock.
    #[prost(uint64, tag = "1")]
    pub now_us: u64,
    /// The encoded result of each operation, which [`read_result`] decodes.
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub results: Vec<Vec<u8>>,
    /// The store's id and the time of its last write, which the gateway remembers to detect a loss
    /// of data.
    #[prost(message, optional, tag = "3")]
    pub sighting: Option<state_v1::Sighting>,
    /// Whether claims may be [brief](crate::operation::Claim::is_brief), because the server asks for
    /// the rest when it needs that.
    #[prost(bool, tag = "4")]
    pub asks_for_deliveries: bool,
}

/// Decodes the server's reply to a batch, and leaves its results encoded.
///
/// # Errors
/// If it is invalid, or too long.
pub fn read_reply(body: &[u8]) -> Result<RawReply, WireError> {
    if body.len() > REPLY_BYTES_MAX {
        return Err(WireError::OutOfRange("reply"));
    }
    checks::decode_message(body)
}

/// Decodes one operation's result, and the key's standing (such as running or succeeded) if the
/// server has sent it.
///
/// # Errors
/// If it is invalid. The operation's result is unknown then.
pub fn read_result(result: &[u8]) -> Result<(OperationResult, Option<KeyStanding>), WireError> {
    let result: state_v1::Result = checks::decode_message(result)?;
    let key = key_standing::decode_key_standing(&result);
    Ok((decode_result(result)?, key))
}

/// Why a message is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The message is not protobuf.
    #[error("not a protobuf message: {0}")]
    Undecodable(String),
    /// The message has a format that this version does not know.
    #[error("format {0} is unknown; a newer version of Latchkey wrote it")]
    Format(u8),
    /// The operation needs this version of the protocol, which is above [`PROTOCOL`].
    #[error(
        "the server is too old for this rule, which needs version {0} of the protocol. Upgrade all \
         servers"
    )]
    OldServer(u32),
    /// A required field is missing.
    #[error("`{0}` is missing")]
    Missing(&'static str),
    /// A field has an invalid value.
    #[error("`{0}` is out of range")]
    OutOfRange(&'static str),
}

/// The server's result for one operation of a batch, as the filter reads it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "nearly all are replies, which are large on 64 bits")]
pub enum OperationResult {
    /// The server has processed the operation, with this reply.
    Reply(Reply),
    /// The record cannot be understood; nothing was changed, and asking again will not help.
    Unreadable(String),
    /// The result is too large for this reply: resend the operation in a batch of its own.
    Alone,
    /// The operation's result is unknown: send the operation again.
    Failed(String),
}
