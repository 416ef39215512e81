//! Takes the template's API keys away from clients that have none, such as senders of events.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, Config, Host, PathMatch, Rule};

use super::template::{Edits, quoted, string};
use super::{UPSTREAM, between};

/// Around the template's authentication.
const FILTER: [&str; 2] = ["          # Authentication must come", "          - name: latchkey\n"];

const NO_FILTER: &str =
    "          # CHANGE: no rule reads a client's name from a header, so there is no authentication
          # here. Every caller reaches every route of your service.
";

/// Before the routes of the listener for clients.
const ROUTES: &str = "name: ingress\n            virtual_hosts:\n            - name: all\n              \
                      domains: [ \"*\" ]\n              routes:\n";
const ROUTE_INDENT: &str = "              ";

/// Whether a rule reads the client's name that the template's authentication sets.
pub(super) fn needs_api_key(config: &Config) -> bool {
    config.rules.iter().flat_map(client_headers).next().is_some()
}

fn client_headers(rule: &Rule) -> impl Iterator<Item = &str> {
    rule.clients()
        .filter_map(|it| if let ClientName::Header(name) = &it.name { Some(&**name) } else { None })
}

/// Replaces the template's public keys, if there are others.
pub(super) fn credentials(api_keys: &[(String, String)]) -> Option<(&'static str, String)> {
    let line = |(client, key): &(String, String)| {
        format!("{ROUTE_INDENT}- {{ key: {}, client: {} }}\n", quoted(key), string(client))
    };
    let public = between("credentials:\n", "              forwarding:");
    (!api_keys.is_empty()).then(|| (public, api_keys.iter().map(line).collect()))
}

/// Takes all authentication out of a printed configuration. Only `latchkey up` does without it.
pub(super) fn removed(text: &str) -> String {
    match FILTER.map(|it| text.find(it)) {
        [Some(start), Some(end)] => format!("{}{NO_FILTER}{}", &text[..start], &text[end..]),
        _ => text.to_owned(),
    }
}

/// Opens the routes of senders. All other routes need an API key, whoever their rule's client is.
pub(super) fn edit(config: &Config, edits: &mut Edits) {
    // Earlier rules need routes too, or a later route could take their requests.
    let Some(last) = config.rules.iter().rposition(is_open) else { return };
    let routes: String = config.rules[..=last].iter().filter_map(|it| route(it, config)).collect();
    let routes: String = routes.lines().map(|line| format!("{ROUTE_INDENT}{line}\n")).collect();
    edits.push((ROUTES, format!("{ROUTES}{routes}")));
}

fn is_open(rule: &Rule) -> bool {
    rule.is_for_events() && client_headers(rule).next().is_none()
}

fn route(rule: &Rule, config: &Config) -> Option<String> {
    let ignores_case = rule.matches.ignore_case;
    let case = if ignores_case { ", case_sensitive: false" } else { "" };
    let mut matches = match rule.matches.path.as_ref()? {
        PathMatch::Prefix(path) => format!("prefix: {}{case}", quoted(path)),
        PathMatch::Exact(path) => format!("path: {}{case}", quoted(path)),
        PathMatch::Regex(path) => {
            let flag = if ignores_case { "(?i)" } else { "" };
            format!("safe_regex: {{ regex: {} }}", quoted(&format!("{flag}{}", path.pattern())))
        }
    };
    let conditions = conditions(rule, config);
    if !conditions.is_empty() {
        matches += &format!(", headers: [ {} ]", conditions.join(", "));
    }
    let mut route = format!("- match: {{ {matches} }}\n  route: {{ cluster: {UPSTREAM} }}\n");
    if is_open(rule) {
        route += &format!(
            "  # This sender has no API key, so your service must check its signatures.
  metadata: {{ filter_metadata: {{ latchkey: {{ rule: {} }} }} }}
  typed_per_filter_config:
    envoy.filters.http.api_key_auth:
      \"@type\": type.googleapis.com/envoy.config.route.v3.FilterConfig
      disabled: true
",
            string(&rule.name)
        );
    }
    Some(route)
}

/// What a route asks of the request's headers. Other requests take a route that needs an API key.
fn conditions(rule: &Rule, config: &Config) -> Vec<String> {
    let fits = |name: &str, regex: &str| {
        format!(
            r#"{{ name: "{name}", string_match: {{ safe_regex: {{ regex: {} }} }} }}"#,
            quoted(regex)
        )
    };
    let mut conditions = Vec::new();
    if !rule.matches.hosts.is_empty() {
        let hosts = rule.matches.hosts.iter().map(|host| match host {
            Host::Exact(name) => format!(r"\Q{name}\E"),
            Host::Below(end) => format!(r".+\Q{end}\E"),
        });
        let hosts = hosts.collect::<Vec<_>>().join("|");
        conditions.push(fits(":authority", &format!(r"(?i)({hosts})\.?(:\d+)?")));
    }
    if !is_open(rule) {
        return conditions;
    }
    // Some senders check an endpoint with GET, but a wider path can have other pages too.
    let is_exact = matches!(rule.matches.path, Some(PathMatch::Exact(_)));
    let checks = if is_exact { "GET|HEAD|OPTIONS" } else { "OPTIONS" };
    conditions.push(fits(":method", &format!("{}|{checks}", rule.matches.methods.join("|"))));
    // The service trusts these names.
    let names: BTreeSet<_> = config.rules.iter().flat_map(client_headers).collect();
    conditions.extend(
        names.into_iter().map(|it| format!("{{ name: {}, present_match: false }}", string(it))),
    );
    conditions
}
