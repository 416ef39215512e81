//! `latchkey check`: whether a listener requires a trusted client certificate, for rules that identify clients by it.

use super::{Case, Findings, Lint};
use crate::node::Node;

/// Whether only clients with a trusted certificate can connect.
pub(super) fn authenticates(case: &Case<'_>) -> bool {
    required_and_verified(case) == (true, true)
}

fn required_and_verified(case: &Case<'_>) -> (bool, bool) {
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
    (required, verified)
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    let (required, verified) = required_and_verified(case);
    if required && verified {
        return;
    }
    let place = case.place(&case.guard.manager.chain.path_of("transport_socket"));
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
