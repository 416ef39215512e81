//! `latchkey check`: handles a proxy in front of Envoy that authenticates clients, and names them
//! in a header.
//!
//! Envoy's file cannot show such a proxy, so its owner declares it in the filter chain. The
//! manifests of `envoy-config --for` declare it in the listener.

use super::incoming::{is_removed_by_user, is_removed_early};
use crate::checks::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::Manager;

/// A filter chain's or a listener's map from a header to the name of the proxy that overwrites it.
pub(crate) const SET_BY: &str = "metadata.filter_metadata.latchkey.headers_set_by";

/// The field that names a proxy for `header`.
pub(crate) fn declared_proxy<'a>(manager: &Manager<'a>, header: &str) -> Option<Node<'a>> {
    let mut declared =
        [&manager.chain, &manager.listener].into_iter().flat_map(|owner| owner.entries(SET_BY));
    declared.find(|(name, _)| name.eq_ignore_ascii_case(header)).map(|(_, proxy)| proxy)
}

/// The name of the proxy that overwrites `header`, if the file declares one, and lets the header in.
pub(super) fn proxy_that_sets(manager: &Manager<'_>, header: &str) -> Option<String> {
    let name = declared_proxy(manager, header)?.value().as_str()?.trim();
    if name.is_empty() || is_removed_early(manager, header) {
        return None;
    }
    Some(name.escape_debug().to_string())
}

/// The advice about proxies, for a client header that no filter sets.
pub(super) fn advice(manager: &Manager<'_>, header: &str) -> &'static str {
    if is_removed_by_user(manager, header) {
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
    let Some(field) = declared_proxy(case.guard.manager, header) else { return };
    let place = case.place(field.path());
    let what = format!("Envoy trusts the proxy `{proxy}` to name the client in `{header}`");
    let instead = format!(
        "no change if that proxy overwrites `{header}` in every request, and nobody else can \
         connect to this listener"
    );
    found.add(Lint::ClientUnproven, place, what, instead);
}
