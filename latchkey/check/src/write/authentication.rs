//! Takes the template's API keys away from clients that have none, such as senders of events.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, Config, Host, PathMatch, Rule};

use super::template::{Edits, quoted, string};
use super::{UPSTREAM, between};

/// Around the template's authentication.
const FILTER: [&str; 2] = ["          # Authentication must come", "          - name: latchkey\n"];

const NO_FILTER: &str =
    "          # CHANGE: there is no authentication here. Every caller reaches every route of your service.
";

/// Without credentials, Envoy answers 401 (`missing_credentials` in its `api_key_auth.cc`).
const NO_KEYS: &str =
    "                [] # Nobody has a key, so only the routes of senders are open.\n";

/// Before the routes of the listener for clients.
const ROUTES: &str = "name: ingress\n            virtual_hosts:\n            - name: all\n              \
                      domains: [ \"*\" ]\n              routes:\n";
const ROUTE_INDENT: &str = "              ";

/// Whether a rule reads the client's name that the template's authentication sets.
pub(super) fn needs_api_key(config: &Config) -> bool {
    config.rules.iter().flat_map(client_headers).next().is_some()
}

pub(super) fn has_only_senders(config: &Config) -> bool {
    config.rules.iter().all(is_open)
}

fn client_headers(rule: &Rule) -> impl Iterator<Item = &str> {
    rule.clients()
        .filter_map(|it| if let ClientName::Header(name) = &it.name { Some(&**name) } else { None })
}

/// Replaces the template's public keys, if there are others or the gateway `needs_none`.
pub(super) fn credentials(
    api_keys: &[(String, String)],
    needs_none: bool,
) -> Option<(&'static str, String)> {
    let line = |(client, key): &(String, String)| {
        format!("{ROUTE_INDENT}- {{ key: {}, client: {} }}\n", quoted(key), string(client))
    };
    let public = between("credentials:\n", "              forwarding:");
    if api_keys.is_empty() {
        return needs_none.then(|| (public, NO_KEYS.to_owned()));
    }
    Some((public, api_keys.iter().map(line).collect()))
}

/// Takes all authentication out of a printed configuration.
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
    let routes: String = config.rules[..=last]
        .iter()
        .flat_map(|rule| paths(rule).into_iter().map(move |it| route(it, rule, config)))
        .collect();
    let routes: String = routes.lines().map(|line| format!("{ROUTE_INDENT}{line}\n")).collect();
    edits.push((ROUTES, format!("{ROUTES}{routes}")));
}

fn is_open(rule: &Rule) -> bool {
    rule.is_for_events() && client_headers(rule).next().is_none()
}

/// How routes match the rule's paths. A rule also guards its path with a final slash, so the routes that
/// keep authentication on must take that spelling too.
fn paths(rule: &Rule) -> Vec<String> {
    let ignores_case = rule.matches.ignore_case;
    let case = if ignores_case { ", case_sensitive: false" } else { "" };
    let exact = |path: &str| format!("path: {}{case}", quoted(path));
    match &rule.matches.path {
        None => Vec::new(),
        Some(PathMatch::Prefix(path)) => vec![format!("prefix: {}{case}", quoted(path))],
        Some(PathMatch::Exact(path)) if is_open(rule) => vec![exact(path)],
        Some(PathMatch::Exact(path)) => vec![exact(path), exact(&format!("{path}/"))],
        Some(PathMatch::Regex(path)) => {
            let flag = if ignores_case { "(?i)" } else { "" };
            let slash = if is_open(rule) { "" } else { "/?" };
            let regex = format!("{flag}(?:{}){slash}", path.pattern());
            vec![format!("safe_regex: {{ regex: {} }}", quoted(&regex))]
        }
    }
}

fn route(mut matches: String, rule: &Rule, config: &Config) -> String {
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
    route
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
    // Some servers read `/;a/payments` and `/hooks/..;/payments` as `/payments`.
    let has_parameters = rule.matches.path.as_ref().is_some_and(|path| match path {
        PathMatch::Prefix(path) | PathMatch::Exact(path) => path.contains(';'),
        PathMatch::Regex(path) => path.pattern().contains(';'),
    });
    if !is_exact && !has_parameters {
        conditions.push(fits(":path", r"[^;?]*(\?.*)?"));
    }
    // The service trusts these names.
    let names: BTreeSet<_> = config.rules.iter().flat_map(client_headers).collect();
    conditions.extend(
        names.into_iter().map(|it| format!("{{ name: {}, present_match: false }}", string(it))),
    );
    conditions
}
