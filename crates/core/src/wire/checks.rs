//! Parses a protobuf message, and checks its single fields. Each check returns the field's value,
//! or an error with the name in `field`.

use prost::Message;

use super::{TEXT_BYTES_MAX, WireError};
use crate::bounds::OUTCOMES_BYTES_MAX;
use crate::record::{ExecutionId, Fence};

pub(super) type Decoded<T> = Result<T, WireError>;

pub(super) fn decode_message<M: Message + Default>(bytes: &[u8]) -> Decoded<M> {
    M::decode(bytes).map_err(|error| WireError::Undecodable(error.to_string()))
}

pub(super) fn execution(bytes: &[u8]) -> Decoded<ExecutionId> {
    Ok(ExecutionId(fixed(bytes, "execution")?))
}

pub(super) fn fixed<const N: usize>(bytes: &[u8], field: &'static str) -> Decoded<[u8; N]> {
    bytes.try_into().map_err(|_| WireError::OutOfRange(field))
}

/// As [`fixed`], for a field that is empty if it is not set.
pub(super) fn optional_fixed<const N: usize>(
    bytes: &[u8],
    field: &'static str,
) -> Decoded<Option<[u8; N]>> {
    if bytes.is_empty() {
        return Ok(None);
    }
    fixed(bytes, field).map(Some)
}

pub(super) fn text(text: String, field: &'static str) -> Decoded<String> {
    if text.len() > TEXT_BYTES_MAX { Err(WireError::OutOfRange(field)) } else { Ok(text) }
}

/// Checks a text that is made of a rule's settings, such as its `outcomes`, and so may be longer
/// than a key.
pub(super) fn long_text(text: Option<String>, field: &'static str) -> Decoded<Option<Box<str>>> {
    match text {
        Some(text) if text.len() > OUTCOMES_BYTES_MAX => Err(WireError::OutOfRange(field)),
        text => Ok(text.map(Into::into)),
    }
}

/// The largest time in µs, in the year 2255. Store scripts that compute with doubles are exact up
/// to this value.
const MICROS_MAX: u64 = 1 << 53;

pub(super) fn micros_in_range(us: u64, field: &'static str) -> Decoded<u64> {
    if us > MICROS_MAX { Err(WireError::OutOfRange(field)) } else { Ok(us) }
}

/// Checks a fencing token, which orders a key's attempts and is also a time in µs. 0 means none.
pub(super) fn fence(fence: u64) -> Decoded<Option<Fence>> {
    match micros_in_range(fence, "fence")? {
        0 => Ok(None),
        fence => Ok(Some(Fence(fence))),
    }
}

/// Checks that a stored outcome's HTTP status, which clients will get, is from 200 to 599.
pub(super) fn status(status: u32) -> Decoded<u16> {
    match optional_status(status)?.ok_or(WireError::Missing("status"))? {
        status @ 200..=599 => Ok(status),
        _ => Err(WireError::OutOfRange("status")),
    }
}

/// Checks an HTTP status. 0 means none.
pub(super) fn optional_status(status: u32) -> Decoded<Option<u16>> {
    match u16::try_from(status) {
        Ok(0) => Ok(None),
        Ok(status @ 100..=599) => Ok(Some(status)),
        _ => Err(WireError::OutOfRange("status")),
    }
}
