//! Conditions on `Location`. A path in a condition means that path on one of the request's own hosts: a provider's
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
    /// Browsers read a backslash as a slash (WHATWG URL, "special authority slashes state").
    fn parse(url: &'a [u8]) -> Option<Self> {
        let after_scheme =
            match url.split_at_checked(url.iter().position(|byte| b":/\\?#".contains(byte))?)? {
                (_, [b':', rest @ ..]) | ([], rest) => rest,
                _ => return None,
            };
        let [b'/' | b'\\', b'/' | b'\\', rest @ ..] = after_scheme else { return None };
        let authority = rest.split(|byte| b"/\\?#".contains(byte)).next()?;
        let (origin, path) = url.split_at_checked(url.len() - rest.len() + authority.len())?;
        Some(Self {
            origin,
            host: plain_host(authority.rsplit(|byte| *byte == b'@').next()?),
            path,
        })
    }

    fn is_own(&self, own_hosts: &str, headers: &[(String, Vec<u8>)]) -> bool {
        let is_host = |own: &str| match own.strip_prefix('*') {
            Some(end) => self.host.ends_with(end.as_bytes()),
            None => self.host == own.as_bytes(),
        };
        own_hosts.split_whitespace().any(is_host)
            || headers
                .iter()
                .any(|(name, value)| name == HOST_HEADER && plain_host(value) == self.host)
    }
}

pub(super) fn is_location(part: &Part) -> bool {
    matches!(part, Part::Header(name) if name == "location" || name == "content-location")
}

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

/// `condition` as a rule would write it for the host that this response names.
pub(super) fn with_host(
    word: Word,
    condition: &Condition,
    status: u16,
    headers: &[(String, Vec<u8>)],
) -> String {
    let mut members = format!(r#""status": {status}"#);
    for (part, choices) in &condition.parts {
        let line =
            headers.iter().find(|(name, _)| matches!(part, Part::Header(wanted) if wanted == name));
        let absolute = line
            .filter(|_| is_location(part))
            .and_then(|(_, url)| Absolute::parse(url.trim_ascii()));
        let origin =
            String::from_utf8_lossy(absolute.map(|absolute| absolute.origin).unwrap_or_default());
        let written = |choice: &Choice| match choice {
            Choice::Text(path) if is_path(choice) => {
                Choice::Text(format!("{origin}{path}")).written()
            }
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
        };
        let mut list = choices.iter().map(written).collect::<Vec<_>>().join(", ");
        if choices.len() > 1 {
            list = format!("[{list}]");
        }
        members += &format!(", {}: {list}", Value::from(part.to_string()));
    }
    format!(r#""{}": [{{{members}}}]"#, word.name())
}
