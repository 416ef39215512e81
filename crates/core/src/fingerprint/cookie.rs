//! Reads one cookie of a request (RFC 6265 §5.4).

use latchkey_basics::sort::sort;

/// The values of the cookie `name` in these lines of `Cookie`, sorted and each once. A browser
/// sends several if they were set for different paths or domains.
pub(crate) fn cookie_values<'a>(
    lines: impl Iterator<Item = &'a [u8]>,
    name: &str,
) -> Vec<&'a [u8]> {
    let named = lines.flat_map(cookie_pairs).filter(|(found, _)| *found == name.as_bytes());
    let mut values: Vec<_> = named.map(|(_, value)| value).collect();
    sort(&mut values);
    values.dedup();
    values
}

/// The names and values in a `line` of `Cookie` or `Set-Cookie`, without quotes.
pub(crate) fn cookie_pairs(line: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    // Also split at NUL, which the filter appends to a header value that is not UTF-8.
    line.split(|byte| matches!(byte, b';' | 0)).filter_map(name_and_value)
}

fn name_and_value(pair: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut halves = pair.splitn(2, |byte| *byte == b'=').map(<[u8]>::trim_ascii);
    let name = halves.next()?;
    let value = match halves.next()? {
        [b'"', unquoted @ .., b'"'] => unquoted,
        value => value,
    };
    Some((name, value))
}
