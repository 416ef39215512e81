//! Checks single fields of a message.

use super::{TEXT_BYTES_MAX, WireError};
use crate::bounds::OUTCOMES_BYTES_MAX;
use crate::record::{ExecutionId, Fence};

pub(super) type Decoded<T> = Result<T, WireError>;

pub(super) fn execution(bytes: &[u8]) -> Decoded<ExecutionId> {
    Ok(ExecutionId(fixed(bytes, "execution")?))
}

pub(super) fn fixed<const N: usize>(bytes: &[u8], field: &'static str) -> Decoded<[u8; N]> {
    bytes.try_into().map_err(|_| WireError::OutOfRange(field))
}

pub(super) fn text(text: String, field: &'static str) -> Decoded<String> {
    if text.len() > TEXT_BYTES_MAX { Err(WireError::OutOfRange(field)) } else { Ok(text) }
}

/// Checks a text that is made of a rule's settings.
pub(super) fn long_text(text: Option<String>, field: &'static str) -> Decoded<Option<Box<str>>> {
    match text {
        Some(text) if text.len() > OUTCOMES_BYTES_MAX => Err(WireError::OutOfRange(field)),
        text => Ok(text.map(Into::into)),
    }
}

/// The largest time in µs, in the year 2255. Store scripts that compute with doubles are exact up to this value.
const MICROS_MAX: u64 = 1 << 53;

pub(super) fn micros(us: u64, field: &'static str) -> Decoded<u64> {
    if us > MICROS_MAX { Err(WireError::OutOfRange(field)) } else { Ok(us) }
}

pub(super) fn fence(fence: u64) -> Decoded<Option<Fence>> {
    Ok(Some(micros(fence, "fence")?).filter(|fence| *fence > 0).map(Fence))
}

/// Checks that a stored outcome's HTTP status, which clients will get, is from 200 to 599.
pub(super) fn status(status: u32) -> Decoded<u16> {
    match optional_status(status)?.ok_or(WireError::Missing("status"))? {
        status @ 200..=599 => Ok(status),
        _ => Err(WireError::OutOfRange("status")),
    }
}

pub(super) fn optional_status(status: u32) -> Decoded<Option<u16>> {
    match u16::try_from(status) {
        Ok(0) => Ok(None),
        Ok(status @ 100..=599) => Ok(Some(status)),
        _ => Err(WireError::OutOfRange("status")),
    }
}
