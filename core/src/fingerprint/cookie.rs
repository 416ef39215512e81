//! Reads one cookie of a request (RFC 6265 §5.4).

use latchkey_basics::sort::sort;

/// The values of the cookie `name` in these lines of `Cookie`, sorted and each once. A browser sends several if
/// they were set for different paths or domains.
pub(crate) fn cookie_values<'a>(
    lines: impl Iterator<Item = &'a [u8]>,
    name: &str,
) -> Vec<&'a [u8]> {
    // Also split at NUL, which the filter appends to a header value that is not UTF-8.
    let pairs = lines.flat_map(|line| line.split(|byte| matches!(byte, b';' | 0)));
    let value_of = |pair: &'a [u8]| {
        let value = pair
            .trim_ascii()
            .strip_prefix(name.as_bytes())?
            .trim_ascii()
            .strip_prefix(b"=")?
            .trim_ascii();
        Some(if let [b'"', unquoted @ .., b'"'] = value { unquoted } else { value })
    };
    let mut values: Vec<_> = pairs.filter_map(value_of).collect();
    sort(&mut values);
    values.dedup();
    values
}
