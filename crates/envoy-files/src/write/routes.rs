//! `latchkey envoy-config`: generates the routes that come before the last, catch-all route of a
//! standalone Envoy.
//!
//! A sender of events gets a route without authentication. Other rules share the last route, so
//! that what a user adds to that route applies to payments too.
//!
//! A sender is a service that calls us with webhooks, and its rule is called *open* here if no
//! header names its client.

use std::collections::BTreeSet;

use latchkey_core::config::{Config, Host, KeyRule, PathMatch, Rule};
use serde::Serialize;

use super::authentication::is_open;
use super::template::{quoted, yaml_string};
use crate::rules::client_headers;
use crate::rules::passes_without_key;

/// What the template knows as `routing`.
#[derive(Serialize)]
pub(super) struct Routing<'a> {
    routes: Vec<Route<'a>>,
    /// Whether a path such as `/hooks/../payments` could take a route that is meant for other
    /// requests.
    needs_plain_paths: bool,
    /// Whether a route stands for a path with a `{name}`.
    has_templates: bool,
    /// Whether an `Upgrade` header could hide a key, because the filter cannot read such a body.
    has_optional_key_in_body: bool,
}

/// A route to the upstream for the requests of one rule.
#[derive(Serialize)]
struct Route<'a> {
    /// The fields of Envoy's `match`, as YAML.
    conditions: String,
    purpose: Purpose<'a>,
}

/// How a route differs from the last one.
#[derive(Clone, Copy, Default, Serialize)]
struct Purpose<'a> {
    /// Whether its requests need no authentication.
    is_open: bool,
    /// The rule that it names in its metadata.
    rule: Option<&'a str>,
}

impl<'a> Routing<'a> {
    /// Senders need no routes of their own unless the gateway `authenticates`.
    pub(super) fn new(config: &'a Config, authenticates: bool) -> Self {
        // Envoy takes the first route that matches. So the rules before the last open one need
        // routes too, or its route could take their requests without authentication.
        let last_open = if authenticates { config.rules.iter().rposition(is_open) } else { None };
        let mut routing = Self {
            routes: Vec::new(),
            needs_plain_paths: false,
            has_templates: false,
            has_optional_key_in_body: config.rules.iter().any(has_optional_key_in_body),
        };

        for (index, rule) in config.rules.iter().enumerate() {
            if authenticates && is_open(rule) {
                let purpose = Purpose { is_open: true, rule: Some(&rule.name) };
                routing.add(rule, &sender_conditions(rule, config), purpose);
            } else if last_open.is_some_and(|last| index < last) {
                routing.add(rule, &[], Purpose::default());
            }
        }
        routing
    }

    /// Adds a route for each path of the rule, and notes what these routes require of the template.
    fn add(&mut self, rule: &Rule, header_conditions: &[String], purpose: Purpose<'a>) {
        let mut headers = Vec::from_iter(host_condition(rule));
        headers.extend_from_slice(header_conditions);
        let headers = headers.join(", ");
        for path in paths(rule) {
            let conditions =
                if headers.is_empty() { path } else { format!("{path}, headers: [ {headers} ]") };
            self.routes.push(Route { conditions, purpose });
        }

        let is_template = |path: &PathMatch| match path {
            PathMatch::Regex(regex) => regex.template().is_some(),
            PathMatch::Prefix(_) | PathMatch::Exact(_) => false,
        };
        self.has_templates |= rule.matches.paths.iter().any(is_template);
        let is_wide = rule.matches.paths.iter().any(|path| !matches!(path, PathMatch::Exact(_)));
        self.needs_plain_paths |= is_wide && purpose.rule.is_some();
    }
}

fn has_optional_key_in_body(rule: &Rule) -> bool {
    passes_without_key(rule) && rule.keys().any(KeyRule::reads_body)
}

/// How routes match the rule's paths. A rule also guards its path with a final slash, so the routes
/// that keep authentication on must take that spelling too.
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

/// A condition that the request header `name` matches `regex`, as YAML.
fn header_condition(name: &str, regex: &str) -> String {
    format!(
        r#"{{ name: "{name}", string_match: {{ safe_regex: {{ regex: {} }} }} }}"#,
        quoted(regex)
    )
}

/// A condition that the request is for one of the rule's hosts, with any port. `None` if the rule
/// is for all hosts.
fn host_condition(rule: &Rule) -> Option<String> {
    let hosts = rule.matches.hosts.iter().map(|host| match host {
        Host::Exact(name) => format!(r"\Q{name}\E"),
        Host::Below(end) => format!(r".+\Q{end}\E"),
    });
    let hosts = hosts.collect::<Vec<_>>().join("|");
    if hosts.is_empty() {
        return None;
    }
    Some(header_condition(":authority", &format!(r"(?i)({hosts})\.?(:\d+)?")))
}

/// What a sender's route asks of a request. Other requests take a route with authentication.
fn sender_conditions(rule: &Rule, config: &Config) -> Vec<String> {
    let mut conditions = Vec::new();
    // Some senders check an endpoint with GET, but a wider path can have other pages too.
    let is_exact = matches!(rule.matches.paths[..], [PathMatch::Exact(_)]);
    let checks = if is_exact { "GET|HEAD|OPTIONS" } else { "OPTIONS" };
    conditions
        .push(header_condition(":method", &format!("{}|{checks}", rule.matches.methods.join("|"))));

    // Some servers read `/;a/payments` and `/hooks/..;/payments` as `/payments`.
    let has_parameters = rule.matches.paths.iter().any(|path| match path {
        PathMatch::Prefix(path) | PathMatch::Exact(path) => path.contains(';'),
        PathMatch::Regex(path) => path.pattern().contains(';'),
    });
    if !is_exact && !has_parameters {
        conditions.push(header_condition(":path", r"[^;?]*(\?.*)?"));
    }

    // The service trusts the headers that name a client, and this route has no authentication that
    // would overwrite them. So it takes only requests without these headers.
    let names: BTreeSet<_> = config.rules.iter().flat_map(client_headers).collect();
    conditions.extend(
        names
            .into_iter()
            .map(|name| format!("{{ name: {}, present_match: false }}", yaml_string(name))),
    );
    conditions
}
