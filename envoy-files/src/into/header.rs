//! `envoy-config --into`: prevents spoofing of the header that identifies clients. Envoy removes
//! the incoming header, or the file declares a proxy that overwrites it.

use serde_json::{Map, json};

use super::plan::{Plan, Target};
use super::request::IntoRequest;
use crate::checks::{EARLY, SET_BY, is_written_by_filter, should_remove};
use crate::edit::Change;
use crate::lint::Lint;
use crate::read::HEADER_REMOVAL;
use crate::write::client_headers;

const KIND: &str = "type.googleapis.com/envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation";

pub(super) fn plan(target: &Target<'_>, request: &IntoRequest, plan: &mut Plan) {
    remove_early(target, plan);
    declare_proxy(target, request.client_header_set_by.as_deref(), plan);
}

/// Notes in the file which headers a `proxy` overwrites, so that `check` and later runs know it
/// too. The trust in a header ends with the last rule that reads it.
fn declare_proxy(target: &Target<'_>, proxy: Option<&str>, plan: &mut Plan) {
    let chain = &target.manager.chain;
    let mut headers: Vec<&str> = target.config.rules.iter().flat_map(client_headers).collect();
    headers.retain(|header| !is_written_by_filter(&target.manager.filters, header));

    let entries = chain.entries(SET_BY).into_iter();
    let earlier: Map<_, _> =
        entries.map(|(name, proxy)| (name.to_ascii_lowercase(), proxy.value().clone())).collect();
    let mut declared = earlier.clone();
    declared.retain(|name, _| headers.contains(&name.as_str()));

    if let Some(proxy) = proxy {
        let new =
            headers.iter().find(|header| declared.get(**header).is_none_or(|old| old != proxy));
        if let Some(header) = new
            && plan.has_several_chains
        {
            return refuse_several_chains(target, header, plan);
        }
        declared.extend(headers.iter().map(|&header| (header.to_owned(), proxy.into())));
    }

    if declared == earlier {
        return;
    }

    let comment = "Latchkey added this. Only that proxy may connect to this listener.";
    let path = chain.path_of(SET_BY);
    if declared.is_empty() {
        plan.change(Change::remove(path));
    } else {
        plan.change(Change::set(path, declared).with_comment(comment));
    }
}

/// Refuses to trust the proxy for several filter chains at once, because clients may reach one of
/// them without the proxy.
fn refuse_several_chains(target: &Target<'_>, header: &str, plan: &mut Plan) {
    let what = "it is unknown whether all clients of this filter chain pass the proxy";
    let instead = format!(
        "`--listener NAME`, for one listener at a time. If it has several chains, write \
         `{SET_BY}: {{ {header}: NAME }}` into those behind the proxy"
    );
    let place = target.place(target.manager.chain.path());
    plan.refusals.add(Lint::ClientForgeable, place, what, instead);
}

/// Plans an early header mutation for each header that names clients and that a caller could forge.
/// Envoy applies it before any filter runs, so no route can turn the removal off.
fn remove_early(target: &Target<'_>, plan: &mut Plan) {
    let gateway = target.gateway;
    let manager = target.manager;
    let mut headers: Vec<&str> = Vec::new();
    for rule in &target.config.rules {
        let is_exposed =
            |header: &&str| should_remove(gateway, manager, &manager.filters, rule, header);
        headers.extend(client_headers(rule).filter(is_exposed));
    }
    headers.sort_unstable();
    headers.dedup();

    for header in headers {
        let removal = json!({
            "name": format!("{HEADER_REMOVAL}{header}"),
            "typed_config": { "@type": KIND, "mutations": [{ "remove": header }] },
        });
        let comment = "Latchkey added this. Only your authentication may set the client's name.";
        plan.change(Change::append(manager.node.path_of(EARLY), removal).with_comment(comment));
        plan.explain(format!("Envoy now removes any `{header}` that callers send."));
    }
}
