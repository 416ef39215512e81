//! Tells on which routes a filter may turn requests into gRPC. A listener's filters run for all its
//! routes, although a transcoder usually serves only some of them.

use super::{
    Filter, Gateway, HTTP_2, HTTP_3, Manager, Route, http_options, negotiates_protocol, protocol,
};
use crate::node::Node;

/// Without this setting, a transcoder chooses a new route for the gRPC method.
const KEEPS_ROUTE: &str = "match_incoming_request_route";

impl Gateway<'_> {
    /// Whether the route's service may speak gRPC: its cluster can use HTTP/2, HTTP/3 or trailers,
    /// or this document does not show the cluster.
    pub(crate) fn may_lead_to_grpc(&self, route: &Route<'_>) -> bool {
        let names = route.clusters();
        let is_chosen_per_request = route.forwards() && names.is_empty();
        if is_chosen_per_request || names.iter().any(|name| self.cluster(name).is_none()) {
            return true;
        }

        self.clusters_of(route).into_iter().any(|cluster| {
            negotiates_protocol(cluster)
                || protocol(cluster, HTTP_2).is_some()
                || protocol(cluster, HTTP_3).is_some()
                || has_trailers(cluster)
        })
    }

    /// Whether `filter` translates to gRPC, but can only be meant for other routes than this one:
    /// a translated request would stay on the route, whose service cannot speak gRPC.
    pub(crate) fn translates_only_other_routes(
        &self,
        manager: &Manager<'_>,
        filter: &Filter<'_>,
        route: &Route<'_>,
    ) -> bool {
        let mut later = manager
            .filters
            .iter()
            .skip_while(|other| other.node.path() != filter.node.path())
            .skip(1)
            .filter(|other| other.is_from_user() && route.runs(other));

        let keeps_route = if filter.kind == "GrpcJsonTranscoder" {
            // A route's configuration replaces the filter's.
            let config = route.per_filter(filter.name()).or_else(|| filter.config());
            config.is_some_and(|config| config.is_true(KEEPS_ROUTE))
        } else {
            filter.is_grpc_bridge()
        };

        keeps_route && !self.may_lead_to_grpc(route) && !later.any(may_deliver_grpc)
    }
}

/// Whether the cluster passes trailers over HTTP/1, which is enough for gRPC.
fn has_trailers(cluster: &Node<'_>) -> bool {
    let options = http_options(cluster).and_then(|options| options.get("explicit_http_config"));
    options.as_ref().unwrap_or(cluster).is_true("http_protocol_options.enable_trailers")
}

/// Whether a filter may get gRPC to a service although its route leads to HTTP/1, as by choosing
/// another route for the path of the gRPC method. Any filter may that is not known to keep the route.
fn may_deliver_grpc(filter: &Filter<'_>) -> bool {
    let keeps_route = filter.is_router()
        || matches!(filter.kind, "Cors" | "Compressor" | "LocalRateLimit" | "RBAC")
        || filter.is_for_grpc()
        || filter.config().is_some_and(|config| config.is_true(KEEPS_ROUTE));
    !keeps_route
}
