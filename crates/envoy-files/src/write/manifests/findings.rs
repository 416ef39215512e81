//! `envoy-config --for`: reports the rules that the manifests of a gateway cannot execute as its
//! routes would.

use latchkey_core::config::{ClientName, Config, Execute, ExecuteTo, Rule};

use crate::checks::CERTIFICATE_HEADER;
use crate::write::site::Site;
use crate::{Document, Findings, Lint};

/// `config` has the rules with their final modes. The findings point at the user's own `document`.
pub(super) fn check_gateway(
    document: &Document,
    config: &Config,
    site: &Site,
    found: &mut Findings,
) {
    // Envoy marks the filter's own calls with `x-envoy-internal`. Only a patch of the service's
    // cluster removes that header, and the manifests patch only the `direct_clusters`.
    let sends_internal_header = site.policies.direct_clusters.is_empty();
    // The internal listener refuses clients with a certificate, unless `routes_ignore_certificates`
    // is set. Only the configuration of a running Envoy can show that it is safe to set.
    let refuses_certificates = !site.is_read;

    for (index, rule) in config.rules.iter().enumerate() {
        if rule.asks_who_calls() && sends_internal_header {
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
        let is_direct = *to == ExecuteTo::Direct;
        if is_direct && sends_internal_header {
            // A direct call also skips the route, and so each header that the route would set.
            let what = "these manifests do not remove x-envoy-internal, and direct attempts keep \
                        a client's header that a route would overwrite";
            let instead =
                r#"`"cluster": "latchkey_execute"`, or a service that trusts no such header"#;
            found.add(Lint::ClientsLookInternal, place, what, instead);
        } else if !is_direct && refuses_certificates && knows_clients_by_certificate(rule) {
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
