//! Runs what a real control plane has sent to Envoy, as `cargo xtask platforms --record` has saved it.
//!
//! Only addresses, keys and the filter's file change. The user's routes also get headers from a token's claims.

use std::net::SocketAddr;

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::keys::clients::jwt;
use crate::platforms::Surroundings;
use crate::platforms::resources::{
    Resources, add_authorisation, cluster, filter, manager, socket, verified_headers,
};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/platforms/recorded");

const INTERNAL: &str = "latchkey_execute";

/// The port of the service in the recordings.
const SERVICE_PORT: u16 = 8080;

/// The resources of the Envoy in which the manual's commands have installed Latchkey.
pub(crate) fn resources(form: &str, surroundings: &Surroundings) -> anyhow::Result<Resources> {
    let text = std::fs::read_to_string(format!("{FOLDER}/{form}/installed.json"))?;
    // A sidecar calls its own pod.
    let text = text.replace("%ENVIRONMENT(INSTANCE_IP)%", "127.0.0.1");
    let port = surroundings.upstream.port();
    let text = text.replace(&format!("127.0.0.1:{SERVICE_PORT}"), &format!("127.0.0.1:{port}"));
    let mut dump: Value = serde_json::from_str(&text)?;
    localise(&mut dump, &json!(latchkey_tests::tools::Tools::find()?.filter.canonicalize()?));
    let all = |list: &str, pointer: &str| -> Vec<Value> {
        let entries = dump["configs"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|it| it[list].as_array())
            .flatten();
        entries.filter_map(|it| it.pointer(pointer)).cloned().collect()
    };
    let bootstrap = &dump["configs"][0]["bootstrap"];

    let listeners = all("dynamic_listeners", "/active_state/listener");
    let internal =
        listeners.iter().find(|it| it["name"] == INTERNAL).context("no internal listener")?;
    let guarded = guarded_listener(&listeners, surroundings.listen)?;
    let mut routes = all("dynamic_route_configs", "/route_config");
    routes.retain(|it| {
        guarded.to_string().contains(&format!("\"route_config_name\":{}", it["name"]))
    });
    for route in
        routes.iter_mut().filter_map(|it| it["virtual_hosts"][0]["routes"].as_array_mut()).flatten()
    {
        route["request_headers_to_add"] =
            verified_headers(if form == "envoy-gateway" { "shop" } else { "payload" });
    }

    let mut listeners = vec![guarded, internal.clone()];
    let mut clusters =
        [all("static_clusters", "/cluster"), all("dynamic_active_clusters", "/cluster")].concat();
    let names = json!([listeners, routes, all("ecds_filters", "")]).to_string();
    clusters.retain(|it| it["name"].as_str().is_some_and(|name| names.contains(name)));
    for recorded in &mut clusters {
        let name = recorded["name"].as_str().unwrap_or_default().to_owned();
        if name == "latchkey" {
            redirect(recorded, surroundings.state);
        } else if name.contains("||latchkey.") {
            let sidecar = latchkey_tests::ports::free()?;
            redirect(recorded, sidecar);
            listeners.push(sidecar_of_server(sidecar));
        } else if name != INTERNAL && recorded["type"] != "ORIGINAL_DST" {
            redirect(recorded, surroundings.upstream);
        }
    }
    clusters.push(cluster("server", surroundings.state));
    // The other extension only keeps the VM through a new image.
    let mut extensions = all("ecds_filters", "/ecds_filter");
    extensions.retain(|it| it["name"] == "latchkey");
    Ok(Resources {
        bootstrap: json!({ "bootstrap_extensions": bootstrap["bootstrap_extensions"] }),
        listeners,
        clusters,
        routes,
        extensions,
    })
}

/// The filter chain with Latchkey that takes plain HTTP, alone at this address.
fn guarded_listener(listeners: &[Value], address: SocketAddr) -> anyhow::Result<Value> {
    for listener in listeners.iter().filter(|it| it["name"] != INTERNAL) {
        let mut chains = listener["filter_chains"]
            .as_array()
            .into_iter()
            .flatten()
            .chain([&listener["default_filter_chain"]]);
        let Some(chain) = chains
            .find(|it| it["transport_socket"].is_null() && it.to_string().contains("\"latchkey\""))
        else {
            continue;
        };
        let mut filters = chain["filters"].clone();
        let manager = filters.as_array_mut().and_then(|it| it.last_mut()).context("no filters")?;
        add_authorisation(&mut manager["typed_config"])?;
        return Ok(json!({
            "name": listener["name"],
            "address": socket(address),
            "per_connection_buffer_limit_bytes": listener["per_connection_buffer_limit_bytes"],
            "filter_chains": [{ "filters": filters }],
        }));
    }
    anyhow::bail!("no listener has the filter")
}

/// Replaces the filter's code, the issuer's keys and the log's file.
fn localise(value: &mut Value, filter: &Value) {
    if let Some(code) = value.pointer_mut("/vm_config/code") {
        *code = json!({ "local": { "filename": filter } });
    }
    if let Some(keys) = value.get_mut("local_jwks") {
        *keys = json!({ "inline_string": jwt::key_set().to_string() });
    }
    // Opening `/dev/stdout` again would not share the position in the test's log file.
    if value.get("path").is_some_and(|it| it == "/dev/stdout") {
        let kind = "type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog";
        *value = json!({ "@type": kind, "log_format": value["log_format"] });
    }
    match value {
        Value::Object(fields) => fields.values_mut().for_each(|it| localise(it, filter)),
        Value::Array(items) => items.iter_mut().for_each(|it| localise(it, filter)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Gives a cluster this only endpoint, and keeps its load balancer, limits and HTTP options.
fn redirect(recorded: &mut Value, address: SocketAddr) {
    let mut local = cluster(recorded["name"].as_str().unwrap_or_default(), address);
    // Envoy Gateway's load balancer ignores a locality without a weight.
    let endpoints = &mut local["load_assignment"]["endpoints"][0];
    endpoints["locality"] = json!({ "region": "local" });
    endpoints["load_balancing_weight"] = json!(1);
    for field in [
        "circuit_breakers",
        "lb_policy",
        "load_balancing_policy",
        "per_connection_buffer_limit_bytes",
        "typed_extension_protocol_options",
    ] {
        local[field] = recorded[field].take();
    }
    *recorded = local;
}

/// In a mesh, a proxy stands in front of the server, and checks the `:authority` of the filter's calls.
fn sidecar_of_server(address: SocketAddr) -> Value {
    let route =
        json!({ "match": { "prefix": "/" }, "route": { "cluster": "server", "timeout": "0s" } });
    let manager = manager(json!({
        "stat_prefix": "server",
        "http_filters": [filter("router", "router.v3.Router", json!({}))],
        "route_config": { "virtual_hosts": [{ "name": "server", "domains": ["*"], "routes": [route] }] },
    }));
    json!({ "name": "server", "address": socket(address), "filter_chains": [{ "filters": [manager] }] })
}
