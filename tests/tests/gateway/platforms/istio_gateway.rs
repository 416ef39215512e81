//! An ingress gateway as Istio configures it.

use serde_json::{Value, json};

use crate::platforms::Surroundings;
use crate::platforms::istio::{bootstrap, patch, state};
use crate::platforms::resources::{
    Resources, authorisation, claims, cluster, filter, idle_timeout, manager, socket,
    verified_headers,
};

use crate::keys::clients::jwt;

/// The header of a client with a token.
pub(crate) fn token() -> String {
    format!("Bearer {}", jwt::token(&claims()))
}

pub(crate) fn translate(
    manifests: &[Value],
    surroundings: &Surroundings,
) -> anyhow::Result<Resources> {
    let name = "outbound|80||payments.payments.svc.cluster.local";
    let port = surroundings.listen.port();
    let provider = json!({
        "issuer": "https://issuer.example",
        "local_jwks": { "inline_string": jwt::key_set().to_string() },
        "payload_in_metadata": "payload",
    });
    let optional = json!([{ "provider_name": "origins-0" }, { "allow_missing": {} }]);
    let authentication = json!({
        "providers": { "origins-0": provider },
        "rules": [{
            "match": { "prefix": "/" },
            "requires": { "requires_any": { "requirements": optional } },
        }],
    });
    let routes = format!("http.{port}");
    let manager = manager(json!({
        "stat_prefix": "outbound",
        "http_filters": [
            filter("envoy.filters.http.jwt_authn", "jwt_authn.v3.JwtAuthentication", authentication),
            filter("envoy.filters.http.rbac", "rbac.v3.RBAC", authorisation()),
            filter("envoy.filters.http.cors", "cors.v3.Cors", json!({})),
            filter("envoy.filters.http.router", "router.v3.Router", json!({})),
        ],
        "rds": { "config_source": { "ads": {} }, "route_config_name": routes },
        "stream_idle_timeout": "0s",
        "normalize_path": true,
        "use_remote_address": true,
        "forward_client_cert_details": "SANITIZE_SET",
    }));
    let retries = "connect-failure,refused-stream,unavailable,cancelled,retriable-status-codes";
    let route = json!({
        "match": { "prefix": "/", "case_sensitive": true },
        "request_headers_to_add": verified_headers("payload"),
        "route": {
            "cluster": name,
            "timeout": "0s",
            // No payment is this fast, so the internal listener has to override the timeout.
            "retry_policy": { "retry_on": retries, "num_retries": 2, "per_try_timeout": "0.001s" },
            "max_stream_duration": { "max_stream_duration": "0s", "grpc_timeout_header_max": "0s" },
        },
    });
    let host = json!({ "name": "payments", "domains": ["payments.example"], "routes": [route] });
    let mut upstream = cluster(name, surroundings.upstream);
    // From the service's DestinationRule.
    upstream["typed_extension_protocol_options"] = idle_timeout(&json!("4s"));
    let mut resources = Resources {
        listeners: vec![json!({
            "name": format!("0.0.0.0_{port}"),
            "address": socket(surroundings.listen),
            "filter_chains": [{ "filters": [manager] }],
        })],
        clusters: vec![upstream, state(surroundings)],
        routes: vec![json!({ "name": routes, "virtual_hosts": [host] })],
        ..bootstrap()
    };
    patch(manifests, "GATEWAY", &mut resources)?;
    Ok(resources)
}
