//! `latchkey check`: whether a client can spoof its identity, and so get another client's stored responses.
//!
//! A header is safe if a filter before Latchkey sets or verifies it, or if a declared proxy overwrites it.

mod namesakes;
mod opaque;
mod proxy;
mod removed;
mod sources;
mod spellings;

use latchkey_core::config::{ClientName, PathMatch, Rule};

pub(crate) use self::proxy::SET_BY;
use self::proxy::proxy_that_sets;
pub(super) use self::sources::Sources;
pub(crate) use self::sources::{DECLARE, SAME_CLIENTS};
pub(crate) use self::spellings::{EARLY, is_written_by_filter, should_remove};
use super::order::is_authentication;
use super::{Case, Findings, Lint, certificate};
use crate::endpoint::is_local;
use crate::node::Node;
use crate::read::{Filter, Overlap, Route, overlap};
use crate::rules::OWN_LOGINS;

/// Envoy writes the client's certificate to this header.
pub(crate) const CERTIFICATE_HEADER: &str = "x-forwarded-client-cert";

/// The example API keys of `deploy/envoy.yaml`, which anybody can read.
const PUBLIC_KEYS: [&str; 2] = ["acme-demo-key", "globex-demo-key"];

/// Filters that never set a client's name.
pub(super) const KNOWN: [&str; 14] = [
    "Cors",
    "RBAC",
    "HealthCheck",
    "LocalRateLimit",
    "RateLimit",
    "Buffer",
    "Compressor",
    "Decompressor",
    "GrpcWeb",
    "HTTPFault",
    "BandwidthLimit",
    "AdmissionControl",
    "CsrfPolicy",
    "OnDemand",
];

/// Whether a filter makes a header safe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Proof {
    /// The filter neither sets nor verifies the header.
    None,
    /// This check cannot see what the filter does.
    Unknown,
    /// The filter sets or verifies the header.
    Proven,
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    public_keys(case, found);
    // Without the payload, a rule cannot even observe.
    for (at, rule) in case.config.rules.iter().enumerate() {
        for client in rule.clients() {
            if let ClientName::JwtClaim { payload, .. } = &client.name {
                jwt(case, at, rule, payload, found);
            }
        }
    }
}

pub(super) fn check_enforced(case: &Case<'_>, found: &mut Findings) {
    for rule in &case.config.rules {
        namesakes::check(case, rule, found);
        // Includes the client settings in `previous`, because an old name still gives access to stored responses.
        for client in rule.clients() {
            match &client.name {
                ClientName::Header(name) if name == CERTIFICATE_HEADER => {
                    certificate::check(case, found);
                    certificate_header(case, rule, found);
                }
                ClientName::Header(name) => header(case, rule, name, found),
                ClientName::UriSan => certificate::check(case, found),
                ClientName::JwtClaim { .. } | ClientName::Fixed(_) => {}
            }
        }
    }
}

fn public_keys(case: &Case<'_>, found: &mut Findings) {
    let filters = case.guard.before().iter().filter(|it| it.kind == "ApiKeyAuth");
    let mut credentials = filters.filter_map(Filter::config).flat_map(|it| it.items("credentials"));
    let is_public = |it: &Node<'_>| it.text("key").is_some_and(|key| PUBLIC_KEYS.contains(&key));
    let Some(public) = credentials.find(is_public) else { return };
    let address = case.guard.manager.listener.text("address.socket_address.address");
    let (lint, what) = match address.is_some_and(is_local) {
        true => (Lint::ApiKeyPublic, "an API key is the example's"),
        false => {
            (Lint::ClientForgeable, "other machines can use the example's API key, which is public")
        }
    };
    let instead = "your own keys. `latchkey envoy-config` takes them from LATCHKEY_API_KEYS, as CLIENT:KEY,CLIENT:KEY";
    found.add(lint, case.place(public.path()), what, instead);
}

fn header(case: &Case<'_>, rule: &Rule, name: &str, found: &mut Findings) {
    // A declared proxy does not count if a filter writes the header: an incoming value is then untrusted.
    if !is_written_by_filter(case.guard.before(), name)
        && let Some(proxy) = proxy_that_sets(case.guard.manager, name)
    {
        return proxy::remind(case, name, &proxy, found);
    }
    let proof = header_proof(case, name, rule, |_| true);
    if proof != Proof::None {
        spellings::check(case, rule, name, found);
    }
    if proof == Proof::Proven {
        return;
    }
    let uncovered = uncovered(case, rule, |provider| jwt_proves(provider, name));
    if let Some(Uncovered { path, what, instead }) = uncovered.filter(|_| proof == Proof::None) {
        let what = format!("{what}, so nothing sets `{name}` for them");
        found.add(Lint::ClientForgeable, case.place(&path), what, instead);
        return;
    }
    let place = case.place(&case.guard.manager.node.path_of("http_filters"));
    let rule = &rule.name;
    let instead = format!(
        "an authentication filter before Latchkey that sets `{name}`, such as api_key_auth with \
         `forwarding.header`, or jwt_authn with `claim_to_headers`"
    );
    if proof == Proof::Unknown {
        let what = format!("`{name}` names the clients of the rule `{rule}`");
        let instead =
            format!("no change if one of these filters overwrites `{name}`, otherwise {instead}");
        found.add(Lint::ClientUnproven, place, what, instead);
    } else {
        let what = format!(
            "`{name}` names the clients of the rule `{rule}`, and no filter before Latchkey sets it"
        );
        let about_proxy = proxy::advice(case.guard.manager, name);
        found.add(
            Lint::ClientForgeable,
            place,
            what,
            format!("{instead}. {about_proxy}. {OWN_LOGINS}"),
        );
    }
}

/// Checks that clients cannot send the certificate's header themselves.
fn certificate_header(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let manager = &case.guard.manager.node;
    if manager.text("forward_client_cert_details") == Some("SANITIZE_SET") {
        return;
    }
    if header_proof(case, CERTIFICATE_HEADER, rule, is_authentication) != Proof::None {
        return;
    }
    let place = case.place(&manager.path_of("forward_client_cert_details"));
    let what = format!("`{CERTIFICATE_HEADER}` names the clients, and they can send it themselves");
    let instead = "forward_client_cert_details: SANITIZE_SET, or `\"uri_san\": true`";
    found.add(Lint::ClientForgeable, place, what, instead);
}

/// Whether the filters before Latchkey make a header safe on all routes of the rule. On each route the strongest filter
/// counts, and the weakest route decides.
fn header_proof(
    case: &Case<'_>,
    header: &str,
    rule: &Rule,
    counts: impl Fn(&Filter<'_>) -> bool,
) -> Proof {
    let filters =
        || case.guard.before().iter().filter(|filter| !filter.is_carrier() && counts(filter));
    let on = |route: &Route<'_>| {
        let running = filters().filter(|filter| route.runs(filter));
        running
            .map(|filter| proof(filter, route.per_filter(filter.name()).as_ref(), header, rule))
            .max()
    };
    let routes = case.routes(rule);
    let known = routes.iter().map(|route| on(route).unwrap_or(Proof::None)).min();
    known.unwrap_or_else(|| {
        let unknown = |filter: &Filter<'_>| match filter.needs_route() {
            true => Proof::Unknown,
            false => proof(filter, None, header, rule),
        };
        filters().map(unknown).max().unwrap_or(Proof::None)
    })
}

/// Whether a filter makes a header safe for the rule's requests. `own` is the route's configuration of it.
fn proof(filter: &Filter<'_>, own: Option<&Node<'_>>, header: &str, rule: &Rule) -> Proof {
    let Some(config) = filter.config() else { return Proof::Unknown };
    let is_header = |name: Option<&str>| name.is_some_and(|name| name.eq_ignore_ascii_case(header));
    let proven = match filter.kind {
        "ApiKeyAuth" => {
            let of =
                |field: &str| own.and_then(|per_route| per_route.get(field)).or(config.get(field));
            let sources = of("key_sources").map(|it| it.list()).unwrap_or_default();
            is_header(of("forwarding").and_then(|forwarding| forwarding.text("header")))
                || sources.iter().any(|source| is_header(source.text("header")))
        }
        "BasicAuth" => {
            is_header(config.text("forward_username_header")) || header == "authorization"
        }
        "JwtAuthentication" => {
            let mut providers = config.entries("providers").into_iter();
            if providers.any(|(_, provider)| jwt_proves(&provider, header)) {
                return jwt_required(&config, rule);
            }
            false
        }
        kind if KNOWN.contains(&kind) => false,
        kind if opaque::ignores(kind, &config, own, header) => false,
        // External services, scripts and unknown filters.
        _ => return Proof::Unknown,
    };
    if proven { Proof::Proven } else { Proof::None }
}

fn jwt_proves(provider: &Node<'_>, header: &str) -> bool {
    let is_header = |name: Option<&str>| name.is_some_and(|name| name.eq_ignore_ascii_case(header));
    let sets =
        provider.items("claim_to_headers").iter().any(|claim| is_header(claim.text("header_name")));
    let from = provider.items("from_headers");
    let reads = from.iter().any(|source| is_header(source.text("name")))
        || (from.is_empty() && header == "authorization");
    sets || reads || is_header(provider.text("forward_payload_header"))
}

/// Whether `jwt_authn` requires a token for the requests of `rule`. The first match in its own `rules` decides.
pub(super) fn jwt_required(config: &Node<'_>, rule: &Rule) -> Proof {
    let weakest = rule.matches.paths.iter().map(|it| jwt_required_at(config, rule, Some(it))).min();
    weakest.unwrap_or_else(|| jwt_required_at(config, rule, None))
}

fn jwt_required_at(config: &Node<'_>, rule: &Rule, path: Option<&PathMatch>) -> Proof {
    let mut sure = true;
    for asked in config.items("rules") {
        let overlap = overlap(&asked, rule, path);
        let asks = asked.get("requires").is_some() || asked.get("requirement_name").is_some();
        match overlap {
            Overlap::None => {}
            Overlap::Some => sure &= asks,
            Overlap::All if sure && asks => return Proof::Proven,
            Overlap::All => return if asks { Proof::Unknown } else { Proof::None },
        }
    }
    let elsewhere = ["requirement_map", "filter_state_rules"];
    let touches = |jwt_rule: &Node<'_>| overlap(jwt_rule, rule, path) != Overlap::None;
    if elsewhere.iter().any(|it| config.get(it).is_some())
        || config.items("rules").iter().any(touches)
    {
        Proof::Unknown
    } else {
        Proof::None
    }
}

/// A `jwt_authn` whose rules leave out the requests of a rule.
pub(super) struct Uncovered {
    pub(super) path: String,
    pub(super) what: String,
    pub(super) instead: String,
}

/// Finds a `jwt_authn` that has a provider that `fits`, but asks for no token on a path of the rule.
pub(super) fn uncovered(
    case: &Case<'_>,
    rule: &Rule,
    fits: impl Fn(&Node<'_>) -> bool,
) -> Option<Uncovered> {
    let filters = case.guard.before().iter().filter(|it| it.kind == "JwtAuthentication");
    filters.filter_map(Filter::config).find_map(|config| {
        let (provider, _) = config.entries("providers").into_iter().find(|(_, candidate)| fits(candidate))?;
        let mut paths = rule.matches.paths.iter();
        let open = paths.find(|path| jwt_required_at(&config, rule, Some(path)) == Proof::None)?;
        let prefix = match open {
            PathMatch::Prefix(path) | PathMatch::Exact(path) => path.as_str(),
            PathMatch::Regex(regex) => regex.template().and_then(|template| template.split('{').next()).unwrap_or("/"),
        };
        Some(Uncovered {
            path: config.path_of("rules"),
            what: format!(
                "jwt_authn asks for no token with the requests for `{prefix}` of the rule `{}`",
                rule.name
            ),
            instead: format!(
                "`{{ match: {{ prefix: \"{prefix}\" }}, requires: {{ provider_name: {provider} }} }}` as \
                 the first of the `rules` of jwt_authn that matches them"
            ),
        })
    })
}

/// Whether a filter before Latchkey stores a token's payload under this name.
pub(super) fn has_payload(case: &Case<'_>, payload: &str) -> bool {
    let mut filters = case.guard.before().iter().filter(|it| it.kind == "JwtAuthentication");
    filters.any(|filter| {
        let providers =
            filter.config().map(|config| config.entries("providers")).unwrap_or_default();
        providers.iter().any(|(_, provider)| provider.text("payload_in_metadata") == Some(payload))
    })
}

fn jwt(case: &Case<'_>, at: usize, rule: &Rule, payload: &str, found: &mut Findings) {
    if has_payload(case, payload) {
        return;
    }
    if let Some(Uncovered { path, what, instead }) = uncovered(case, rule, |_| true) {
        let instead = format!("{instead}, and `payload_in_metadata: {payload}` in that provider");
        found.add(Lint::JwtPayloadMissing, case.place(&path), what, instead);
        return;
    }
    let place = case.place(&case.guard.manager.node.path_of("http_filters"));
    let what = format!(
        "rules[{at}] reads a claim from `{payload}`, and no jwt_authn provider before Latchkey \
         stores its payload there"
    );
    let instead = if case.guard.manager.filters.iter().any(|it| it.kind == "JwtAuthentication") {
        format!("payload_in_metadata: {payload}")
    } else {
        format!("jwt_authn before Latchkey, with `payload_in_metadata: {payload}`. {OWN_LOGINS}")
    };
    found.add(Lint::JwtPayloadMissing, place, what, instead);
}
