//! Undoes a body's compression, so that the filter can read its fields.
//! A *coding* is one entry of `Content-Encoding`, such as `gzip`.

use std::borrow::Cow;
use std::io::Read;

use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};

use crate::http::inflate::{InflateError, inflate};
use crate::key::FieldError;

/// The largest decompressed body. A few kilobytes can expand to this much, while the worker's other
/// requests wait.
pub(super) const INFLATED_BYTES_MAX: usize = 4 * 1024 * 1024;

/// How much of a compressed body is read while more pieces are awaited.
const INFLATED_BEGINNING_BYTES: u64 = 64 * 1024;

/// The most layers of `Content-Encoding` that are decoded for one body.
const CODINGS_MAX: usize = 2;

/// `body` without the codings that its `Content-Encoding` lists (RFC 9110 §8.4).
pub(super) fn decompress<'a>(codings: &[u8], body: &'a [u8]) -> Result<Cow<'a, [u8]>, FieldError> {
    decompress_with(codings, body, &inflate_whole)
}

/// Reads the output of one coding's decoder, either whole or only its beginning.
type Inflate<'a> = &'a dyn Fn(&mut dyn Read) -> Result<Vec<u8>, FieldError>;

/// Undoes the `codings`, last one first. The result is borrowed if nothing was decompressed.
fn decompress_with<'a>(
    codings: &[u8],
    body: &'a [u8],
    read_decoder: Inflate<'_>,
) -> Result<Cow<'a, [u8]>, FieldError> {
    let codings = codings.to_ascii_lowercase();
    let outermost_first = codings
        .rsplit(|byte| *byte == b',')
        .map(<[u8]>::trim_ascii)
        .filter(|coding| !is_identity(coding));

    let mut content = Cow::Borrowed(body);
    for (count, coding) in outermost_first.enumerate() {
        let inflated = match coding {
            _ if count >= CODINGS_MAX => Err(FieldError::Compressed),
            b"gzip" | b"x-gzip" => read_decoder(&mut MultiGzDecoder::new(&*content)),
            // Some senders leave out the zlib header (RFC 9110 §8.4.1.2).
            b"deflate" => match read_decoder(&mut ZlibDecoder::new(&*content)) {
                Err(FieldError::Compressed) => read_decoder(&mut DeflateDecoder::new(&*content)),
                result => result,
            },
            _ => Err(FieldError::Compressed),
        };

        match inflated {
            Ok(inflated) => content = Cow::Owned(inflated),
            // Use a plain text body as it is: some senders write `Content-Encoding: UTF-8`, and
            // compress nothing.
            Err(_) if is_plain_text(body) => return Ok(Cow::Borrowed(body)),
            Err(error) => return Err(error),
        }
    }

    Ok(content)
}

/// As much of the content as the beginning of a body has. Empty if its coding is unknown.
///
/// A beginning that `is_read_again` with the next piece is decompressed only in part, which bounds
/// the work.
pub(super) fn decompress_beginning<'a>(
    codings: &[u8],
    beginning: &'a [u8],
    is_read_again: bool,
) -> Cow<'a, [u8]> {
    let bytes_max =
        if is_read_again { INFLATED_BEGINNING_BYTES } else { INFLATED_BYTES_MAX as u64 };
    let inflate_beginning = |decoder: &mut dyn Read| inflate_up_to(decoder, bytes_max);

    match decompress_with(codings, beginning, &inflate_beginning) {
        // A borrowed result means that the body passed for plain text. The first bytes of a
        // compressed body can look like that, so return nothing until more has arrived.
        Ok(Cow::Borrowed(_)) if is_read_again && !is_identity(codings) => Cow::default(),
        content => content.unwrap_or_default(),
    }
}

fn is_identity(coding: &[u8]) -> bool {
    let coding = coding.trim_ascii();
    coding.is_empty() || coding.eq_ignore_ascii_case(b"identity")
}

fn inflate_whole(decoder: &mut dyn Read) -> Result<Vec<u8>, FieldError> {
    inflate(decoder, INFLATED_BYTES_MAX).map_err(|error| match error {
        InflateError::TooLarge => FieldError::TooLarge,
        InflateError::Invalid => FieldError::Compressed,
    })
}

/// What `decoder` gives before it fails or reaches `bytes_max`. Fails only if that is nothing.
fn inflate_up_to(decoder: &mut dyn Read, bytes_max: u64) -> Result<Vec<u8>, FieldError> {
    let mut content = Vec::new();
    // The decoder fails where the beginning ends.
    let _ = decoder.take(bytes_max).read_to_end(&mut content);
    if content.is_empty() { Err(FieldError::Compressed) } else { Ok(content) }
}

fn is_plain_text(body: &[u8]) -> bool {
    let is_binary = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    !body.iter().any(is_binary) && std::str::from_utf8(body).is_ok()
}
