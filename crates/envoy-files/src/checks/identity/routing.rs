//! `latchkey check`: finds a header that chooses among the services of a rule, and that the rule
//! does not compare.
//!
//! Suppose that `x-brand` chooses the cluster, and one client sends both brands the same key and
//! body. The second brand's request never runs, and gets the first brand's response.

use std::collections::HashSet;

use latchkey_core::config::Rule;
use latchkey_core::fingerprint::is_compared_by_default;
use serde_json::Value;

use crate::checks::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::{DRAW, Input, Route};
use crate::rules::client_headers;

/// Each fingerprint has these headers, and the pseudo-headers such as `:path`.
const ALWAYS_COMPARED: [&str; 2] = ["host", "content-type"];

/// The namespace of metadata that chooses a subset of a cluster's hosts.
const SUBSETS: &str = "envoy.lb";

/// Where `header_to_metadata` stores a value, unless its rule names a namespace.
const HEADER_METADATA: &str = "envoy.filters.http.header_to_metadata";

/// A setting that chooses a service by a header.
struct Selector<'a> {
    /// As in `fingerprint.headers`: in lower case, or `cookie:NAME`.
    header: String,
    setting: Node<'a>,
}

impl<'a> Selector<'a> {
    /// The header that `field` of `owner` names.
    fn header(owner: &Node<'a>, field: &str) -> Option<Self> {
        Some(Self { header: owner.text(field)?.to_ascii_lowercase(), setting: owner.at(field)? })
    }

    /// The cookie that `field` of `owner` names.
    fn cookie(owner: &Node<'a>, field: &str) -> Option<Self> {
        Some(Self { header: format!("cookie:{}", owner.text(field)?), setting: owner.at(field)? })
    }
}

pub(super) fn check(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let mut routes = case.routes(rule);
    routes.retain(Route::forwards);

    // The virtual hosts whose routes lead to several services.
    let mut mixed_hosts = HashSet::new();
    for pair in routes.windows(2) {
        if pair[0].host.id() == pair[1].host.id() && destination(&pair[0]) != destination(&pair[1])
        {
            mixed_hosts.insert(pair[0].host.id());
        }
    }

    let mut reported = Vec::new();
    for route in &routes {
        let has_mixed_host = mixed_hosts.contains(&route.host.id());
        for Selector { header, setting } in selectors(case, route, &routes, has_mixed_host) {
            if is_compared(rule, &header) || reported.contains(&header) {
                continue;
            }

            let what = format!(
                "`{header}` chooses the service, and the rule `{}` does not compare it",
                rule.name
            );
            let instead = format!(
                "`{header}` in the rule's `fingerprint.headers`, if these services have their own \
                 data. No change for a canary"
            );
            found.add(Lint::RoutingHeaderIgnored, case.place(setting.path()), what, instead);
            reported.push(header);
        }

        let plugins = ["route.cluster_specifier_plugin", "route.inline_cluster_specifier_plugin"];
        if let Some(plugin) = plugins.iter().find_map(|field| route.node.at(field)) {
            let what = "a plugin chooses the cluster, and it is unknown which headers it reads";
            let instead = "these headers in the rule's `fingerprint.headers`";
            found.add(Lint::NotJudged, case.place(plugin.path()), what, instead);
        }
    }
}

/// The headers that lead a request to `route` instead of another service among `routes`, and those
/// by which `route` itself chooses. `has_mixed_host` says that its own virtual host has another service.
fn selectors<'a>(
    case: &Case<'a>,
    route: &Route<'a>,
    routes: &[Route<'a>],
    has_mixed_host: bool,
) -> Vec<Selector<'a>> {
    let mut all = Vec::new();
    let is_elsewhere = |other: &Route<'a>| {
        other.host.id() != route.host.id() && destination(other) != destination(route)
    };
    if route.config.get("vhost_header").is_some() && routes.iter().any(is_elsewhere) {
        all.extend(Selector::header(&route.config, "vhost_header"));
    }
    if has_mixed_host {
        for condition in route.node.items("match.headers") {
            all.extend(Selector::header(&condition, "name"));
        }
        for condition in route.node.items("match.cookies") {
            all.extend(Selector::cookie(&condition, "name"));
        }
        for (input, _) in route.inputs() {
            if let Input::Metadata(namespace) = input {
                all.extend(copied_to_metadata(case, route, &namespace));
            }
        }
    }

    let fields = [
        "route.cluster_header",
        "route.weighted_clusters.header_name",
        "route.host_rewrite_header",
    ];
    // Our own header stands for chance, which no client controls.
    let fields = fields.iter().filter(|field| route.node.text(field) != Some(DRAW));
    all.extend(fields.filter_map(|field| Selector::header(&route.node, field)));
    for weighted in route.node.items("route.weighted_clusters.clusters") {
        all.extend(Selector::header(&weighted, "cluster_header"));
    }
    if route.node.is_true("route.weighted_clusters.use_hash_policy") {
        for policy in route.node.items("route.hash_policy") {
            all.extend(Selector::header(&policy, "header.header_name"));
            all.extend(Selector::cookie(&policy, "cookie.name"));
        }
    }

    let clusters = case.gateway.clusters_of(route);
    if clusters.iter().any(|cluster| cluster.get("lb_subset_config").is_some()) {
        all.extend(copied_to_metadata(case, route, SUBSETS));
    }
    all
}

/// The settings that say which service gets a route's requests.
fn destination(route: &Route<'_>) -> [Option<Value>; 5] {
    let fields = [
        "cluster",
        "cluster_header",
        "weighted_clusters",
        "metadata_match",
        "host_rewrite_literal",
    ];
    fields.map(|field| route.node.get("route")?.get(field).map(|setting| setting.in_snake_case()))
}

/// The headers that `header_to_metadata` copies into this `namespace` of metadata.
fn copied_to_metadata<'a>(
    case: &Case<'a>,
    route: &Route<'a>,
    namespace: &str,
) -> Vec<Selector<'a>> {
    let filters = case.guard.manager.filters.iter().filter(|filter| route.runs(filter));
    let configs = filters.flat_map(|filter| filter.configs_on(std::slice::from_ref(route)));

    let mut all = Vec::new();
    for copy in configs.flat_map(|config| config.items_if_list("request_rules")) {
        let Some(target) = copy.get("on_header_present") else { continue };
        if target.text("metadata_namespace").unwrap_or(HEADER_METADATA) == namespace {
            all.extend(Selector::header(&copy, "header"));
            all.extend(Selector::cookie(&copy, "cookie"));
        }
    }
    all
}

/// Whether two requests with different values in `header` never get each other's response.
fn is_compared(rule: &Rule, header: &str) -> bool {
    // Only the first fingerprint has the rule's current settings.
    let mut listed = rule.fingerprints.iter().take(1).flat_map(|recipe| &recipe.headers);
    let is_cookie = header.starts_with("cookie:");

    header.starts_with(':')
        || ALWAYS_COMPARED.contains(&header)
        || header.ends_with("idempotency-key")
        || client_headers(rule).any(|name| name == header)
        || listed.any(|name| name == header || (is_cookie && name == "cookie"))
        || (rule.has_implied_headers() && !is_cookie && is_compared_by_default(header))
}
