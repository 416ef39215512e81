//! When certificates and tokens expire.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use latchkey_api::access::TokenInfo;
use latchkey_core::time::{DAY_US, SECOND_US};
use latchkey_state::endpoint::Endpoint;

use crate::serve::listeners::certificate::Certificate;

/// An operator's token with a shorter life is meant to expire, so it gets no metric.
const LASTING_US: u64 = 14 * DAY_US;

/// The Unix time at which each certificate or token expires, by kind and name. Of several
/// operators' tokens with one name, the one that expires last counts, as it replaces the others.
pub(super) fn all(
    certificate: Option<&Certificate>,
    endpoint: &Endpoint,
    tokens: Vec<TokenInfo>,
) -> BTreeMap<(&'static str, String), u64> {
    let mut all = BTreeMap::new();
    if let Some(certificate) = certificate {
        let expiries = certificate.borrow().expiries.clone();
        for (setting, end) in expiries {
            all.insert(("certificate", setting.to_owned()), end);
        }
    }

    for (line, end) in endpoint.token_expiries() {
        let end = end.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        all.insert(("gateway_token", format!("line {line}")), end);
    }

    for TokenInfo { name, created_at_us, expires_at_us, .. } in tokens {
        let end_us = expires_at_us.unwrap_or(u64::MAX);
        if end_us.saturating_sub(created_at_us) > LASTING_US {
            let end = all.entry(("admin_token", name)).or_default();
            *end = (end_us / SECOND_US).max(*end);
        }
    }

    // Leave out what never expires.
    all.retain(|_, end| *end < u64::MAX / SECOND_US);
    all
}
