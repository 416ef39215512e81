//! The Proxy-Wasm ABI's form of a header map.
//!
//! It has the number of headers, then the sizes of each name and value, and then each name and
//! value followed by a zero byte. Numbers have four bytes, little-endian.

use crate::request::header_bytes;

const NUMBER_BYTES: usize = 4;

/// The bytes for the sizes of one header's name and value.
const SIZES_BYTES: usize = 2 * NUMBER_BYTES;

/// The bytes that a header takes besides its name and value: their sizes, and two zero bytes.
const FRAMING_BYTES: usize = SIZES_BYTES + 2;

/// The names and values of a header map. `None` if `bytes` is malformed.
pub(super) fn decode(bytes: &[u8]) -> Option<Vec<(Vec<u8>, Vec<u8>)>> {
    let count = read_number(bytes, 0)?;
    let mut text_offset = count.checked_mul(SIZES_BYTES)?.checked_add(NUMBER_BYTES)?;

    let mut headers = Vec::with_capacity(count.min(bytes.len()));
    for index in 0..count {
        let sizes_offset = index.checked_mul(SIZES_BYTES)?.checked_add(NUMBER_BYTES)?;
        let name_size = read_number(bytes, sizes_offset)?;
        let value_size = read_number(bytes, sizes_offset.checked_add(NUMBER_BYTES)?)?;

        let name = read_text(bytes, &mut text_offset, name_size)?;
        let value = read_text(bytes, &mut text_offset, value_size)?;
        headers.push((name, value));
    }
    Some(headers)
}

pub(super) fn encode(headers: &[(String, Vec<u8>)]) -> Vec<u8> {
    let framing = headers.len().saturating_mul(FRAMING_BYTES).saturating_add(NUMBER_BYTES);
    let mut bytes = Vec::with_capacity(header_bytes(headers).saturating_add(framing));

    bytes.extend(encode_number(headers.len()));
    for (name, value) in headers {
        bytes.extend(encode_number(name.len()));
        bytes.extend(encode_number(value.len()));
    }

    for (name, value) in headers {
        bytes.extend(name.as_bytes());
        bytes.push(0);
        bytes.extend(value);
        bytes.push(0);
    }
    bytes
}

fn read_number(bytes: &[u8], offset: usize) -> Option<usize> {
    let number = bytes.get(offset..offset.checked_add(NUMBER_BYTES)?)?;
    usize::try_from(u32::from_le_bytes(number.try_into().ok()?)).ok()
}

/// Copies the `size` bytes at `offset`, and advances `offset` past them and their zero byte.
fn read_text(bytes: &[u8], offset: &mut usize, size: usize) -> Option<Vec<u8>> {
    let end = offset.checked_add(size)?;
    let text = bytes.get(*offset..end)?.to_vec();
    *offset = end.checked_add(1)?;
    Some(text)
}

fn encode_number(number: usize) -> [u8; NUMBER_BYTES] {
    u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes()
}
