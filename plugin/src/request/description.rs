//! Describes a request by method, path and request id, so that operators can check whether it took effect.

use latchkey_core::config::{REQUEST_BYTES_MAX, Rule};

use super::value::MARK;

/// The longest request id that is stored, in bytes.
const ID_BYTES_MAX: usize = 64;

/// The request's method and path, without the query, which may hold secrets. A webhook event also
/// shows the `other_parts` of its key, which distinguish events with the same id.
pub(super) fn request(rule: &Rule, headers: &[(String, String)], other_parts: &str) -> String {
    if !rule.store.request {
        return String::new();
    }
    let method = value(headers, ":method");
    let path = value(headers, ":path").split(['?', '#']).next().unwrap_or_default();
    let mut text = [method, " ", path].concat();
    if rule.is_for_events() && !other_parts.is_empty() {
        text = format!("{text} ({other_parts})");
    }
    cut(&text, REQUEST_BYTES_MAX).to_owned()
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
