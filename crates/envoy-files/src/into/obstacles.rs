//! Finds the settings for which `envoy-config --into` refuses a file (*obstacles*). Most are route
//! settings that cannot be reproduced when the filter sends the request upstream itself
//! (*detached*).
//!
//! The filter then calls an *internal listener* that has the same routes. That listener lacks
//! what only the client's listener (the *first*) knows, such as the connection and filter state.

use latchkey_core::config::Rule;
use serde_json::Value;

use super::edits::Edits;
use super::request::IntoRequest;
use super::target::Target;
use crate::checks::{ATTACHED, Widening};
use crate::execution::{
    Command, Role, Side, Source, commands, commands_within, filters, header_changes, levels,
    messages,
};
use crate::finding::Findings;
use crate::lint::Lint;
use crate::node::Node;
use crate::planner::Reach;
use crate::read::{RULE, Route, http_options};

/// The advice for listeners that are not in the file.
pub(super) const DYNAMIC: &str = "a copy of your listeners, named with `--resources`: see \
    docs/envoy-files.md#your-own-control-plane. For Envoy Gateway or Istio, use `latchkey envoy-config --for`";

const LISTED_ROUTES: &str = "a list of routes in `route_config`, or routes that come by `rds`";

const CHANCE: &str = "match.runtime_fraction";

const OWN_ROUTE: &str = "a separate route for guarded requests, without this setting";

/// A reason to refuse.
pub(super) struct Obstacle {
    lint: Lint,
    path: String,
    what: String,
    instead: String,
}

impl Obstacle {
    /// A setting that needs the client's own stream.
    pub(super) fn new(node: &Node<'_>, what: impl Into<String>) -> Self {
        Self {
            lint: Lint::ExecutionDiffers,
            path: node.path().to_owned(),
            what: what.into(),
            instead: ATTACHED.to_owned(),
        }
    }

    /// Like [`Self::new`], but first advises a route without the setting.
    fn on_route(node: &Node<'_>, what: impl Into<String>) -> Self {
        Self::new(node, what).or_else(OWN_ROUTE)
    }

    /// Names a better way out first.
    pub(super) fn or_else(self, way_out: &str) -> Self {
        Self { instead: format!("{way_out}. Or {}", self.instead), ..self }
    }

    /// A setting that sends the request twice, in every mode.
    fn repeats(lint: Lint, node: &Node<'_>, what: &str) -> Self {
        Self { lint, instead: OWN_ROUTE.to_owned(), ..Self::new(node, what) }
    }

    pub(super) fn refuse(self, target: &Target<'_>, refusals: &mut Findings) {
        refusals.add(self.lint, target.place(&self.path), self.what, self.instead);
    }
}

/// Whether we can tell which routes a rule's requests take. If not, this adds to `refusals`.
pub(super) fn require_known_requests(target: &Target<'_>, refusals: &mut Findings) -> bool {
    require_listed_routes(target, refusals)
        && require_router_last(target, refusals)
        && require_known_paths(target, refusals)
}

/// Whether the routes are a list, or come by RDS. If not, this adds to `refusals`.
fn require_listed_routes(target: &Target<'_>, refusals: &mut Findings) -> bool {
    if let Some(field) = target.manager.unsupported_routes() {
        let name = field.path().rsplit('.').next().unwrap_or_default();
        let what = format!("the routes come from `{name}`, and not from a list in this file");
        refusals.add(Lint::CannotBeAdded, target.place(field.path()), &what, LISTED_ROUTES);
        return false;
    }
    true
}

/// Whether the last filter is Envoy's router. If not, this adds to `refusals`.
fn require_router_last(target: &Target<'_>, refusals: &mut Findings) -> bool {
    let manager = target.manager;
    if !manager.filters.last().is_some_and(|filter| filter.is_router()) {
        let place = target.place(&manager.node.path_of("http_filters"));
        let lacks_type = manager
            .filters
            .last()
            .is_some_and(|filter| filter.kind.is_empty() && filter.name().ends_with("router"));
        let (what, instead) = if lacks_type {
            (
                "the router has no type",
                "`typed_config: { \"@type\": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }`",
            )
        } else {
            (
                "the last filter is not the router",
                "`envoy.filters.http.router` as the last of `http_filters`",
            )
        };
        refusals.add(Lint::CannotBeAdded, place, what, instead);
        return false;
    }
    true
}

/// Whether the rules' paths can be trusted, although a script may rewrite a request's path. If not,
/// this adds to `refusals`.
fn require_known_paths(target: &Target<'_>, refusals: &mut Findings) -> bool {
    let manager = target.manager;
    let script = manager.filters.iter().find(|filter| manager.rewrites_path(filter));
    let Some(script) = script else { return true };
    // A user who already has Latchkey after such a script has seen that its rules match.
    if target.guard.is_some() {
        return true;
    }

    // A route that names its rule in its metadata confirms which requests the rule gets.
    let is_named =
        |rule: &Rule| target.reach(rule).routes.iter().any(|route| route.node.text(RULE).is_some());
    let Some(rule) = target.config.rules.iter().find(|rule| !is_named(rule)) else { return true };

    let what = format!(
        "the script of `{}` writes `:path` or `:method`. If it changes more than the query, the \
         rule `{}` may never match",
        script.name(),
        rule.name
    );
    let instead = format!(
        "the rule's `paths` as they are after the script. Confirm them with a route for only these \
         paths, which has `metadata: {{ filter_metadata: {{ latchkey: {{ rule: {} }} }} }}`. The \
         rule guards all paths of such a route",
        rule.name
    );
    refusals.add(Lint::CannotBeAdded, target.place(script.node.path()), &what, &instead);
    false
}

/// Reports the routes that make a rule guard more than its own paths.
///
/// That is a refusal if flags add Latchkey for the first time, because the user wants only these
/// paths guarded. Otherwise it is a note.
pub(super) fn report_widenings(target: &Target<'_>, request: &IntoRequest, edits: &mut Edits) {
    let changes_paths = request.rules.is_some() || !request.removed_paths.is_empty();
    if !changes_paths {
        return;
    }

    for rule in &target.config.rules {
        for Widening { path, what } in Widening::all(target.gateway, target.manager, rule) {
            if target.guard.is_none() && request.is_from_flags {
                edits.refusals.add(
                    Lint::CannotBeAdded,
                    target.place(&path),
                    &what,
                    Widening::INSTEAD,
                );
            } else {
                edits.explain(format!("In {}, {what}.", target.line(&path)));
            }
        }
    }
}

/// The obstacles for all detached executions on `reach`: the routes that a rule's requests take.
pub(super) fn of_reach(target: &Target<'_>, reach: &Reach<'_>) -> Vec<Obstacle> {
    let manager = target.manager;
    let mut all = Vec::new();
    for filter in filters::of_user(manager) {
        let Some(what) = filters::needs_router(manager, filter) else { continue };
        let acts_on = |route: &Route<'_>| {
            route.runs(filter)
                && !target.gateway.translates_only_other_routes(manager, filter, route)
        };
        if reach.routes.is_empty() || reach.routes.iter().any(acts_on) {
            let what = format!("the filter `{}` {what}", filter.name());
            all.push(Obstacle::new(&filter.node, what).or_else(&filter.advice_to_disable()));
        }
    }

    if let Some(case) =
        manager.node.at("http_protocol_options.header_key_format.stateful_formatter")
    {
        let what =
            "`stateful_formatter` keeps the case of header names, which Latchkey's call loses";
        all.push(Obstacle::new(&case, what));
    }

    let router = manager.filters.last().and_then(|filter| filter.config());
    all.extend(
        router.and_then(|config| first_listener_command(&config.get("upstream_http_filters")?)),
    );
    let limiters = filters::of_user(manager).filter(|filter| filter.kind == "RateLimit");
    all.extend(limiters.filter_map(|filter| quota_by_host(&filter.config()?)));
    all.extend(reach.routes.iter().flat_map(|route| of_route(target, route)));
    all
}

/// The routes that chance chooses, if the filters have other settings for the routes that the
/// request takes otherwise. Two listeners that share their routes draw twice, so a request could skip
/// the authorisation of the route that it finally takes.
pub(super) fn of_chance(reach: &Reach<'_>) -> Vec<Obstacle> {
    let what = "`runtime_fraction` chooses between routes with different `typed_per_filter_config`";
    let mut all = Vec::new();
    let way_out = "a route right after this one, with the same settings and the same `match`, but \
                   without `runtime_fraction`";
    for route in reach.all() {
        if let Some(chance) = route.node.at(CHANCE)
            && has_unlike_alternative(route)
        {
            all.push(Obstacle::new(&chance, what).or_else(way_out));
        }
    }
    all
}

/// Whether a request that just misses `route` can take a later one with other settings of filters.
fn has_unlike_alternative(route: &Route<'_>) -> bool {
    let settings = |of: &Node<'_>| -> Value {
        let filters = of.entries("typed_per_filter_config").into_iter();
        filters.map(|(name, config)| (name, config.in_snake_case())).collect()
    };
    // A pattern may match any path, as an empty prefix does.
    let start = |of: &Node<'_>| {
        let fields = ["match.prefix", "match.path", "match.path_separated_prefix"];
        fields.iter().find_map(|field| of.text(field)).unwrap_or_default().to_ascii_lowercase()
    };

    let own = start(&route.node);
    let siblings = route.host.items("routes");
    for later in siblings.iter().skip_while(|other| other.path() != route.node.path()).skip(1) {
        let other = start(later);
        if !own.starts_with(&other) && !other.starts_with(&own) {
            continue;
        }
        if settings(later) != settings(&route.node) {
            return true;
        }
        if conditions(later) == conditions(&route.node) && later.at(CHANCE).is_none() {
            // This route takes each request that chance has turned away.
            return false;
        }
    }
    false
}

/// The fields of a route's `match`, apart from its chance.
fn conditions(route: &Node<'_>) -> Vec<(String, Value)> {
    let fields = route.get("match").map(|conditions| conditions.fields()).unwrap_or_default();
    let others = fields.into_iter().filter(|(name, _)| name != "runtime_fraction");
    others.map(|(name, field)| (name, field.in_snake_case())).collect()
}

/// The obstacles for this route in an internal listener.
fn of_route(target: &Target<'_>, route: &Route<'_>) -> Vec<Obstacle> {
    let mut all = Vec::new();
    for (level, message) in messages(route) {
        for (name, field) in message.fields() {
            all.extend(of_field(route, level.role(&name), &name, &field));
        }
        all.extend(quota_by_host(&message));
        let of_filters = message.entries("typed_per_filter_config");
        all.extend(of_filters.iter().filter_map(|(_, config)| quota_by_host(config)));
    }

    for level in levels(route) {
        for side in [Side::Request, Side::Response] {
            for change in header_changes(&level, side) {
                if commands(change.value).iter().any(|command| command.source() == Source::Both) {
                    let what = format!("the expression for `{}` looks at the service", change.name);
                    all.push(Obstacle::on_route(&change.node, what));
                }
            }
        }
    }

    all.extend(
        route.node.get("direct_response").and_then(|response| first_listener_command(&response)),
    );
    all.extend(route.node.items("route.hash_policy").iter().filter_map(hash_by_state));
    let has_internal_addresses = target.manager.node.get("internal_address_config").is_some();
    if has_internal_addresses && route.host.text("require_tls") == Some("EXTERNAL_ONLY") {
        let what = "`require_tls: EXTERNAL_ONLY` depends on the client's address";
        all.extend(route.host.get("require_tls").map(|setting| Obstacle::new(&setting, what)));
    }

    for cluster in target.gateway.clusters_of(route) {
        all.extend(of_cluster(cluster));
    }
    all
}

fn of_field(route: &Route<'_>, role: Role, name: &str, field: &Node<'_>) -> Option<Obstacle> {
    match role {
        Role::Mirrors if route.forwards() => {
            let what = "Envoy mirrors guarded requests (`request_mirror_policies`)";
            Some(Obstacle::repeats(Lint::RouteMirrors, field, what))
        }
        Role::Redirects if field.value() != "PASS_THROUGH_INTERNAL_REDIRECT" => {
            let what = format!("Envoy follows redirects of guarded requests (`{name}`)");
            Some(Obstacle::repeats(Lint::RouteRedirects, field, &what))
        }
        Role::Unknown => {
            let what =
                format!("Latchkey cannot tell whether `{name}` works in an internal listener");
            Some(Obstacle::on_route(field, what))
        }
        Role::Describes
        | Role::Changes
        | Role::Headers
        | Role::Nested
        | Role::ForFilters
        | Role::Retries
        | Role::Timeout
        | Role::Mirrors
        | Role::Redirects => None,
    }
}

fn of_cluster(cluster: &Node<'_>) -> Vec<Obstacle> {
    let name = cluster.text("name").unwrap_or_default();
    let mut all = Vec::new();
    let mut add = |field: &str, what: &str| {
        let what = format!("the cluster `{name}` {what}");
        all.extend(cluster.get(field).map(|setting| Obstacle::new(&setting, what)));
    };
    let text = |field: &str| {
        cluster.get(field).map(|setting| setting.value().to_string()).unwrap_or_default()
    };

    if text("type").contains("ORIGINAL_DST") {
        add(
            "type",
            "is of the type ORIGINAL_DST, and takes its address from the client's connection",
        );
    }
    if text("cluster_type").contains("dynamic_forward_proxy") {
        add("cluster_type", "gets its hosts from `dynamic_forward_proxy`");
    }
    for field in ["transport_socket", "transport_socket_matches"] {
        if text(field).contains("ProxyProtocolUpstreamTransport") {
            add(field, "sends the client's address with the PROXY protocol (`proxy_protocol`)");
        }
        if text(field).contains("InternalUpstreamTransport") {
            add(field, "passes on the state of the client's stream (`internal_upstream`)");
        }
    }
    if text("load_balancing_policy").contains("override_host") {
        add("load_balancing_policy", "lets filters choose its host (`override_host`)");
    }

    if let Some(options) = http_options(cluster) {
        all.extend(
            options.get("http_filters").and_then(|filters| first_listener_command(&filters)),
        );
        all.extend(options.items("hash_policy").iter().filter_map(hash_by_state));
    }
    all
}

/// An obstacle if `owner` has a rate limit that is charged after the response, by the host that has
/// served it. The first listener never learns that host.
fn quota_by_host(owner: &Node<'_>) -> Option<Obstacle> {
    // The client's route gives the cluster.
    let is_of_host = |command: &Command<'_>| {
        command.name.starts_with("UPSTREAM_") && !command.name.starts_with("UPSTREAM_CLUSTER")
    };
    let needs_host = |limit: &Node<'_>| {
        let commands = commands_within(limit.value());
        limit.value().to_string().contains("CLUSTER_LOCALITY_ENTRY")
            || commands.iter().any(is_of_host)
    };
    let mut limits = owner.items_if_list("rate_limits").into_iter();
    let limit = limits.find(|limit| limit.is_true("apply_on_stream_done") && needs_host(limit))?;

    let what = "this quota depends on the service's host, so it would count no guarded request";
    Some(Obstacle::on_route(&limit, what))
}

fn hash_by_state(policy: &Node<'_>) -> Option<Obstacle> {
    let what = "`hash_policy` reads `filter_state`, which only the first listener has";
    policy.get("filter_state").map(|state| Obstacle::on_route(&state, what))
}

/// An obstacle if `node` has a command operator, such as `%DOWNSTREAM_REMOTE_ADDRESS%`, whose value
/// only the first listener knows.
fn first_listener_command(node: &Node<'_>) -> Option<Obstacle> {
    let all = commands_within(node.value());
    let command = all.iter().find(|command| command.needs_first_listener())?;
    Some(Obstacle::new(node, format!("only the first listener knows `{}`", command.text)))
}
