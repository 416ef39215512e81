//! `envoy-config --into`: generates an Envoy internal listener with copies of the user's routes.
//! The filter's own HTTP calls skip the user's router, so they go through this listener to get the
//! same rewrites and headers. Routes that come by RDS are shared instead (`shared`).
//!
//! A rule's `Reach` is the routes that its requests can take. Values that only the client's
//! listener knows, such as the client's address, are *carried* here in request headers. The filters
//! that add and remove these headers are the *carriers*. An *obstacle* is a reason to refuse the
//! file.

mod carried;
mod draining;
pub(super) mod ejection;
mod logs;
mod monitoring;
mod mutations;
mod responses;
mod routes;
mod shared;

use serde_json::{Value, json};

use self::carried::Carried;
pub(super) use self::carried::Carriers;
pub(super) use self::monitoring::{Monitoring, is_monitored};
use self::responses::Responses;
use self::routes::Routes;
use super::obstacles::{self, Obstacle, SUBSETS};
use super::plan::{Plan, Target};
use super::reach::{Reach, has};
use super::{filters, rules};
use crate::edit::Change;
use crate::execution::hashes_by_address;
use crate::input::InputError;
use crate::node::Node;
pub(super) use crate::read::is_generated;
use crate::read::{EXECUTE_CLUSTER, Manager, Route, http_options};
use crate::write::parts;

/// Settings of the user's connection manager that its router follows.
const MANAGER: [&str; 2] = ["scheme_header_transformation", "tracing"];

/// Settings of the user's router that would act on the headers of the filter's own call.
const NOT_FOR_CALLS: [&str; 2] = ["respect_expected_rq_timeout", "strict_check_headers"];

/// Limits of responses that a cluster can raise, and Envoy's defaults.
const RESPONSE_LIMITS: [(&str, u64); 2] =
    [("max_headers_count", 100), ("max_response_headers_kb", 80)];

/// Envoy allows no larger limit for headers, in KiB.
const HEADERS_MAX_KB: u64 = 8192;

/// How `latchkey check` names the improvement if `--into` would regenerate a listener.
pub(super) const GAIN: &str = "logs, counters and load balancing that work for guarded calls";

/// How many different cookies new sessions can get.
const COOKIES: usize = 64;

/// When Envoy loads an internal listener.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Loading {
    AtStart,
    /// Also while it runs, next to draining listeners.
    ByLds,
}

/// A generated listener, and what it needs elsewhere in the file.
pub(super) struct Listener {
    /// Its name, and that of its cluster.
    pub(super) name: String,
    pub(super) value: Value,
    pub(super) cluster: Value,
    pub(super) carriers: Carriers,
    /// Changes to the user's routes.
    pub(super) changes: Vec<Change>,
    pub(super) obstacles: Vec<Obstacle>,
}

/// The name for a manager's internal listener. `kept` has the names that other, unchanged Latchkey
/// filters use.
///
/// Under LDS, an open connection keeps its old filter, which calls the newest listener with that
/// name. So the name must never pass to another listener or filter chain, and follows from them
/// alone. Static listeners change only with a restart, so they can keep any name.
pub(super) fn name(target: &Target<'_>, kept: &[String], plan: &Plan) -> String {
    let identity = identity(target);
    let derived = format!("{EXECUTE_CLUSTER}_{}", draining::stable_name(&identity));
    if target.discovered_in().is_some() {
        return derived;
    }

    let gateway = target.gateway;
    let is_planned = |name: &str| {
        kept.iter().any(|other| other == name)
            || plan.inner.iter().any(|listener| listener.name == name)
    };
    let mut own = target.guard.into_iter().flat_map(rules::execute_clusters);
    if let Some(name) =
        own.find(|name| !is_planned(name) && gateway.cluster(name).is_some_and(is_generated))
    {
        return name;
    }

    let is_taken = is_planned(EXECUTE_CLUSTER)
        || gateway.cluster(EXECUTE_CLUSTER).is_some()
        || gateway.listeners().iter().any(|other| other.text("name") == Some(EXECUTE_CLUSTER));
    if is_taken { derived } else { EXECUTE_CLUSTER.to_owned() }
}

/// What tells the target's listener and filter chain from all others. Each goes by its name. If that
/// is missing or repeated, it goes by the connections that it takes.
fn identity(target: &Target<'_>) -> String {
    let Manager { listener, chain, .. } = target.manager;
    let text = |field: Option<Node<'_>>| field.map(|it| it.value().to_string()).unwrap_or_default();
    let of_listener = text(listener.get("name").or_else(|| listener.get("address")));

    let name = chain.text("name").unwrap_or_default();
    let chains = listener.items("filter_chains");
    let is_default = chains.iter().all(|other| other.path() != chain.path());
    let namesakes = chains.iter().filter(|other| other.text("name") == Some(name)).count();
    if is_default {
        format!("{of_listener} default")
    } else if !name.is_empty() && namesakes == 1 {
        format!("{of_listener} {name:?}")
    } else {
        format!("{of_listener} {}", text(chain.get("filter_chain_match")))
    }
}

impl Listener {
    /// Generates the listener for the rules with these routes.
    pub(super) fn generate(
        target: &Target<'_>,
        name: &str,
        reaches: &[&Reach<'_>],
    ) -> Result<Self, InputError> {
        let loading = target.discovered_in().map_or(Loading::AtStart, |_| Loading::ByLds);
        Self::build(target, name, reaches, Monitoring::ByRules, loading)
    }

    /// Generates the listener with this `level` of monitoring. `latchkey check` uses the lower
    /// levels to tell a listener that only lacks monitoring from one with the wrong routes.
    pub(super) fn build(
        target: &Target<'_>,
        name: &str,
        reaches: &[&Reach<'_>],
        level: Monitoring,
        loading: Loading,
    ) -> Result<Self, InputError> {
        if let Some(rds) = target.rds() {
            return Self::sharing(target, name, &rds, reaches);
        }

        let SortedRoutes { certain, copied, blocked } = SortedRoutes::of(target, reaches);
        let responses = Responses::of(&copied, &certain);

        let mut carried = Carried::default();
        let mut routes = Routes::new(target, &responses, &mut carried, level, loading);
        let mut route_config = routes.copy(name, &copied, &blocked);
        let Routes { changes, mut obstacles, ejection, .. } = routes;

        let clusters: Vec<&Node<'_>> = copied
            .iter()
            .flat_map(Route::clusters)
            .filter_map(|name| target.gateway.cluster(name))
            .collect();

        let hash_policies = hash_policies(&copied, &clusters);
        if hash_policies.iter().any(hashes_by_address) {
            carried.address();
        }
        carry_subsets(target, &clusters, &mut carried);
        if target.manager.node.get("internal_address_config").is_some() {
            carried.header("x-envoy-internal");
        }
        if level != Monitoring::Off && may_carry_for_logs(target) {
            monitoring::follow_chosen_clusters(&mut route_config, &mut carried);
        }
        if loading == Loading::ByLds {
            put_first(&mut route_config, &carried.seal());
        }

        let mut value = parts::execute_listener()?;
        value["name"] = name.into();
        value["metadata"] = generated();
        ejection.record(&mut value);
        let manager = &mut value["filter_chains"][0]["filters"][0]["typed_config"];
        manager["stat_prefix"] = name.into();
        manager["route_config"] = route_config;
        follow_manager(target, manager);
        monitoring::forbid_second_tries(manager);
        responses.send_back(manager);
        carried.restore(manager);

        let mut cluster = parts::execute_cluster(name)?;
        cluster["metadata"] = generated();
        follow_limits(&clusters, &mut cluster);
        // With a `ttl`, Envoy makes the cookie itself.
        if hash_policies.iter().any(|policy| policy.at("cookie.ttl").is_some()) {
            vary_addresses(&mut cluster);
        }
        if loading == Loading::ByLds {
            reconnect_for_each_call(&mut cluster);
        }

        let carriers = Carriers::new(&carried, &responses);
        obstacles.extend(responses.obstacles);
        Ok(Self { name: name.to_owned(), value, cluster, carriers, changes, obstacles })
    }

    /// Whether requests get headers before Latchkey that no service may see.
    pub(super) const fn carries_requests(&self) -> bool {
        self.carriers.after.is_some()
    }
}

/// The user's routes that the rules' requests can take, by what the listener does with them.
struct SortedRoutes<'a> {
    /// Requests take these if they spell their path as the rule does.
    certain: Vec<Route<'a>>,
    /// The `certain` routes, and those for other spellings, such as `/V1/Payments`.
    copied: Vec<Route<'a>>,
    /// The routes for other spellings that cannot be copied. An odd spelling of a path is no reason
    /// to refuse the file. Such a request gets an error.
    blocked: Vec<Route<'a>>,
}

impl<'a> SortedRoutes<'a> {
    fn of(target: &Target<'_>, reaches: &[&Reach<'a>]) -> Self {
        let certain: Vec<Route<'a>> =
            reaches.iter().flat_map(|reach| reach.routes.clone()).collect();
        let fallbacks = reaches.iter().flat_map(|reach| reach.fallbacks.clone());
        let (usable, blocked): (Vec<_>, Vec<_>) = fallbacks
            .filter(|route| !has(&certain, route))
            .partition(|route| can_copy(target, route));
        let copied = [certain.clone(), usable].concat();
        Self { certain, copied, blocked }
    }
}

/// Whether the manager has access logs, and values may be carried only to serve them.
fn may_carry_for_logs(target: &Target<'_>) -> bool {
    // Carrying a value forces all direct rules to use this listener, or their services would see
    // the header. A direct rule that Envoy reloads while it runs cannot make that change safely.
    let reloads_direct_rule = target.config.rules.iter().any(|rule| target.reloads_direct(rule));
    !reloads_direct_rule && !target.manager.node.items_if_list("access_log").is_empty()
}

fn can_copy(target: &Target<'_>, route: &Route<'_>) -> bool {
    obstacles::of_route(target, route).is_empty()
        && Responses::of([route], &[]).obstacles.is_empty()
}

/// The metadata by which [`is_generated`] recognises a listener or a cluster.
fn generated() -> Value {
    json!({ "filter_metadata": { "latchkey": { "generated": true } } })
}

fn hash_policies<'a>(routes: &[Route<'a>], clusters: &[&Node<'a>]) -> Vec<Node<'a>> {
    let of_routes = routes.iter().flat_map(|route| route.node.items("route.hash_policy"));
    let options = clusters.iter().filter_map(|cluster| http_options(cluster));
    of_routes.chain(options.flat_map(|options| options.items("hash_policy"))).collect()
}

/// Envoy makes a new session's cookie from the addresses of the connection. With one address for
/// the internal listener, all new sessions would get the same cookie, and so the same host.
fn vary_addresses(cluster: &mut Value) {
    let endpoints = &mut cluster["load_assignment"]["endpoints"][0]["lb_endpoints"];
    let mut all = vec![endpoints[0].take(); COOKIES];
    for (id, endpoint) in all.iter_mut().enumerate() {
        endpoint["endpoint"]["address"]["envoy_internal_address"]["endpoint_id"] =
            format!("cookie_{id}").into();
    }
    *endpoints = all.into();
}

/// Puts `route` before the routes of each virtual host that has some.
fn put_first(route_config: &mut Value, route: &Value) {
    let hosts = route_config.get_mut("virtual_hosts").and_then(Value::as_array_mut);
    for host in hosts.into_iter().flatten() {
        if let Some(routes) = host.get_mut("routes").and_then(Value::as_array_mut) {
            routes.insert(0, route.clone());
        }
    }
}

/// A connection keeps its routes when LDS replaces its listener. So a pooled one would give the
/// requests of new clients the old routes, for as long as Envoy drains.
fn reconnect_for_each_call(cluster: &mut Value) {
    if let Some(options) = http_options_mut(cluster) {
        options["common_http_protocol_options"]["max_requests_per_connection"] = 1.into();
    }
}

fn http_options_mut(cluster: &mut Value) -> Option<&mut Value> {
    cluster["typed_extension_protocol_options"].as_object_mut()?.values_mut().next()
}

/// If a filter may choose a subset of a cluster by metadata, passes that metadata on.
fn carry_subsets(target: &Target<'_>, clusters: &[&Node<'_>], carried: &mut Carried) {
    if !filters::may_change(target.manager, SUBSETS) {
        return;
    }

    for cluster in clusters {
        let policies = cluster.items("load_balancing_policy.policies");
        let mut configs: Vec<_> = policies
            .iter()
            .filter_map(|policy| policy.get("typed_extension_config")?.typed_config())
            .collect();
        configs.extend(cluster.get("lb_subset_config"));

        for selector in configs.iter().flat_map(|config| config.items("subset_selectors")) {
            for key in selector.texts("keys") {
                carried.subset(key);
            }
        }
    }
}

/// Gives the internal listener's `manager` the user's settings, logs and header limits.
fn follow_manager(target: &Target<'_>, manager: &mut Value) {
    let outer = &target.manager.node;
    // The client's listener has already made a request id, if the user wants one.
    manager["generate_request_id"] = false.into();

    for field in MANAGER {
        if let Some(setting) = outer.get(field) {
            manager[field] = setting.value().clone();
        }
    }

    let logs = logs::copies(target.manager);
    if !logs.is_empty() {
        manager["access_log"] = logs.into();
    }

    // Allow twice the headers that the outer listener allows.
    if let Some(kb) = outer.number("max_request_headers_kb") {
        raise(&mut manager["max_request_headers_kb"], kb.saturating_mul(2).min(HEADERS_MAX_KB));
    }
    if let Some(count) = outer.number("common_http_protocol_options.max_headers_count") {
        raise(
            &mut manager["common_http_protocol_options"]["max_headers_count"],
            count.saturating_mul(2),
        );
    }

    let outer_router = target.manager.filters.last().and_then(|filter| filter.config());
    let router = manager["http_filters"].as_array_mut().and_then(|filters| filters.last_mut());
    let (Some(outer_router), Some(router)) = (outer_router, router) else { return };
    for (name, setting) in outer_router.fields() {
        if !NOT_FOR_CALLS.contains(&name.as_str()) {
            router["typed_config"][name] = setting.value().clone();
        }
    }
}

/// Raises the header limits of the internal listener's `cluster` to twice those of the `services`.
/// Each response that they accept then also fits with the headers that the listener adds.
fn follow_limits(services: &[&Node<'_>], cluster: &mut Value) {
    let Some(options) = http_options_mut(cluster) else { return };

    for service in services {
        let own = http_options(service).unwrap_or_else(|| (*service).clone());
        for (field, default) in RESPONSE_LIMITS {
            let limit =
                own.number(&format!("common_http_protocol_options.{field}")).unwrap_or(default);
            let most = if field.ends_with("_kb") { HEADERS_MAX_KB } else { u32::MAX.into() };
            raise(
                &mut options["common_http_protocol_options"][field],
                limit.saturating_mul(2).min(most),
            );
        }
    }
}

fn raise(limit: &mut Value, at_least: u64) {
    *limit = limit.as_u64().unwrap_or_default().max(at_least).into();
}
