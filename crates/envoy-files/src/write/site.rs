//! `envoy-config --for`: a `Site` has what the manifest templates need to know about the Envoys
//! that get the filter. It comes from a `/config_dump`, or from flags.
//!
//! Users apply the manifests in two stages: stage 1 prepares Envoy, and stage 2 switches the filter
//! on.
//!
//! The filter sends a guarded request upstream itself: straight to the service's cluster
//! (*directly*), or through an *internal listener* of Envoy that has the routes.

use std::collections::BTreeSet;

use serde::Serialize;

use super::platform::{Platform, RouteName, Target};

/// What the templates know as `site`.
#[derive(Serialize)]
pub(super) struct Site {
    #[serde(skip)]
    pub(super) platform: Platform,
    /// Whether it was read from a running Envoy. Otherwise the user has to check some lines.
    pub(super) is_read: bool,
    pub(super) namespace: String,
    /// The name of the Gateway, or the value of the workload's label.
    pub(super) workload: String,
    pub(super) listeners: Vec<Listener>,
    /// Envoy's name for the routes that an internal listener uses.
    #[serde(skip)]
    pub(super) xds_routes: String,
    /// Whether no guarded route reads a client's certificate. The internal listener cannot see
    /// certificates, so it otherwise refuses clients that have one.
    pub(super) routes_ignore_certificates: bool,
    /// Whether Envoy has to start V8 before its workers, or else can crash in stage 2.
    pub(super) starts_v8: bool,
    pub(super) running: Running,
    /// The headers that name clients, and that Envoy removes from each request.
    pub(super) removed_headers: BTreeSet<String>,
    /// Only for Envoy Gateway.
    pub(super) policies: Policies,
    /// Only for Istio.
    pub(super) mesh: Mesh,
}

/// What the filter that already runs needs. Stage 1 keeps all of it, whatever the new rules need.
#[derive(Default, Serialize)]
pub(super) struct Running {
    pub(super) has_filter: bool,
    pub(super) calls_directly: bool,
    /// The clusters that lead to the internal listener.
    pub(super) execute_clusters: BTreeSet<String>,
    /// The environment variables that it reads.
    pub(super) variables: BTreeSet<String>,
}

/// What Istio's manifests have to fit.
#[derive(Serialize)]
pub(super) struct Mesh {
    /// The name under which the listeners ask for the filter.
    pub(super) filter_name: &'static str,
    /// The stage, 1 or 2, that has the internal listener. Envoy rejects a listener that comes
    /// twice, so it stays in stage 2 if earlier manifests may have put it there.
    pub(super) listener_stage: u8,
    /// Whether routes name rules, so that a request with any path can be guarded.
    pub(super) routes_name_rules: bool,
    /// Only for a sidecar whose filter calls the service directly, or may still do so.
    pub(super) inbound: Option<Inbound>,
}

/// The settings of a sidecar's cluster, which the manifests for direct calls have to repeat.
#[derive(Serialize)]
pub(super) struct Inbound {
    /// As a `Sidecar` names it.
    pub(super) protocol: &'static str,
    /// Each field of its HTTP options, with its value as JSON.
    pub(super) options: Vec<(String, String)>,
    /// Whether the settings come from [`Self::assumed`], whose `Sidecar` sets an idle timeout.
    /// Manifests from a later dump repeat them, because any change would replace the cluster.
    pub(super) is_assumed: bool,
}

/// A listener that gets the filter, with the limits that it has now.
#[derive(Default, Serialize)]
pub(super) struct Listener {
    /// Envoy Gateway finds a listener by its name in Envoy, and Istio by its port.
    pub(super) name: String,
    pub(super) buffer_bytes: u64,
    pub(super) window_bytes: u64,
    /// Whether the user has chosen a limit for the frames that wait for an HTTP/2 client.
    pub(super) has_own_frame_limit: bool,
    /// In whole seconds, rounded up. 0 is off.
    pub(super) request_timeout_s: Option<u64>,
    pub(super) idle_timeout_s: Option<u64>,
}

/// What Envoy Gateway's policies target, and what they have to leave alone.
#[derive(Default, Serialize)]
pub(super) struct Policies {
    /// Whether an `EnvoyProxy` can merge with that of the `GatewayClass`.
    pub(super) merges_proxy: bool,
    /// Whether an `EnvoyExtensionPolicy` can merge with that of the Gateway.
    pub(super) merges_extensions: bool,
    /// The types of filters that Latchkey has to follow, in Envoy Gateway's order.
    pub(super) earlier_filters: Vec<&'static str>,
    /// The routes that get the filter from a policy of ours.
    pub(super) filtered: Vec<Routes>,
    /// The named rules of these routes (`sectionName`). Our policy targets each, because a policy
    /// for a rule would override one that only names the route.
    pub(super) sections: BTreeSet<(RouteName, String)>,
    /// The user's policies, as `namespace/name`, that a policy of ours would replace.
    pub(super) to_extend: BTreeSet<String>,
    pub(super) backends: Backends,
    /// The clusters that the filter calls directly.
    pub(super) direct_clusters: Vec<DirectCluster>,
    /// The filters that guarded routes enable, whatever policy applies to them.
    pub(super) enabled: BTreeSet<Enabled>,
}

/// Says that one route of the Gateway API enables the Wasm filter with the name `filter`.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Enabled {
    /// Envoy's name for the listener's routes.
    pub(super) routes: String,
    pub(super) route: RouteName,
    pub(super) filter: String,
}

impl Enabled {
    /// Enables our policy's filter on `route`, by the name that Envoy Gateway gives that filter
    /// (`irConfigName` in its `helpers.go`).
    pub(super) fn ours(routes: &str, route: &RouteName) -> Self {
        let namespace = &route.namespace;
        let filter =
            format!("envoy.filters.http.wasm/envoyextensionpolicy/{namespace}/latchkey/wasm/0");
        Self { routes: routes.to_owned(), route: route.clone(), filter }
    }
}

/// The settings for connections to the services, as far as the user has chosen none.
#[derive(Default, Serialize)]
pub(super) struct Backends {
    pub(super) routes: Vec<Routes>,
    pub(super) idle_timeout_s: Option<u64>,
    pub(super) sets_circuit_breaker: bool,
}

/// The routes of one namespace. A policy cannot target those of another.
#[derive(Serialize)]
pub(super) struct Routes {
    namespace: String,
    routes: Vec<RouteName>,
}

/// A service's cluster that the filter calls directly. The manifests patch its HTTP options.
#[derive(Serialize)]
pub(super) struct DirectCluster {
    pub(super) name: String,
    /// Options need a protocol, and a cluster for HTTP/1 may have no options yet.
    pub(super) speaks_http1: bool,
}

impl Routes {
    pub(super) fn by_namespace<'a>(all: impl IntoIterator<Item = &'a RouteName>) -> Vec<Self> {
        let mut groups: Vec<Self> = Vec::new();
        for route in all {
            match groups.iter_mut().find(|group| group.namespace == route.namespace) {
                Some(group) => group.routes.push(route.clone()),
                None => groups
                    .push(Self { namespace: route.namespace.clone(), routes: vec![route.clone()] }),
            }
        }
        groups
    }
}

/// The filters that Envoy Gateway puts after Wasm filters, in its order (`newOrderedHTTPFilter` in
/// its `httpfilters.go`), and whether version 1.7 knows them. Those for gRPC stay behind Latchkey
/// if they can.
const LATER_FILTERS: [(&str, bool); 9] = [
    ("envoy.filters.http.dynamic_modules", false),
    ("envoy.filters.http.geoip", false),
    ("envoy.filters.http.rbac", true),
    ("envoy.filters.http.local_ratelimit", true),
    ("envoy.filters.http.ratelimit", true),
    ("envoy.filters.http.bandwidth_limit", false),
    ("envoy.filters.http.credential_injector", true),
    ("envoy.filters.http.compressor", true),
    ("envoy.filters.http.dynamic_forward_proxy", true),
];

/// The filters that our manifests move before Latchkey: [`LATER_FILTERS`]. Those that Envoy Gateway
/// 1.7 would reject are only included if the version is `newer`.
pub(super) fn earlier_filters(newer: bool) -> Vec<&'static str> {
    LATER_FILTERS.iter().filter(|(_, is_old)| *is_old || newer).map(|(name, _)| *name).collect()
}

impl Site {
    /// The usual names for `target`, where nothing is known about the Envoys.
    pub(super) fn assumed(platform: Platform, target: Target, routes: &[RouteName]) -> Self {
        let Target { namespace, workload, listener } = target;
        let (name, xds_routes) = if platform.is_istio() {
            (listener.clone(), format!("http.{listener}"))
        } else {
            let name = format!("{namespace}/{workload}/{listener}");
            (name.clone(), name)
        };

        let example = [RouteName::http(&namespace, "payments")];
        let routes = if routes.is_empty() { &example } else { routes };
        let is_known_to_be_newer = false;
        let policies = Policies {
            // An older Envoy Gateway rejects the field for merging, which is harmless. Without the
            // field, our policy would replace the Gateway's policy in a newer one.
            merges_extensions: true,
            earlier_filters: earlier_filters(is_known_to_be_newer),
            filtered: Routes::by_namespace(routes),
            ..Policies::default()
        };

        Self {
            platform,
            is_read: false,
            namespace,
            workload,
            listeners: vec![Listener { name, ..Listener::default() }],
            xds_routes,
            routes_ignore_certificates: false,
            // In Istio, starting V8 early takes more Kubernetes resources. So they are only printed
            // if a dump shows an old Envoy.
            starts_v8: !platform.is_istio(),
            running: Running::default(),
            removed_headers: BTreeSet::new(),
            policies,
            mesh: Mesh {
                filter_name: "latchkey",
                listener_stage: 2,
                routes_name_rules: false,
                inbound: None,
            },
        }
    }

    /// Lets the routes of our policy enable its filter, in the only listener that the flags name.
    pub(super) fn enable_assumed_routes(&mut self) {
        let routes = self.policies.filtered.iter().flat_map(|group| &group.routes);
        self.policies.enabled =
            routes.map(|route| Enabled::ours(&self.xds_routes, route)).collect();
    }
}

impl Inbound {
    /// The settings for manifests that are printed without a dump.
    pub(super) fn assumed() -> Self {
        let options = [
            ("common_http_protocol_options", "{ idle_timeout: 1s }"),
            ("explicit_http_config", "{ http_protocol_options: {} }"),
        ];
        let options = options.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        Self { protocol: "HTTP", options, is_assumed: true }
    }
}
