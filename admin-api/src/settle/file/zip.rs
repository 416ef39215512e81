//! Unpacks a zip file within a limit. The sizes that a file declares can be false, and
//! calamine has no limit.

use std::io::Read as _;

use flate2::bufread::DeflateDecoder;

use super::too_large;

/// How an entry begins.
pub(super) const ENTRY: &[u8] = b"PK\x03\x04";

const UNPACKED_BYTES_MAX: u64 = 64 << 20;
const ENTRIES_MAX: usize = 1_000;

/// Checks that all entries together are within the limit, and returns the one named `wanted`.
pub(super) fn check(bytes: &[u8], wanted: &[u8]) -> Result<Option<Vec<u8>>, String> {
    let (mut left, mut found) = (UNPACKED_BYTES_MAX, None);
    // Whatever the directory says, an entry can only begin at one of these places.
    let starts = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(ENTRY));
    for (count, entry) in starts.map(|at| &bytes[at..]).enumerate() {
        let field = |at: usize| {
            entry.get(at..at + 2).map_or(0, |it| usize::from(it[0]) | usize::from(it[1]) << 8)
        };
        let input = entry.get(30 + field(26) + field(28)..).unwrap_or_default();
        let (mut stream, mut output) = (DeflateDecoder::new(input), Vec::new());
        let is_whole = stream.by_ref().take(left).read_to_end(&mut output).is_ok();
        let cost = stream.total_out() + stream.total_in();
        if cost >= left || count >= ENTRIES_MAX {
            return Err(too_large("is larger than 64 MiB when it is unpacked"));
        }
        left -= cost;
        if entry.get(30..30 + field(26)) == Some(wanted) {
            let stored = input.get(..field(18) | field(20) << 16).filter(|_| field(8) == 0);
            found = stored.map(<[u8]>::to_vec).or(is_whole.then_some(output));
        }
    }
    Ok(found)
}
