//! The frames of gRPC-Web and Connect: one byte of flags, four bytes of length, and the content.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use flate2::read::{GzDecoder, ZlibDecoder};

use crate::http::inflate::{InflateError, inflate};

/// Marks gRPC-Web's last frame, which has the trailers.
pub(super) const TRAILERS: u8 = 0x80;

/// Marks Connect's last frame.
pub(super) const END_OF_STREAM: u8 = 0x02;

const COMPRESSED: u8 = 0x01;

/// Enough bytes for the body of a failed RPC that has only trailers. gRPC's libraries allow 8 to
/// 16 KiB of them.
pub const LAST_FRAME_MAX_BYTES: usize = 24 * 1024;

/// The size limit for a decompressed frame or body.
const INFLATED_MAX_BYTES: usize = 1024 * 1024;

/// The content of the first frame with the flag `last_flag`. `None` if the body ends before it.
pub(super) fn last<'a>(body: &'a [u8], last_flag: u8, encoding: &[u8]) -> Option<Cow<'a, [u8]>> {
    let mut rest = body;
    loop {
        // A frame begins with one byte of flags, and four bytes with its content's length.
        let (&[flags, length @ ..], after_prefix) = rest.split_first_chunk::<5>()?;
        let length = usize::try_from(u32::from_be_bytes(length)).ok()?;
        let (content, after_frame) = after_prefix.split_at_checked(length)?;

        if flags & last_flag != 0 {
            let is_compressed = flags & COMPRESSED != 0;
            return if is_compressed {
                inflated(content, encoding).ok()
            } else {
                Some(content.into())
            };
        }
        rest = after_frame;
    }
}

/// Whether an RPC `body` has a message frame before the frame with the flag `last_flag`. An empty
/// message counts too.
pub(super) fn has_message(body: &[u8], last_flag: u8) -> bool {
    body.first().is_some_and(|flags| flags & last_flag == 0)
}

/// A frame with these `flags`.
pub(super) fn frame(flags: u8, content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).unwrap_or(u32::MAX);
    [&[flags][..], &length.to_be_bytes(), content].concat()
}

/// Decodes `grpc-web-text`. Its sender pads whenever it flushes, so padding can be anywhere.
pub(super) fn from_text(text: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for part in text.split(|byte| *byte == b'=') {
        STANDARD_NO_PAD.decode_vec(part.trim_ascii(), &mut bytes).ok()?;
    }
    Some(bytes)
}

/// Decompresses `bytes` according to `encoding`, such as gzip. An unknown encoding counts as
/// invalid.
pub(in crate::http) fn inflated<'a>(
    bytes: &'a [u8],
    encoding: &[u8],
) -> Result<Cow<'a, [u8]>, InflateError> {
    let plain = match encoding.trim_ascii().to_ascii_lowercase().as_slice() {
        b"" | b"identity" => return Ok(bytes.into()),
        b"gzip" => inflate(GzDecoder::new(bytes), INFLATED_MAX_BYTES),
        b"deflate" => inflate(ZlibDecoder::new(bytes), INFLATED_MAX_BYTES),
        _ => Err(InflateError::Invalid),
    };
    plain.map(Cow::Owned)
}
