//! `latchkey check`: whether *listening* calls, which the filter keeps open after their timeout to
//! get a late response, leave enough circuit breaker capacity for new payments.
//!
//! They may take half of each limit that an open call counts towards. `max_pending_requests` is no
//! such limit: a call is only pending until it gets a connection, and half of the connections stay
//! available.

use latchkey_core::config::{Execute, ExecuteTo};

use super::{Case, Findings, Lint, embedded, executing};
use crate::input::{Document, InputError};
use crate::node::Node;
use crate::read::{Gateway, HTTP_2, HTTP_3, Route, http_options, protocol};

/// Envoy's default for `max_connections` and `max_requests` of each priority. Hosts have no default
/// limit.
const LIMIT_DEFAULT: u64 = 1_024;

/// Each priority has its own circuit breakers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Priority {
    Default,
    High,
}

impl Priority {
    fn of(node: &Node<'_>, field: &str) -> Self {
        // Protobuf also accepts the number of an enum's value.
        let is_high = matches!(node.variant(field).as_deref(), Some("HIGH" | "1"));
        if is_high { Self::High } else { Self::Default }
    }
}

/// A circuit breaker that open calls count towards.
struct Limit {
    field: &'static str,
    /// Where the field is, unless it is in the cluster's `thresholds`.
    location: &'static str,
    value: u64,
    /// How many calls count as one. With HTTP/2, calls share a connection.
    calls_per_unit: u64,
}

impl Limit {
    /// The highest `limits.listening_max` that fits: half of the calls that this limit allows.
    const fn room(&self) -> u64 {
        self.value.saturating_mul(self.calls_per_unit) / 2
    }

    /// The advice for this limit: its lowest value that has room for `listening_max`.
    fn raised_for(&self, listening_max: u64) -> String {
        let value = (2 * listening_max).div_ceil(self.calls_per_unit);
        format!("`{}: {value}`{}", self.field, self.location)
    }
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let listening_max = u64::from(case.config.limits.listening_max);
    for (cluster, priority) in clusters(case) {
        let too_low = limits_too_low(case, cluster, priority);
        let Some(lowest) = too_low.iter().min_by_key(|limit| limit.room()) else { continue };

        let of_priority = if priority == Priority::High { " for the priority HIGH" } else { "" };
        let what = format!(
            "limits.listening_max ({listening_max}) is more than half of the calls that {} ({}){} \
             allows{of_priority}",
            lowest.field, lowest.value, lowest.location
        );

        let raised: Vec<String> =
            too_low.iter().map(|limit| limit.raised_for(listening_max)).collect();
        let instead = format!(
            "`\"limits\": {{ \"listening_max\": {} }}` in the filter's configuration, or \
             {}{of_priority}",
            lowest.room(),
            raised.join(" and ")
        );
        let place = case.gateway.place(&cluster.path_of("circuit_breakers"), None);
        found.add(Lint::ListeningFillsCluster, place, what, instead);
    }
}

/// The highest `limits.listening_max` that fits all clusters which listening could fill, if there
/// are any.
pub(crate) fn listening_max_that_fits(
    gateway: &Gateway<'_>,
    document: &Document,
) -> Result<Option<u64>, InputError> {
    let guards = gateway.guards();
    let mut rooms = Vec::new();
    for guard in guards.iter().filter(|guard| gateway.may_run(guard)) {
        let Some(embedded) = embedded(guard, document)? else { continue };
        rooms.extend(listening_room(&Case { gateway, guard, config: &embedded.config }));
    }
    Ok(rooms.into_iter().min())
}

/// [`listening_max_that_fits`] for one filter.
pub(crate) fn listening_room(case: &Case<'_>) -> Option<u64> {
    let clusters = clusters(case).into_iter();
    let limits = clusters.flat_map(|(cluster, priority)| limits_too_low(case, cluster, priority));
    limits.map(|limit| limit.room()).min()
}

/// The clusters in which calls stay open after their timeout, each with the priority of these
/// calls.
fn clusters<'a>(case: &Case<'a>) -> Vec<(&'a Node<'a>, Priority)> {
    let mut clusters = Vec::new();
    let mut add = |name: &str, priority: Priority| {
        clusters.extend(case.gateway.cluster(name).map(|cluster| (cluster, priority)));
    };

    // The filter's own call has the default priority, whatever its route says.
    for rule in &case.config.rules {
        let Execute::Detached { to, listen_ms: 1.., .. } = &rule.execute else { continue };
        match to {
            ExecuteTo::Direct => {
                for name in case.routes(rule).iter().flat_map(Route::clusters) {
                    add(name, Priority::Default);
                }
            }
            ExecuteTo::Cluster(internal) => {
                add(internal.as_str(), Priority::Default);
                let managers = executing(case, rule).into_iter();
                for route in managers.flat_map(|manager| case.routes_in(manager, rule)) {
                    for name in route.clusters() {
                        add(name, Priority::of(&route.node, "route.priority"));
                    }
                }
            }
        }
    }
    clusters
}

/// The cluster's limits of which listening calls could take more than half.
fn limits_too_low(case: &Case<'_>, cluster: &Node<'_>, priority: Priority) -> Vec<Limit> {
    // Envoy uses the first entry of a priority.
    let configured = |list: &str, field: &str| {
        let thresholds = cluster.items(&format!("circuit_breakers.{list}"));
        let threshold =
            thresholds.iter().find(|entry| Priority::of(entry, "priority") == priority)?;
        threshold.number(field)
    };

    let of_cluster = |field: &'static str, calls_per_unit: u64| {
        let value = configured("thresholds", field).unwrap_or(LIMIT_DEFAULT);
        Limit { field, location: "", value, calls_per_unit }
    };

    let calls_per_unit = calls_per_connection(cluster);
    let field = "max_connections";
    let mut limits = vec![of_cluster(field, calls_per_unit), of_cluster("max_requests", 1)];
    // If only one host hangs, all calls that listen are on that host.
    if let Some(value) = configured("per_host_thresholds", field) {
        limits.push(Limit { field, location: " in `per_host_thresholds`", value, calls_per_unit });
    }
    limits.retain(|limit| limit.room() < u64::from(case.config.limits.listening_max));
    limits
}

/// How many calls can be open on one connection, as far as Envoy's file tells. It is 1 unless the
/// cluster uses HTTP/2 or HTTP/3, and never 0.
fn calls_per_connection(cluster: &Node<'_>) -> u64 {
    let Some(multiplexing) = protocol(cluster, HTTP_2).or_else(|| protocol(cluster, HTTP_3)) else {
        return 1;
    };

    let options = http_options(cluster).unwrap_or_else(|| cluster.clone());
    let limits = [
        multiplexing.number("max_concurrent_streams"),
        multiplexing.number("quic_protocol_options.max_concurrent_streams"),
        options.number("common_http_protocol_options.max_requests_per_connection"),
        cluster.number("max_requests_per_connection"),
    ];
    // A limit of 0 is ignored. `u64::MAX` stands for no limit at all.
    limits.into_iter().flatten().filter(|limit| *limit != 0).min().unwrap_or(u64::MAX)
}
