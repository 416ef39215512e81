//! Decompresses what others have sent, up to a limit. A few bytes could otherwise fill the
//! gateway's memory.

use std::io::Read;

/// Why decompression has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InflateError {
    TooLarge,
    Invalid,
}

/// Reads the whole output of `decoder`. Fails if it exceeds `bytes_max`.
pub(crate) fn inflate(decoder: impl Read, bytes_max: usize) -> Result<Vec<u8>, InflateError> {
    let mut content = Vec::new();
    match decoder.take(bytes_max as u64 + 1).read_to_end(&mut content) {
        Ok(length) if length > bytes_max => Err(InflateError::TooLarge),
        Ok(_) => Ok(content),
        Err(_) => Err(InflateError::Invalid),
    }
}
