//! Describes a request by method, path and request id, so that operators can check whether it took effect.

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

/// The request's method and path, without the query and the parameters that may hold secrets. A webhook event also
/// shows the `other_parts` of its key, which distinguish events with the same id.
pub(super) fn request(rule: &Rule, headers: &[(String, String)], other_parts: &str) -> String {
    if !rule.store.request {
        return String::new();
    }
    let method = value(headers, ":method");
    let path = value(headers, ":path").split(['?', '#']).next().unwrap_or_default();
    let hidden = rule.hidden_path_parts();
    let shown = (!hidden.is_empty()).then(|| {
        let target = Target::new(Vec::new(), b"", path.as_bytes());
        rule.matches
            .path_without(&target, &hidden)
            .or_else(|| rule.matches.is_path_too_long(&target).then(String::new))
    });
    let mut text = [method, " ", shown.flatten().as_deref().unwrap_or(path)].concat();
    if rule.is_for_events() && !other_parts.is_empty() {
        text = format!("{text} ({other_parts})");
    }
    cut(&text, REQUEST_BYTES_MAX).to_owned()
}

/// The hosts under which the client and the proxies before the gateway know the service, and those of `rule`.
pub(super) fn own_hosts(rule: &Rule, headers: &[(String, String)]) -> Box<str> {
    let mut named = Vec::new();
    for (name, value) in headers {
        match name.as_str() {
            ":authority" => named.insert(0, value.as_str()),
            "x-forwarded-host" | "x-envoy-original-host" => {
                named.extend(value.split(',').take(NAMED_HOSTS_MAX))
            }
            "forwarded" => {
                let pairs = value.split([';', ',']).filter_map(|pair| pair.split_once('='));
                named.extend(
                    pairs
                        .filter(|(name, _)| name.trim().eq_ignore_ascii_case("host"))
                        .map(|(_, host)| host.trim_matches([' ', '"'])),
                );
            }
            _ => {}
        }
    }
    let mut hosts = String::new();
    let mut add = |wildcard: &str, host: &str| {
        if hosts.len().saturating_add(host.len()) < OWN_HOSTS_BYTES_MAX {
            hosts.extend([wildcard, host, " "]);
        }
    };
    for host in named.into_iter().take(NAMED_HOSTS_MAX).map(|host| host.as_bytes().trim_ascii()) {
        if host.len() <= HOST_BYTES_MAX && !host.contains(&b'*') {
            add("", std::str::from_utf8(&plain_host(host)).unwrap_or_default());
        }
    }
    for host in &rule.matches.hosts {
        match host {
            Host::Exact(host) => add("", host),
            Host::Below(end) => add("*", end),
        }
    }
    hosts.into()
}

/// Envoy's request id, or else the id of the trace.
pub(super) fn request_id(rule: &Rule, headers: &[(String, String)]) -> String {
    if !rule.store.request {
        return String::new();
    }
    let trace = || value(headers, "traceparent").split('-').nth(1).unwrap_or_default();
    let id = Some(value(headers, "x-request-id")).filter(|id| !id.is_empty()).unwrap_or_else(trace);
    cut(id, ID_BYTES_MAX).to_owned()
}

fn value<'a>(headers: &'a [(String, String)], wanted: &str) -> &'a str {
    headers
        .iter()
        .find(|(name, _)| name == wanted)
        .map_or("", |(_, value)| value.trim_end_matches(MARK))
}

fn cut(text: &str, most: usize) -> &str {
    text.get(..text.floor_char_boundary(most)).unwrap_or(text)
}

/// The header in which the service gets its key. `None` in the usual case: a derived key in `Idempotency-Key`.
pub(super) fn key_header(rule: &Rule, headers: &[(String, String)]) -> Option<Box<str>> {
    match (rule.mode, &rule.key.upstream) {
        (RuleMode::Enforce, UpstreamKey::Derived) => None,
        (RuleMode::Enforce, UpstreamKey::Operation) => Some(ours::OPERATION.into()),
        (RuleMode::Observe, _) | (_, UpstreamKey::Client) => {
            // The record has only the mask of a credential.
            let is_sent =
                |name: &&String| !rule.key.is_credential && !value(headers, name).is_empty();
            Some(rule.key.headers.iter().find(is_sent).map_or("", String::as_str).into())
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
