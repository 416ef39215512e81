//! `latchkey check`: recognises rules that need no authentication filter in Envoy, because the
//! upstream checks logins and the rule still keeps callers' stored responses apart.

use latchkey_core::config::{ClientName, Rule};
use latchkey_core::fingerprint::BodyMode;
use latchkey_core::http::part::is_credential_header;

/// The end of each advice that asks for an authentication filter.
pub(crate) const OWN_LOGINS: &str = "If your service checks logins itself, use `client.fixed` \
    with the credential in `fingerprint.headers`: see docs/identify.md#your-service-checks-logins";

/// Whether only a caller with the first request's credential gets a replay.
pub(super) fn compares_credential(rule: &Rule) -> bool {
    let is_credential = |name: &String| name.starts_with("cookie:") || is_credential_header(name);
    let recipe = rule.fingerprints.first().filter(|recipe| recipe.body != BodyMode::Ignore);
    recipe.is_some_and(|recipe| recipe.headers.iter().any(is_credential))
}

/// Whether the rule keeps callers' responses apart without an authentication filter.
pub(crate) fn leaves_logins_to_service(rule: &Rule) -> bool {
    matches!(rule.client.name, ClientName::Fixed(_))
        && (rule.key.is_session || compares_credential(rule))
}
