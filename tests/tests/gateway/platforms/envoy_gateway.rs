//! How Envoy Gateway translates its manifests, for the `HTTPRoute` `payments`.

use anyhow::Context as _;
use latchkey_tests::client::Client;
use serde_json::{Value, json};
use serde_json_path::JsonPath;

use crate::platforms::Surroundings;
use crate::platforms::resources::{
    Resources, authorisation, claims, cluster, filter, idle_timeout, manager, socket, spec,
    use_local_filter, verified_headers,
};

const NAME: &str = "default/eg/http";
const WASM: &str = "envoy.filters.http.wasm/envoyextensionpolicy/default/latchkey/wasm/0";
const API_KEYS: &str = "envoy.filters.http.api_key_auth";
const RBAC: &str = "envoy.filters.http.rbac";
const ROUTER: &str = "envoy.filters.http.router";

pub(crate) fn translate(
    manifests: &[Value],
    surroundings: &Surroundings,
) -> anyhow::Result<Resources> {
    let (name, routes) = if surroundings.port_names { ("tcp-80", "http-80") } else { (NAME, NAME) };
    let proxy = spec(manifests, "EnvoyProxy");
    let client_traffic = spec(manifests, "ClientTrafficPolicy");
    let timeouts = &client_traffic["timeout"]["http"];

    // In Envoy Gateway's own order.
    let mut filters = vec![
        filter(API_KEYS, "api_key_auth.v3.ApiKeyAuth", json!({})),
        filter(WASM, "wasm.v3.Wasm", json!({ "config": plugin(manifests)? })),
        filter(RBAC, "rbac.v3.RBAC", json!({})),
        filter(ROUTER, "router.v3.Router", json!({ "suppress_envoy_headers": true })),
    ];
    for at in [0, 1] {
        filters[at]["disabled"] = json!(true);
    }
    let order = proxy["filterOrder"].as_array().context("no filterOrder")?;
    order.iter().for_each(|position| reorder(&mut filters, position));
    // It leaves the metadata that a policy with `jwt` would.
    let namespace = "envoy.filters.http.jwt_authn";
    let metadata = json!([{ "metadata_namespace": namespace, "value": { "payload": claims() } }]);
    filters.insert(0, filter("claims", "set_metadata.v3.Config", json!({ "metadata": metadata })));
    let window = &client_traffic["http2"]["initialStreamWindowSize"];
    let manager = manager(json!({
        "http2_protocol_options": { "initial_stream_window_size": window },
        "stat_prefix": "http-80",
        "http_filters": filters,
        "access_log": [access_log(&proxy["telemetry"]["accessLog"]["settings"][1])],
        "normalize_path": true,
        "merge_slashes": true,
        "path_with_escaped_slashes_action": "UNESCAPE_AND_REDIRECT",
        "server_header_transformation": "PASS_THROUGH",
        "use_remote_address": true,
        "rds": { "config_source": { "ads": {} }, "route_config_name": routes },
        "request_timeout": timeouts["requestReceivedTimeout"],
        "stream_idle_timeout": timeouts["streamIdleTimeout"],
    }));
    let listener = json!({
        "name": name,
        "address": socket(surroundings.listen),
        "default_filter_chain": { "name": name, "filters": [manager] },
        "per_connection_buffer_limit_bytes": client_traffic["connection"]["bufferLimit"],
    });

    let backend_traffic = spec(manifests, "BackendTrafficPolicy");
    let service = "httproute/default/payments/rule/0";
    let mut upstream = cluster(service, surroundings.upstream);
    upstream["typed_extension_protocol_options"] =
        idle_timeout(&backend_traffic["timeout"]["http"]["connectionIdleTimeout"]);
    let route = json!({
        "match": { "path_separated_prefix": "/payments" },
        "request_headers_to_add": verified_headers(),
        "route": { "cluster": service, "upgrade_configs": [{ "upgrade_type": "websocket" }] },
        "typed_per_filter_config": {
            API_KEYS: api_keys(spec(manifests, "SecurityPolicy")),
            WASM: { "@type": "type.googleapis.com/envoy.config.route.v3.FilterConfig", "config": {} },
            RBAC: {
                "@type": "type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBACPerRoute",
                "rbac": authorisation(),
            },
        },
    });
    let host = json!({ "name": "payments", "domains": ["payments.example"], "routes": [route] });
    let mut resources = Resources {
        bootstrap: serde_saphyr::from_str(
            proxy["bootstrap"]["value"].as_str().context("no bootstrap")?,
        )?,
        listeners: vec![listener],
        clusters: vec![upstream],
        routes: vec![json!({ "name": routes, "virtual_hosts": [host] })],
        extensions: Vec::new(),
    };
    let patches = &spec(manifests, "EnvoyPatchPolicy")["jsonPatches"];
    for patch in patches.as_array().context("no patches")? {
        apply(patch, &mut resources).with_context(|| format!("the patch {patch}"))?;
    }
    Ok(resources)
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
fn reorder(filters: &mut Vec<Value>, position: &Value) {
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

/// The route's configuration of API keys, with the clients of the tests in the Secret.
fn api_keys(policy: &Value) -> Value {
    let policy = &policy["apiKeyAuth"];
    json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.http.api_key_auth.v3.ApiKeyAuthPerRoute",
        "credentials": [{ "client": "acme", "key": Client::Acme.api_key() }],
        "key_sources": [{ "header": policy["extractFrom"][0]["headers"][0] }],
        "forwarding": {
            "header": policy["forwardClientIDHeader"], "hide_credentials": policy["sanitize"],
        },
    })
}

/// Adds a resource. Or adds a field to each place that a path finds in one, or an item before it.
fn apply(patch: &Value, resources: &mut Resources) -> anyhow::Result<()> {
    let operation = &patch["operation"];
    let all = match patch["type"].as_str() {
        Some("type.googleapis.com/envoy.config.listener.v3.Listener") => &mut resources.listeners,
        Some("type.googleapis.com/envoy.config.cluster.v3.Cluster") => &mut resources.clusters,
        _ => anyhow::bail!("an unexpected type"),
    };
    let Some(path) = operation["jsonPath"].as_str() else {
        anyhow::ensure!(operation["value"]["name"] == patch["name"], "two names");
        all.push(operation["value"].clone());
        return Ok(());
    };
    let named = all.iter_mut().find(|it| it["name"] == patch["name"]);
    let resource = named.context("it has no resource")?;
    let found = JsonPath::parse(&format!("${path}"))?.query_located(resource);
    let places: Vec<String> = found.locations().map(|it| it.to_json_pointer()).collect();
    anyhow::ensure!(!places.is_empty(), "it finds nothing");
    for place in places {
        let value = operation["value"].clone();
        if let Some(field) = operation["path"].as_str() {
            resource.pointer_mut(&place).context("no place")?[field] = value;
        } else {
            let (list, index) = place.rsplit_once('/').context("no list")?;
            let list = resource.pointer_mut(list).and_then(Value::as_array_mut);
            list.context("no list")?.insert(index.parse()?, value);
        }
    }
    Ok(())
}
