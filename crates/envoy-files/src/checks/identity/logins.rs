//! `latchkey check`: the route settings that a login call skips.
//!
//! To name a client, the filter can ask the service who is logged in, with the client's headers.
//! That call goes straight to the cluster, so it misses what the route does to a request.
//!
//! Say that a route removes `x-user-id`, because the service trusts that header. The call would
//! still have it, so a caller could choose its own name.

use latchkey_core::config::Rule;
use latchkey_core::request::login::may_choose_name;

use crate::checks::headers::{removes_internal_mark, report_marks};
use crate::checks::{Case, Findings, Lint};
use crate::execution::{Side, header_changes, levels};
use crate::node::Node;
use crate::read::{Route, own_upstream_filter};

const HOST_REWRITES: [&str; 5] = [
    "host_rewrite_literal",
    "host_rewrite_header",
    "host_rewrite_path_regex",
    "host_rewrite",
    "auto_host_rewrite",
];

const IN_A_FILTER: &str = "the same change in a `header_mutation` filter before Latchkey";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in case.config.rules.iter().filter(|rule| rule.asks_who_calls()) {
        // Envoy marks the call with `x-envoy-internal`, which a service may trust. The upstream
        // filter that `--into` writes removes that header.
        let removes_mark = |cluster: &Node<'_>| {
            removes_internal_mark(cluster) || own_upstream_filter(cluster).is_some()
        };
        report_marks(case, &case.routes(rule), removes_mark, found);

        for route in case.routes(rule).iter().filter(|route| route.forwards()) {
            check_headers(case, rule, route, found);
            check_target(case, rule, route, found);
        }
    }
}

fn check_headers(case: &Case<'_>, rule: &Rule, route: &Route<'_>, found: &mut Findings) {
    for change in levels(route).iter().flat_map(|level| header_changes(level, Side::Request)) {
        let lint = if may_choose_name(&change.name, rule) {
            Lint::LoginSkipsRoute
        } else if change.name == "x-forwarded-proto" {
            Lint::HeaderLost
        } else {
            continue;
        };
        let what = format!(
            "the rule `{}` asks who calls without this change of `{}`",
            rule.name, change.name
        );
        found.add(lint, case.place(change.node.path()), what, IN_A_FILTER);
    }
}

/// Reports the settings by which the route chooses a site or some of a cluster's hosts.
fn check_target(case: &Case<'_>, rule: &Rule, route: &Route<'_>, found: &mut Findings) {
    let lacks_host = rule.logins().any(|(_, login)| login.host.is_none());
    let mut actions = route.node.items("route.weighted_clusters.clusters");
    actions.extend(route.node.get("route"));

    for action in actions {
        let rewrite = HOST_REWRITES.iter().find_map(|field| action.get(field));
        if let Some(rewrite) = rewrite.filter(|rewrite| lacks_host && *rewrite.value() != false) {
            let what =
                format!("the rule `{}` asks who calls under the client's own host", rule.name);
            let instead = "`client.host`, with the host that your service gets";
            found.add(Lint::LoginSkipsRoute, case.place(rewrite.path()), what, instead);
        }
        if action.is_true("append_x_forwarded_host") {
            let what = format!(
                "the rule `{}` asks who calls without the route's `x-forwarded-host`",
                rule.name
            );
            let place = case.place(&action.path_of("append_x_forwarded_host"));
            found.add(Lint::LoginSkipsRoute, place, what, IN_A_FILTER);
        }
        if let Some(subset) = action.get("metadata_match") {
            let what =
                format!("the rule `{}` may ask any host of the cluster who calls", rule.name);
            let instead = "a cluster of its own for these hosts";
            found.add(Lint::LoginSkipsRoute, case.place(subset.path()), what, instead);
        }
    }
}
