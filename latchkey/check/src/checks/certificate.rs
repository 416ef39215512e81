//! Client certificates.

use latchkey_core::config::Rule;

use super::identity::{Proof, header_proof};
use super::order::is_authentication;
use super::{Case, Findings, Lint};
use crate::node::Node;

/// Envoy writes the client's certificate to this header.
pub(super) const HEADER: &str = "x-forwarded-client-cert";

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let chain = &case.guard.manager.chain;
    let socket = chain.at("transport_socket").and_then(|it| it.typed_config());
    // QUIC wraps the same settings.
    let tls = socket.and_then(|it| it.get("downstream_tls_context").or(Some(it)));
    let required = tls.as_ref().is_some_and(|it| it.is_true("require_client_certificate"));
    let contexts = [
        "validation_context",
        "combined_validation_context.default_validation_context",
        "combined_validation_context.validation_context_sds_secret_config",
        "validation_context_sds_secret_config",
    ];
    let verified = tls.as_ref().and_then(|it| it.get("common_tls_context")).is_some_and(|common| {
        contexts.iter().filter_map(|it| common.at(it)).any(|it| verifies(&it))
    });
    if required && verified {
        return;
    }
    let place = case.place(&chain.path_of("transport_socket"));
    let what = match (required, verified) {
        (false, false) => "client certificates are neither required nor verified",
        (false, true) => "client certificates are not required",
        (true, false) | (true, true) => "client certificates are not verified",
    };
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
        && anchors.iter().any(|it| context.get(it).is_some())
}

/// Checks that clients cannot send the header themselves.
pub(super) fn header(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let manager = &case.guard.manager.node;
    if manager.text("forward_client_cert_details") == Some("SANITIZE_SET") {
        return;
    }
    if header_proof(case, HEADER, rule, is_authentication) != Proof::None {
        return;
    }
    let place = case.place(&manager.path_of("forward_client_cert_details"));
    let what = format!("`{HEADER}` names the clients, and they can send it themselves");
    let instead = "forward_client_cert_details: SANITIZE_SET, or `\"uri_san\": true`";
    found.add(Lint::ClientForgeable, place, what, instead);
}
