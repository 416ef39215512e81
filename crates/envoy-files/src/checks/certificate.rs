//! `latchkey check`: whether a listener requires a trusted client certificate, for rules that
//! identify clients by it.

use super::{Case, Findings, Lint};
use crate::node::Node;

/// The fields of a validation context that say which certificates it trusts.
const ANCHORS: [&str; 5] = [
    "trusted_ca",
    "ca_certificate_provider_instance",
    "system_root_certs",
    "verify_certificate_spki",
    "verify_certificate_hash",
];
const ANCHORS_ELSEWHERE: [&str; 2] = ["custom_validator_config", "sds_config"];

/// What a listener asks of client certificates.
struct ClientCertificates {
    are_required: bool,
    are_verified: bool,
    /// Whether only settings outside the document verify them: a secret, or a custom validator.
    are_verified_elsewhere: bool,
}

impl ClientCertificates {
    fn of(case: &Case<'_>) -> Self {
        let socket = case.guard.manager.chain.at("transport_socket");
        let Some(config) = socket.and_then(|socket| socket.typed_config()) else {
            return Self {
                are_required: false,
                are_verified: false,
                are_verified_elsewhere: false,
            };
        };
        // QUIC wraps the same settings.
        let tls = config.get("downstream_tls_context").unwrap_or(config);

        let are_required = tls.is_true("require_client_certificate");
        let contexts = [
            "validation_context",
            "combined_validation_context.default_validation_context",
            "combined_validation_context.validation_context_sds_secret_config",
            "validation_context_sds_secret_config",
        ];
        let common = tls.get("common_tls_context");
        let contexts: Vec<_> =
            contexts.iter().filter_map(|field| common.as_ref()?.at(field)).collect();
        let has = |fields: &[&str]| {
            contexts.iter().any(|context| fields.iter().any(|field| context.get(field).is_some()))
        };

        // Envoy merges the parts of a combined context, so one part can turn verification off.
        let are_verified =
            (has(&ANCHORS) || has(&ANCHORS_ELSEWHERE)) && !contexts.iter().any(accepts_untrusted);
        Self { are_required, are_verified, are_verified_elsewhere: !has(&ANCHORS) }
    }
}

/// Whether only clients with a trusted certificate can connect.
pub(super) fn authenticates(case: &Case<'_>) -> bool {
    let certificates = ClientCertificates::of(case);
    certificates.are_required && certificates.are_verified
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let certificates = ClientCertificates::of(case);
    let place = case.place(&case.guard.manager.chain.path_of("transport_socket"));
    let what = match (certificates.are_required, certificates.are_verified) {
        // The secrets of Istio and Envoy Gateway always have an authority.
        (true, true)
            if certificates.are_verified_elsewhere && case.gateway.control_plane().is_none() =>
        {
            let what = "it is unknown which client certificates this listener trusts";
            let instead =
                "no change if its secret or validator trusts only your clients' authority";
            return found.add(Lint::NotJudged, place, what, instead);
        }
        (true, true) => return,
        (true, false) => "client certificates are not verified",
        (false, true) => "client certificates are not required",
        (false, false) => "client certificates are neither required nor verified",
    };

    let instead = "require_client_certificate: true, and a validation_context with trusted_ca";
    found.add(Lint::ClientCertificateOptional, place, what, instead);
}

fn accepts_untrusted(context: &Node<'_>) -> bool {
    matches!(context.variant("trust_chain_verification").as_deref(), Some("ACCEPT_UNTRUSTED" | "1"))
}
