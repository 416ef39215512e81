//! How headers are written (RFC 9110).

/// Whether this is a valid response header. An invalid header could allow response splitting.
#[must_use]
pub fn is_valid(name: &str, value: &[u8]) -> bool {
    let is_token = |byte: u8| {
        byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"!#$%&'*+-.^_`|~".contains(&byte)
    };
    let is_text = |byte: u8| byte == b'\t' || (byte >= b' ' && byte != 0x7f);
    !name.is_empty() && name.bytes().all(is_token) && value.iter().copied().all(is_text)
}

/// Whether a `Content-Type` names this type, with any parameters.
#[must_use]
pub fn is_media_type(value: &[u8], media_type: &str) -> bool {
    let essence = value.split(|byte| *byte == b';').next().unwrap_or_default();
    essence.trim_ascii().eq_ignore_ascii_case(media_type.as_bytes())
}

/// The fields that a Connection field's value names, in lower case.
#[must_use]
pub fn connection_names(value: &[u8]) -> Vec<String> {
    value
        .split(|byte| *byte == b',')
        .map(|name| String::from_utf8_lossy(name.trim_ascii()).to_ascii_lowercase())
        .filter(|name| !name.is_empty())
        .collect()
}

/// The host of an authority: in lower case, without a port and a final dot.
#[must_use]
pub fn plain_host(authority: &[u8]) -> Vec<u8> {
    bare_host(authority).to_ascii_lowercase()
}

/// Whether [`plain_host`] leaves `authority` as it is.
#[must_use]
pub fn is_plain_host(authority: &[u8]) -> bool {
    bare_host(authority).len() == authority.len() && !authority.iter().any(u8::is_ascii_uppercase)
}

/// An authority without its port and its final dot. The colons of an IPv6 address are in brackets.
fn bare_host(authority: &[u8]) -> &[u8] {
    let last_colon = authority.iter().rposition(|byte| *byte == b':');
    let host = match last_colon.and_then(|index| authority.split_at_checked(index)) {
        Some((host, port)) if port.iter().skip(1).all(u8::is_ascii_digit) => host,
        Some(_) | None => authority,
    };
    host.strip_suffix(b".").unwrap_or(host)
}
