//! `latchkey check`: finds rules that store their keys together, but take client names from
//! different *sources*, such as two JWT issuers or CAs. `alice` of one source would get the stored
//! responses of `alice` of the other.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{ClientName, ClientRule, Rule, RuleMode};

use super::{CERTIFICATE_HEADER, Proof, header_proof, jwt_proves, proxy_that_sets};
use crate::checks::{Case, Findings, Lint};
use crate::finding::Place;
use crate::node::Node;
use crate::read::{Filter, Route, jwt};

/// Filter chains that have the same value here have the same clients, as their owner declares.
pub(crate) const SAME_CLIENTS: &str = "metadata.filter_metadata.latchkey.clients";

/// The advice for users whose sources never give one name to different clients.
pub(crate) const DECLARE: &str = "If a name always means the same client, write `metadata: { \
    filter_metadata: { latchkey: { clients: shared } } }` into each filter chain";

/// Who names a rule's clients.
#[derive(Default, PartialEq)]
struct Source {
    /// For messages.
    label: String,
    /// What identifies the source: issuers, CAs, services or API keys. Sources that share a value
    /// count as one source.
    identifiers: BTreeSet<String>,
    /// All names with their API keys, if the file lists them.
    names: Option<BTreeMap<String, BTreeSet<String>>>,
    /// Whether the file does not show where the names come from, as with a script.
    is_unknown: bool,
}

/// Where keys are stored. Equal client names share their keys only if all three fields are equal.
#[derive(PartialEq)]
struct Space {
    state_cluster: String,
    namespace: String,
    realm: Option<String>,
}

/// Why two clients with the same name can get each other's responses.
enum Collision<'a> {
    /// Two sources store their keys in one space.
    SameSpace,
    /// Two sources have their own spaces, but a rule's earlier settings (`previous`) still read
    /// keys from a common one.
    PreviousSpace,
    /// Two lists of API keys overlap, but have different keys for this name.
    OtherApiKeys(&'a str),
    /// It is unknown whether the two sources are the same.
    UnknownSource,
}

/// The clients of a rule in a filter chain.
#[derive(PartialEq)]
struct Clients {
    space: Space,
    previous_spaces: Vec<Space>,
    name: ClientName,
    source: Source,
    /// The chain's value at [`SAME_CLIENTS`].
    declared: Option<String>,
    place: Place,
    /// Whether the rule only observes, so that a collision does no harm until it enforces.
    observes: bool,
}

/// The clients of all filters in a document.
#[derive(Default)]
pub(in crate::checks) struct Sources(Vec<Clients>);

impl Sources {
    /// Compares the clients of each of this filter's rules with those of all rules checked so far.
    pub(in crate::checks) fn check(&mut self, case: &Case<'_>, found: &mut Findings) {
        let manager = case.guard.manager;
        let config = case.config;
        for rule in &config.rules {
            let routes = case.routes(rule);
            // The routes are known, and none leads to this rule, so it has no clients here.
            if routes.is_empty() && case.gateway.route_config(manager).is_some() {
                continue;
            }
            let Some(source) = source(case, rule, &routes) else { continue };

            let space = |namespace: &str, client: &ClientRule| Space {
                state_cluster: config.state.cluster.clone(),
                namespace: namespace.to_owned(),
                realm: client.realm.clone(),
            };
            let clients = Clients {
                space: space(&config.namespace, &rule.client),
                previous_spaces: rule
                    .previous
                    .iter()
                    .map(|old| space(&old.namespace, &old.client))
                    .collect(),
                name: rule.client.name.clone(),
                source,
                declared: manager.chain.text(SAME_CLIENTS).map(str::to_owned),
                place: case.place(&manager.node.path_of("http_filters")),
                observes: rule.mode == RuleMode::Observe,
            };

            let collisions =
                self.0.iter().filter_map(|earlier| Some((earlier, earlier.collision(&clients)?)));
            // Report one collision, and prefer the certain kind, `SameSpace`: `false` sorts first.
            let worst =
                collisions.min_by_key(|(_, collision)| !matches!(collision, Collision::SameSpace));
            if let Some((earlier, collision)) = worst {
                report(earlier, &clients, &collision, found);
            }

            if !self.0.contains(&clients) {
                self.0.push(clients);
            }
        }
    }
}

impl Clients {
    fn spaces(&self) -> impl Iterator<Item = &Space> {
        [&self.space].into_iter().chain(&self.previous_spaces)
    }

    /// How a client of `self` and one of `other` could share keys. `None` if they cannot, if
    /// another check reports it, or if the user has declared that they are the same clients.
    fn collision(&self, other: &Self) -> Option<Collision<'_>> {
        let is_same_space = self.space == other.space;
        let shares_space = self.spaces().any(|own| other.spaces().any(|space| space == own));
        // `crate::rules` already reports rules of one filter that read the client's name from
        // different places.
        let is_reported = is_same_space && self.place == other.place && self.name != other.name;
        let is_declared = self.declared.is_some() && self.declared == other.declared;
        if !shares_space || is_reported || is_declared {
            return None;
        }

        let is_same_source = !self.source.identifiers.is_disjoint(&other.source.identifiers);
        // Two lists of API keys collide only in a name that both have, with no key in common.
        // Without such a name, `?` returns "no collision".
        if let (Some(own), Some(others)) = (&self.source.names, &other.source.names) {
            let (name, _) = own.iter().find(|(name, keys)| {
                others.get(*name).is_some_and(|other_keys| other_keys.is_disjoint(keys))
            })?;
            if is_same_source && is_same_space {
                return Some(Collision::OtherApiKeys(name));
            }
        } else if is_same_source {
            return None;
        }

        if self.source.is_unknown || other.source.is_unknown {
            return Some(Collision::UnknownSource);
        }
        Some(if is_same_space { Collision::SameSpace } else { Collision::PreviousSpace })
    }
}

/// Reports the collision at `second`, the rule that was checked later.
fn report(first: &Clients, second: &Clients, collision: &Collision<'_>, found: &mut Findings) {
    let listener = first.place.listener.as_deref().unwrap_or_default();
    let (there, how) = if first.place == second.place {
        ("another rule".to_owned(), "")
    } else if first.place.listener == second.place.listener {
        let how = ". `--into` gives all chains of a listener the same rules, so it needs a \
                   listener for each";
        ("another filter chain".to_owned(), how)
    } else {
        let how = ". `--into` with `--listener` and `--config` gives a listener its own rules";
        (format!("the listener `{listener}`"), how)
    };

    let sources = format!(
        "clients get their names from {} here, and from {} in {there}",
        second.source.label, first.source.label
    );

    let (lint, risk, instead) = match collision {
        Collision::SameSpace => (
            Lint::ClientsCollide,
            "Two with the same name would get each other's responses".to_owned(),
            format!(
                "a `client.realm` for the newer of them, with its old `client` in `previous` if it \
                 has stored keys{how}. {DECLARE}"
            ),
        ),
        Collision::PreviousSpace => (
            Lint::ClientsMayCollide,
            "Under the previous settings, two with the same name can still share keys".to_owned(),
            "no `previous` or `previous_namespace`, once the old keys have expired".to_owned(),
        ),
        Collision::UnknownSource => (
            Lint::ClientsMayCollide,
            "It is unknown whether a name means the same client in both".to_owned(),
            format!("a `client.realm` for the newer of them, if names can repeat{how}. {DECLARE}"),
        ),
        // Do not advise a `realm` here. It would also split the clients that are in both lists, and
        // their retries would run again.
        Collision::OtherApiKeys(name) => (
            Lint::ClientsMayCollide,
            format!("`{name}` has other API keys in each, and may be two clients"),
            format!(
                "a new name for one of them. Wait until that client retries nothing, because a new \
                 name hides its stored keys. {DECLARE}"
            ),
        ),
    };

    let what = format!("{sources}. {risk}");
    let mut after_switch = Findings::default();
    if first.observes || second.observes {
        after_switch.add(lint, second.place.clone(), what, instead);
    } else {
        found.add(lint, second.place.clone(), what, instead);
    }
    found.add_after_switch(after_switch);
}

/// Finds what gives the rule's clients their names. `None` if their names cannot collide, or if
/// nothing gives them one, which other checks report.
fn source<'a>(case: &Case<'a>, rule: &Rule, routes: &[Route<'a>]) -> Option<Source> {
    let chain = &case.guard.manager.chain;
    let issuers = || of_providers(&naming_providers(case, rule, routes));
    match &rule.client.name {
        ClientName::Fixed(_) => None,
        ClientName::Login(_) => Some(of_services(routes)),
        ClientName::UriSan => of_certificates(chain),
        ClientName::Header(name) if name == CERTIFICATE_HEADER => of_certificates(chain),
        ClientName::JwtClaim { .. } => issuers(),
        // A whole token cannot be mistaken for one of another issuer.
        ClientName::Header(name) if name == "authorization" => None,
        ClientName::Header(name) => issuers()
            .or_else(|| {
                running(case, routes).rev().find_map(|filter| of_filter(case, filter, name))
            })
            .or_else(|| of_proxy(case, name))
            .or_else(|| of_unknown_filter(case, rule, routes, name)),
    }
}

/// The services that a rule asks who calls.
fn of_services(routes: &[Route<'_>]) -> Source {
    let clusters: BTreeSet<_> =
        routes.iter().flat_map(Route::clusters).map(str::to_owned).collect();
    let label = format!("the service `{}`", Vec::from_iter(clusters.clone()).join("`, `"));
    Source { label, identifiers: clusters, names: None, is_unknown: true }
}

/// The last filter that may write the client's name into `header`, such as a script. Two such
/// filters count as one source if their settings are equal.
fn of_unknown_filter<'a>(
    case: &Case<'a>,
    rule: &Rule,
    routes: &[Route<'a>],
    header: &str,
) -> Option<Source> {
    let may_set = |filter: &&Filter<'_>| {
        header_proof(case, std::slice::from_ref(*filter), header, rule) != Proof::None
    };
    let filter = running(case, routes).rfind(may_set)?;

    let configs = filter.configs_on(routes);
    let settings: BTreeSet<_> = configs.iter().map(|config| config.value().to_string()).collect();
    Some(Source {
        label: format!("the filter `{}`", filter.name()),
        identifiers: BTreeSet::from([String::from_iter(settings)]),
        names: None,
        is_unknown: true,
    })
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
        ClientName::Fixed(_) | ClientName::UriSan | ClientName::Login(_) => false,
    };
    providers(case, rule, routes).into_iter().filter(|(_, provider)| gives_name(provider)).collect()
}

/// The providers of `jwt_authn` that see the rule's requests before Latchkey does.
pub(super) fn providers<'a>(
    case: &Case<'a>,
    rule: &Rule,
    routes: &[Route<'a>],
) -> Vec<(&'a str, Node<'a>)> {
    running(case, routes).flat_map(|filter| jwt::providers(filter, rule, routes)).collect()
}

fn of_providers(providers: &[(&str, Node<'_>)]) -> Option<Source> {
    let (name, first) = providers.first()?;
    let label = match first.text("issuer") {
        Some(issuer) => format!("the issuer `{issuer}`"),
        None => format!("the keys of the provider `{name}`"),
    };

    let signers = providers.iter().filter_map(|(_, provider)| jwt::issuer(provider));
    let identifiers: BTreeSet<_> = signers.map(|signer| signer.to_string()).collect();
    (!identifiers.is_empty()).then_some(Source { label, identifiers, ..Source::default() })
}

fn of_proxy(case: &Case<'_>, header: &str) -> Option<Source> {
    let label = format!("the proxy `{}`", proxy_that_sets(case.guard.manager, header)?);
    Some(Source { identifiers: BTreeSet::from([label.clone()]), label, ..Source::default() })
}

/// The CA that a filter chain trusts for client certificates.
fn of_certificates(chain: &Node<'_>) -> Option<Source> {
    let socket = chain.get("transport_socket")?.typed_config()?;
    let tls = socket.get("downstream_tls_context").unwrap_or(socket).get("common_tls_context")?;

    let fields = [
        "validation_context.trusted_ca",
        "validation_context_sds_secret_config.name",
        "combined_validation_context.validation_context_sds_secret_config.name",
        "combined_validation_context.default_validation_context.trusted_ca",
    ];
    let Some(authority) = fields.iter().find_map(|field| tls.at(field)) else {
        let context = tls.get("validation_context").or(tls.get("combined_validation_context"))?;
        let source =
            single_source("a validation context without `trusted_ca`".to_owned(), &context);
        return Some(Source { is_unknown: true, ..source });
    };
    let name = authority.text("filename").or(authority.value().as_str()).unwrap_or("trusted_ca");
    Some(single_source(format!("the authority `{name}`"), &authority))
}

/// The source behind an authentication filter that may write the client's name into `header`.
fn of_filter(case: &Case<'_>, filter: &Filter<'_>, header: &str) -> Option<Source> {
    let config = filter.config()?;
    let names_header =
        |field: &str| config.text(field).is_some_and(|value| value.eq_ignore_ascii_case(header));

    match filter.kind {
        "ApiKeyAuth" if names_header("forwarding.header") => of_api_keys(filter, &config),
        "BasicAuth" if names_header("forward_username_header") => {
            Some(single_source(format!("the users of `{}`", filter.name()), &config.get("users")?))
        }
        "ExtAuthz" if !super::opaque::ignores(filter.kind, &config, None, header) => {
            let fields = [
                "http_service.server_uri.cluster",
                "grpc_service.envoy_grpc.cluster_name",
                "grpc_service.google_grpc.target_uri",
            ];
            let service = fields.iter().find_map(|field| config.at(field))?;
            let name = service.value().as_str()?;
            // Compare endpoints where possible, because two clusters can lead to the same service.
            let hosts = case
                .gateway
                .cluster(name)
                .and_then(|cluster| cluster.at("load_assignment.endpoints"));
            Some(single_source(format!("the service `{name}`"), &hosts.unwrap_or(service)))
        }
        _ => None,
    }
}

fn of_api_keys(filter: &Filter<'_>, config: &Node<'_>) -> Option<Source> {
    let credentials = config.items("credentials");
    let mut names = BTreeMap::<String, BTreeSet<String>>::new();
    for credential in &credentials {
        if let Some(client) = credential.text("client") {
            let keys = names.entry(client.to_owned()).or_default();
            keys.extend(credential.text("key").map(str::to_owned));
        }
    }

    let label = format!("the API keys of `{}`", filter.name());
    if credentials.is_empty() {
        return None;
    }

    let identifiers = names.values().flatten().cloned().collect();
    Some(Source { label, identifiers, names: Some(names), is_unknown: false })
}

fn single_source(label: String, identifier: &Node<'_>) -> Source {
    Source {
        label,
        identifiers: BTreeSet::from([identifier.value().to_string()]),
        ..Source::default()
    }
}
