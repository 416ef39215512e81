//! Records and placeholders in the store: a format number and a protobuf message.

use prost::Message;

use super::checks::{fixed, optional_status};
use super::convert::decode_order;
use super::record_message::{check_record, to_message};
use super::{WireError, record_v1 as wire};
use crate::key::identity::Identity;
use crate::record::Record;
use crate::record::mark::{Mark, MarkKind, Stored};
use crate::time::StoreTime;

/// The first byte of a stored record. A server leaves a record with an unknown format unchanged.
const FORMAT: u8 = 1;

/// The first byte of an order's record. Older servers refuse it, instead of dropping the order's payment tries.
const ORDER_FORMAT: u8 = 2;

/// The first byte of a customer session's record, or of a record with custom `outcomes`. A server of 0.5.0 refuses it,
/// instead of taking a stored decline for a payment.
const NEWER_FORMAT: u8 = 3;

/// The first byte of a placeholder that reserves a name. Older servers do not know this format, so they run no request
/// under that name.
const MARK: u8 = b'm';

/// Encodes a placeholder that is stored instead of a record, such as a pointer to the key's other name.
#[must_use]
pub fn encode_mark(mark: Mark) -> Vec<u8> {
    let until = wire::Mark { until_us: mark.until.0, ..wire::Mark::default() };
    let message = match mark.kind {
        MarkKind::Moved(to) => wire::Mark { moved_to: to.0.to_vec(), ..until },
        MarkKind::Order { digest, identity } => {
            wire::Mark { moved_to: identity.0.to_vec(), order: digest.0.to_vec(), ..until }
        }
        MarkKind::Observed { namespace, fingerprint, status } => {
            wire::Mark { namespace, fingerprint, status: status.map_or(0, u32::from), ..until }
        }
    };
    [vec![MARK], message.encode_to_vec()].concat()
}

/// Whether `bytes` are in the format of a placeholder. This check reads no further, so they may be corrupt.
#[must_use]
pub const fn is_mark(bytes: &[u8]) -> bool {
    matches!(bytes, [MARK, ..])
}

/// Reads a record or a placeholder.
///
/// # Errors
/// If it is corrupt or incomplete.
pub fn decode_stored(bytes: &[u8]) -> Result<Stored, WireError> {
    let [MARK, message @ ..] = bytes else { return decode_record(bytes).map(Stored::Record) };
    let wire::Mark { until_us, moved_to, namespace, fingerprint, status, order } =
        wire::Mark::decode(message).map_err(|error| WireError::Undecodable(error.to_string()))?;
    let kind = if let Some(digest) = decode_order(&order)? {
        MarkKind::Order { digest, identity: Identity(fixed(&moved_to, "moved_to")?) }
    } else if fingerprint.is_empty() {
        MarkKind::Moved(Identity(fixed(&moved_to, "moved_to")?))
    } else {
        MarkKind::Observed { namespace, fingerprint, status: optional_status(status)? }
    };
    Ok(Stored::Mark(Mark { until: StoreTime(until_us), kind }))
}

/// The record as bytes.
#[must_use]
pub fn encode_record(record: Record) -> Vec<u8> {
    let format = if record.tries().any(|tried| tried.subject.needs_newer_server()) {
        NEWER_FORMAT
    } else if record.is_order() {
        ORDER_FORMAT
    } else {
        FORMAT
    };
    let message = to_message(record);
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(format);
    // Encoding cannot fail, because a vector grows as needed.
    let _ = message.encode(&mut bytes);
    bytes
}

/// Reads a record.
///
/// # Errors
/// Where it is corrupt or incomplete. A record in progress without a lease is incomplete: it
/// must never look like one whose lease is lost.
pub fn decode_record(bytes: &[u8]) -> Result<Record, WireError> {
    let message = match bytes {
        [FORMAT | ORDER_FORMAT | NEWER_FORMAT, message @ ..] => message,
        [format, ..] => return Err(WireError::Format(*format)),
        [] => return Err(WireError::Missing("format")),
    };
    let record = wire::Record::decode(message);
    check_record(record.map_err(|error| WireError::Undecodable(error.to_string()))?)
}
