//! `latchkey check`: handles a proxy in front of Envoy that authenticates clients, and names them
//! in a header.
//!
//! Envoy's file cannot show such a proxy, so its owner declares it in the filter chain.

use super::spellings::is_removed_early;
use crate::checks::{Case, Findings, Lint};
use crate::read::Manager;

/// A filter chain's map from a header to the name of the proxy that overwrites it.
pub(crate) const SET_BY: &str = "metadata.filter_metadata.latchkey.headers_set_by";

/// The name of the proxy that overwrites `header`, if the manager's filter chain declares one, and
/// lets the header in.
pub(super) fn proxy_that_sets(manager: &Manager<'_>, header: &str) -> Option<String> {
    let declared = manager.chain.entries(SET_BY);
    let (_, proxy) = declared.iter().find(|(name, _)| name.eq_ignore_ascii_case(header))?;
    let name = proxy.value().as_str()?.trim();
    if name.is_empty() || is_removed_early(manager, header) {
        return None;
    }
    Some(name.escape_debug().to_string())
}

/// The advice about proxies, for a client header that no filter sets.
pub(super) fn advice(manager: &Manager<'_>, header: &str) -> &'static str {
    if is_removed_early(manager, header) {
        "A proxy in front of Envoy cannot set it, because this listener removes it from each \
         request"
    } else {
        "If a proxy in front of Envoy overwrites the header, name that proxy with `latchkey \
         envoy-config --into FILE --client-header-set-by NAME`"
    }
}

/// Reports that the header is safe only if `proxy` always overwrites it, and no client can bypass
/// `proxy`.
pub(super) fn remind(case: &Case<'_>, header: &str, proxy: &str, found: &mut Findings) {
    let place = case.place(&format!("{}.{header}", case.guard.manager.chain.path_of(SET_BY)));
    let what = format!("Envoy trusts the proxy `{proxy}` to name the client in `{header}`");
    let instead = format!(
        "no change if that proxy overwrites `{header}` in every request, and nobody else can \
         connect to this listener"
    );
    found.add(Lint::ClientUnproven, place, what, instead);
}
