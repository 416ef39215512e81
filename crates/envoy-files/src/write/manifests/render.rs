//! `envoy-config --for`: fills in a platform's template.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::flags::{Manifests, headers_set_by, istio_cluster};
use crate::endpoint::Endpoint;
use crate::input::{Document, InputError};
use crate::rules::execute_cluster;
use crate::write::image;
use crate::write::path_words::{path_words, unguarded_methods};
use crate::write::platform::{Platform, Stage};
use crate::write::site::Site;
use crate::write::state::with_state;
use crate::write::surroundings::Surroundings;
use crate::write::template::{self, yaml_string};
use crate::write::tls::StateTls;

/// The port of the state endpoint in the chart's Services.
const CHART_PORT: u16 = 7070;

/// The names that the templates can use.
#[derive(Serialize)]
struct TemplateValues<'a> {
    platform: &'static str,
    /// The numbers of the stages to print.
    stages: &'static [u8],
    site: &'a Site,
    /// Envoy's name for the routes of the internal listener, as YAML. That of a sidecar has its own
    /// route.
    #[serde(skip_serializing_if = "Option::is_none")]
    xds_routes: Option<String>,
    state: &'a Endpoint,
    /// The Service that resolves to each server's pod, if the Helm chart has one for `state`.
    headless_service: Option<String>,
    tls: Option<StateTls<'a>>,
    image: String,
    is_placeholder_image: bool,
    filter_config: &'a str,
    client_header_set_by: Option<&'a str>,
    headers_set_by: BTreeMap<String, String>,
    secret_variables: Vec<SecretVariable>,
    /// The clusters for the internal listener, of the new rules and of the running filter.
    execute_clusters: BTreeSet<&'a str>,
    /// A path without any of these words matches no rule. `None` if any path can match.
    path_words: Option<BTreeSet<String>>,
    unguarded_methods: Vec<&'static str>,
    /// Whether the internal listener must tell the filter which host the service has got.
    needs_hosts: bool,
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

/// Fills in the platform's template, and returns the YAML of the requested stages.
pub(super) fn render(
    values: &Manifests,
    site: &Site,
    mut rules: Document,
) -> Result<String, InputError> {
    let Manifests { state, state_tls, filter, .. } = values;
    let platform = site.platform;
    let cluster = platform.is_istio().then(|| istio_cluster(state));
    let needs_token = true;
    rules.text = with_state(&rules.text, cluster.as_deref(), needs_token);
    let config = rules.config()?;

    let surroundings = Surroundings::new(&config, &rules)?;
    let own_clusters = config.rules.iter().filter_map(execute_cluster).map(|(name, _)| name);
    let variables = surroundings.variables.union(&site.running.variables);

    let template_values = TemplateValues {
        platform: platform.name(),
        // The templates know the stages by their numbers.
        stages: match values.stage {
            Some(Stage::Prepare) => &[1],
            Some(Stage::Switch) => &[2],
            None => &[1, 2],
        },
        site,
        xds_routes: (platform != Platform::IstioSidecar).then(|| yaml_string(&site.xds_routes)),
        state,
        headless_service: headless_service(state),
        tls: state_tls.as_deref().map(|directory| StateTls::new(state, directory)),
        image: if platform.is_istio() { format!("oci://{filter}") } else { filter.clone() },
        is_placeholder_image: image::is_placeholder(filter),
        filter_config: rules.text.trim(),
        client_header_set_by: values.client_header_set_by.as_deref(),
        headers_set_by: headers_set_by(values, &config),
        secret_variables: variables.map(|name| SecretVariable::new(name)).collect(),
        execute_clusters: own_clusters
            .chain(site.running.execute_clusters.iter().map(String::as_str))
            .collect(),
        unguarded_methods: unguarded_methods(&config),
        needs_hosts: config.rules.iter().any(|rule| rule.statuses.needs_hosts()),
        path_words: if site.mesh.routes_name_rules { None } else { path_words(&config) },
        surroundings,
    };

    let text = template::render(platform.template(), &template_values)?;
    // Istio's templates begin each resource with `---`, so the first YAML document would have only
    // comments. Remove the separators before the first resource.
    match text.split_once("\nkind: ") {
        Some((start, rest)) => Ok(format!(
            "{}\nkind: {rest}",
            start.replace("\n---\n", "\n\n").replace("\n\n\n", "\n\n")
        )),
        // `kubectl apply` and `kubectl delete` reject a file without a resource.
        None => Ok(text + &template::render("parts/placeholder.yaml", &template_values)?),
    }
}

/// The name of the chart's headless Service, if `state` looks like its usual Service:
/// `RELEASE.NAMESPACE.svc`, perhaps with the cluster's domain.
fn headless_service(state: &Endpoint) -> Option<String> {
    let (release, rest) = state.host.split_once('.')?;
    let is_service = rest.split('.').nth(1) == Some("svc");
    let is_chart = is_service && state.port == CHART_PORT && !release.ends_with("-headless");
    is_chart.then(|| format!("{release}-headless.{rest}"))
}
