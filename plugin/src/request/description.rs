//! Describes a request by method, host, path and request id, so that operators can check whether it took
//! effect. The descriptions are stored with the request's key, unless the rule turns off
//! `store.request`.
//!
//! The key's record also gets the service's own host names, and the header in which the service got
//! the key.

use latchkey_core::config::{
    Host, REQUEST_BYTES_MAX, Rule, RuleMode, Target, UpstreamKey, plain_host,
};
use latchkey_core::request::headers::ours;

use super::value::MARK;

/// The longest request id that is stored, in bytes.
const ID_BYTES_MAX: usize = 64;

/// The longest name in DNS, with a port.
pub(super) const HOST_BYTES_MAX: usize = 260;

/// How many hosts in a request's headers count as its own.
const NAMED_HOSTS_MAX: usize = 8;

/// How many bytes of a request's own hosts are stored.
const OWN_HOSTS_BYTES_MAX: usize = 4096;

/// The result of [`key_header`] if no header has the key, or the key cannot be shown.
const NO_KEY_HEADER: &str = "";

/// The request's method and path, without the query and the parameters that may hold secrets. A
/// webhook event also shows the `other_parts` of its key, which distinguish events with the same
/// id.
pub(super) fn request(rule: &Rule, headers: &[(String, String)], other_parts: &str) -> String {
    if !rule.store.request {
        return String::new();
    }

    let method = header(headers, ":method");
    let path = header(headers, ":path").split(['?', '#']).next().unwrap_or_default();
    let redacted = redact_path(rule, path);
    let mut text = [method, " ", redacted.as_deref().unwrap_or(path)].concat();
    if rule.is_for_events() && !other_parts.is_empty() {
        text = format!("{text} ({other_parts})");
    }

    truncate(&text, REQUEST_BYTES_MAX).to_owned()
}

/// The request's host, in lower case and without a port.
pub(super) fn host(rule: &Rule, headers: &[(String, String)]) -> String {
    if !rule.store.request {
        return String::new();
    }

    let authority = truncate(header(headers, ":authority"), HOST_BYTES_MAX);
    String::from_utf8(plain_host(authority.as_bytes())).unwrap_or_default()
}

/// The path without the parameters that `rule` hides, or `None` if there is nothing to hide. Empty
/// if the path is too long to find them.
fn redact_path(rule: &Rule, path: &str) -> Option<String> {
    let hidden = rule.hidden_path_parts();
    if hidden.is_empty() {
        return None;
    }

    let target = Target::new(Vec::new(), b"", path.as_bytes());
    if let Some(redacted) = rule.matches.path_without(&target, &hidden) {
        return Some(redacted);
    }
    rule.matches.is_path_too_long(&target).then(String::new)
}

/// The hosts under which the client and the proxies before the gateway know the service, and those
/// of `rule`.
///
/// A redirect's `Location` is compared with this list. Each host ends with a space, as in
/// `"shop.example *.pay.example "`.
pub(super) fn own_hosts(rule: &Rule, headers: &[(String, String)]) -> Box<str> {
    let mut list = String::new();

    for host in hosts_in_headers(headers).into_iter().take(NAMED_HOSTS_MAX) {
        let host = host.as_bytes().trim_ascii();
        // Only a rule may add a wildcard to the list, and a client must not.
        if host.len() <= HOST_BYTES_MAX && !host.contains(&b'*') {
            append_host(&mut list, "", std::str::from_utf8(&plain_host(host)).unwrap_or_default());
        }
    }

    for host in &rule.matches.hosts {
        match host {
            Host::Exact(host) => append_host(&mut list, "", host),
            Host::Below(suffix) => append_host(&mut list, "*", suffix),
        }
    }

    list.into()
}

/// The request's `:authority`, and then the hosts that proxies have recorded in its headers.
fn hosts_in_headers(headers: &[(String, String)]) -> Vec<&str> {
    let mut hosts = Vec::new();
    for (name, value) in headers {
        match name.as_str() {
            ":authority" => hosts.insert(0, value.as_str()),
            "x-forwarded-host" | "x-envoy-original-host" => {
                hosts.extend(value.split(',').take(NAMED_HOSTS_MAX));
            }
            "forwarded" => hosts.extend(forwarded_hosts(value)),
            _ => {}
        }
    }
    hosts
}

/// The values of `host` in a `Forwarded` header.
fn forwarded_hosts(value: &str) -> impl Iterator<Item = &str> {
    value
        .split([';', ','])
        .filter_map(|pair| pair.split_once('='))
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case("host"))
        .map(|(_, host)| host.trim_matches([' ', '"']))
}

/// Appends a host and a space to `list`, if they fit.
fn append_host(list: &mut String, wildcard: &str, host: &str) {
    if list.len().saturating_add(host.len()) < OWN_HOSTS_BYTES_MAX {
        list.extend([wildcard, host, " "]);
    }
}

/// Envoy's request id, or else the id of the trace.
pub(super) fn request_id(rule: &Rule, headers: &[(String, String)]) -> String {
    if !rule.store.request {
        return String::new();
    }

    let mut id = header(headers, "x-request-id");
    if id.is_empty() {
        // The header has the form `<version>-<trace id>-<parent id>-<flags>`.
        id = header(headers, "traceparent").split('-').nth(1).unwrap_or_default();
    }
    truncate(id, ID_BYTES_MAX).to_owned()
}

/// The first value of the header `wanted`, for display. Empty if the header is missing.
fn header<'a>(headers: &'a [(String, String)], wanted: &str) -> &'a str {
    // `MARK` is appended to values that were not UTF-8, and is not shown.
    headers
        .iter()
        .find(|(name, _)| name == wanted)
        .map_or("", |(_, value)| value.trim_end_matches(MARK))
}

fn truncate(text: &str, bytes_max: usize) -> &str {
    text.get(..text.floor_char_boundary(bytes_max)).unwrap_or(text)
}

/// The header in which the service gets its key, so that operators can look the request up there:
///
/// * `None` in the usual case: `Idempotency-Key` has a key that the gateway derives.
/// * [`NO_KEY_HEADER`] if no header has the key, or the key cannot be shown.
/// * Otherwise the header's name.
pub(super) fn key_header(
    rule: &Rule,
    headers: &[(String, String)],
    body: &[u8],
) -> Option<Box<str>> {
    match (rule.mode, rule.key.upstream_for(body)) {
        (RuleMode::Enforce, UpstreamKey::Derived) => None,
        (RuleMode::Enforce, UpstreamKey::Operation) => Some(ours::OPERATION.into()),
        (RuleMode::Observe, _) | (_, UpstreamKey::Client) => {
            // The record has only a digest of a credential, so it cannot show what the service got.
            if rule.key.is_credential {
                return Some(NO_KEY_HEADER.into());
            }
            let sent = rule.key.headers.iter().find(|name| !header(headers, name).is_empty());
            Some(sent.map_or(NO_KEY_HEADER, String::as_str).into())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::request::tests::config;

    #[test]
    fn the_request_id_comes_from_x_request_id_or_else_from_traceparent() {
        let line = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let mut rule = config(&json!({})).rules.remove(0);
        let trace = line("traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
        assert_eq!(
            request_id(&rule, std::slice::from_ref(&trace)),
            "4bf92f3577b34da6a3ce929d0e0e4736"
        );
        let headers = [trace, line("x-request-id", "r1"), line(":method", "POST")];
        assert_eq!(request_id(&rule, &headers), "r1");
        rule.store.request = false;
        assert_eq!((request(&rule, &headers, ""), request_id(&rule, &headers)), Default::default());
    }

    #[test]
    fn the_query_is_not_stored_and_long_paths_are_cut() {
        let rule = config(&json!({})).rules.remove(0);
        let request = |path: &str| {
            let path = (":path".to_owned(), path.to_owned());
            request(&rule, &[(":method".to_owned(), "POST".to_owned()), path], "")
        };
        assert_eq!(request("/payments?token=secret"), "POST /payments");
        assert_eq!(request(&format!("/{}", "é".repeat(200))).len(), 200);
    }
}
