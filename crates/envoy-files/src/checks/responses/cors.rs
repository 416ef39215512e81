//! `latchkey check`: whether CORS policies let browsers send the idempotency key and read
//! Latchkey's response headers.

use latchkey_core::config::Rule;
use latchkey_core::request::headers::EXPOSE;

use crate::checks::{Case, Findings, Lint};
use crate::node::Node;

/// What a script must read to recognise a replay, and to know whether and when to retry.
const NEEDED: [&str; 3] = ["idempotent-replayed", "retry-after", "x-should-retry"];

pub(in crate::checks) fn check(case: &Case<'_>, found: &mut Findings) {
    let Some(filter) = case.guard.before().iter().find(|filter| filter.kind == "Cors") else {
        return;
    };
    for rule in &case.config.rules {
        for route in case.routes(rule) {
            // Envoy still reads the superseded field `cors`.
            if let Some(policy) =
                route.per_filter(filter.name()).or_else(|| route.inherited("cors"))
            {
                check_exposed(case, &policy, found);
                check_allowed(case, &policy, rule, found);
            }
        }
    }
}

/// Reports a policy whose `expose_headers` lacks one of [`NEEDED`]. The filter exposes its headers
/// itself, but a policy with a list of its own replaces the filter's list.
fn check_exposed(case: &Case<'_>, policy: &Node<'_>, found: &mut Findings) {
    const FIELD: &str = "expose_headers";

    let has_list = policy.text(FIELD).is_some_and(|list| !list.is_empty());
    // With credentials, browsers take `*` for the name of a header (Fetch, CORS protocol).
    let has_all =
        names(policy, FIELD).any(|name| name == "*") && !policy.is_true("allow_credentials");
    let is_hidden = |header: &&str| {
        !has_all && !names(policy, FIELD).any(|name| name.eq_ignore_ascii_case(header))
    };
    let hidden: Vec<&str> = NEEDED.into_iter().filter(is_hidden).collect();

    if has_list && !hidden.is_empty() {
        let place = case.place(&policy.path_of(FIELD));
        let what = format!("the policy does not expose {}", hidden.join(", "));
        // Advise all hidden headers of the filter's own list, which is the value of `EXPOSE`.
        let ours: Vec<&str> = EXPOSE.1.split(", ").filter(is_hidden).collect();
        found.add(Lint::CorsHidesReplays, place, what, with_header(policy, FIELD, &ours.join(",")));
    }
}

/// Browsers ask the policy before they send the key's header.
fn check_allowed(case: &Case<'_>, policy: &Node<'_>, rule: &Rule, found: &mut Findings) {
    const FIELD: &str = "allow_headers";
    let mut keys = rule.keys().filter_map(|key| key.headers.first());
    if let Some(key) = keys.find(|key| !lists(policy, FIELD, key)) {
        let place = case.place(&policy.path_of(FIELD));
        let what = format!("{key} is not allowed");
        found.add(Lint::CorsBlocksKeys, place, what, with_header(policy, FIELD, key));
    }
}

fn lists(policy: &Node<'_>, field: &str, header: &str) -> bool {
    names(policy, field).any(|name| name == "*" || name.eq_ignore_ascii_case(header))
}

fn names<'a>(policy: &Node<'a>, field: &str) -> impl Iterator<Item = &'a str> {
    policy.text(field).unwrap_or_default().split(',').map(str::trim)
}

/// The line to write instead: `field` with `header` appended to its list.
fn with_header(policy: &Node<'_>, field: &str, header: &str) -> String {
    match policy.text(field).filter(|names| !names.is_empty()) {
        Some(names) => format!("{field}: \"{names},{header}\""),
        None => format!("{field}: {header}"),
    }
}
