//! `envoy-config --into`: prevents spoofing of the header that identifies clients. Envoy removes
//! the incoming header, or the file declares a proxy that overwrites it.

use serde_json::Map;

use super::edits::Edits;
use super::request::IntoRequest;
use super::target::Target;
use crate::checks::{EARLY, SET_BY, declared_proxy, is_always_removed, removal_of, removed_by_us};
use crate::edit::Change;
use crate::lint::Lint;
use crate::planner::{forgeable_headers, may_come_from_proxy};
use crate::rules::client_headers;

pub(super) fn edit(
    target: &Target<'_>,
    request: &IntoRequest,
    has_several_chains: bool,
    edits: &mut Edits,
) {
    let proxy = request.client_header_set_by.as_deref();
    remove_early(target, proxy, edits);
    declare_proxy(target, proxy, has_several_chains, edits);
}

/// The headers that name clients, and that a proxy may set.
fn headers_for_proxy<'t>(target: &'t Target<'_>) -> Vec<&'t str> {
    let headers = target.config.rules.iter().flat_map(client_headers);
    headers.filter(|header| may_come_from_proxy(&target.scope(), header)).collect()
}

/// Notes in the file which headers a `proxy` overwrites, so that `check` and later runs know it
/// too. The trust in a header ends with the last rule that reads it.
fn declare_proxy(
    target: &Target<'_>,
    proxy: Option<&str>,
    has_several_chains: bool,
    edits: &mut Edits,
) {
    let chain = &target.manager.chain;
    let headers = headers_for_proxy(target);

    let entries = chain.entries(SET_BY).into_iter();
    let earlier: Map<_, _> =
        entries.map(|(name, proxy)| (name.to_ascii_lowercase(), proxy.value().clone())).collect();
    let mut declared = earlier.clone();
    declared.retain(|name, _| headers.contains(&name.as_str()));

    if let Some(proxy) = proxy {
        let all = target.config.rules.iter().flat_map(client_headers);
        for header in all.filter(|header| !headers.contains(header)) {
            edits.explain(format!(
                "`--client-header-set-by` does not apply to `{header}`, because a filter writes \
                 it. A caller whom that filter skips could otherwise send it."
            ));
        }

        let new =
            headers.iter().find(|header| declared.get(**header).is_none_or(|old| old != proxy));
        if let Some(header) = new
            && has_several_chains
        {
            return refuse_several_chains(target, header, edits);
        }
        declared.extend(headers.iter().map(|&header| (header.to_owned(), proxy.into())));
    }

    if declared == earlier {
        return;
    }

    let comment = "Latchkey added this. Only that proxy may connect to this listener.";
    let path = chain.path_of(SET_BY);
    if declared.is_empty() {
        edits.change(Change::remove(path));
    } else {
        edits.change(Change::set(path, declared).with_comment(comment));
    }
}

/// Refuses to trust the proxy for several filter chains at once, because clients may reach one of
/// them without the proxy.
fn refuse_several_chains(target: &Target<'_>, header: &str, edits: &mut Edits) {
    let what = "it is unknown whether all clients of this filter chain pass the proxy";
    let instead = format!(
        "`--listener NAME`, for one listener at a time. If it has several chains, write \
         `{SET_BY}: {{ {header}: NAME }}` into those behind the proxy"
    );
    let place = target.place(target.manager.chain.path());
    edits.refusals.add(Lint::ClientForgeable, place, what, instead);
}

/// Makes Envoy remove each header that names clients, and lets those in for which a proxy is named:
/// in the file, or as the new `proxy`.
fn remove_early(target: &Target<'_>, proxy: Option<&str>, edits: &mut Edits) {
    let manager = target.manager;
    let rules = &target.config.rules;
    let has_proxy = |header: &str| {
        headers_for_proxy(target).contains(&header)
            && (proxy.is_some() || declared_proxy(manager, header).is_some())
    };
    let list = manager.node.path_of(EARLY);
    let extensions = manager.node.items(EARLY);

    let mut missing = forgeable_headers(&target.scope(), rules, has_proxy);
    missing.retain(|header| !is_always_removed(manager, header));
    for header in &missing {
        // The removal comes first, because an extension of the user may set the header.
        let change = if extensions.is_empty() {
            Change::append(&list, removal_of(header))
        } else {
            Change::insert(&list, 0, removal_of(header))
        };
        let comment = "Latchkey added this. Only your authentication may set the client's name.";
        edits.change(change.with_comment(comment));
        edits.explain(format!("Envoy now removes any `{header}` that callers send."));
    }

    let mut obsolete = Vec::new();
    for extension in &extensions {
        if let Some(header) = removed_by_us(extension).filter(|header| has_proxy(header)) {
            obsolete.push(extension.path());
            edits.explain(format!(
                "Envoy no longer removes `{header}`, because your proxy sets it."
            ));
        }
    }
    if !obsolete.is_empty() && obsolete.len() == extensions.len() && missing.is_empty() {
        obsolete = vec![&list];
    }
    for path in obsolete {
        edits.change(Change::remove(path));
    }
}
