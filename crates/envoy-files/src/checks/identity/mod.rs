//! `latchkey check`: whether a client can spoof its identity, and so get another client's stored
//! responses.
//!
//! A header is safe if Envoy removes a caller's value and a filter before Latchkey sets its own, or
//! if a declared proxy overwrites it. `case.guard` is the Latchkey filter, and `before()` lists the
//! HTTP filters that run before it.

mod incoming;
mod logins;
mod namesakes;
mod opaque;
mod proxy;
mod removed;
mod routing;
mod sources;
mod tokens;

use latchkey_core::config::{ClientName, Rule};

pub(crate) use self::incoming::{
    EARLY, headers_to_remove, is_always_removed, is_removed_early, is_written_by_filter,
    removal_of, removed_by_us,
};
use self::proxy::proxy_that_sets;
pub(crate) use self::proxy::{SET_BY, declared_proxy};
pub(super) use self::sources::Sources;
pub(crate) use self::sources::{DECLARE, SAME_CLIENTS};
pub(super) use self::tokens::{Uncovered, has_payload, jwt_required, uncovered};
use self::tokens::{check_jwt_payload, jwt_proves};
use super::{Case, Findings, Lint, certificate};
use crate::endpoint::is_local;
use crate::execution::filters::is_authentication;
use crate::node::Node;
use crate::read::{Filter, Route};
use crate::rules::OWN_LOGINS;

/// Envoy writes the client's certificate to this header.
pub(crate) const CERTIFICATE_HEADER: &str = "x-forwarded-client-cert";

/// The example API keys of `deploy/envoy.yaml`, which anybody can read.
const PUBLIC_KEYS: [&str; 2] = ["acme-demo-key", "globex-demo-key"];

/// Types of filters that never set or verify a client's name.
pub(crate) const NEVER_AUTHENTICATE: [&str; 14] = [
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

/// Whether a filter makes a header safe. Ordered from the weakest to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Proof {
    /// The filter neither sets nor verifies the header.
    None,
    /// This check cannot see what the filter does.
    Unknown,
    /// The filter sets or verifies the header.
    Proven,
}

/// The checks that matter even if a rule only observes requests.
pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    check_public_keys(case, found);
    logins::check(case, found);

    // If no filter stores the token's payload, a rule finds no client, and cannot even observe.
    for (index, rule) in case.config.rules.iter().enumerate() {
        for client in rule.clients() {
            if let ClientName::JwtClaim { payload, .. } = &client.name {
                check_jwt_payload(case, index, rule, payload, found);
            }
        }
    }
}

/// Checks that no client can choose its own name, which matters once a rule replays responses.
pub(super) fn check_enforced(case: &Case<'_>, found: &mut Findings) {
    for rule in &case.config.rules {
        namesakes::check(case, rule, found);
        routing::check(case, rule, found);
        // Includes the client settings in `previous`, because an old name still gives access to
        // stored responses.
        for client in rule.clients() {
            match &client.name {
                ClientName::Header(name) if name == CERTIFICATE_HEADER => {
                    certificate::check(case, found);
                    check_certificate_header(case, rule, found);
                }
                ClientName::Header(name) => check_header(case, rule, name, found),
                ClientName::UriSan => certificate::check(case, found),
                ClientName::JwtClaim { .. } | ClientName::Login(_) | ClientName::Fixed(_) => {}
            }
        }
    }
}

fn check_public_keys(case: &Case<'_>, found: &mut Findings) {
    let filters = case.guard.before().iter().filter(|filter| filter.kind == "ApiKeyAuth");
    let mut credentials =
        filters.filter_map(Filter::config).flat_map(|config| config.items("credentials"));
    let is_public = |credential: &Node<'_>| {
        credential.text("key").is_some_and(|key| PUBLIC_KEYS.contains(&key))
    };
    let Some(public) = credentials.find(is_public) else { return };

    let address = case.guard.manager.listener.text("address.socket_address.address");
    let (lint, what) = if address.is_some_and(is_local) {
        (Lint::ApiKeyPublic, "an API key is the example's")
    } else {
        (Lint::ClientForgeable, "other machines can use the example's API key, which is public")
    };

    let instead = "your own keys. `latchkey envoy-config` takes them from LATCHKEY_API_KEYS, as \
                   CLIENT:KEY,CLIENT:KEY";
    found.add(lint, case.place(public.path()), what, instead);
}

/// Reports unless the header `name`, which names the rule's clients, is proven safe.
fn check_header(case: &Case<'_>, rule: &Rule, name: &str, found: &mut Findings) {
    // A proxy does not count for a header that a filter writes too: its incoming value is untrusted.
    if !is_written_by_filter(case.guard.before(), name)
        && let Some(proxy) = proxy_that_sets(case.guard.manager, name)
    {
        return proxy::remind(case, name, &proxy, found);
    }

    // A filter that only verifies the header is of no use if the caller's value must not arrive.
    let needs_setter = headers_to_remove(case.guard.before(), rule).contains(&name)
        || is_removed_early(case.guard.manager, name);
    let routes = case.routes(rule);
    let mut filters = case.guard.before().to_vec();
    filters.retain(|filter| !needs_setter || !opaque::cannot_set(filter, &routes, name));

    match header_proof(case, &filters, name, rule) {
        Proof::None => report_unset(case, &filters, rule, name, found),
        Proof::Unknown | Proof::Proven if needs_setter => incoming::check(case, rule, name, found),
        Proof::Unknown => {
            let place = case.place(&case.guard.manager.node.path_of("http_filters"));
            let what = format!(
                "callers of the rule `{}` send `{name}` themselves, and it is unknown whether a \
                 filter verifies it",
                rule.name
            );
            let instead = "no change if one of these filters refuses each wrong value";
            found.add(Lint::NotJudged, place, what, instead);
        }
        Proof::Proven => {}
    }
}

/// Reports that none of `filters` sets the header `name` for some of the rule's requests.
fn report_unset(
    case: &Case<'_>,
    filters: &[Filter<'_>],
    rule: &Rule,
    name: &str,
    found: &mut Findings,
) {
    // Give the most exact cause: a `jwt_authn` that could set the header, but skips these paths.
    let uncovered = uncovered(case, rule, |provider| jwt_proves(provider, name));
    if let Some(Uncovered { path, what, instead }) = uncovered {
        let what = format!("{what}, so nothing sets `{name}` for them");
        found.add(Lint::ClientForgeable, case.place(&path), what, instead);
        return;
    }

    if let Some(open) = open_route(case, filters, name, rule) {
        let what = format!(
            "this route turns off the filter that sets `{name}`, which names the clients of the \
             rule `{}`",
            rule.name
        );
        let instead = "`paths` in the rule that leave out this route, or `metadata: { \
                       filter_metadata: { latchkey: { rule: \"off\" } } }` on the route";
        found.add(Lint::ClientForgeable, case.place(open.node.path()), what, instead);
        return;
    }

    let place = case.place(&case.guard.manager.node.path_of("http_filters"));
    let what = format!(
        "`{name}` names the clients of the rule `{}`, and no filter before Latchkey sets it",
        rule.name
    );
    let about_proxy = proxy::advice(case.guard.manager, name);
    let instead = format!(
        "an authentication filter before Latchkey that sets `{name}`, such as api_key_auth with \
         `forwarding.header`, or jwt_authn with `claim_to_headers`. {about_proxy}. {OWN_LOGINS}"
    );
    found.add(Lint::ClientForgeable, place, what, instead);
}

/// Checks that clients cannot send the certificate's header themselves.
fn check_certificate_header(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let manager = &case.guard.manager.node;
    let mut logins = case.guard.before().to_vec();
    logins.retain(is_authentication);
    let is_safe = match manager.text("forward_client_cert_details") {
        Some("SANITIZE_SET") => true,
        // Envoy removes a caller's value, so a filter has to set the header.
        Some("SANITIZE") | None => {
            header_proof(case, &logins, CERTIFICATE_HEADER, rule) != Proof::None
        }
        Some(_) => false,
    };
    if is_safe {
        return;
    }

    let place = case.place(&manager.path_of("forward_client_cert_details"));
    let what = format!("`{CERTIFICATE_HEADER}` names the clients, and they can send it themselves");
    let instead = "forward_client_cert_details: SANITIZE_SET, or `\"uri_san\": true`";
    found.add(Lint::ClientForgeable, place, what, instead);
}

/// Whether `filters` set or verify a header on all routes of the rule. On each route the strongest
/// filter counts, and the weakest route decides.
fn header_proof(case: &Case<'_>, filters: &[Filter<'_>], header: &str, rule: &Rule) -> Proof {
    let on_route = |route: &Route<'_>| proof_on_route(filters, route, header, rule);
    if let Some(weakest) = case.routes(rule).iter().map(on_route).min() {
        return weakest;
    }

    // The document shows no route for the rule, so a filter that a route must enable may not run.
    let without_routes = |filter: &Filter<'_>| {
        if filter.needs_route() { Proof::Unknown } else { proof(filter, None, header, rule) }
    };
    filters.iter().map(without_routes).max().unwrap_or(Proof::None)
}

/// The strongest proof among the `filters` that run on `route`.
fn proof_on_route(filters: &[Filter<'_>], route: &Route<'_>, header: &str, rule: &Rule) -> Proof {
    let running = filters.iter().filter(|filter| route.runs(filter));
    running.map(|filter| proof(filter, Some(route), header, rule)).max().unwrap_or(Proof::None)
}

/// A route of the rule on which no filter sets `header`, if one does on the rule's other routes.
fn open_route<'a>(
    case: &Case<'a>,
    filters: &[Filter<'_>],
    header: &str,
    rule: &Rule,
) -> Option<Route<'a>> {
    let is_open = |route: &Route<'_>| proof_on_route(filters, route, header, rule) == Proof::None;
    let (open, others): (Vec<_>, Vec<_>) = case.routes(rule).into_iter().partition(is_open);
    open.into_iter().next().filter(|_| !others.is_empty())
}

/// Whether a filter sets or verifies a header for the rule's requests on `route`. Latchkey's own
/// helpers (*carriers*) never do.
fn proof(filter: &Filter<'_>, route: Option<&Route<'_>>, header: &str, rule: &Rule) -> Proof {
    if filter.is_carrier() {
        return Proof::None;
    }
    let Some(config) = filter.config() else { return Proof::Unknown };
    let own = route.and_then(|route| route.settings_for(filter));
    let own = own.as_ref();
    let is_header = |name: Option<&str>| name.is_some_and(|name| name.eq_ignore_ascii_case(header));

    let proven = match filter.kind {
        "ApiKeyAuth" => {
            let setting =
                |field: &str| own.and_then(|per_route| per_route.get(field)).or(config.get(field));
            let sources = setting("key_sources").map(|sources| sources.list()).unwrap_or_default();
            is_header(setting("forwarding").and_then(|forwarding| forwarding.text("header")))
                || sources.iter().any(|source| is_header(source.text("header")))
        }
        "BasicAuth" => {
            is_header(config.text("forward_username_header")) || header == "authorization"
        }
        "JwtAuthentication" => {
            let mut providers = config.entries("providers").into_iter();
            if providers.any(|(_, provider)| jwt_proves(&provider, header)) {
                return jwt_required(filter, route, rule);
            }
            false
        }
        kind if NEVER_AUTHENTICATE.contains(&kind)
            || opaque::ignores(kind, &config, own, header) =>
        {
            false
        }
        // External services, scripts and unknown filters.
        _ => return Proof::Unknown,
    };
    if proven { Proof::Proven } else { Proof::None }
}
