//! `envoy-config --for`: reads the Gateway, routes and policies from the `/config_dump` of Envoy
//! Gateway's proxy.
//!
//! Sources in Envoy Gateway 1.7 to 1.9: `irRoutePrefix` and `irConfigName` in
//! `internal/gatewayapi/helpers.go`, `buildListenerMetadata` in `listener.go` there, and
//! `BuildProxyArgs` in `internal/infrastructure/common`.
//!
//! Users apply the manifests in two stages: stage 1 prepares Envoy, and stage 2 switches the filter
//! on.

use std::collections::BTreeSet;

use super::MissingPart;
use super::patches::{direct_clusters, is_patched};
use super::question::Question;
use super::scope::{check_reached, guarded_routes, is_ours, listeners};
use crate::input::{Document, InputError};
use crate::node::Node;
use crate::planner::{FilterRoutes, Scope};
use crate::read::{ControlPlane, Filter, Gateway, Inner, Route, http_options};
use crate::rules::calls_service;
use crate::write::platform::{Platform, RouteName, Target};
use crate::write::site::{Backends, Enabled, Policies, Routes, Site, earlier_filters};
use crate::write::surroundings::{Surroundings, first_execute_cluster};

/// The minor versions of the Envoys that come with Envoy Gateway 1.8 and 1.9. If a user runs a
/// newer Envoy than that, Kubernetes rejects the fields that we add, and nothing changes.
const WITH_1_8: u64 = 38;
const WITH_1_9: u64 = 39;

/// The values in our `BackendTrafficPolicy`. A new cluster gets the first. A cluster that has the
/// second keeps it, because a change would replace the cluster, and cut direct calls.
const IDLE_TIMEOUTS_S: [u64; 2] = [1, 4];
const CONNECTIONS_MAX: u64 = 16_384;

/// Finds the listeners and routes that get the filter, and the values for the manifests' templates.
pub(super) fn read<'a>(
    question: &Question<'_>,
    gateway: &'a Gateway<'a>,
) -> Result<(Scope<'a>, Site), InputError> {
    let (scope, names) = scope(question, gateway)?;
    check_reached(question, &scope)?;

    let minor = gateway.minor_version();
    let mut policies = Policies {
        merges_proxy: minor >= WITH_1_8,
        merges_extensions: minor >= WITH_1_9,
        earlier_filters: earlier_filters(minor >= WITH_1_8),
        backends: backends(&scope, &names),
        ..Policies::default()
    };
    check_wasm_order(question, gateway, &policies.earlier_filters)?;

    let mut filtered = names;
    for (name, filter) in extensions(&scope) {
        // Our policy would replace the user's: either they cannot merge, or both have a `wasm`
        // list, and a merge keeps only one. So the user has to add Latchkey to their own policy.
        if !policies.merges_extensions || filter.kind == "Wasm" {
            filtered.remove(&name);
            policies.to_extend.extend(policy_of(filter));
        }
    }
    policies.filtered = Routes::by_namespace(&filtered);

    add_enabled_routes(&scope, &filtered, &mut policies);

    let listeners = listeners(&scope, |manager| manager.listener_name().to_owned());
    let assumed = Site::assumed(Platform::EnvoyGateway, target(question, &scope)?, &[]);
    Ok((scope, Site { is_read: true, listeners, policies, ..assumed }))
}

/// Records where each Latchkey filter is enabled: the new one on the `filtered` routes, and the
/// running ones on theirs.
fn add_enabled_routes(scope: &Scope<'_>, filtered: &BTreeSet<RouteName>, policies: &mut Policies) {
    for route in scope.enabled_routes().into_iter().flatten() {
        let (Some(name), Some(routes)) = (name_of(route), route.config.text("name")) else {
            continue;
        };

        if filtered.contains(&name) {
            if let Some(section) = route.source().and_then(|source| source.text("sectionName")) {
                policies.sections.insert((name.clone(), section.to_owned()));
            }
            policies.enabled.insert(Enabled::ours(routes, &name));
        }

        let guards = scope.gateway.running_guards();
        for guard in guards.iter().filter(|guard| route.runs(guard.filter())) {
            let filter = guard.filter().name().to_owned();
            policies.enabled.insert(Enabled { filter, ..Enabled::ours(routes, &name) });
        }
    }
}

/// Finds where the filter will run, and the names of the routes that take guarded requests. A
/// policy targets a whole `HTTPRoute`, so the filter runs on all its rules, and in all its
/// listeners.
fn scope<'a>(
    question: &Question<'_>,
    gateway: &'a Gateway<'a>,
) -> Result<(Scope<'a>, BTreeSet<RouteName>), InputError> {
    let all = gateway.managers_of_control_plane();
    let mut names = BTreeSet::new();
    for route in all.iter().flat_map(|manager| guarded_routes(gateway, manager, question.config)) {
        let Some(name) = name_of(&route) else {
            return Err(question.error(format!(
                "the route {} takes guarded requests, and does not come from an HTTPRoute or a \
                 GRPCRoute of Envoy Gateway. Check --for, or narrow the rule's paths",
                route.node.path()
            )));
        };
        names.insert(name);
    }

    let mut managers = Vec::new();
    let mut enabled = Vec::new();
    for manager in all {
        let mut routes = gateway.all_routes(manager).unwrap_or_default();
        routes.retain(|route| name_of(route).is_some_and(|name| names.contains(&name)));
        if !routes.is_empty() {
            managers.push(manager);
            enabled.extend(routes);
        }
    }
    let filter_routes = FilterRoutes::Enabled(enabled);
    let control_plane = Some(ControlPlane::EnvoyGateway);
    Ok((Scope { gateway, managers, filter_routes, control_plane }, names))
}

/// Reads a name such as `httproute/default/payments/rule/0/match/0/www_example_com`.
fn name_of(route: &Route<'_>) -> Option<RouteName> {
    let mut parts = route.node.text("name")?.split('/');
    let kind = match parts.next()? {
        "httproute" => "HTTPRoute",
        "grpcroute" => "GRPCRoute",
        _ => return None,
    };
    Some(RouteName { kind, namespace: parts.next()?.to_owned(), name: parts.next()?.to_owned() })
}

/// Reads `default/waf` in `envoy.filters.http.wasm/envoyextensionpolicy/default/waf/wasm/0`.
fn policy_of(filter: &Filter<'_>) -> Option<String> {
    let (_, rest) = filter.name().split_once("/envoyextensionpolicy/")?;
    Some(rest.split('/').take(2).collect::<Vec<_>>().join("/"))
}

/// The filters that the user's extension policies run on routes that get Latchkey.
fn extensions<'a>(scope: &Scope<'a>) -> Vec<(RouteName, &'a Filter<'a>)> {
    let mut all = Vec::new();
    for manager in &scope.managers {
        let routes = scope.gateway.all_routes(manager).unwrap_or_default();
        for filter in
            manager.filters.iter().filter(|filter| !is_ours(filter) && policy_of(filter).is_some())
        {
            let running = routes.iter().filter(|route| scope.runs_on(route) && route.runs(filter));
            all.extend(running.filter_map(name_of).map(|name| (name, filter)));
        }
    }
    all
}

/// Fails if putting Latchkey behind the `earlier` filters would also move a Wasm filter of the
/// user.
///
/// `filterOrder` can only move all Wasm filters together. One of the user's might set a header that
/// a rate limit reads, so only the user can decide to move it.
fn check_wasm_order(
    question: &Question<'_>,
    gateway: &Gateway<'_>,
    earlier: &[&str],
) -> Result<(), InputError> {
    for manager in gateway.managers_of_control_plane() {
        // Find the user's first Wasm filter, and then a later filter that Latchkey has to follow.
        let mut filters =
            manager.filters.iter().skip_while(|filter| filter.kind != "Wasm" || is_ours(filter));
        let Some(wasm) = filters.next() else { continue };
        let passed =
            filters.find(|filter| earlier.iter().any(|kind| filter.name().starts_with(kind)));
        if let Some(passed) = passed {
            return Err(question.error(format!(
                "Latchkey has to run after `{}`, and that would move your filter `{}` too. If your \
                 filter works there, move it with `filterOrder` in your EnvoyProxy, and run this \
                 again. See docs/envoy-gateway.md#your-own-policies",
                passed.name(),
                wasm.name()
            )));
        }
    }
    Ok(())
}

/// The Gateway, which each virtual host has in its metadata.
fn target(question: &Question<'_>, scope: &Scope<'_>) -> Result<Target, InputError> {
    let gateway = scope.gateway;
    let configs = gateway
        .managers_of_control_plane()
        .into_iter()
        .filter_map(|manager| gateway.route_config(manager));
    let hosts = configs.flat_map(|config| config.items("virtual_hosts"));
    let sources =
        hosts.flat_map(|host| host.items("metadata.filter_metadata.envoy-gateway.resources"));
    let names: BTreeSet<_> =
        sources.filter_map(|source| source.text("namespace").zip(source.text("name"))).collect();

    // The Envoys' own cluster is `NAMESPACE/NAME` for a Gateway, and only `NAME` for a
    // GatewayClass.
    let own = gateway
        .bootstrap
        .as_ref()
        .and_then(|bootstrap| bootstrap.text("cluster_manager.local_cluster_name"));
    let is_merged = names.len() > 1 || own.is_some_and(|name| !name.contains('/'));
    match names.first() {
        Some((namespace, name)) if !is_merged => question.confirm(namespace, name),
        Some(_) | None => Err(question.error(
            "this Envoy does not belong to one Gateway. The manifests do not support \
             `mergeGateways`, so give the guarded Gateway a GatewayClass of its own",
        )),
    }
}

/// Our settings for the services' clusters, except those that the user has made.
fn backends(scope: &Scope<'_>, names: &BTreeSet<RouteName>) -> Backends {
    let cluster_names = scope.enabled_routes().into_iter().flatten().flat_map(Route::clusters);
    let clusters: Vec<_> = cluster_names.filter_map(|name| scope.gateway.cluster(name)).collect();

    let field = "common_http_protocol_options.idle_timeout";
    let present_ms: Vec<_> =
        clusters.iter().filter_map(|cluster| http_options(cluster)?.milliseconds(field)).collect();
    // The first of our values that no cluster contradicts. `None` if the user has set another.
    let idle_timeout_s = IDLE_TIMEOUTS_S
        .into_iter()
        .find(|ours| present_ms.iter().all(|present| *present == ours * 1_000));

    let has_no_user_limit = |threshold: Node<'_>| {
        let limits = ["max_connections", "max_pending_requests", "max_requests"];
        limits.iter().all(|field| threshold.number(field).is_none_or(|max| max == CONNECTIONS_MAX))
    };
    let sets_circuit_breaker = clusters
        .iter()
        .flat_map(|cluster| cluster.items("circuit_breakers.thresholds"))
        .all(has_no_user_limit);

    let is_needed = idle_timeout_s.is_some() || sets_circuit_breaker;
    let routes = if is_needed { Routes::by_namespace(names) } else { Vec::new() };
    Backends { routes, idle_timeout_s, sets_circuit_breaker }
}

/// Adds what depends on the final `rules`, and returns the first part of stage 1 that has not
/// reached this Envoy.
pub(super) fn finish(
    scope: &Scope<'_>,
    rules: &Document,
    site: &mut Site,
    notes: &mut Vec<String>,
) -> Result<Option<MissingPart>, InputError> {
    let config = rules.config()?;
    let direct = config.rules.iter().filter(|rule| calls_service(rule));
    site.policies.direct_clusters = direct_clusters(scope, direct, &site.running);

    let policies: BTreeSet<_> =
        extensions(scope).iter().filter_map(|(_, filter)| policy_of(filter)).collect();
    for policy in policies {
        notes.push(if site.policies.to_extend.contains(&policy) {
            format!(
                "the routes of your EnvoyExtensionPolicy {policy} stay unguarded until you add the \
                 entry that stage 2 has in a comment. A policy of ours would replace yours"
            )
        } else {
            format!(
                "stage 2 merges with your EnvoyExtensionPolicy {policy} if that targets the \
                 Gateway. If it targets the route, add the printed `wasm` entry to it instead"
            )
        });
    }

    for namespace in dropped_namespaces(scope) {
        notes.push(format!(
            "no rule guards a route in the namespace {namespace} any more, but its policies go on \
             with the old rules. After stage 2, run `kubectl -n {namespace} delete \
             --ignore-not-found envoyextensionpolicy,backendtrafficpolicy latchkey`"
        ));
    }

    missing_part(scope, rules, site)
}

/// The namespaces that have a policy of ours, and get none now. `kubectl apply` deletes nothing.
fn dropped_namespaces(scope: &Scope<'_>) -> BTreeSet<String> {
    let policies = scope.gateway.guards().into_iter().filter_map(|guard| policy_of(guard.filter()));
    let mut namespaces: BTreeSet<_> =
        policies.filter_map(|policy| Some(policy.strip_suffix("/latchkey")?.to_owned())).collect();
    for route in scope.enabled_routes().into_iter().flatten().filter_map(name_of) {
        namespaces.remove(&route.namespace);
    }
    namespaces
}

/// The first part of stage 1 that this Envoy lacks. `None` if it is ready for stage 2.
fn missing_part(
    scope: &Scope<'_>,
    rules: &Document,
    site: &Site,
) -> Result<Option<MissingPart>, InputError> {
    let gateway = scope.gateway;
    let config = rules.config()?;
    let buffer_bytes = Surroundings::new(&config, rules)?.buffer_bytes;
    let execute_cluster = first_execute_cluster(&config);

    let in_bootstrap = |list: &str, name: &str| {
        gateway
            .bootstrap
            .iter()
            .flat_map(|bootstrap| bootstrap.items(list))
            .any(|item| item.text("name") == Some(name))
    };
    let allows_listener = in_bootstrap("bootstrap_extensions", "envoy.bootstrap.internal_listener");
    if !in_bootstrap("static_resources.clusters", &config.state.cluster)
        || (execute_cluster.is_some() && !allows_listener)
    {
        let what = "this Envoy does not have the fields of the EnvoyProxy".to_owned();
        return Ok(Some(MissingPart { what, needs_new_pod: true }));
    }

    let has_listener = |name| matches!(gateway.inner(name), Inner::Managers(_));
    let is_patched = site.listeners.iter().all(|listener| listener.buffer_bytes >= buffer_bytes)
        && execute_cluster.is_none_or(has_listener)
        && site
            .policies
            .direct_clusters
            .iter()
            .all(|cluster| gateway.cluster(&cluster.name).is_some_and(is_patched));
    if is_patched {
        return Ok(None);
    }

    let what = "this Envoy does not have the patches of the EnvoyPatchPolicy".to_owned();
    Ok(Some(MissingPart { what, needs_new_pod: false }))
}
