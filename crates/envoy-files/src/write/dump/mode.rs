//! `envoy-config --for`: lists the ways in which the filter can send a request upstream as its
//! route would: through an internal listener, or straight to the route's cluster (*direct*).
//!
//! Envoy ends a direct call when the control plane replaces its cluster, as it does for a new
//! backend. So the internal listener comes first, unless a filter already calls directly: its user
//! has to ask for the change.
//!
//! Envoy adds `x-envoy-internal` to a direct call, and a service may trust that header. So our
//! manifests *patch* each cluster that is called directly, with a filter that removes it.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, EXECUTE_TIMEOUT_MAX_MS, Execute, Rule};

use super::question::Question;
use super::scope::Scope;
use crate::checks::Retries;
use crate::execution::first_effect;
use crate::node::Node;
use crate::read::{ANY_METHOD, Manager, NOT_INTERNAL, Overlap, Route, http_options, jwt, overlap};
use crate::write::choices::Choice;
use crate::write::platform::Platform;
use crate::write::site::{DirectCluster, Running};

/// Settings of a connection manager that a direct call would miss, or make ineffective.
const MANAGER: [&str; 3] = ["tracing", "scheme_header_transformation", "internal_address_config"];

const THROUGH_LISTENER: &str = "guarded requests execute through an internal listener, so that \
                                they survive a change of their backends. Print and apply both \
                                stages again when you add or remove a guarded route or a listener";

const ATTACHED: &str = "rules without `execute.mode` are attached, because a later route may set a \
                        header from the client's certificate. A client that hangs up then leaves \
                        a stuck key";

/// The settings that `--for` fills in where a rule has none, such as its `execute`.
pub(super) struct Way {
    /// One for each rule.
    pub(super) choices: Vec<Choice>,
    /// For the user, unless all rules have chosen for themselves.
    pub(super) notes: Vec<String>,
}

/// How a [`Way`] prefers to call the service.
#[derive(Clone, Copy)]
enum Calls {
    ThroughListener,
    /// Directly, for each rule that can. `why` ends the note for the user.
    Direct {
        why: &'static str,
    },
}

/// The preferred way, and the one to try if the checks refuse the result of that one.
pub(super) fn ways(question: &Question<'_>, scope: &Scope<'_>, running: &Running) -> [Way; 2] {
    let rules = &question.config.rules;
    // The rules have been parsed before, so their text is valid JSON.
    let written: serde_json::Value = serde_json::from_str(&question.rules.text).unwrap_or_default();
    // For each rule: whether its routes have a retry policy, which requests without a key would
    // lose.
    let mut retries = Vec::new();
    for (index, rule) in rules.iter().enumerate() {
        let routes: Vec<_> = scope.routes(rule).into_iter().map(|(_, route)| route).collect();
        let written = &written["rules"][index];
        retries.push(Retries::at_stake(scope.gateway, Some(&routes), rule, written));
    }

    let with = |calls| way(question, scope, &retries, calls);
    if running.calls_directly {
        [with(Calls::Direct { why: "the running filter does so" }), with(Calls::ThroughListener)]
    } else {
        let why = "an internal listener does not fit these routes";
        [with(Calls::ThroughListener), with(Calls::Direct { why })]
    }
}

/// The way with these `calls`. `retries` has one entry for each rule.
fn way(question: &Question<'_>, scope: &Scope<'_>, retries: &[Retries<'_>], calls: Calls) -> Way {
    let rules = &question.config.rules;
    let wants_direct = matches!(calls, Calls::Direct { .. });
    let is_attached = scope.managers.iter().any(|manager| manager.may_get_certificate_routes());
    let mut choices = Vec::new();
    for rule in rules {
        choices.push(Choice {
            is_attached,
            is_direct: wants_direct && can_call_directly(question.platform, scope, rule),
            timeout_ms: longer_timeout_ms(scope, rule),
            jwt_payload: jwt_payload(scope, rule),
        });
    }

    let mut notes = Vec::new();
    let have_chosen_direct = rules
        .iter()
        .zip(&choices)
        .any(|(rule, choice)| rule.has_default_execute && choice.is_direct);
    if is_attached && rules.iter().any(|rule| rule.execute != Execute::Attached) {
        notes.push(ATTACHED.to_owned());
    } else if let Calls::Direct { why } = calls
        && have_chosen_direct
    {
        notes.push(format!("guarded requests execute directly, because {why}"));
    } else if rules.iter().any(|rule| rule.has_default_execute) {
        notes.push(THROUGH_LISTENER.to_owned());
    }
    for (rule, retries) in rules.iter().zip(retries) {
        notes.extend(retries.choice_for(rule));
    }
    Way { choices, notes }
}

fn can_call_directly(platform: Platform, scope: &Scope<'_>, rule: &Rule) -> bool {
    // The user applies our internal listener first, and then the filter that calls it. Between
    // these two stages, and after them, we must not go back to direct calls.
    if scope.internal_listener().is_some() {
        return false;
    }
    match platform {
        Platform::EnvoyGateway => missed_setting(scope, rule).is_none(),
        Platform::IstioSidecar => true,
        // To remove `x-envoy-internal`, a patch would replace all HTTP options that Istio gives the
        // service's cluster.
        Platform::IstioGateway | Platform::IstioGatewayApi => false,
    }
}

/// The first setting of Envoy Gateway that a direct call would miss.
fn missed_setting<'a>(scope: &Scope<'a>, rule: &Rule) -> Option<Node<'a>> {
    let routes = possible_routes(scope, rule);
    if let Some(setting) = routes.iter().find_map(first_effect) {
        return Some(setting);
    }
    for manager in &scope.managers {
        if let Some(setting) = MANAGER.iter().find_map(|name| manager.node.get(name)) {
            return Some(setting);
        }
    }
    let clusters = routes.iter().flat_map(Route::clusters);
    clusters.filter_map(|name| scope.gateway.cluster(name)).find_map(option_against_patch)
}

/// The routes with the filter that the rule's requests can take, also with another spelling of
/// their path, or with a header that overrides their method.
fn possible_routes<'a>(scope: &Scope<'a>, rule: &Rule) -> Vec<Route<'a>> {
    let mut any_method = rule.clone();
    any_method.matches.methods = ANY_METHOD.map(str::to_owned).to_vec();
    let paths = &rule.matches.paths;
    let enabled = scope.enabled.as_deref().unwrap_or_default();
    if paths.is_empty() {
        return enabled.to_vec();
    }

    let may_take = |route: &Route<'_>| {
        paths.iter().any(|path| overlap(&route.node, &any_method, Some(path)) != Overlap::None)
    };
    let near = Route::one_per_host(enabled)
        .flat_map(|own| scope.gateway.routes_near(&own.config, &own.host, rule));
    near.filter(|route| may_take(route) && scope.runs_on(route)).collect()
}

/// An option of a cluster that our patch would replace, or that depends on the client's connection.
fn option_against_patch<'a>(cluster: &Node<'a>) -> Option<Node<'a>> {
    let options = http_options(cluster)?;
    let is_user_filter = |filter: &Node<'_>| {
        filter.text("name") != Some(NOT_INTERNAL)
            && filter.typed_config_of("UpstreamCodec").is_none()
    };
    let filters = options.get("http_filters").filter(|list| list.list().iter().any(is_user_filter));
    filters.or_else(|| options.get("use_downstream_protocol_config"))
}

/// The clusters to patch for the direct calls of these rules. If one of them cannot be patched, the
/// list is empty, and none is.
///
/// While the running filter calls directly, the list also has the clusters that are patched
/// already. Without its patch, Envoy would replace such a cluster, and cut its calls.
pub(super) fn direct_clusters<'a>(
    scope: &Scope<'_>,
    rules: impl Iterator<Item = &'a Rule>,
    running: &Running,
) -> Vec<DirectCluster> {
    let routes = rules.flat_map(|rule| possible_routes(scope, rule));
    let mut names: BTreeSet<&str> = routes.flat_map(|route| route.clusters()).collect();
    let patched = scope
        .gateway
        .clusters()
        .iter()
        .filter(|cluster| running.calls_directly && is_patched(cluster));
    names.extend(patched.filter_map(|cluster| cluster.text("name")));

    let mut all = Vec::new();
    for name in names {
        // Envoy Gateway names a cluster that does not exist if a route has no valid backend.
        let Some(cluster) = scope.gateway.cluster(name) else { continue };
        if option_against_patch(cluster).is_some() {
            return Vec::new();
        }
        let http1 = "explicit_http_config.http_protocol_options";
        let speaks_http1 = http_options(cluster).is_none_or(|options| options.at(http1).is_some());
        all.push(DirectCluster { name: name.to_owned(), speaks_http1 });
    }
    all
}

/// Whether our manifests have patched this cluster to remove `x-envoy-internal`, which Envoy adds
/// to direct calls. A sidecar's manifests that were printed without a dump name the filter for that
/// `not_internal`.
pub(super) fn is_patched(cluster: &Node<'_>) -> bool {
    let filters =
        http_options(cluster).map(|options| options.items("http_filters")).unwrap_or_default();
    filters.iter().any(|filter| matches!(filter.text("name"), Some(NOT_INTERNAL | "not_internal")))
}

/// The longest timeout of the rule's routes, up to the allowed maximum, if it exceeds the rule's. A
/// route's timeout does not apply to the filter's own call, so the rule must allow as much.
fn longer_timeout_ms(scope: &Scope<'_>, rule: &Rule) -> Option<u64> {
    let Execute::Detached { timeout_ms, .. } = rule.execute else { return None };
    let routes = scope.routes(rule);
    let longest =
        routes.iter().filter_map(|(_, route)| route.node.milliseconds("route.timeout")).max()?;

    let needed_ms = longest.min(EXECUTE_TIMEOUT_MAX_MS.into());
    (needed_ms > timeout_ms.into()).then_some(needed_ms)
}

/// The providers that can verify the tokens of the rule's requests on this route.
fn providers<'a>(manager: &Manager<'a>, route: &Route<'a>, rule: &Rule) -> Vec<Node<'a>> {
    let running = manager.filters.iter().filter(|filter| route.runs(filter));
    let all = running.flat_map(|filter| jwt::providers(filter, rule, std::slice::from_ref(route)));
    all.map(|(_, provider)| provider).collect()
}

/// The name of the token's payload, if the rule reads a claim and all its routes agree.
fn jwt_payload(scope: &Scope<'_>, rule: &Rule) -> Option<String> {
    let ClientName::JwtClaim { .. } = rule.client.name else { return None };
    let all = scope
        .routes(rule)
        .into_iter()
        .flat_map(|(manager, route)| providers(manager, &route, rule));
    let mut names: BTreeSet<&str> =
        all.filter_map(|provider| provider.text("payload_in_metadata")).collect();
    if names.len() != 1 {
        return None;
    }
    names.pop_first().map(str::to_owned)
}
