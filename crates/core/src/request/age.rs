//! How old a replay is.
//!
//! Times in a response, such as `max-age` or the life of a link, count from when the service made
//! it. So a replay keeps its `Date` and has an `Age`, like a response from a cache (RFC 9111 §4 and
//! §5.1). The service's clock may be wrong, so the gateway stores the time by its own clock with
//! the response.

use std::num::IntErrorKind;

/// When the response was made, in s since the Unix epoch. It is stored, and a replay has `Age`
/// instead.
pub const MADE_AT_HEADER: &str = "x-latchkey-made-at";

/// The header with a replay's age.
pub const AGE: &str = "age";

/// Greater ages are capped at this value (RFC 9111 §1.2.2).
const AGE_MAX_S: i128 = 1 << 31;

/// Adds a header with the time when the response was made: its arrival at `now_s`, minus any `Age`
/// from a cache.
pub fn note_arrival(headers: &mut Vec<(String, Vec<u8>)>, now_s: u64) {
    // Use a signed integer, because a very large `Age` puts the response's creation before the Unix
    // epoch.
    let made_at_s = i128::from(now_s) - seconds(headers, AGE).unwrap_or(0).clamp(0, AGE_MAX_S);
    headers.retain(|(name, _)| name != MADE_AT_HEADER);
    headers.push((MADE_AT_HEADER.to_owned(), made_at_s.to_string().into_bytes()));
}

/// Replaces a replay's stored creation time with its `Age` at `now_s`. Responses that operators or
/// older versions have stored have no such time.
pub fn set_age(headers: &mut Vec<(String, Vec<u8>)>, now_s: u64) {
    let Some(made_at_s) = seconds(headers, MADE_AT_HEADER) else { return };
    let age_s = i128::from(now_s).saturating_sub(made_at_s).clamp(0, AGE_MAX_S);
    headers.retain(|(name, _)| name != MADE_AT_HEADER && name != AGE);
    headers.push((AGE.to_owned(), age_s.to_string().into_bytes()));
}

/// The number in the header `wanted`. `None` if it is missing or is no number.
fn seconds(headers: &[(String, Vec<u8>)], wanted: &str) -> Option<i128> {
    let (_, value) = headers.iter().find(|(name, _)| name == wanted)?;
    match std::str::from_utf8(value).ok()?.trim_ascii().parse::<i128>() {
        Ok(seconds) => Some(seconds),
        // A number that overflows counts as the greatest one (RFC 9111 §1.2.2).
        Err(error) if *error.kind() == IntErrorKind::PosOverflow => Some(i128::MAX),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replays_age_header_counts_from_when_the_response_was_made() {
        for (name, value, now_s, age) in [
            (AGE, "7", 1003, "10"),
            (AGE, "old", 1003, "3"),
            (AGE, "-7", 1003, "3"),
            (AGE, "2000", 1003, "2003"),
            (AGE, "18446744073709551615", 1003, "2147483648"),
            (AGE, "9999999999999999999999999999999999999999", 1003, "2147483648"),
            (AGE, "0", 990, "0"),
            (MADE_AT_HEADER, "1", 1003, "3"),
        ] {
            let mut headers = vec![(name.to_owned(), value.into())];
            note_arrival(&mut headers, 1000);
            set_age(&mut headers, now_s);
            assert_eq!(headers, [(AGE.to_owned(), age.into())], "{name}: {value}");
        }
    }
}
