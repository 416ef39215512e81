//! When certificates and tokens expire.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use latchkey_api::access::TokenInfo;
use latchkey_core::time::StoreTime;
use latchkey_state::endpoint::Endpoint;

use crate::serve::listeners::certificate::Certificate;

/// An operator's token with a shorter life is meant to expire, so it gets no metric.
const LASTING: Duration = Duration::from_hours(14 * 24);

/// The end of a token that never expires. It is later than any other, so such a token replaces all
/// others of its name, and that name gets no metric.
const NEVER: StoreTime = StoreTime(u64::MAX);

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
        let end = expires_at_us.unwrap_or(NEVER);
        if end.since(created_at_us) > LASTING {
            let latest_end = all.entry(("admin_token", name)).or_default();
            *latest_end = end.unix_s().max(*latest_end);
        }
    }

    all.retain(|_, end| *end < NEVER.unix_s());
    all
}
