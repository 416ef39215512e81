//! How Envoy Gateway translates its resources, for a Gateway with the `HTTPRoute` `payments`.
//!
//! The shapes are those in its `internal/xds/translator/testdata/out/xds-ir`, versions 1.7 to 1.9.
//! The user's own policies require a token, deny some requests, and add a credential for the service.

use anyhow::bail;
use serde_json::{Value, json};

use crate::keys::clients::jwt;
use crate::platforms::resources::{
    Resources, authorisation, cluster, filter, idle_timeout, manager, socket, spec,
    use_local_filter, verified_headers,
};
use crate::platforms::{Surroundings, patches};

const NAME: &str = "default/eg/http";
const SERVICE: &str = "httproute/default/payments/rule/0";
const JWT: &str = "envoy.filters.http.jwt_authn";
const FIREWALL: &str = "envoy.filters.http.lua/envoyextensionpolicy/default/firewall/lua/0";
const WASM: &str = "envoy.filters.http.wasm/envoyextensionpolicy/default/latchkey/wasm/0";
const RBAC: &str = "envoy.filters.http.rbac";
const INJECTOR: &str = "envoy.filters.http.credential_injector/httproutefilter/default/credential";
const ROUTER: &str = "envoy.filters.http.router";

/// The header with the gateway's credential for the service.
pub(crate) const CREDENTIAL: &str = "x-credential";

/// The Gateway's firewall rejects requests with this header.
pub(crate) const ATTACK: &str = "x-attack";

/// The resources in Kubernetes.
#[derive(Clone, Default)]
pub(crate) struct Gateway {
    /// Those of Latchkey.
    pub(crate) applied: Vec<Value>,
    /// Whether the Gateway's `parametersRef` names the `EnvoyProxy`.
    pub(crate) has_proxy: bool,
    /// Whether the route sets headers, and so needs an internal listener.
    pub(crate) sets_headers: bool,
    /// Whether the Gateway has an `EnvoyExtensionPolicy`.
    pub(crate) has_firewall: bool,
    /// The provider's name in the `SecurityPolicy`.
    pub(crate) provider: &'static str,
}

/// For manifests that were printed without a dump, and are all applied.
pub(crate) fn translate(
    manifests: &[Value],
    surroundings: &Surroundings,
) -> anyhow::Result<Resources> {
    let gateway = Gateway {
        applied: manifests.to_vec(),
        has_proxy: true,
        sets_headers: true,
        has_firewall: false,
        provider: "jwt_payload",
    };
    let (mut resources, failed) = gateway.translate(surroundings)?;
    anyhow::ensure!(failed.is_empty(), "{failed:#?}");
    // Without a dump, the user's own policies have to set these.
    resources.clusters[0]["typed_extension_protocol_options"] = idle_timeout(&json!("4s"));
    resources.clusters[0]["circuit_breakers"] = circuit_breakers(&json!(16_384));
    resources.listeners[0]["default_filter_chain"]["filters"][0]["typed_config"]["stream_idle_timeout"] =
        json!("300s");
    Ok(resources)
}

impl Gateway {
    /// Envoy's resources, and why each failed patch has failed.
    pub(crate) fn translate(
        &self,
        surroundings: &Surroundings,
    ) -> anyhow::Result<(Resources, Vec<String>)> {
        // Another policy could replace one of the user's.
        let known =
            ["EnvoyProxy", "EnvoyPatchPolicy", "BackendTrafficPolicy", "EnvoyExtensionPolicy"];
        if let Some(other) =
            self.applied.iter().find(|it| known.iter().all(|kind| it["kind"] != *kind))
        {
            bail!("unexpected: {other}");
        }
        let (name, routes) =
            if surroundings.port_names { ("tcp-80", "http-80") } else { (NAME, NAME) };
        let listener = json!({
            "name": name,
            "address": socket(surroundings.listen),
            "default_filter_chain": { "name": routes, "filters": [self.manager(routes)?] },
            "max_connections_to_accept_per_socket_event": 1,
            "per_connection_buffer_limit_bytes": 32_768,
        });
        let bootstrap = self.proxy()?["bootstrap"]["value"].as_str().unwrap_or("{}");
        let mut resources = Resources {
            bootstrap: serde_saphyr::from_str(bootstrap)?,
            listeners: vec![listener],
            clusters: vec![self.service(surroundings)],
            routes: vec![self.routes(routes)],
            extensions: Vec::new(),
        };
        let mut failed = Vec::new();
        for patch in self.spec("EnvoyPatchPolicy")["jsonPatches"].as_array().into_iter().flatten() {
            let all = match patch["type"].as_str() {
                Some("type.googleapis.com/envoy.config.listener.v3.Listener") => {
                    &mut resources.listeners
                }
                Some("type.googleapis.com/envoy.config.cluster.v3.Cluster") => {
                    &mut resources.clusters
                }
                _ => bail!("an unexpected type in {patch}"),
            };
            failed.extend(patches::apply(patch, all).err().map(|why| format!("{why}: {patch}")));
        }
        Ok((resources, failed))
    }

    /// `null` if there is no such resource.
    fn spec(&self, kind: &str) -> &Value {
        self.applied.iter().find(|it| it["kind"] == kind).map_or(&Value::Null, |it| &it["spec"])
    }

    fn proxy(&self) -> anyhow::Result<&Value> {
        match (self.has_proxy, self.spec("EnvoyProxy")) {
            (false, _) => Ok(&Value::Null),
            (true, Value::Null) => {
                bail!("the Gateway is not accepted, because its EnvoyProxy is missing")
            }
            (true, proxy) => Ok(proxy),
        }
    }

    /// Our policy, if it targets the route.
    fn policy(&self, kind: &str) -> Option<&Value> {
        let policy = self.spec(kind);
        policy["targetRefs"].as_array()?.iter().any(|it| it["name"] == "payments").then_some(policy)
    }

    /// A policy for the route replaces that of the Gateway, unless it merges.
    fn runs_firewall(&self) -> bool {
        self.has_firewall
            && self.policy("EnvoyExtensionPolicy").is_none_or(|it| it["mergeType"].is_string())
    }

    fn manager(&self, routes: &str) -> anyhow::Result<Value> {
        let proxy = self.proxy()?;
        let mut filters = self.filters()?;
        for position in proxy["filterOrder"].as_array().into_iter().flatten() {
            reorder(&mut filters, position);
        }
        let logs = proxy.pointer("/telemetry/accessLog/settings/1").map(access_log);
        Ok(manager(json!({
            "access_log": Vec::from_iter(logs),
            "common_http_protocol_options": { "headers_with_underscores_action": "REJECT_REQUEST" },
            "http2_protocol_options": {
                "initial_connection_window_size": 1_048_576,
                "initial_stream_window_size": 65_536,
                "max_concurrent_streams": 100,
            },
            "http_filters": filters,
            "merge_slashes": true,
            "normalize_path": true,
            "path_with_escaped_slashes_action": "UNESCAPE_AND_REDIRECT",
            "rds": { "config_source": { "ads": {} }, "route_config_name": routes },
            "server_header_transformation": "PASS_THROUGH",
            "stat_prefix": "http-80",
            "use_remote_address": true,
        })))
    }

    /// In Envoy Gateway's own order.
    fn filters(&self) -> anyhow::Result<Vec<Value>> {
        let disabled = |mut filter: Value| {
            filter["disabled"] = json!(true);
            filter
        };
        let provider = json!({
            "issuer": "https://issuer.example",
            "forward": true,
            "local_jwks": { "inline_string": jwt::key_set().to_string() },
            "payload_in_metadata": self.provider,
        });
        let tokens = json!({
            "providers": { "shop_1": provider },
            "requirement_map": { "shop_2": { "provider_name": "shop_1" } },
        });
        let mut filters = vec![filter(JWT, "jwt_authn.v3.JwtAuthentication", tokens)];
        if self.runs_firewall() {
            let script = format!(
                "function envoy_on_request(it) if it:headers():get('{ATTACK}') then \
                 it:respond({{ [':status'] = '406' }}, '') end end"
            );
            let config = json!({ "default_source_code": { "inline_string": script } });
            filters.push(disabled(filter(FIREWALL, "lua.v3.Lua", config)));
        }
        if self.policy("EnvoyExtensionPolicy").is_some() {
            let config = json!({ "config": plugin(&self.applied)? });
            filters.push(disabled(filter(WASM, "wasm.v3.Wasm", config)));
        }
        // This stands for the real injector, which needs a secret from the control plane.
        let append = json!({ "append": { "header": { "key": CREDENTIAL, "value": "gateway" } } });
        let credential = json!({ "mutations": { "request_mutations": [append] } });
        filters.extend([
            filter(RBAC, "rbac.v3.RBAC", json!({})),
            disabled(filter(INJECTOR, "header_mutation.v3.HeaderMutation", credential)),
            filter(ROUTER, "router.v3.Router", json!({ "suppress_envoy_headers": true })),
        ]);
        Ok(filters)
    }

    fn routes(&self, name: &str) -> Value {
        let kind = |name| format!("type.googleapis.com/envoy.{name}");
        let enabled = json!({ "@type": kind("config.route.v3.FilterConfig"), "config": {} });
        let mut route = json!({
            "name": format!("{SERVICE}/match/0/payments_example"),
            "match": { "path_separated_prefix": "/payments" },
            "route": { "cluster": SERVICE, "upgrade_configs": [{ "upgrade_type": "websocket" }] },
            "typed_per_filter_config": {
                JWT: {
                    "@type": kind("extensions.filters.http.jwt_authn.v3.PerRouteConfig"),
                    "requirement_name": "shop_2",
                },
                RBAC: { "@type": kind("extensions.filters.http.rbac.v3.RBACPerRoute"), "rbac": authorisation() },
                INJECTOR: enabled,
            },
        });
        if self.sets_headers {
            route["request_headers_to_add"] = verified_headers(self.provider);
        }
        let has_wasm = self.policy("EnvoyExtensionPolicy").is_some();
        for (filter, _) in
            [(FIREWALL, self.runs_firewall()), (WASM, has_wasm)].iter().filter(|it| it.1)
        {
            route["typed_per_filter_config"][filter] = enabled.clone();
        }
        let source = json!({ "kind": "Gateway", "namespace": "default", "name": "eg", "sectionName": "http" });
        json!({ "name": name, "ignore_port_in_host_matching": true, "virtual_hosts": [{
            "name": "payments_example",
            "domains": ["payments.example"],
            "metadata": { "filter_metadata": { "envoy-gateway": { "resources": [source] } } },
            "routes": [route],
        }] })
    }

    fn service(&self, surroundings: &Surroundings) -> Value {
        let mut service = cluster(SERVICE, surroundings.upstream);
        service["per_connection_buffer_limit_bytes"] = json!(32_768);
        service["circuit_breakers"] = json!({ "thresholds": [{ "max_retries": 1_024 }] });
        if let Some(policy) = self.policy("BackendTrafficPolicy") {
            let timeout = &policy["timeout"]["http"]["connectionIdleTimeout"];
            service["typed_extension_protocol_options"] = idle_timeout(timeout);
            service["circuit_breakers"] =
                circuit_breakers(&policy["circuitBreaker"]["maxConnections"]);
        }
        service
    }
}

fn circuit_breakers(max: &Value) -> Value {
    json!({ "thresholds": [{ "max_connections": max, "max_pending_requests": max, "max_requests": max }] })
}

/// Envoy's configuration of the Wasm plugin.
pub(crate) fn plugin(manifests: &[Value]) -> anyhow::Result<Value> {
    let wasm = &spec(manifests, "EnvoyExtensionPolicy")["wasm"][0];
    let mut plugin = json!({
        "name": wasm["name"],
        "root_id": wasm["rootID"],
        "fail_open": wasm["failOpen"],
        "vm_config": {
            "vm_id": WASM,
            "runtime": "envoy.wasm.runtime.v8",
            "environment_variables": { "host_env_keys": wasm["env"]["hostKeys"] },
        },
        "configuration": {
            "@type": "type.googleapis.com/google.protobuf.StringValue",
            "value": wasm["config"].to_string(),
        },
    });
    use_local_filter(&mut plugin)?;
    Ok(plugin)
}

/// A setting with a file and a JSON format.
fn access_log(setting: &Value) -> Value {
    let kind = |name| format!("type.googleapis.com/envoy.extensions.access_loggers.{name}");
    // Opening the setting's `/dev/stdout` again would not share the position in the test's log file.
    assert_eq!(setting["sinks"][0]["file"]["path"], "/dev/stdout");
    let matches = json!({ "@type": kind("filters.cel.v3.ExpressionFilter"), "expression": setting["matches"][0] });
    json!({
        "filter": { "extension_filter": { "name": "cel", "typed_config": matches } },
        "typed_config": {
            "@type": kind("stream.v3.StdoutAccessLog"),
            "log_format": { "json_format": setting["format"]["json"] },
        },
    })
}

/// Moves filters behind the last one of another type, if there is one.
pub(crate) fn reorder(filters: &mut Vec<Value>, position: &Value) {
    let is = |filter: &Value, kind: &Value| {
        let (name, kind) = (filter["name"].as_str(), kind.as_str());
        name.zip(kind).is_some_and(|(name, kind)| name.starts_with(kind))
    };
    if !filters.iter().any(|it| is(it, &position["after"])) {
        return;
    }
    let (moved, mut rest): (Vec<_>, Vec<_>) =
        filters.drain(..).partition(|it| is(it, &position["name"]));
    let at = rest.iter().rposition(|it| is(it, &position["after"])).map_or(0, |at| at + 1);
    rest.splice(at..at, moved);
    *filters = rest;
}
