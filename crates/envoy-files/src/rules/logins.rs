//! `latchkey check`: recognises rules that need no authentication filter in Envoy, because the
//! upstream checks logins and the rule still keeps callers' stored responses apart.

use latchkey_core::config::{ClientName, Rule};

/// The end of each advice that asks for an authentication filter.
pub(crate) const OWN_LOGINS: &str = "If your service checks logins itself, let the rule ask it who \
    calls: `\"client\": { \"path\": \"/me\", \"field\": \"id\" }`. See \
    docs/identify.md#your-service-checks-logins";

/// Whether the rule keeps callers' responses apart without an authentication filter.
pub(crate) fn leaves_logins_to_service(rule: &Rule) -> bool {
    matches!(rule.client.name, ClientName::Fixed(_))
        && (rule.key.is_session || rule.compares_credential())
}
