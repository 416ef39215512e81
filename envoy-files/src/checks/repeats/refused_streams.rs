//! `latchkey check`: notes each guarded cluster that can use HTTP/2.
//!
//! HTTP/2 promises that a refused stream was not processed (RFC 9113, section 8.7), so such a
//! request may be sent again. Each graceful restart of a service depends on that. HAProxy breaks
//! this promise, and Envoy's file does not show whether a cluster leads to HAProxy.

use crate::checks::{Case, Findings, Lint, executing};
use crate::node::Node;
use crate::read::{HTTP_2, Inner, negotiates_protocol, protocol};

const USE_HTTP1: &str = "if this cluster leads to HAProxy, replace its protocol with HTTP/1.1: \
    `explicit_http_config: { http_protocol_options: {} }` in its HttpProtocolOptions, and no `h2` \
    in `alpn_protocols`. Otherwise no change is needed";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in &case.config.rules {
        let mut routes = case.routes(rule);
        for manager in executing(case, rule) {
            routes.extend(case.routes_in(manager, rule));
        }

        for cluster in routes.iter().flat_map(|route| case.gateway.clusters_of(route)) {
            note(case, cluster, found);
        }
    }
}

fn note(case: &Case<'_>, cluster: &Node<'_>, found: &mut Findings) {
    if protocol(cluster, HTTP_2).is_none() && !negotiates_protocol(cluster) {
        return;
    }

    let name = cluster.text("name").unwrap_or_default();
    // Skip clusters that lead to an internal listener, or to Latchkey's own server.
    let leaves_envoy = matches!(case.gateway.inner(name), Inner::Elsewhere(_));
    if !leaves_envoy || name == case.config.state.cluster {
        return;
    }

    let what = format!("the cluster `{name}` can use HTTP/2, which is not safe towards HAProxy");
    let place = case.gateway.place(cluster.path(), None);
    found.add(Lint::RefusedStreamTrusted, place, what, USE_HTTP1);
}
