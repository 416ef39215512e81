//! Parsers for the values of settings. Errors say what to write instead.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use latchkey_api::access::{LINK_FIELDS, LinkTemplate};
use latchkey_state::StoreUrl;
use tracing_subscriber::EnvFilter;

/// The maximum length of `admin_environment`, in characters.
const ENVIRONMENT_MAX: usize = 32;

/// The dashboard shows links on one line.
const LINKS_MAX: usize = 8;

pub(super) fn address(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| {
        format!(
            "{text:?} is not an IP address and a port. Write for example 127.0.0.1:7070, \
             [::1]:7070, or 127.0.0.1:0 for any free port."
        )
    })
}

pub(super) fn address_or_off(text: &str) -> Result<Option<SocketAddr>, String> {
    if text == "off" {
        return Ok(None);
    }
    address(text).map(Some).map_err(|error| format!("{error} `off` turns it off."))
}

/// A part of the server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    State,
    Admin,
}

/// The only part to run, or `None` for all.
pub(super) fn only(text: &str) -> Result<Option<Part>, String> {
    match text {
        "" => Ok(None),
        "state" => Ok(Some(Part::State)),
        "admin" => Ok(Some(Part::Admin)),
        _ => Err(format!("invalid value {text:?}. Write state or admin.")),
    }
}

pub(super) fn boolean(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| format!("invalid value {text:?}. Write true or false."))
}

pub(super) fn seconds(range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<Duration, String> {
    move |text| number(text, "seconds", &range).map(Duration::from_secs)
}

pub(super) fn days(range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<Duration, String> {
    move |text| number(text, "days", &range).map(|days| Duration::from_secs(days * 86_400))
}

pub(super) fn count(
    unit: &'static str,
    range: RangeInclusive<u32>,
) -> impl Fn(&str) -> Result<u32, String> {
    let range = u64::from(*range.start())..=u64::from(*range.end());
    move |text| number(text, unit, &range).map(|count| u32::try_from(count).unwrap_or(u32::MAX))
}

fn number(text: &str, unit: &str, range: &RangeInclusive<u64>) -> Result<u64, String> {
    text.parse().ok().filter(|number| range.contains(number)).ok_or_else(|| {
        let start = range.start();
        let end = range.end();
        format!("invalid value {text:?}. Write a number of {unit} from {start} to {end}.")
    })
}

pub(super) fn path(text: &str) -> Result<PathBuf, String> {
    if text.is_empty() {
        return Err("the path is empty. Write the path of a directory.".to_owned());
    }
    Ok(PathBuf::from(text))
}

pub(super) fn readable_file(text: &str) -> Result<PathBuf, String> {
    match std::fs::read(text) {
        Ok(_) => Ok(PathBuf::from(text)),
        Err(error) => Err(format!("cannot read {text}: {error}. Check the path.")),
    }
}

pub(crate) fn store(text: &str) -> Result<StoreUrl, String> {
    let url = text.parse::<StoreUrl>().map_err(str::to_owned);
    url.and_then(|url| latchkey_state::open::check(&url).map(|()| url))
        .map_err(|reason| format!("{reason}. Use {}.", latchkey_state::open::FORMS))
}

pub(super) fn log_filter(text: &str) -> Result<String, String> {
    let error = match EnvFilter::try_new(text) {
        Ok(_) if !text.trim().is_empty() => return Ok(text.to_owned()),
        Ok(_) => "the value is empty".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!(
        "{error}. Write off, error, warn, info, debug or trace, or directives such as \
         info,latchkey_state=debug."
    ))
}

pub(super) fn is_json(text: &str) -> Result<bool, String> {
    match text {
        "text" => Ok(false),
        "json" => Ok(true),
        _ => Err(format!("invalid value {text:?}. Write text or json.")),
    }
}

pub(super) fn is_json_or_auto(text: &str) -> Result<Option<bool>, String> {
    if text == "auto" {
        return Ok(None);
    }
    is_json(text)
        .map(Some)
        .map_err(|_| format!("invalid value {text:?}. Write auto, text or json."))
}

/// An empty path, or plain segments with a `/` before each.
pub(super) fn base_path(text: &str) -> Result<String, String> {
    let path = if text == "/" { "" } else { text };
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_segment =
        |segment: &str| segment.bytes().all(is_plain) && segment.bytes().any(|byte| byte != b'.');

    let mut segments = path.split('/');
    if segments.next() == Some("") && segments.all(is_segment) {
        return Ok(path.to_owned());
    }
    Err(format!("invalid path {text:?}. Write for example /latchkey, without a / at the end."))
}

pub(super) fn environment(text: &str) -> Result<String, String> {
    if text.chars().count() > ENVIRONMENT_MAX || text.chars().any(char::is_control) {
        return Err(format!("invalid name. Write up to {ENVIRONMENT_MAX} characters on one line."));
    }
    Ok(text.to_owned())
}

/// Names in lower case, separated by commas.
pub(super) fn names(text: &str) -> Result<Vec<String>, String> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let names: Vec<_> = text.split(',').map(|name| name.trim().to_ascii_lowercase()).collect();
    if names.iter().any(|name| name.is_empty() || name.contains(char::is_whitespace)) {
        return Err("a name is empty or contains white space. Separate names by commas.".to_owned());
    }
    Ok(names)
}

/// Addresses and networks, separated by commas.
pub(super) fn networks(text: &str) -> Result<Vec<IpNet>, String> {
    names(text)?.iter().map(|name| network(name)).collect()
}

fn network(name: &str) -> Result<IpNet, String> {
    if let Ok(address) = name.parse::<IpAddr>() {
        return Ok(IpNet::from(address));
    }
    name.parse().map_err(|_| {
        format!("invalid network {name:?}. Write for example 10.0.0.5 or 10.1.0.0/16.")
    })
}

/// Links as `NAME=ADDRESS` or `RULE/NAME=ADDRESS`, separated by white space.
pub(super) fn tool_links(text: &str) -> Result<Vec<LinkTemplate>, String> {
    let links = text.split_whitespace().map(tool_link).collect::<Result<Vec<_>, _>>()?;
    if links.len() > LINKS_MAX {
        return Err(format!("there are {} links. Write up to {LINKS_MAX}.", links.len()));
    }
    Ok(links)
}

fn tool_link(text: &str) -> Result<LinkTemplate, String> {
    let (name, address) = text.split_once('=').unwrap_or_default();
    // Other schemes could run a script.
    let is_web = address.starts_with("https://") || address.starts_with("http://");
    if name.is_empty() || !is_web {
        return Err(format!(
            "invalid link {text:?}. Write for example Logs=https://logs.example/?q={{identity}}."
        ));
    }

    let mut fields = address.split('{').skip(1).map(|rest| rest.split('}').next().unwrap_or(rest));
    if let Some(field) = fields.find(|field| !LINK_FIELDS.contains(field)) {
        return Err(format!("unknown field {field:?}. Use {}.", LINK_FIELDS.join(", ")));
    }

    let (rule, name) = match name.split_once('/') {
        Some((rule, name)) => (Some(rule.to_owned()), name),
        None => (None, name),
    };
    if name.is_empty() || rule.as_ref().is_some_and(String::is_empty) {
        return Err(format!("invalid link {text:?}. Write NAME=ADDRESS or RULE/NAME=ADDRESS."));
    }
    Ok(LinkTemplate { name: name.to_owned(), rule, address: address.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base_paths_are_plain() {
        assert_eq!(base_path("/").unwrap(), "");
        assert_eq!(base_path("/a/b-1").unwrap(), "/a/b-1");
        for invalid in ["a", "/a/", "//", "/../b", "/a b", "/{a}", "/a?b"] {
            assert!(base_path(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn commas_separate_names() {
        assert_eq!(names("").unwrap(), [""; 0]);
        assert_eq!(names("A.example, b").unwrap(), ["a.example", "b"]);
        assert!(names("a,,b").is_err() && names("a b").is_err());
    }

    #[test]
    fn networks_are_addresses_or_ranges() {
        let read = networks("10.0.0.5, 10.1.0.0/16,::1").unwrap();
        assert!(read[1].contains(&"10.1.2.3".parse::<IpAddr>().unwrap()));
        assert_eq!(read.len(), 3);
        assert!(networks("10.0.0.0/33").is_err() && networks("proxy.example").is_err());
    }

    #[test]
    fn links_have_names_and_addresses() {
        let read =
            tool_links("Logs=https://l.example/?q={identity}&a=b Trace=http://t/{rule}").unwrap();
        assert_eq!(read[0].name, "Logs");
        assert_eq!(read[0].address, "https://l.example/?q={identity}&a=b");
        assert_eq!(read[1].name, "Trace");
        let of_rule =
            tool_links("payments/Stripe=https://s.example/{upstream_key}").unwrap().remove(0);
        assert_eq!((of_rule.name.as_str(), of_rule.rule.as_deref()), ("Stripe", Some("payments")));
        assert_eq!(tool_links(" ").unwrap(), []);
    }

    #[test]
    fn rejects_invalid_links() {
        let scheme = "Logs=javascript:alert(1)";
        for invalid in [
            "https://l.example",
            scheme,
            "A=https://l/{key}",
            "=http://a",
            "a/=http://a",
            "/a=http://a",
        ] {
            assert!(tool_links(invalid).is_err(), "{invalid}");
        }
        assert!(tool_links(&"A=http://a ".repeat(LINKS_MAX + 1)).is_err());
    }
}
