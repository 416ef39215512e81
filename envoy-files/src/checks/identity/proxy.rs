//! A proxy in front of Envoy that authenticates clients, and names them in a header.
//!
//! Envoy's file cannot show such a proxy, so its owner declares it in the filter chain.

use crate::checks::{Case, Findings, Lint};
use crate::read::Manager;

/// A filter chain's map from a header to the name of the proxy that overwrites it.
pub(crate) const SET_BY: &str = "metadata.filter_metadata.latchkey.headers_set_by";

/// The way out for a header that no filter sets.
pub(super) const DECLARE_PROXY: &str = "If a proxy in front of Envoy overwrites the header, name that \
    proxy with `latchkey envoy-config --into FILE --client-header-set-by NAME`";

/// The name of the proxy that overwrites `header`, if the manager's filter chain declares one.
pub(crate) fn proxy_that_sets<'a>(manager: &Manager<'a>, header: &str) -> Option<&'a str> {
    let declared = manager.chain.entries(SET_BY);
    let (_, proxy) = declared.iter().find(|(name, _)| name.eq_ignore_ascii_case(header))?;
    proxy.value().as_str().filter(|name| !name.is_empty())
}

/// Says what the owner of `proxy` has promised.
pub(super) fn remind(case: &Case<'_>, header: &str, proxy: &str, found: &mut Findings) {
    let place = case.place(&case.guard.manager.chain.path_of(SET_BY));
    let what = format!("Envoy trusts the proxy `{proxy}` to name the client in `{header}`");
    let instead = format!(
        "no change if that proxy overwrites `{header}` in every request, and nobody else can connect \
         to this listener"
    );
    found.add(Lint::ClientUnproven, place, what, instead);
}
