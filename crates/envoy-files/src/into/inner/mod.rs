//! `envoy-config --into`: generates an Envoy internal listener with the user's own routes. The
//! filter's calls skip the router of the client's listener, so they go through this one.
//!
//! Both listeners have one table of routes: by a YAML alias, or by the same request to RDS. JSON has
//! no aliases, and gets the table twice. The filter passes on what only the client's listener knows,
//! such as the client's address and the request's metadata.

mod logs;
mod names;
pub(super) mod weights;

use serde_json::{Value, json};

pub(super) use self::names::{name, short_digest};
use super::obstacles::Obstacle;
use super::target::Target;
use crate::input::InputError;
use crate::node::Node;
use crate::planner::{ROUTER_SETTINGS, Reach};
pub(super) use crate::read::is_generated;
use crate::read::{Manager, Route, http_options};
use crate::write::parts;

/// Settings of the user's router that would act on the headers of the filter's own call.
const NOT_FOR_CALLS: [&str; 2] = ["respect_expected_rq_timeout", "strict_check_headers"];

/// Limits of responses that a cluster can raise, and Envoy's defaults.
const RESPONSE_LIMITS: [(&str, u64); 2] =
    [("max_headers_count", 100), ("max_response_headers_kb", 80)];

/// Envoy allows no larger limit for headers, in KiB.
const HEADERS_MAX_KB: u64 = 8192;

/// How `latchkey check` names the improvement if `--into` would add or change a listener.
pub(super) const GAIN: &str = "guarded requests that follow your routes and your listener";

/// How many different cookies new sessions can get.
const COOKIES: usize = 64;

/// A generated listener, and what it needs elsewhere in the file.
pub(super) struct InternalListener {
    /// Its name, and that of its cluster.
    pub(super) name: String,
    pub(super) value: Value,
    pub(super) cluster: Value,
    /// The path of the table of routes that it repeats. `None` if routes come by RDS.
    pub(super) table: Option<String>,
    /// The path of the list in a file for discovery that has the client's listener. `None` if that
    /// listener is in the bootstrap.
    pub(super) discovered_in: Option<String>,
}

impl InternalListener {
    /// Generates the listener `name` for the rules with these routes.
    pub(super) fn generate(
        target: &Target<'_>,
        name: &str,
        reaches: &[&Reach<'_>],
    ) -> Result<Self, InputError> {
        let ignores_certificates = target.scope().has_clients_with_certificates();
        let is_for_file = true;
        let mut value = parts::shared_listener(name, ignores_certificates, is_for_file)?;
        value["name"] = name.into();
        value["metadata"] = generated();
        let manager = &mut value["filter_chains"][0]["filters"][0]["typed_config"];
        manager["stat_prefix"] = name.into();
        follow_routes(target, manager);
        follow_manager(target, manager);

        let routes: Vec<&Route<'_>> = reaches.iter().flat_map(|reach| reach.all()).collect();
        let services: Vec<_> =
            routes.iter().flat_map(|route| target.gateway.clusters_of(route)).collect();
        let mut cluster = parts::execute_cluster(name)?;
        cluster["metadata"] = generated();
        follow_limits(&services, &mut cluster);
        // In a user's own Envoy, the defaults of these two fields fit.
        remove_field(&mut value, "per_connection_buffer_limit_bytes");
        remove_field(&mut cluster, "connect_timeout");
        // With a `ttl`, Envoy makes the cookie itself.
        if hash_policies(&routes, &services).iter().any(|policy| policy.at("cookie.ttl").is_some())
        {
            vary_addresses(&mut cluster);
        }
        if target.discovered_in().is_some() && target.rds().is_none() {
            reconnect_for_each_call(&mut cluster);
        }

        let discovered_in = target.discovered_in().map(str::to_owned);
        Ok(Self { name: name.to_owned(), value, cluster, table: target.table(), discovered_in })
    }
}

/// Whether Envoy has a generated listener with the target's routes.
pub(super) fn exists_for(target: &Target<'_>) -> bool {
    let routes = |manager: &Manager<'_>| {
        ["rds", "route_config"]
            .map(|field| manager.node.get(field).map(|node| node.value().clone()))
    };
    let own = routes(target.manager);
    let mut managers = target.gateway.managers.iter();
    managers.any(|other| {
        is_generated(&other.listener) && other.restores_context() && routes(other) == own
    })
}

/// An obstacle if routes that we cannot see may read a client's certificate.
pub(super) fn unseen_routes(target: &Target<'_>) -> Option<Obstacle> {
    let rds = target.rds()?;
    let manager = target.manager;
    if !manager.asks_for_certificates() || target.gateway.route_config(manager).is_some() {
        return None;
    }

    let what = "routes that are not in these files may read the client's certificate, which the \
                internal listener does not know";
    Some(Obstacle::new(&rds, what).or_else("a copy of the routes, named with `--resources`"))
}

/// Gives the internal listener's `manager` the routes of the client's listener. `fit` later writes
/// a table as an alias.
fn follow_routes(target: &Target<'_>, manager: &mut Value) {
    remove_field(manager, "rds");
    for field in ["rds", "route_config"] {
        if let Some(routes) = target.manager.node.get(field) {
            manager[field] = routes.value().clone();
        }
    }
}

/// The metadata by which [`is_generated`] recognises a listener or a cluster.
fn generated() -> Value {
    json!({ "filter_metadata": { "latchkey": { "generated": true } } })
}

fn hash_policies<'a>(routes: &[&Route<'a>], clusters: &[&Node<'a>]) -> Vec<Node<'a>> {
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

/// A connection keeps its routes when LDS replaces its listener. So a pooled one would give the
/// requests of new clients the old routes, for as long as Envoy drains.
fn reconnect_for_each_call(cluster: &mut Value) {
    if let Some(options) = http_options_mut(cluster) {
        options["common_http_protocol_options"]["max_requests_per_connection"] = 1.into();
    }
}

fn remove_field(map: &mut Value, name: &str) {
    if let Some(fields) = map.as_object_mut() {
        fields.remove(name);
    }
}

fn http_options_mut(cluster: &mut Value) -> Option<&mut Value> {
    cluster["typed_extension_protocol_options"].as_object_mut()?.values_mut().next()
}

/// Gives the internal listener's `manager` the user's settings, logs and header limits.
fn follow_manager(target: &Target<'_>, manager: &mut Value) {
    let outer = &target.manager.node;
    // The client's listener has already made a request id, if the user wants one.
    manager["generate_request_id"] = false.into();

    for field in ROUTER_SETTINGS {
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
