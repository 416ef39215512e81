//! Manifests for control planes. Those for the default rules are in `deploy/`.

use latchkey_core::config::{ClientName, Config, Execute, ExecuteTo, Rule};
use serde::Serialize;
use serde_json::{Value, json};

use super::authentication::CERTIFICATE_HEADER;
use super::default_rules::default_rules;
use super::platform::{Platform, Target};
use super::state::with_state;
use super::surroundings::{Surroundings, first_execute_cluster};
use super::template::{self, yaml_string};
use super::tls::StateTls;
use crate::endpoint::Endpoint;
use crate::{Document, Findings, InputError, Lint};

/// The port of the state endpoint in the chart's Services.
const CHART_PORT: u16 = 7070;

/// The cluster of the internal listener, for rules that name none.
const EXECUTE_CLUSTER: &str = "latchkey_execute";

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

/// The names that the templates can use.
#[derive(Serialize)]
struct TemplateValues<'a> {
    target: Target,
    /// Envoy's name for the target's listener, as YAML.
    xds_listener: String,
    /// Envoy's name for the target's routes, as YAML.
    xds_routes: String,
    state: &'a Endpoint,
    headless_service: Option<String>,
    tls: Option<StateTls<'a>>,
    image: String,
    filter_config: &'a str,
    secret_variables: Vec<SecretVariable>,
    surroundings: Surroundings,
}

/// An environment variable of Envoy's container, and its key in the filter's Secret.
#[derive(Serialize)]
struct SecretVariable {
    name: String,
    key: String,
}

impl SecretVariable {
    fn new(name: &str) -> Self {
        let key = name.strip_prefix("LATCHKEY_").unwrap_or(name).to_lowercase();
        Self { name: name.to_owned(), key }
    }
}

/// Writes the manifests around the filter's configuration in `file`, or around the default rules.
pub(super) fn render(values: &Manifests, file: Option<&Document>) -> Result<String, InputError> {
    let Manifests { platform, xds_listener, xds_routes, state, state_tls, filter, .. } = values;
    check_flags(values)?;
    let document = filter_config(values, file)?;
    let config = document.config()?;
    if *platform == Platform::IstioSidecar && first_execute_cluster(&config).is_some() {
        let reason = "a sidecar has no internal listener. Use `\"execute\": { \"direct\": true }`";
        let path = "rules".to_owned();
        return Err(InputError { path, ..InputError::whole(&document.name, reason.to_owned()) });
    }
    let target = target(values)?;
    let surroundings = Surroundings::new(&config, &document)?;

    let Target { namespace, workload, listener } = &target;
    let usual_listener = format!("{namespace}/{workload}/{listener}");
    let usual_routes =
        if platform.is_istio() { format!("http.{listener}") } else { usual_listener.clone() };
    let template_values = TemplateValues {
        target,
        xds_listener: xds_listener.as_deref().map_or(usual_listener, yaml_string),
        xds_routes: xds_routes.as_deref().map_or(usual_routes, yaml_string),
        state,
        headless_service: headless_service(state),
        tls: state_tls.as_deref().map(|directory| StateTls::new(state, directory)),
        image: if platform.is_istio() { format!("oci://{filter}") } else { filter.clone() },
        filter_config: document.text.trim(),
        secret_variables: surroundings.variables.iter().map(|it| SecretVariable::new(it)).collect(),
        surroundings,
    };
    template::render(&format!("{}.yaml", platform.name()), &template_values)
}

/// Rejects the flags that mean nothing on this platform.
fn check_flags(values: &Manifests) -> Result<(), InputError> {
    if values.platform.is_istio() && values.state_tls.is_some() {
        let reason = "Istio encrypts connections in the mesh itself. Omit this flag".to_owned();
        return Err(InputError::whole("--state-tls", reason));
    }
    if values.platform.is_istio() && values.xds_listener.is_some() {
        let reason = "Istio finds the listener by the port in --target. Omit this flag".to_owned();
        return Err(InputError::whole("--xds-listener", reason));
    }
    Ok(())
}

/// The filter's configuration, with the way to the state that this platform needs.
fn filter_config(values: &Manifests, file: Option<&Document>) -> Result<Document, InputError> {
    let Manifests { platform, state, .. } = values;
    let mut document = match file {
        Some(file) => file.clone(),
        None => default_rules(Some(*platform))?,
    };
    // Errors must point at the user's own text, so check the text before changing it.
    let config = document.config()?;
    if *platform != Platform::IstioSidecar {
        document.text = with_gateway_routes(&document.text, &config);
    }
    // Istio names the clusters of services, and balances and encrypts the way to them.
    let cluster = platform.is_istio().then(|| format!("outbound|{}||{}", state.port, state.host));
    document.text = with_state(&document.text, cluster.as_deref(), true);
    Ok(document)
}

/// Lets the rules that choose no way to execute use the gateway's routes. A direct execution would skip
/// the rewrites and headers of these routes.
fn with_gateway_routes(text: &str, config: &Config) -> String {
    if !config.rules.iter().any(|rule| rule.has_default_execute) {
        return text.to_owned();
    }
    let mut written: Value = serde_json::from_str(text).unwrap_or_default();
    let written_rules = written.get_mut("rules").and_then(Value::as_array_mut);
    for (written_rule, rule) in written_rules.into_iter().flatten().zip(&config.rules) {
        if rule.has_default_execute {
            written_rule["execute"]["cluster"] = json!(EXECUTE_CLUSTER);
        }
    }
    format!("{written:#}")
}

fn target(values: &Manifests) -> Result<Target, InputError> {
    let target = values.target.clone().unwrap_or_else(|| values.platform.example());
    let listener = &target.listener;
    if values.platform.is_istio() && listener.parse::<u16>().is_err() {
        let reason = format!("`{listener}` is not a port. Write one, as istio-ingress/ingress/80");
        return Err(InputError::whole("--target", reason));
    }
    Ok(target)
}

/// Reports the rules that the manifests of a gateway cannot execute as its routes would.
pub(super) fn check_gateway(document: &Document, found: &mut Findings) -> Result<(), InputError> {
    for (at, rule) in document.config()?.rules.iter().enumerate() {
        let Execute::Detached { to, .. } = &rule.execute else { continue };
        let place = document.places()(&format!("rules[{at}].execute"));
        if *to == ExecuteTo::Direct && !rule.has_default_execute {
            // The control plane makes the service's cluster, so no manifest removes Envoy's mark there.
            let what = "these manifests do not remove x-envoy-internal, and direct executions keep \
                        a client's header that a route would overwrite";
            let instead =
                r#"`"cluster": "latchkey_execute"`, or a service that trusts no such header"#;
            found.add(Lint::ClientsLookInternal, place, what, instead);
        } else if knows_clients_by_certificate(rule) {
            let what = "routes cannot set headers from a client's certificate in the internal \
                        listener, so it answers these clients with 403";
            let instead =
                r#"`"mode": "attached"`, or `routes_ignore_certificates = true` in the manifests"#;
            found.add(Lint::HeaderLost, place, what, instead);
        }
    }
    Ok(())
}

fn knows_clients_by_certificate(rule: &Rule) -> bool {
    rule.clients().any(|client| match &client.name {
        ClientName::UriSan => true,
        ClientName::Header(name) => name == CERTIFICATE_HEADER,
        ClientName::JwtClaim { .. } | ClientName::Fixed(_) => false,
    })
}

/// The name of the chart's headless Service, if `state` looks like its usual Service:
/// `RELEASE.NAMESPACE.svc`, perhaps with the cluster's domain.
fn headless_service(state: &Endpoint) -> Option<String> {
    let (release, rest) = state.host.split_once('.')?;
    let is_service = rest.split('.').nth(1) == Some("svc");
    let is_chart = is_service && state.port == CHART_PORT && !release.ends_with("-headless");
    is_chart.then(|| format!("{release}-headless.{rest}"))
}
