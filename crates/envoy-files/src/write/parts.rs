//! Renders single listeners, clusters and filters from the templates, for `envoy-config` to insert
//! into an existing Envoy configuration.
//!
//! The filter can send a guarded request upstream itself, which is called to *execute* it. It then
//! calls the *internal listener*: a listener inside Envoy, without a port, that applies the routes
//! to the request. The JSON that each function passes to [`part`] has the template's variables.

use serde::Serialize;
use serde_json::{Value, json};

use super::template;
use super::tls::StateTls;
use crate::endpoint::Endpoint;
use crate::input::InputError;
use crate::yaml::Yaml;

/// The internal listener that shares the routes of a client's listener, without its name. It asks
/// RDS for the route configuration with the name `routes`.
///
/// Routes cannot see a client's certificate there. So the listener refuses clients that have one,
/// unless `ignores_certificates` says that no guarded route reads it. `is_for_file` is false for
/// the manifests of a control plane.
pub(crate) fn shared_listener(
    routes: &str,
    ignores_certificates: bool,
    is_for_file: bool,
) -> Result<Value, InputError> {
    // `is_read` says that the values come from a running Envoy. The template then omits its comment
    // that asks the user to check them.
    let site = json!({ "is_read": true, "routes_ignore_certificates": ignores_certificates });
    let routes = template::yaml_string(routes);
    part(
        "execute-listener",
        &json!({ "xds_routes": routes, "site": site, "is_for_file": is_for_file }),
    )
}

/// The internal listener of a sidecar, without its name. It calls the service at this `port` of its
/// pod.
pub(super) fn sidecar_listener(port: &str) -> Result<Value, InputError> {
    part("execute-listener", &json!({ "inbound_port": port }))
}

/// In manifests: the filter before Latchkey that saves a request's metadata and address in headers
/// for the internal listener, and the filter after Latchkey that removes these headers.
pub(crate) fn context_filters() -> Result<[Value; 2], InputError> {
    Ok([part("context-save", &json!({}))?, part("context-remove", &json!({}))?])
}

/// The cluster `name`, which leads to the internal listener of the same name.
pub(crate) fn execute_cluster(name: &str) -> Result<Value, InputError> {
    // The template reads the cluster's name from `surroundings.execute_cluster`.
    let mut cluster =
        part("execute-cluster", &json!({ "surroundings": { "execute_cluster": name } }))?;
    cluster["name"] = name.into();
    let endpoint = &mut cluster["load_assignment"]["endpoints"][0]["lb_endpoints"][0]["endpoint"];
    endpoint["address"]["envoy_internal_address"]["server_listener_name"] = name.into();
    Ok(cluster)
}

/// The item of `bootstrap_extensions` that allows internal listeners.
pub(crate) fn execute_extension() -> Result<Value, InputError> {
    Ok(part("execute-extension", &json!({}))?["bootstrap_extensions"][0].take())
}

/// The item of `bootstrap_extensions` that lets an older Envoy get its first Wasm filter while it
/// runs.
pub(crate) fn start_v8() -> Result<Value, InputError> {
    Ok(part("start-v8", &json!({}))?[0].take())
}

/// The cluster `name`, which leads to the `latchkey serve` at `state` and to `more` such servers.
/// `tls` is the directory with Envoy's certificates for them.
pub(crate) fn state_cluster(
    name: &str,
    state: &Endpoint,
    more: &[Endpoint],
    tls: Option<&str>,
) -> Result<Value, InputError> {
    let servers = || [state].into_iter().chain(more);
    // Health checks choose among servers, and one address leaves no choice.
    let has_choice = state.is_name() || !more.is_empty();
    let mut cluster = if has_choice { part("state-health", &json!({}))? } else { json!({}) };
    cluster["name"] = name.into();

    cluster["type"] = "STATIC".into();
    if servers().any(Endpoint::is_name) {
        cluster["type"] = "STRICT_DNS".into();
        // By default, Envoy tries only the IPv6 address of a name that has both.
        cluster["dns_lookup_family"] = "V4_PREFERRED".into();
    }

    cluster["connect_timeout"] = "1s".into();
    let endpoint = |server: &Endpoint| {
        let address =
            json!({ "socket_address": { "address": server.host, "port_value": server.port } });
        json!({ "endpoint": { "address": address } })
    };
    cluster["load_assignment"] = json!({
        "cluster_name": name,
        "endpoints": [{ "lb_endpoints": servers().map(endpoint).collect::<Vec<_>>() }],
    });

    if let Some(directory) = tls {
        // A cluster has one TLS socket, but each server's certificate may have only its own name.
        // The template renders a socket for one name, and the sockets differ in nothing else. So
        // each pass adds its name to `names` and replaces the socket. The last one accepts all.
        let mut names = Vec::new();
        for server in servers() {
            let values = json!({ "tls": StateTls::new(server, directory) });
            let mut socket = part("tls-socket", &values)?["transport_socket"].take();
            let common = &mut socket["typed_config"]["common_tls_context"];
            let context = &mut common["combined_validation_context"]["default_validation_context"];
            names.push(context["match_typed_subject_alt_names"][0].take());
            names.dedup();
            context["match_typed_subject_alt_names"] = json!(names);
            cluster["transport_socket"] = socket;
        }
    }
    Ok(cluster)
}

/// Renders the template `parts/<name>.yaml` with `values`, and parses the result.
fn part(name: &str, values: &impl Serialize) -> Result<Value, InputError> {
    let text = template::render(&format!("parts/{name}.yaml"), values)?;
    Ok(Yaml::read(&text).map_err(|error| InputError::whole(name, error.reason))?.value)
}
