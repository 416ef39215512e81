//! Which routes need an API key. Senders of events have none.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, Config, Host, PathMatch, Rule};
use serde::Serialize;

use super::template::{quoted, yaml_string};

/// A route to the upstream for the requests of one rule.
#[derive(Serialize)]
pub(super) struct Route<'a> {
    /// The fields of Envoy's `match`, as YAML.
    conditions: String,
    /// Whether its requests need no API key.
    is_open: bool,
    /// The rule's name.
    rule: &'a str,
}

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

/// The routes that let senders in. All other routes need an API key, whoever their rule's client is.
pub(super) fn routes_for_senders(config: &Config) -> Vec<Route<'_>> {
    // Earlier rules need routes too, or a later route could take their requests.
    let Some(last_open) = config.rules.iter().rposition(is_open) else { return Vec::new() };
    let mut routes = Vec::new();
    for rule in &config.rules[..=last_open] {
        let headers = header_conditions(rule, config).join(", ");
        for path in paths(rule) {
            let conditions =
                if headers.is_empty() { path } else { format!("{path}, headers: [ {headers} ]") };
            routes.push(Route { conditions, is_open: is_open(rule), rule: &rule.name });
        }
    }
    routes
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
    let of_path = |path: &PathMatch| match path {
        PathMatch::Prefix(path) => vec![format!("prefix: {}{case}", quoted(path))],
        PathMatch::Exact(path) if is_open(rule) => vec![exact(path)],
        PathMatch::Exact(path) => vec![exact(path), exact(&format!("{path}/"))],
        PathMatch::Regex(path) => {
            let flag = if ignores_case { "(?i)" } else { "" };
            let slash = if is_open(rule) { "" } else { "/?" };
            let regex = format!("{flag}(?:{}){slash}", path.pattern());
            vec![format!("safe_regex: {{ regex: {} }}", quoted(&regex))]
        }
    };
    rule.matches.paths.iter().flat_map(of_path).collect()
}

/// What a route asks of the request's headers. Other requests take a route that needs an API key.
fn header_conditions(rule: &Rule, config: &Config) -> Vec<String> {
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
    let is_exact = matches!(rule.matches.paths[..], [PathMatch::Exact(_)]);
    let checks = if is_exact { "GET|HEAD|OPTIONS" } else { "OPTIONS" };
    conditions.push(fits(":method", &format!("{}|{checks}", rule.matches.methods.join("|"))));
    // Some servers read `/;a/payments` and `/hooks/..;/payments` as `/payments`.
    let has_parameters = rule.matches.paths.iter().any(|path| match path {
        PathMatch::Prefix(path) | PathMatch::Exact(path) => path.contains(';'),
        PathMatch::Regex(path) => path.pattern().contains(';'),
    });
    if !is_exact && !has_parameters {
        conditions.push(fits(":path", r"[^;?]*(\?.*)?"));
    }
    // The service trusts these names.
    let names: BTreeSet<_> = config.rules.iter().flat_map(client_headers).collect();
    conditions.extend(
        names
            .into_iter()
            .map(|it| format!("{{ name: {}, present_match: false }}", yaml_string(it))),
    );
    conditions
}
