//! Manifests for control planes. Those for the default rules are in `deploy/`.

use latchkey_core::config::{Execute, ExecuteTo};

use super::edits::{clusters, surroundings, variables};
use super::template::{Edits, dedented, replace_all, replace_line, string};
use super::{
    Endpoint, Platform, Target, default_config, execute_parts, log_fields, tls_socket, with_state,
    without_comment,
};
use crate::rules::execute_cluster;
use crate::{Document, Findings, InputError, Lint};

const ENVOY_GATEWAY: &str = include_str!("manifests/envoy-gateway.yaml");
const ENVOY_GATEWAY_EXECUTE: &str = include_str!("manifests/envoy-gateway-execute.yaml");
const ISTIO_GATEWAY: &str = include_str!("manifests/istio-gateway.yaml");
const ISTIO_SIDECAR: &str = include_str!("manifests/istio-sidecar.yaml");
const ISTIO_FILTER: &str = include_str!("manifests/istio-filter.yaml");
const ISTIO_EXECUTE: &str = include_str!("manifests/istio-execute.yaml");

/// What tells Envoy to read its certificates again when they change.
const TLS_CERTIFICATE: &str = include_str!("../../../../deploy/state-tls/certificate.yaml");
const TLS_AUTHORITY: &str = include_str!("../../../../deploy/state-tls/authority.yaml");
const TLS_DIRECTORY: &str = "/etc/envoy/state-tls";

/// Before the lines of a template that only TLS to the state needs.
const TLS: &str = "$tls ";

/// Before the lines of a template that only servers of the chart need.
const CHART: &str = "$chart ";

/// The port of the state endpoint in the chart's Services.
const CHART_PORT: u16 = 7070;

/// The end of the internal listener, which has the control plane's routes instead.
const OWN_ROUTES: &str = "route_config:\n";

/// The filter's image.
pub const IMAGE: &str = concat!("ghcr.io/latchkey/filter:", env!("CARGO_PKG_VERSION"));

/// The Service of `latchkey serve`.
pub const STATE_SERVICE: &str = "latchkey.latchkey.svc.cluster.local:7070";

/// The values to fill in.
#[derive(Clone, Debug)]
pub struct Manifests {
    /// Where Envoy runs.
    pub platform: Platform,
    /// What to guard. By default, the names in `deploy/`.
    pub target: Option<Target>,
    /// Envoy's name for the target's listener, if Envoy Gateway does not use the usual one.
    pub xds_listener: Option<String>,
    /// Envoy's name for the target's routes, if the control plane does not use the usual one.
    pub xds_routes: Option<String>,
    /// The state endpoint of `latchkey serve`.
    pub state: Endpoint,
    /// The directory for Envoy's certificates for the state endpoint, if it uses TLS.
    pub state_tls: Option<String>,
    /// The filter's image.
    pub filter: String,
}

pub(super) fn render(values: &Manifests, file: Option<&Document>) -> Result<String, InputError> {
    let Manifests { platform, target, xds_listener, xds_routes, state, state_tls, filter } = values;
    let (template, execute_template, context, routes) = match platform {
        Platform::EnvoyGateway => {
            (ENVOY_GATEWAY, ENVOY_GATEWAY_EXECUTE, "", "$namespace/$workload/$listener")
        }
        Platform::IstioGateway => (ISTIO_GATEWAY, ISTIO_EXECUTE, "GATEWAY", "http.$listener"),
        Platform::IstioSidecar => (ISTIO_SIDECAR, "", "SIDECAR_INBOUND", ""),
    };
    let is_istio = *platform != Platform::EnvoyGateway;
    if is_istio && state_tls.is_some() {
        let reason = "Istio encrypts connections in the mesh itself. Omit this flag".to_owned();
        return Err(InputError::whole("--state-tls", reason));
    }
    if is_istio && xds_listener.is_some() {
        let reason = "Istio finds the listener by the port in --target. Omit this flag".to_owned();
        return Err(InputError::whole("--xds-listener", reason));
    }
    let routes = xds_routes.as_deref().map_or_else(|| routes.to_owned(), string);
    let default = || Document { name: "default rules".to_owned(), text: default_rules(*platform) };
    let mut document = file.cloned().unwrap_or_else(default);
    document.config()?;
    // Istio names the clusters of services, and balances and encrypts the way to them.
    let cluster = format!("outbound|{}||{}", state.port, state.host);
    document.text = with_state(&document.text, Some(&*cluster).filter(|_| is_istio), true);
    let config = document.config()?;
    let execute = config.rules.iter().find_map(execute_cluster).map(|(cluster, _)| cluster);
    if *platform == Platform::IstioSidecar && execute.is_some() {
        let reason = "a sidecar has no internal listener. Use `\"execute\": { \"direct\": true }`";
        let path = "rules".to_owned();
        return Err(InputError { path, ..InputError::whole(&document.name, reason.to_owned()) });
    }

    let Target { namespace, workload, listener } =
        target.clone().unwrap_or_else(|| platform.example());
    if is_istio && listener.parse::<u16>().is_err() {
        let reason = format!("`{listener}` is not a port. Write one, as istio-ingress/ingress/80");
        return Err(InputError::whole("--target", reason));
    }
    let scheme = if is_istio { "oci://" } else { "" };
    let usual = || format!("{namespace}/{workload}/{listener}");
    let mut edits: Edits = vec![
        ("$xds_listener", xds_listener.as_deref().map_or_else(usual, string)),
        ("$namespace", namespace),
        ("$workload", workload),
        ("$listener", listener),
        ("$context", context.to_owned()),
        ("$host", string(&state.host)),
        ("$port", state.port.to_string()),
        ("$image", string(&format!("{scheme}{filter}"))),
    ];
    clusters(&document, &config.state.cluster, execute, &mut edits)?;
    surroundings(&config, &mut edits);

    let execute =
        if execute.is_some() { with_execution(execute_template, &routes) } else { String::new() };
    let text = with_tls(template, &state.host, state_tls.as_deref());
    let text = match headless_service(state) {
        Some(headless) => text.replace(CHART, "").replace("$headless", &string(&headless)),
        None => replace_line(&text, CHART, ""),
    };
    let text = replace_line(&text, "$patches", ISTIO_FILTER);
    let text = replace_line(&text, "$log", &log_fields());
    let text = replace_line(&text, "$execute", &execute);
    let text = replace_line(&text, "$extension", execute_parts().0.trim_end());
    let variables: Vec<String> = variables(&config).into_iter().map(variable).collect();
    let text = replace_line(&text, "$variable", &variables.join("\n"));
    Ok(replace_line(&replace_all(&text, &edits), "$config", document.text.trim()))
}

/// The control plane of a gateway makes the service's cluster, so no manifest removes Envoy's mark there.
pub(super) fn check_direct(document: &Document, found: &mut Findings) -> Result<(), InputError> {
    for (at, rule) in document.config()?.rules.iter().enumerate() {
        if matches!(rule.execute, Execute::Detached { to: ExecuteTo::Direct, .. }) {
            let place = document.places()(&format!("rules[{at}].execute"));
            let what = "these manifests do not remove x-envoy-internal";
            let instead =
                r#"`"cluster": "latchkey_execute"`, or a service that ignores this header"#;
            found.add(Lint::ClientsLookInternal, place, what, instead);
        }
    }
    Ok(())
}

/// The template's rule, for clients as the platform knows them.
fn default_rules(platform: Platform) -> String {
    let (client, execute) = match platform {
        Platform::EnvoyGateway => {
            (r#""header": "x-client-id""#, r#""cluster": "latchkey_execute""#)
        }
        Platform::IstioGateway => {
            (r#""jwt_claim": "sub", "jwt_payload": "payload""#, r#""cluster": "latchkey_execute""#)
        }
        Platform::IstioSidecar => (r#""uri_san": true"#, r#""direct": true"#),
    };
    let text = default_config().replace(r#""header": "x-client-id""#, client);
    text.replace(r#""direct": true"#, execute)
}

/// The internal listener with the control plane's `routes`, and its cluster.
fn with_execution(template: &str, routes: &str) -> String {
    let (_, listener, cluster) = execute_parts();
    // Both are the only item of a list, and comments come first.
    let item = |list: &str| dedented(list.find("  - name").map_or(list, |at| &list[at..]), 4);
    let listener = item(listener);
    let own = listener.split_once(OWN_ROUTES).map_or(&*listener, |(before, _)| before);
    let indent = " ".repeat(own.len() - own.trim_end_matches(' ').len());
    let manager = format!(
        "{own}rds:\n{indent}  route_config_name: {routes}\n\
         {indent}  config_source: {{ ads: {{}}, initial_fetch_timeout: 0s, resource_api_version: V3 }}\n"
    );
    replace_line(&replace_line(template, "$manager", &manager), "$cluster", &item(cluster))
}

/// The name of the chart's headless Service, if `state` looks like its usual Service:
/// `RELEASE.NAMESPACE.svc`, perhaps with the cluster's domain.
fn headless_service(state: &Endpoint) -> Option<String> {
    let (release, rest) = state.host.split_once('.')?;
    let is_service = rest.split('.').nth(1) == Some("svc");
    let is_chart = is_service && state.port == CHART_PORT && !release.ends_with("-headless");
    is_chart.then(|| format!("{release}-headless.{rest}"))
}

/// The template with or without TLS to the state.
fn with_tls(template: &str, host: &str, directory: Option<&str>) -> String {
    let Some(directory) = directory else { return replace_line(template, TLS, "") };
    let text = template.replace(TLS, "");
    let text = replace_line(&text, "$socket", &tls_socket(host, directory));
    let text = replace_line(&text, "$certificate", without_comment(TLS_CERTIFICATE));
    let text = replace_line(&text, "$authority", without_comment(TLS_AUTHORITY));
    text.replace(TLS_DIRECTORY, directory.trim_end_matches('/'))
}

/// A variable of a container, from the secret of the filter.
fn variable(name: &str) -> String {
    let key = name.strip_prefix("LATCHKEY_").unwrap_or(name).to_lowercase();
    let (name, key) = (string(name), string(&key));
    format!(
        "{{ name: {name}, valueFrom: {{ secretKeyRef: {{ name: latchkey-filter, key: {key} }} }} }}"
    )
}
