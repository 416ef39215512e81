//! The storage format of records, and of placeholders such as a pointer to a record: a format byte
//! and a protobuf message.

use prost::Message;

use super::checks::{decode_message, fixed, optional_status};
use super::record_message::{from_message, to_message};
use super::record_parts::decode_order;
use super::{WireError, old_records, record_v1 as wire};
use crate::key::identity::Identity;
use crate::record::Record;
use crate::record::placeholder::{Placeholder, PlaceholderKind, Stored};
use crate::time::StoreTime;

/// The first byte of a stored record. A server leaves a record with an unknown format unchanged.
const FORMAT: u8 = 4;

/// The first byte of a placeholder that reserves one of a key's storage names, such as a pointer to
/// its record.
const PLACEHOLDER: u8 = b'm';

/// Encodes a placeholder that is stored instead of a record, such as a pointer to the key's other
/// storage name.
#[must_use]
pub fn encode_placeholder(placeholder: Placeholder) -> Vec<u8> {
    let until = wire::Mark { until_us: placeholder.until.0, ..wire::Mark::default() };
    let message = match placeholder.kind {
        PlaceholderKind::Moved(to) => wire::Mark { moved_to: to.0.to_vec(), ..until },
        PlaceholderKind::Order { digest, identity } => {
            wire::Mark { moved_to: identity.0.to_vec(), order: digest.0.to_vec(), ..until }
        }
        PlaceholderKind::Observed { namespace, fingerprint, status } => {
            wire::Mark { namespace, fingerprint, status: status.map_or(0, u32::from), ..until }
        }
    };
    [vec![PLACEHOLDER], message.encode_to_vec()].concat()
}

/// Whether `bytes` are a placeholder stored instead of a record, such as a pointer. Only the first
/// byte is checked, so the rest may be corrupt.
#[must_use]
pub const fn is_placeholder(bytes: &[u8]) -> bool {
    matches!(bytes, [PLACEHOLDER, ..])
}

/// Decodes a record, or a placeholder that is stored instead, such as a pointer to a record.
///
/// # Errors
/// If it is corrupt or incomplete.
pub fn decode_stored(bytes: &[u8]) -> Result<Stored, WireError> {
    let [PLACEHOLDER, message @ ..] = bytes else {
        return decode_record(bytes).map(Stored::Record);
    };
    let wire::Mark { until_us, moved_to, namespace, fingerprint, status, order } =
        decode_message(message)?;

    // The message has no field for its kind, so the fields that are set decide.
    let kind = if let Some(digest) = decode_order(&order)? {
        PlaceholderKind::Order { digest, identity: Identity(fixed(&moved_to, "moved_to")?) }
    } else if fingerprint.is_empty() {
        PlaceholderKind::Moved(Identity(fixed(&moved_to, "moved_to")?))
    } else {
        PlaceholderKind::Observed { namespace, fingerprint, status: optional_status(status)? }
    };
    Ok(Stored::Mark(Placeholder { until: StoreTime(until_us), kind }))
}

/// The record as bytes.
#[must_use]
pub fn encode_record(record: Record) -> Vec<u8> {
    let message = to_message(record);
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(FORMAT);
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
        [FORMAT, message @ ..] => message,
        [format, message @ ..] if old_records::FORMATS.contains(format) => message,
        [format, ..] => return Err(WireError::Format(*format)),
        [] => return Err(WireError::Missing("format")),
    };
    from_message(decode_message(message)?)
}
