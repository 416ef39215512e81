//! `latchkey check`: compares the route that a client's request matches with the route that it
//! takes in the internal listener, through which the filter sends it upstream.
//!
//! `route` is always the route in the client's listener, and `copy` its counterpart in the internal
//! listener, `inner`. Both should do the same to a request and its response. *Our manifests* are
//! those of `latchkey envoy-config --for`, for Istio and Envoy Gateway. Their internal listener has
//! no routes of its own, but *borrows* those of a client's listener.

use latchkey_core::config::{Host, PathMatch, Rule};
use latchkey_core::request::headers::{ALLOW_CREDENTIALS, ALLOW_ORIGIN};
use serde_json::{Value, json};

use super::by_hand::{Author, author, is_unusual};
use crate::checks::{Case, Findings, Lint, executing};
use crate::execution::{Edit, HeaderChange, Role, Side, header_changes, levels, messages};
use crate::node::Node;
use crate::read::{
    EXECUTE_CLUSTER, Filter, Manager, Overlap, Route, Traffic, is_generated, overlap,
};
use crate::rules::execute_cluster;

/// Something that a route does to a request.
struct Effect<'a> {
    node: Node<'a>,
    /// The field, or the header.
    name: String,
    value: Value,
    is_header: bool,
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in case.config.rules.iter().filter(|rule| execute_cluster(rule).is_some()) {
        // `crate::into` compares the whole table of a listener that it has generated.
        let repeats_table = |inner: &Manager<'_>| {
            is_generated(&inner.listener)
                && inner.restores_context()
                && inner.node.get("rds").is_none()
        };
        for inner in executing(case, rule).into_iter().filter(|inner| !repeats_table(inner)) {
            check_listener(case, inner, rule, found);
        }
    }
}

/// `advice`, with the choice to generate the internal listener if `--into` would do that.
fn or_generate(case: &Case<'_>, advice: &str) -> String {
    if is_unusual(case.gateway, case.guard) {
        return advice.to_owned();
    }
    format!(
        "{advice}. Or remove the internal listener and its cluster, and let `latchkey envoy-config \
         --into` generate them"
    )
}

fn check_listener<'a>(case: &Case<'a>, inner: &Manager<'a>, rule: &Rule, found: &mut Findings) {
    let is_of_manifests = inner.restores_context();
    if is_of_manifests && case.gateway.is_dump && !is_generated(&inner.listener) {
        check_unused_routes(case, inner, found);
    }
    if case.gateway.route_config(inner).is_none() {
        return;
    }
    if is_generated(&inner.listener) && !inner.restores_context() {
        let what = format!("the listener `{}` has a copy of your routes", inner.listener_name());
        let instead = match author(case) {
            Author::Into | Author::Manifests => {
                "run `latchkey envoy-config --into` with this file again"
            }
            Author::User => {
                "share your routes through a YAML alias, and remove `generated` from this \
                 listener's metadata. You have set up Latchkey by hand, so `envoy-config` no longer \
                 updates the listener"
            }
        };
        found.add(Lint::RoutesCopied, case.place_in(inner, inner.listener.path()), what, instead);
    }

    for route in &case.routes(rule) {
        if !route.forwards() {
            let is_skipped = copy_of(case, inner, rule, route).is_some_and(|copy| copy.forwards());
            if is_skipped && !is_of_manifests {
                let listener = inner.listener_name();
                let what =
                    format!("this route answers by itself, but `{listener}` sends its requests on");
                let instead = or_generate(case, "a copy of this route there");
                found.add(Lint::InnerRouteDiffers, case.place(route.node.path()), what, instead);
            }
            continue;
        }

        if let Some(copy) = copy_of(case, inner, rule, route)
            && (!is_of_manifests || serves_borrowed(case, inner, rule, route, &copy))
        {
            compare_requests(case, inner, route, &copy, found);
            compare_responses(case, inner, route, &copy, found);
            continue;
        }

        let what =
            format!("the listener `{}` has no route for these requests", inner.listener_name());
        let instead = or_generate(case, "a copy of this route there");
        found.add(Lint::InnerRouteDiffers, case.place(route.node.path()), what, instead);
    }
}

/// Whether the borrowed route `copy` still forwards the requests of `route`. Its owner may have
/// changed it since, for example into a redirect.
fn serves_borrowed(
    case: &Case<'_>,
    inner: &Manager<'_>,
    rule: &Rule,
    route: &Route<'_>,
    copy: &Route<'_>,
) -> bool {
    if !copy.forwards() || redirects_more(route, copy) {
        return false;
    }
    !is_under_control_plane(case, inner) || !misses_requests(rule, route, copy)
}

/// Finds routes that only the internal listener asks for. The control plane no longer sends them.
fn check_unused_routes(case: &Case<'_>, inner: &Manager<'_>, found: &mut Findings) {
    const FIELD: &str = "rds.route_config_name";
    let Some(name) = inner.node.text(FIELD) else { return };
    let mut others = case.gateway.managers.iter().filter(|manager| !std::ptr::eq(*manager, inner));
    if others.all(|manager| manager.node.text(FIELD) != Some(name)) {
        let what =
            format!("only the listener `{}` uses the routes `{name}`", inner.listener_name());
        let place = case.place_in(inner, &inner.node.path_of(FIELD));
        found.add(Lint::InnerRoutesUnused, place, what, "print and apply both stages again");
    }
}

/// Whether only the copy redirects plain HTTP.
fn redirects_more(route: &Route<'_>, copy: &Route<'_>) -> bool {
    copy.host.get("require_tls").is_some() && route.host.get("require_tls").is_none()
}

/// Whether `inner` comes from our manifests for a control plane. Then no difference from the
/// client's route is intended.
fn is_under_control_plane(case: &Case<'_>, inner: &Manager<'_>) -> bool {
    case.gateway.control_plane().is_some() && inner.listener_name() == EXECUTE_CLUSTER
}

/// Whether some requests of `route` never reach `copy`: its virtual host lacks their domain, or has
/// an earlier route for them that the client's listener does not have.
fn misses_requests(rule: &Rule, route: &Route<'_>, copy: &Route<'_>) -> bool {
    let domains = copy.host.texts("domains");
    let lacks_domain = !domains.contains(&"*")
        && route.host.texts("domains").iter().any(|domain| !domains.contains(domain));

    let of_client: Vec<_> = route.host.items("routes").iter().map(conditions).collect();
    let is_additional = |other: &Node<'_>| {
        !of_client.contains(&conditions(other))
            && rule
                .matches
                .paths
                .iter()
                .any(|path| overlap(other, rule, Some(path)) != Overlap::None)
    };
    let of_copy = copy.host.items("routes");
    lacks_domain
        || of_copy
            .iter()
            .take_while(|earlier| earlier.path() != copy.node.path())
            .any(is_additional)
}

/// A route's `match`, in a form that can be compared.
fn conditions(route: &Node<'_>) -> Option<Value> {
    route.get("match").map(|matches| matches.in_snake_case())
}

/// The route of the internal listener that the requests of `route` take.
fn copy_of<'a>(
    case: &Case<'a>,
    inner: &Manager<'a>,
    rule: &Rule,
    route: &Route<'a>,
) -> Option<Route<'a>> {
    if case.gateway.route_config(inner)?.id() == route.config.id() {
        return Some(route.clone());
    }

    let example = example(rule, route);
    let is_chosen_by_name = false;
    let candidates = case.gateway.routes(inner, Traffic::beyond(&example, is_chosen_by_name));
    let takes_all = |candidate: &&Route<'a>| {
        overlap(&candidate.node, &example, example.matches.paths.first()) == Overlap::All
    };
    // Prefer a route with the same `match`, then one that takes all of these requests, then any.
    let wanted = conditions(&route.node);
    let same = candidates.iter().find(|candidate| conditions(&candidate.node) == wanted);
    same.or_else(|| candidates.iter().find(takes_all)).or(candidates.first()).cloned()
}

/// The rule, narrowed to one host and one path of the route.
fn example(rule: &Rule, route: &Route<'_>) -> Rule {
    let mut example = rule.clone();
    if let Some(domain) = route.host.texts("domains").first()
        && rule.matches.hosts.is_empty()
    {
        let host = domain.split(':').next().unwrap_or_default().replace('*', "any");
        example.matches.hosts = vec![Host::new(&host)];
    }

    let mut paths = rule.matches.paths.iter();
    let of_rule = paths.find(|path| overlap(&route.node, rule, Some(path)) != Overlap::None);
    let path = match (of_rule, path_of(route, rule)) {
        (None, of_route) => of_route,
        (Some(of_rule), Some(of_route)) if is_within(&of_route, of_rule) => Some(of_route),
        (Some(of_rule), _) => Some(of_rule.clone()),
    };
    example.matches.paths = path.into_iter().collect();
    example
}

/// The route's prefix or exact path, as `rule` would store it.
fn path_of(route: &Route<'_>, rule: &Rule) -> Option<PathMatch> {
    let text = |field: &str| {
        let text = route.node.text(&format!("match.{field}"))?;
        Some(if rule.matches.ignore_case { text.to_ascii_lowercase() } else { text.to_owned() })
    };
    if let Some(prefix) = text("prefix") {
        return Some(PathMatch::Prefix(prefix));
    }
    if let Some(parent) = text("path_separated_prefix") {
        return Some(PathMatch::Prefix(parent + "/"));
    }
    text("path").map(PathMatch::Exact)
}

/// Whether `outer` is a prefix with which `inner` begins.
fn is_within(inner: &PathMatch, outer: &PathMatch) -> bool {
    let PathMatch::Prefix(prefix) = outer else { return false };
    matches!(inner, PathMatch::Prefix(path) | PathMatch::Exact(path) if path.starts_with(prefix))
}

fn compare_requests(
    case: &Case<'_>,
    inner: &Manager<'_>,
    route: &Route<'_>,
    copy: &Route<'_>,
    found: &mut Findings,
) {
    let listener = inner.listener_name();
    let wanted = effects(route);
    let actual = effects(copy);
    let has = |all: &[Effect<'_>], one: &Effect<'_>| {
        all.iter().any(|effect| effect.name == one.name && effect.value == one.value)
    };

    for effect in wanted.iter().filter(|effect| !has(&actual, effect)) {
        // A filter can hand the copy a value that only the client's listener knows.
        let is_handed_over = actual.iter().any(|other| {
            other.name == effect.name && other.value.to_string().contains("%FILTER_STATE(")
        });
        if is_handed_over || (effect.is_header && is_mutated(case, inner, &effect.name)) {
            continue;
        }
        let what = format!(
            "the route of the listener `{listener}` does not do the same with `{}`",
            effect.name
        );
        let instead = or_generate(case, "the same setting there");
        found.add(Lint::InnerRouteDiffers, case.place(effect.node.path()), what, instead);
    }

    let instead = "the same as in the client's route. No change if this is intended";
    for effect in
        actual.iter().filter(|effect| wanted.iter().all(|other| other.name != effect.name))
    {
        let what = format!("only the route of the listener `{listener}` has `{}`", effect.name);
        let place = case.place_in(inner, effect.node.path());
        found.add(Lint::InnerRouteDoesMore, place, what, instead);
    }

    if copy.forwards() && route.clusters() != copy.clusters() {
        let theirs = route.clusters().join("`, `");
        let ours = copy.clusters().join("`, `");
        let what =
            format!("guarded requests go to `{ours}`, and the client's route leads to `{theirs}`");
        let lint = if is_under_control_plane(case, inner) {
            Lint::InnerRouteDiffers
        } else {
            Lint::InnerRouteDoesMore
        };
        found.add(lint, case.place_in(inner, &copy.node.path_of("route")), what, instead);
    }
}

/// What the route does to a request, in a form that can be compared between two listeners.
fn effects<'a>(route: &Route<'a>) -> Vec<Effect<'a>> {
    let mut all = Vec::new();
    for (level, message) in messages(route) {
        for (name, node) in message.fields() {
            // These need no copy. The first listener has already redirected plain HTTP, and a
            // client's own router counts no other attempts.
            let is_done = matches!(name.as_str(), "require_tls" | "priority")
                || name.contains("attempt_count");
            if level.role(&name) == Role::Changes && !is_done && node.value() != false {
                let value =
                    if name == "prefix_rewrite" { rewrite(route) } else { node.in_snake_case() };
                // Skip a `prefix_rewrite` that replaces a prefix by itself, for which `rewrite`
                // returns two empty texts.
                if value != json!(["", ""]) {
                    all.push(Effect { node, name, value, is_header: false });
                }
            }
        }

        for change in header_changes(&message, Side::Request) {
            if !change.name.starts_with("x-latchkey-") && !change.name.starts_with("x-envoy-") {
                let value = json!([change.edit as u8, change.value]);
                all.push(Effect { node: change.node, name: change.name, value, is_header: true });
            }
        }
    }
    all
}

/// What `prefix_rewrite` replaces, as `[from, to]` without their common ending. So `/v1/` to `/`
/// compares equal to `/v1/payments` to `/payments`.
fn rewrite(route: &Route<'_>) -> Value {
    let matched = ["match.prefix", "match.path", "match.path_separated_prefix"];
    let mut from =
        matched.iter().find_map(|field| route.node.text(field)).unwrap_or_default().to_owned();
    let mut to = route.node.text("route.prefix_rewrite").unwrap_or_default().to_owned();
    while !from.is_empty() && from.chars().last() == to.chars().last() {
        from.pop();
        to.pop();
    }
    json!([from, to])
}

/// Reports response headers that both routes add, and those that the client's route should replace
/// or remove, but cannot: see [`adds_to_replies`].
fn compare_responses(
    case: &Case<'_>,
    inner: &Manager<'_>,
    route: &Route<'_>,
    copy: &Route<'_>,
    found: &mut Findings,
) {
    let listener = inner.listener_name();
    // For shared routes, the filter removes what the client's route adds again.
    let removes_repeats = inner.restores_context();
    let of_copy = response_changes(copy);
    for change in response_changes(route) {
        let name = &change.name;
        let inside: Vec<&HeaderChange<'_>> =
            of_copy.iter().filter(|other| other.name == *name).collect();

        let added = inside.iter().find(|other| other.edit != Edit::Remove);
        if let Some(added) = added
            && adds_to_replies(&change)
            && !removes_repeats
        {
            let what = format!(
                "the client's route and that of the listener `{listener}` both add `{name}`"
            );
            let instead =
                "a `header_mutation` filter before Latchkey that sets it, and no route that does";
            let place = case.place_in(inner, added.node.path());
            found.add(Lint::ResponseChangedTwice, place, what, instead);
        } else if change.edit != Edit::Append && inside.is_empty() && !is_mutated(case, inner, name)
        {
            let what = format!("guarded responses keep the `{name}` of the service");
            let removal =
                format!("`response_headers_to_remove: [{name}]` in the listener `{listener}`");
            let instead = or_generate(case, &removal);
            found.add(Lint::InnerRouteDiffers, case.place(change.node.path()), what, instead);
        }
    }
}

fn response_changes<'a>(route: &Route<'a>) -> Vec<HeaderChange<'a>> {
    let mut all: Vec<_> =
        levels(route).iter().flat_map(|level| header_changes(level, Side::Response)).collect();
    // The filter takes care of these.
    let is_handled = |name: &str| {
        [ALLOW_ORIGIN, ALLOW_CREDENTIALS, "x-envoy-upstream-service-time"].contains(&name)
            || name.starts_with("x-latchkey-")
    };
    all.retain(|change| !is_handled(&change.name));
    all
}

/// Whether this change of the client's route adds a header to a guarded response.
///
/// The Latchkey filter returns the service's response as a local reply. Envoy applies the client's
/// route to that reply before it has any header, so a change finds nothing to replace or remove.
fn adds_to_replies(change: &HeaderChange<'_>) -> bool {
    change.edit != Edit::Remove && change.node.text("append_action") != Some("OVERWRITE_IF_EXISTS")
}

/// Whether a `header_mutation` filter before Latchkey or in `inner` names this header, and so may
/// do the route's work.
fn is_mutated(case: &Case<'_>, inner: &Manager<'_>, header: &str) -> bool {
    let names = |filter: &Filter<'_>| {
        let text = filter.node.value().to_string().to_ascii_lowercase();
        filter.mutates_headers() && text.contains(&format!("\"{header}\""))
    };
    case.guard.before().iter().any(names) || inner.filters.iter().any(names)
}
