//! `latchkey check`: whether a listener requires a trusted client certificate, for rules that
//! identify clients by it.

use super::{Case, Findings, Lint};
use crate::node::Node;

/// What a listener asks of client certificates.
struct ClientCertificates {
    are_required: bool,
    are_verified: bool,
}

impl ClientCertificates {
    fn of(case: &Case<'_>) -> Self {
        let socket = case.guard.manager.chain.at("transport_socket");
        let Some(config) = socket.and_then(|socket| socket.typed_config()) else {
            return Self { are_required: false, are_verified: false };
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
        let are_verified = tls.get("common_tls_context").is_some_and(|common| {
            contexts.iter().filter_map(|field| common.at(field)).any(|context| verifies(&context))
        });
        Self { are_required, are_verified }
    }
}

/// Whether only clients with a trusted certificate can connect.
pub(super) fn authenticates(case: &Case<'_>) -> bool {
    let certificates = ClientCertificates::of(case);
    certificates.are_required && certificates.are_verified
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let certificates = ClientCertificates::of(case);
    let what = match (certificates.are_required, certificates.are_verified) {
        (true, true) => return,
        (true, false) => "client certificates are not verified",
        (false, true) => "client certificates are not required",
        (false, false) => "client certificates are neither required nor verified",
    };

    let place = case.place(&case.guard.manager.chain.path_of("transport_socket"));

    let instead = "require_client_certificate: true, and a validation_context with trusted_ca";
    found.add(Lint::ClientCertificateOptional, place, what, instead);
}

/// Whether a validation context rejects untrusted certificates. One from SDS counts as valid.
fn verifies(context: &Node<'_>) -> bool {
    let anchors = [
        "trusted_ca",
        "ca_certificate_provider_instance",
        "system_root_certs",
        "custom_validator_config",
        "verify_certificate_spki",
        "verify_certificate_hash",
        "sds_config",
    ];
    context.text("trust_chain_verification") != Some("ACCEPT_UNTRUSTED")
        && anchors.iter().any(|field| context.get(field).is_some())
}
