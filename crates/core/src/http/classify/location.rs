//! Compares a response's `Location` with a condition in a rule's `outcomes`. A *choice* is one
//! value that the condition accepts.
//!
//! A path in a condition means that path on one of the request's own hosts: a provider's
//! `/checkout/7f3a` is not the shop's `/checkout`.

use serde_json::Value;

use super::{HOST_HEADER, Word};
use crate::http::condition::{Choice, Condition, accept};
use crate::http::part::Part;
use crate::http::syntax::plain_host;

/// Stands for all hosts in a list of own hosts.
pub(super) const ANY_HOST: &str = "*";

/// An address with a host.
struct Absolute<'a> {
    /// Such as `https://shop.example:8443`.
    origin: &'a [u8],
    host: Vec<u8>,
    /// What follows the origin.
    path: &'a [u8],
}

impl<'a> Absolute<'a> {
    /// `None` if `url` has no host, as `/checkout`. Browsers read a backslash as a slash (WHATWG
    /// URL, "special authority slashes state").
    fn parse(url: &'a [u8]) -> Option<Self> {
        let first_delimiter = url.iter().position(|byte| b":/\\?#".contains(byte))?;
        let after_scheme = match url.split_at_checked(first_delimiter)? {
            (_scheme, [b':', rest @ ..]) => rest,
            // There is no scheme, as in `//shop.example/checkout`.
            ([], rest) => rest,
            _ => return None,
        };
        let [b'/' | b'\\', b'/' | b'\\', rest @ ..] = after_scheme else { return None };

        let authority = rest.split(|byte| b"/\\?#".contains(byte)).next()?;
        let (origin, path) = url.split_at_checked(url.len() - rest.len() + authority.len())?;
        // Skip `user:password@`.
        let host_and_port = authority.rsplit(|byte| *byte == b'@').next()?;
        Some(Self { origin, host: plain_host(host_and_port), path })
    }

    /// Whether the host is in `own_hosts`, which has spaces between its patterns, or is the host
    /// that the service has got. Envoy reports that one among the response's `headers`.
    fn is_own(&self, own_hosts: &str, headers: &[(String, Vec<u8>)]) -> bool {
        if own_hosts.split_whitespace().any(|pattern| self.has_host(pattern)) {
            return true;
        }
        headers.iter().any(|(name, value)| name == HOST_HEADER && plain_host(value) == self.host)
    }

    /// Whether the host matches `pattern`, which may begin with the wildcard `*`.
    fn has_host(&self, pattern: &str) -> bool {
        match pattern.strip_prefix('*') {
            Some(suffix) => self.host.ends_with(suffix.as_bytes()),
            None => self.host == pattern.as_bytes(),
        }
    }
}

pub(super) fn is_location(part: &Part) -> bool {
    matches!(part, Part::Header(name) if name == "location" || name == "content-location")
}

/// Whether `choice` is a path without a host, such as `/thanks`.
pub(super) fn is_path(choice: &Choice) -> bool {
    choice.text().is_some_and(|text| text.starts_with('/') && !text.starts_with("//"))
}

/// Whether `url`, from a response with these `headers`, is one of the `choices`.
pub(super) fn fits(
    choices: &[Choice],
    url: &[u8],
    own_hosts: &str,
    headers: &[(String, Vec<u8>)],
) -> bool {
    let Some(absolute) = Absolute::parse(url) else { return accept(choices, url) };
    let is_own = absolute.is_own(own_hosts, headers);
    choices.iter().any(|choice| {
        let only = std::slice::from_ref(choice);
        if is_path(choice) { is_own && accept(only, absolute.path) } else { accept(only, url) }
    })
}

/// `condition` as a rule would write it for the host that this response names, such as
/// `"succeeded": [{"status": 302, "header:location": "https://www.shop.example/thanks"}]`.
pub(super) fn with_host(
    word: Word,
    condition: &Condition,
    status: u16,
    headers: &[(String, Vec<u8>)],
) -> String {
    let mut members = format!(r#""status": {status}"#);
    for (part, choices) in &condition.parts {
        let origin = String::from_utf8_lossy(origin_in(part, headers).unwrap_or_default());
        let written: Vec<_> = choices.iter().map(|choice| written_for(&origin, choice)).collect();

        let mut list = written.join(", ");
        if choices.len() > 1 {
            list = format!("[{list}]");
        }
        members += &format!(", {}: {list}", Value::from(part.to_string()));
    }
    format!(r#""{}": [{{{members}}}]"#, word.name())
}

/// The origin of the URL in the header `part`. `None` unless that is a location with a host.
fn origin_in<'a>(part: &Part, headers: &'a [(String, Vec<u8>)]) -> Option<&'a [u8]> {
    let Part::Header(wanted) = part else { return None };
    if !is_location(part) {
        return None;
    }
    let (_, url) = headers.iter().find(|(name, _)| wanted == name)?;
    Some(Absolute::parse(url.trim_ascii())?.origin)
}

/// `choice` as a rule would write it to match at `origin`, which may be empty.
fn written_for(origin: &str, choice: &Choice) -> String {
    match choice {
        Choice::Text(path) if is_path(choice) => Choice::Text(format!("{origin}{path}")).written(),
        Choice::Prefix(path) if is_path(choice) => {
            Choice::Prefix(format!("{origin}{path}")).written()
        }
        // Without its first slash, the text is no path, and fits on any host.
        Choice::Contains(path) if !origin.is_empty() => {
            Choice::Contains(path.trim_start_matches('/').to_owned()).written()
        }
        Choice::Text(_)
        | Choice::Prefix(_)
        | Choice::Contains(_)
        | Choice::Number(_)
        | Choice::Present(_) => choice.written(),
    }
}
