//! `latchkey check`: whether a client can skip authentication and spoof its identity by spelling a
//! path differently.
//!
//! A rule for `/v1/payments` also guards `/V1/payments` and `/public/../v1/payments`, while Envoy
//! gives them other routes. If no filter sets the `header` with the client's name on such a route
//! (it is *open*), the client can send any name in it.

use latchkey_core::config::Rule;

use super::{Proof, jwt_proves, opaque, proof};
use crate::checks::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::{
    ANY_METHOD, Filter, Gateway, Manager, Matcher, Overlap, RULE, Route, Traffic, overlap,
};

/// The manager's field that changes requests before any route or filter sees them.
pub(crate) const EARLY: &str = "early_header_mutation_extensions";

pub(super) fn check(case: &Case<'_>, rule: &Rule, header: &str, found: &mut Findings) {
    let manager = case.guard.manager;
    if is_removed_early(manager, header) || is_credential(case.guard.before(), header) {
        return;
    }

    // With `..`, a request can take any open route. If Envoy resolves `..` before it chooses a
    // route, only those remain that match the rule's paths themselves: see `is_fallback`.
    let resolves_dots = manager.node.is_true("normalize_path");
    let mut open = open_routes(case.gateway, manager, case.guard.before(), rule, header);
    open.retain(|route| {
        route.runs(case.guard.filter()) && (!resolves_dots || is_fallback(route, rule))
    });
    let Some(route) = open.first() else { return };

    let what = format!(
        "other spellings of the paths of the rule `{}`, such as with `//` or `..`, can take this \
         route, on which no filter sets `{header}`",
        rule.name
    );
    let removal = if is_written_by_filter(case.guard.before(), header) {
        format!("run `latchkey envoy-config --into`, or remove `{header}` yourself")
    } else {
        format!("if clients need not send `{header}`, remove it")
    };
    let instead = format!(
        "{removal} with a header_mutation filter before your authentication. Or authenticate on \
         this route too, or give it an exact `path`"
    );
    found.add(Lint::ClientForgeable, case.place(route.node.path()), what, instead);
}

/// Whether `envoy-config --into` should make Envoy remove `header` from incoming requests. That is
/// so if a client's own value can get past `filters`, and honest clients never send one.
pub(crate) fn should_remove<'a>(
    gateway: &Gateway<'a>,
    manager: &Manager<'a>,
    filters: &[Filter<'_>],
    rule: &Rule,
    header: &str,
) -> bool {
    // `ext_authz` leaves a caller's own value if it lets the caller in without a name.
    let mut configs =
        filters.iter().filter(|filter| filter.kind == "ExtAuthz").filter_map(Filter::config);
    let may_keep_it = configs.any(|config| {
        opaque::authz_only_sets(&config, header) || config.is_true("failure_mode_allow")
    });
    // In Envoy 1.36, so does `jwt_authn` for a spelling of the path that none of its rules matches.
    let is_from_token = filters.iter().any(|filter| {
        filter.kind == "JwtAuthentication"
            && is_written_by_filter(std::slice::from_ref(filter), header)
    });
    is_written_by_filter(filters, header)
        && !is_removed_early(manager, header)
        && (may_keep_it
            || is_from_token
            || !open_routes(gateway, manager, filters, rule, header).is_empty())
}

/// The routes that only other spellings of the rule's paths take, and on which no filter sets or
/// verifies the header.
fn open_routes<'a>(
    gateway: &Gateway<'a>,
    manager: &Manager<'a>,
    filters: &[Filter<'_>],
    rule: &Rule,
    header: &str,
) -> Vec<Route<'a>> {
    if rule.matches.paths.is_empty() {
        return Vec::new();
    }

    // The routes that the rule's requests take with their usual spelling.
    let usual = gateway.routes(manager, Traffic::before(rule));
    let mut routes = gateway.all_routes(manager).unwrap_or_default();
    routes.retain(|route| {
        let has_host = rule.matches.hosts.is_empty()
            || usual.iter().any(|usual_route| usual_route.host.path() == route.host.path());
        let exact_matcher = route.node.at("match.path").or(route.node.at("match.connect_matcher"));
        let protects = |filter: &Filter<'_>| {
            let own = route.per_filter(filter.name());
            route.runs(filter) && proof(filter, own.as_ref(), header, rule) != Proof::None
        };

        if !has_host || route.node.text(RULE).is_some() {
            return false;
        }
        let takes_other_spellings = exact_matcher.is_none() || is_fallback(route, rule);
        let is_usual = usual.iter().any(|usual_route| usual_route.node.path() == route.node.path());
        let mut of_user =
            filters.iter().filter(|filter| filter.is_from_user() && !filter.is_router());
        takes_other_spellings && !is_usual && !of_user.any(protects)
    });
    routes
}

/// Whether the route takes the rule's requests that earlier routes miss, even without a `..`. A
/// client can send them with any method, and name the guarded one in `X-HTTP-Method-Override`.
fn is_fallback(route: &Route<'_>, rule: &Rule) -> bool {
    let mut any_method = rule.clone();
    let method = Matcher::of(&route.node).and_then(|matcher| matcher.only_method());
    any_method.matches.methods.extend(ANY_METHOD.into_iter().chain(method).map(str::to_owned));
    rule.matches
        .paths
        .iter()
        .any(|path| overlap(&route.node, &any_method, Some(path)) != Overlap::None)
}

/// Whether one of `filters` writes the header, so that honest clients do not send it.
pub(crate) fn is_written_by_filter(filters: &[Filter<'_>], header: &str) -> bool {
    let is_header = |name: Option<&str>| name.is_some_and(|name| name.eq_ignore_ascii_case(header));
    let writes = |filter: &Filter<'_>| {
        filter.config().is_some_and(|config| match filter.kind {
            "ApiKeyAuth" => is_header(config.text("forwarding.header")),
            "BasicAuth" => is_header(config.text("forward_username_header")),
            "JwtAuthentication" => {
                config.entries("providers").iter().any(|(_, provider)| jwt_proves(provider, header))
            }
            "ExtAuthz" => opaque::authz_only_sets(&config, header),
            _ => false,
        })
    };

    !is_credential(filters, header) && filters.iter().any(writes)
}

/// Whether the header holds the client's secret, such as an API key. Nobody else knows it, so it
/// cannot be spoofed.
fn is_credential(filters: &[Filter<'_>], header: &str) -> bool {
    let has = |node: &Node<'_>, list: &str, field: &str| {
        let names_header = |source: &Node<'_>| {
            source.text(field).is_some_and(|name| name.eq_ignore_ascii_case(header))
        };
        node.items(list).iter().any(names_header)
    };
    let reads = |config: Node<'_>| {
        has(&config, "key_sources", "header")
            || config
                .entries("providers")
                .iter()
                .any(|(_, provider)| has(provider, "from_headers", "name"))
    };

    header == "authorization" || filters.iter().filter_map(Filter::config).any(reads)
}

/// Whether the connection manager removes `header` from incoming requests, before any filter runs.
pub(super) fn is_removed_early(manager: &Manager<'_>, header: &str) -> bool {
    let extensions = manager.node.items(EARLY);
    let mutations =
        extensions.iter().flat_map(|extension| extension.items("typed_config.mutations"));
    let mut removed: Vec<_> = mutations.filter_map(|mutation| mutation.text("remove")).collect();
    removed.extend(manager.node.texts("route_config.internal_only_headers"));
    removed.iter().any(|name| name.eq_ignore_ascii_case(header))
}
