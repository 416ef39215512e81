//! `latchkey check`: finds rules that store their keys together, but take client names from different *sources*, such
//! as two JWT issuers or CAs. `alice` of one source would get the stored responses of `alice` of the other.

use std::collections::BTreeSet;

use latchkey_core::config::{ClientName, Rule, RuleMode};

use super::{CERTIFICATE_HEADER, jwt_proves, proxy_that_sets};
use crate::checks::{Case, Findings, Lint};
use crate::finding::Place;
use crate::node::Node;
use crate::read::{Filter, Route, jwt};

/// Filter chains that have the same value here have the same clients, as their owner declares.
pub(crate) const SAME_CLIENTS: &str = "metadata.filter_metadata.latchkey.clients";

/// The advice for users whose sources never give one name to different clients.
pub(crate) const DECLARE: &str = "If a name always means the same client, write `metadata: { filter_metadata: \
                                  { latchkey: { clients: shared } } }` into each filter chain";

/// Who names a rule's clients.
#[derive(Default, PartialEq)]
struct Source {
    /// For messages.
    label: String,
    /// What identifies the source: issuers, CAs, services or API keys. Sources that share a value count as one source.
    marks: BTreeSet<String>,
    /// All names, if the file lists them.
    names: Option<BTreeSet<String>>,
}

/// The clients of a rule in a filter chain.
#[derive(PartialEq)]
struct Clients {
    /// The state cluster, the namespace and the realm. Clients can share keys only if all three are equal.
    space: (String, String, Option<String>),
    name: ClientName,
    source: Source,
    declared: Option<String>,
    place: Place,
    observes: bool,
}

/// The clients of all filters in a document.
#[derive(Default)]
pub(in crate::checks) struct Sources(Vec<Clients>);

impl Sources {
    /// Compares the clients of each of this filter's rules with those of all rules checked so far.
    pub(in crate::checks) fn check(&mut self, case: &Case<'_>, found: &mut Findings) {
        let (manager, config) = (case.guard.manager, case.config);
        for rule in &config.rules {
            let routes = case.routes(rule);
            if routes.is_empty() && case.gateway.route_config(manager).is_some() {
                continue;
            }
            let Some(source) = source(case, rule, &routes) else { continue };
            let (cluster, realm) = (config.state.cluster.clone(), rule.client.realm.clone());
            let clients = Clients {
                space: (cluster, config.namespace.clone(), realm),
                name: rule.client.name.clone(),
                source,
                declared: manager.chain.text(SAME_CLIENTS).map(str::to_owned),
                place: case.place(&manager.node.path_of("http_filters")),
                observes: rule.mode == RuleMode::Observe,
            };
            if let Some(other) = self.0.iter().find(|earlier| earlier.collide(&clients)) {
                report(other, &clients, found);
            }
            if !self.0.contains(&clients) {
                self.0.push(clients);
            }
        }
    }
}

impl Clients {
    fn collide(&self, other: &Self) -> bool {
        let names = self.source.names.as_ref().zip(other.source.names.as_ref());
        // `crate::rules` already reports rules of one filter that read the client's name from different places.
        let is_reported = self.place == other.place && self.name != other.name;
        self.space == other.space
            && !is_reported
            && (self.declared.is_none() || self.declared != other.declared)
            && self.source.marks.is_disjoint(&other.source.marks)
            && names.is_none_or(|(own, others)| !own.is_disjoint(others))
    }
}

fn report(first: &Clients, second: &Clients, found: &mut Findings) {
    let listener = first.place.listener.as_deref().unwrap_or_default();
    let (there, how) = if first.place == second.place {
        ("another rule".to_owned(), "")
    } else if first.place.listener == second.place.listener {
        let how = ". `--into` gives all chains of a listener the same rules, so it needs a listener for each";
        ("another filter chain".to_owned(), how)
    } else {
        let how = ". `--into` with `--listener` and `--config` gives a listener its own rules";
        (format!("the listener `{listener}`"), how)
    };
    let what = format!(
        "clients get their names from {} here, and from {} in {there}. Two with the same name would \
         get each other's responses",
        second.source.label, first.source.label
    );
    let instead = format!("a `client.realm` for the newer of them{how}. {DECLARE}");
    let mut finding = Findings::default();
    let target = if first.observes || second.observes { &mut finding } else { &mut *found };
    target.add(Lint::ClientsCollide, second.place.clone(), what, instead);
    found.add_after_switch(finding);
}

/// Finds what gives the rule's clients their names. `None` if the file does not show a source that could collide.
fn source<'a>(case: &Case<'a>, rule: &Rule, routes: &[Route<'a>]) -> Option<Source> {
    let issuers = || of_providers(&naming_providers(case, rule, routes));
    match &rule.client.name {
        ClientName::Fixed(_) => None,
        ClientName::UriSan => of_certificates(&case.guard.manager.chain),
        ClientName::Header(name) if name == CERTIFICATE_HEADER => {
            of_certificates(&case.guard.manager.chain)
        }
        ClientName::JwtClaim { .. } => issuers(),
        // A whole token cannot be mistaken for one of another issuer.
        ClientName::Header(name) if name == "authorization" => None,
        ClientName::Header(name) => issuers()
            .or_else(|| {
                running(case, routes).rev().find_map(|filter| of_filter(case, filter, name))
            })
            .or_else(|| of_proxy(case, name)),
    }
}

/// The filters before Latchkey that run on these routes.
fn running<'a>(
    case: &Case<'a>,
    routes: &[Route<'a>],
) -> impl DoubleEndedIterator<Item = &'a Filter<'a>> {
    case.guard
        .before()
        .iter()
        .filter(|filter| routes.is_empty() || routes.iter().any(|route| route.runs(filter)))
}

/// The providers of tokens from which the rule takes the names of its clients.
pub(super) fn naming_providers<'a>(
    case: &Case<'a>,
    rule: &Rule,
    routes: &[Route<'a>],
) -> Vec<(&'a str, Node<'a>)> {
    let gives_name = |provider: &Node<'_>| match &rule.client.name {
        ClientName::JwtClaim { payload, .. } => {
            provider.text("payload_in_metadata") == Some(payload)
        }
        ClientName::Header(name) => name != "authorization" && jwt_proves(provider, name),
        ClientName::Fixed(_) | ClientName::UriSan => false,
    };
    providers(case, rule, routes).into_iter().filter(|(_, it)| gives_name(it)).collect()
}

/// The providers of `jwt_authn` that see the rule's requests before Latchkey does.
pub(super) fn providers<'a>(
    case: &Case<'a>,
    rule: &Rule,
    routes: &[Route<'a>],
) -> Vec<(&'a str, Node<'a>)> {
    running(case, routes).flat_map(|it| jwt::providers(it, rule, routes)).collect()
}

fn of_providers(providers: &[(&str, Node<'_>)]) -> Option<Source> {
    let (name, first) = providers.first()?;
    let label = match first.text("issuer") {
        Some(issuer) => format!("the issuer `{issuer}`"),
        None => format!("the keys of the provider `{name}`"),
    };
    // Identify each provider by its `issuer`. If it has no `issuer`, use its JWKS: the URI, or the local key set.
    let mut marks = BTreeSet::new();
    for (_, provider) in providers {
        let keys = provider.at("remote_jwks.http_uri.uri").or(provider.get("local_jwks"));
        marks.extend(provider.get("issuer").or(keys).map(|it| it.value().to_string()));
    }
    (!marks.is_empty()).then_some(Source { label, marks, names: None })
}

fn of_proxy(case: &Case<'_>, header: &str) -> Option<Source> {
    let label = format!("the proxy `{}`", proxy_that_sets(case.guard.manager, header)?);
    Some(Source { marks: BTreeSet::from([label.clone()]), label, names: None })
}

fn of_certificates(chain: &Node<'_>) -> Option<Source> {
    let socket = chain.get("transport_socket")?.typed_config()?;
    let tls = socket.get("downstream_tls_context").unwrap_or(socket).get("common_tls_context")?;
    let fields = [
        "validation_context.trusted_ca",
        "validation_context_sds_secret_config.name",
        "combined_validation_context.validation_context_sds_secret_config.name",
        "combined_validation_context.default_validation_context.trusted_ca",
    ];
    let authority = fields.iter().find_map(|it| tls.at(it))?;
    let name = authority.text("filename").or(authority.value().as_str()).unwrap_or("trusted_ca");
    Some(single(format!("the authority `{name}`"), &authority))
}

fn of_filter(case: &Case<'_>, filter: &Filter<'_>, header: &str) -> Option<Source> {
    let config = filter.config()?;
    let is =
        |field: &str| config.text(field).is_some_and(|value| value.eq_ignore_ascii_case(header));
    match filter.kind {
        "ApiKeyAuth" if is("forwarding.header") => {
            let credentials = config.items("credentials");
            let all = |field: &str| -> BTreeSet<String> {
                credentials
                    .iter()
                    .filter_map(|credential| credential.text(field))
                    .map(str::to_owned)
                    .collect()
            };
            let label = format!("the API keys of `{}`", filter.name());
            (!credentials.is_empty()).then(|| Source {
                label,
                marks: all("key"),
                names: Some(all("client")),
            })
        }
        "BasicAuth" if is("forward_username_header") => {
            Some(single(format!("the users of `{}`", filter.name()), &config.get("users")?))
        }
        "ExtAuthz" if !super::opaque::ignores(filter.kind, &config, None, header) => {
            let fields = [
                "http_service.server_uri.cluster",
                "grpc_service.envoy_grpc.cluster_name",
                "grpc_service.google_grpc.target_uri",
            ];
            let service = fields.iter().find_map(|it| config.at(it))?;
            let name = service.value().as_str()?;
            // Compare endpoints where possible, because two clusters can lead to the same service.
            let hosts =
                case.gateway.cluster(name).and_then(|it| it.at("load_assignment.endpoints"));
            Some(single(format!("the service `{name}`"), &hosts.unwrap_or(service)))
        }
        _ => None,
    }
}

fn single(label: String, mark: &Node<'_>) -> Source {
    Source { label, marks: BTreeSet::from([mark.value().to_string()]), names: None }
}
