//! `envoy-config --for`: generates Kubernetes manifests for Istio or Envoy Gateway. `deploy/` has
//! the default ones.
//!
//! They come in two stages. The first changes no request, and the second switches the filter on.
//! Neither has anything that protects the user's routes, so deleting them takes away only Latchkey.
//!
//! A *dump* is the `/config_dump` of a running Envoy. Without one, the usual names are assumed. The
//! filter sends a guarded request upstream itself (it *executes* it), either straight to the
//! route's cluster (*direct*) or through an *internal listener* of Envoy that has the routes.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{ClientName, Config, Execute, ExecuteTo, Rule};
use serde::Serialize;

use super::choices::{Choice, with_choices};
use super::default_rules::default_rules;
use super::dump::{self, Question};
use super::image;
use super::path_words::{path_words, unguarded_methods};
use super::platform::{Platform, RouteName, Stage, Target};
use super::site::{Inbound, Site};
use super::state::with_state;
use super::surroundings::Surroundings;
use super::template::{self, yaml_string};
use super::tls::StateTls;
use crate::checks::CERTIFICATE_HEADER;
use crate::coverage::differences;
use crate::endpoint::Endpoint;
use crate::rules::client_headers;
use crate::rules::{execute_cluster, is_direct};
use crate::{Document, Findings, InputError, Lint, Output};

/// The port of the state endpoint in the chart's Services.
const CHART_PORT: u16 = 7070;

/// The Service of `latchkey serve`.
pub const STATE_SERVICE: &str = "latchkey.latchkey.svc.cluster.local:7070";

/// The values to fill in.
#[derive(Clone, Debug)]
pub struct Manifests {
    /// Where Envoy runs.
    pub platform: Platform,
    /// The `/config_dump` of one of the Envoys. It has the names, the routes and the filters.
    pub dump: Option<Document>,
    /// The only stage to print.
    pub stage: Option<Stage>,
    /// What to guard. By default, the names in the dump, or else those in `deploy/`.
    pub target: Option<Target>,
    /// Without a dump: the routes of Envoy Gateway that get the filter.
    pub routes: Vec<RouteName>,
    /// Without a dump: Envoy's name for the target's listener, if Envoy Gateway does not use the
    /// usual one.
    pub xds_listener: Option<String>,
    /// Without a dump: Envoy's name for the target's routes, if it is not the usual one.
    pub xds_routes: Option<String>,
    /// What sets the header that names a rule's clients, in the user's words.
    pub client_header_set_by: Option<String>,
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

const PREFER_SIDECAR: &str = "if your service has a sidecar, use --for istio-sidecar instead. Only \
    the last proxy knows whether a request has reached the service. Behind a guarded gateway, each \
    request that arrives while the service restarts becomes a stuck key";

const SIDECAR_REPLACES: &str = "only one Sidecar applies to a pod. If the pod, its namespace or \
                                the mesh has one, copy its `egress` and `outboundTrafficPolicy` \
                                into the printed one, or the pod loses these limits";

const SIDECAR_ASSUMED: &str = "the Sidecar and the patch of the service's cluster assume HTTP/1. \
                               To read the protocol from your Envoy, pass --envoy";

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
pub(super) fn print(values: &Manifests, file: Option<&Document>) -> Result<Output, InputError> {
    check_flags(values)?;
    let rules = match file {
        Some(file) => file.clone(),
        None => default_rules(Some(values.platform))?,
    };
    // Errors must point at the user's own text, so check the text before changing it.
    let config = rules.config()?;

    let plan = match &values.dump {
        Some(dump) => dump::read(&Question {
            dump,
            platform: values.platform,
            target: values.target.as_ref(),
            rules: &rules,
            config: &config,
            headers_set_by: &headers_set_by(values, &config),
            stage: values.stage,
            state_cluster: &istio_cluster(&values.state),
        })?,
        None => assume(values, &rules, &config)?,
    };

    let mut notes = plan.notes;
    if !plan.refusals.all().is_empty() {
        return Ok(Output::generated(String::new(), &plan.refusals, &notes));
    }

    let mut findings = crate::check(file, None)?;
    for warning in plan.warnings.all() {
        findings.push(warning.clone());
    }
    if values.platform != Platform::IstioSidecar {
        check_gateway(&rules, &config, &plan.site, &mut findings);
    }

    // A dump does not show whether the service's pods have sidecars.
    if matches!(values.platform, Platform::IstioGateway | Platform::IstioGatewayApi)
        && values.stage != Some(Stage::Switch)
    {
        notes.push(PREFER_SIDECAR.to_owned());
    }
    if plan.site.mesh.inbound.is_some() && values.stage != Some(Stage::Switch) {
        notes.push(SIDECAR_REPLACES.to_owned());
    }

    let text = render(values, &plan.site, plan.rules)?;
    // Stage 1 needs no image.
    if text.contains(&values.filter) {
        notes.extend(image::check(&values.filter, values.dump.is_some())?);
    }
    Ok(Output::generated(text, &findings, &notes))
}

/// The proxy that the user has named, for each header that names clients.
fn headers_set_by(values: &Manifests, config: &Config) -> BTreeMap<String, String> {
    let Some(proxy) = &values.client_header_set_by else { return BTreeMap::new() };
    let headers = config.rules.iter().flat_map(client_headers);
    headers.map(|header| (header.to_owned(), proxy.clone())).collect()
}

/// The name of the cluster that Istio makes for the servers. The filter uses that cluster, because
/// Istio balances and encrypts its connections.
fn istio_cluster(state: &Endpoint) -> String {
    format!("outbound|{}||{}", state.port, state.host)
}

/// Fills in the platform's template, and returns the YAML of the requested stages.
fn render(values: &Manifests, site: &Site, mut rules: Document) -> Result<String, InputError> {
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

/// Rejects the flags that mean nothing on this platform.
fn check_flags(values: &Manifests) -> Result<(), InputError> {
    let not_for_istio = [
        ("--state-tls", values.state_tls.is_some(), "encrypts connections in the mesh itself"),
        (
            "--xds-listener",
            values.xds_listener.is_some(),
            "finds the listener by the port in --target",
        ),
        ("--route", !values.routes.is_empty(), "runs the filter on all routes of a port"),
    ];
    for (flag, is_given, why) in not_for_istio {
        if is_given && values.platform.is_istio() {
            return Err(InputError::whole(flag, format!("Istio {why}. Omit this flag")));
        }
    }

    if let Some(Target { listener: name, .. }) = &values.target
        && values.platform.is_istio()
        && name.parse::<u16>().is_err()
    {
        let reason = format!("`{name}` is not a port. Write one, as istio-ingress/ingress/80");
        return Err(InputError::whole("--target", reason));
    }
    Ok(())
}

/// The plan without a dump, from the flags and the usual names.
fn assume(values: &Manifests, rules: &Document, config: &Config) -> Result<dump::Plan, InputError> {
    let platform = values.platform;
    let target = values.target.clone().unwrap_or_else(|| platform.example());
    let mut site = Site::assumed(platform, target, &values.routes);
    if let (Some(name), Some(listener)) = (&values.xds_listener, site.listeners.first_mut()) {
        listener.name.clone_from(name);
    }

    if let Some(name) = &values.xds_routes {
        site.xds_routes.clone_from(name);
    }
    site.enable_assumed_routes();

    let mut notes = Vec::new();
    // A rule that leaves the mode to us gets the internal listener.
    let asks_for_direct =
        |rule: &Rule| (is_direct(rule) && !rule.has_default_execute) || rule.asks_who_calls();
    if platform == Platform::IstioSidecar && config.rules.iter().any(asks_for_direct) {
        site.mesh.inbound = Some(Inbound::assumed());
        notes.push(SIDECAR_ASSUMED.to_owned());
    }

    let refusals = match values.client_header_set_by {
        Some(_) => Findings::default(),
        None => refuse_client_headers(rules, config),
    };

    let text = with_choices(&rules.text, config, &vec![Choice::default(); config.rules.len()]);
    let rules = Document { name: rules.name.clone(), text };
    // The choices must not make the rules invalid.
    rules.config()?;
    if refusals.all().is_empty() && values.stage != Some(Stage::Prepare) {
        notes.extend(differences::of_rules(config));
    }
    Ok(dump::Plan { site, rules, refusals, warnings: Findings::default(), notes })
}

/// Without a dump, nothing shows that clients cannot send the header with their name themselves.
fn refuse_client_headers(rules: &Document, config: &Config) -> Findings {
    let mut refusals = Findings::default();
    for (index, rule) in config.rules.iter().enumerate() {
        let Some(header) = client_headers(rule).next() else { continue };

        let place = rules.places()(&format!("rules[{index}].client"));
        let what = format!("`{header}` names the clients, and nothing shows what sets that header");
        let instead = "--envoy with the running Envoy's dump, or --client-header-set-by with the name of \
             what overwrites that header in every request. If nothing does, know clients by \
             `jwt_claim` or `uri_san`";
        refusals.add(Lint::ClientForgeable, place, what, instead);
    }
    refusals
}

/// Reports the rules that the manifests of a gateway cannot execute as its routes would.
fn check_gateway(document: &Document, config: &Config, site: &Site, found: &mut Findings) {
    for (index, rule) in config.rules.iter().enumerate() {
        if rule.asks_who_calls() && site.policies.direct_clusters.is_empty() {
            let place = document.places()(&format!("rules[{index}].client"));
            let what = "these manifests do not remove x-envoy-internal from the call that asks who \
                        a client is";
            found.add(
                Lint::ClientsLookInternal,
                place,
                what,
                "a service that trusts no such header",
            );
        }

        let Execute::Detached { to, .. } = &rule.execute else { continue };
        let place = document.places()(&format!("rules[{index}].execute"));
        let is_direct = *to == ExecuteTo::Direct && !rule.has_default_execute;
        if is_direct && site.policies.direct_clusters.is_empty() {
            // Envoy marks the filter's direct calls with `x-envoy-internal`. The control plane
            // makes the service's cluster, and no manifest patches it to remove that header.
            let what = "these manifests do not remove x-envoy-internal, and direct attempts keep \
                        a client's header that a route would overwrite";
            let instead =
                r#"`"cluster": "latchkey_execute"`, or a service that trusts no such header"#;
            found.add(Lint::ClientsLookInternal, place, what, instead);
        } else if !is_direct && !site.is_read && knows_clients_by_certificate(rule) {
            let what = "routes cannot set headers from a client's certificate in the internal \
                        listener, so it answers these clients with 403";
            let instead =
                r#"`"mode": "attached"`, or `routes_ignore_certificates = true` in the manifests"#;
            found.add(Lint::HeaderLost, place, what, instead);
        }
    }
}

fn knows_clients_by_certificate(rule: &Rule) -> bool {
    rule.clients().any(|client| match &client.name {
        ClientName::UriSan => true,
        ClientName::Header(name) => name == CERTIFICATE_HEADER,
        ClientName::JwtClaim { .. } | ClientName::Login(_) | ClientName::Fixed(_) => false,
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
