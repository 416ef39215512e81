//! The sidecar of a service as Istio configures it.

use anyhow::ensure;
use latchkey_tests::certificates::{Authority, Certificate, uri};
use serde_json::{Value, json};

use crate::platforms::Surroundings;
use crate::platforms::istio::{bootstrap, patch, state};
use crate::platforms::resources::{
    Resources, authorisation, cluster, filter, idle_timeout, manager, socket, spec,
};

const CLIENT: &str = "spiffe://cluster.local/ns/shop/sa/shop";

/// In a mesh, the client's sidecar connects with the client's certificate.
pub(crate) fn translate(
    manifests: &[Value],
    surroundings: &Surroundings,
) -> anyhow::Result<Resources> {
    let Surroundings { upstream, listen, client, .. } = surroundings;
    let authority = Authority::new()?;
    let tls = |name: &str, kind: &str| -> anyhow::Result<Value> {
        let Certificate { certificate, key } = authority.issue(name, vec![uri(CLIENT)?])?;
        Ok(json!({ "name": "envoy.transport_sockets.tls", "typed_config": {
            "@type": format!("type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.{kind}"),
            "common_tls_context": {
                "tls_certificates": [{
                    "certificate_chain": { "inline_string": certificate },
                    "private_key": { "inline_string": key },
                }],
                "validation_context": { "trusted_ca": { "inline_string": authority.pem() } },
            },
        } }))
    };
    let sidecar = spec(manifests, "Sidecar");
    let port = listen.port();
    let name = format!("inbound|{port}||");
    let route = json!({
        "match": { "prefix": "/" },
        "decorator": { "operation": "payments.payments.svc.cluster.local:80/*" },
        "route": {
            "cluster": name,
            "timeout": "0s",
            "max_stream_duration": { "max_stream_duration": "0s", "grpc_timeout_header_max": "0s" },
        },
    });
    let hosts = json!([{ "name": "inbound|http|80", "domains": ["*"], "routes": [route] }]);
    let manager = manager(json!({
        "stat_prefix": "inbound",
        "http_filters": [
            filter("envoy.filters.http.rbac", "rbac.v3.RBAC", authorisation()),
            filter("envoy.filters.http.router", "router.v3.Router", json!({})),
        ],
        "route_config": { "name": name, "virtual_hosts": hosts, "validate_clusters": false },
        "stream_idle_timeout": "0s",
        "normalize_path": true,
        "forward_client_cert_details": "APPEND_FORWARD",
    }));
    let mut inbound_tls = tls("payments", "DownstreamTlsContext")?;
    inbound_tls["typed_config"]["require_client_certificate"] = json!(true);
    let inbound = json!({
        "name": "virtualInbound",
        "address": socket(*listen),
        "traffic_direction": "INBOUND",
        "filter_chains": [{
            "filter_chain_match": { "destination_port": port, "transport_protocol": "tls" },
            "transport_socket": inbound_tls,
            "filters": [manager],
        }],
        "listener_filters": [{ "name": "envoy.filters.listener.tls_inspector", "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector",
        } }],
    });
    // `defaultEndpoint` gives the cluster an address.
    ensure!(sidecar["ingress"][0]["defaultEndpoint"] == format!("0.0.0.0:{port}"));
    let mut service = cluster(&name, *upstream);
    service["typed_extension_protocol_options"] =
        idle_timeout(&sidecar["inboundConnectionPool"]["http"]["idleTimeout"]);
    let mut resources = Resources {
        listeners: vec![inbound],
        clusters: vec![service, state(surroundings)],
        ..bootstrap()
    };
    patch(manifests, "SIDECAR_INBOUND", &mut resources)?;

    let mut outbound = cluster("client", *listen);
    outbound["transport_socket"] = tls("shop", "UpstreamTlsContext")?;
    resources.clusters.push(outbound);
    resources.listeners.push(json!({
        "name": "client",
        "address": socket(*client),
        "filter_chains": [{ "filters": [{ "name": "tcp", "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
            "stat_prefix": "client",
            "cluster": "client",
        } }] }],
    }));
    Ok(resources)
}
