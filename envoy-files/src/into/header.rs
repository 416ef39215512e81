//! Keeps a client from sending the header that names it.

use latchkey_core::config::{ClientName, Rule};
use serde_json::{Map, json};

use super::plan::{Plan, Target};
use super::request::IntoRequest;
use crate::checks::{EARLY, SET_BY, proxy_that_sets, should_remove};
use crate::edit::Change;
use crate::lint::Lint;
use crate::read::HEADER_REMOVAL;

const KIND: &str = "type.googleapis.com/envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation";

pub(super) fn plan(target: &Target<'_>, request: &IntoRequest, plan: &mut Plan) {
    match &request.client_header_set_by {
        Some(proxy) => declare_proxy(target, proxy, plan),
        None => remove_early(target, plan),
    }
}

/// Notes in the file that `proxy` overwrites the header, so that `check` and later runs know it too.
fn declare_proxy(target: &Target<'_>, proxy: &str, plan: &mut Plan) {
    let chain = &target.manager.chain;
    let headers: Vec<&str> = target.config.rules.iter().flat_map(client_headers).collect();
    if headers.is_empty() {
        let listener = target.listener();
        return plan.explain(format!(
            "No rule in {listener} names its clients by a header, so `--client-header-set-by` changes nothing."
        ));
    }
    if headers.iter().all(|header| proxy_that_sets(target.manager, header) == Some(proxy)) {
        return;
    }
    // Clients may reach one of the listeners without the proxy.
    if plan.has_several_listeners() {
        let what = format!("it is unknown whether all clients of this listener pass `{proxy}`");
        let instead =
            "run the command once for each listener behind that proxy, with `--listener NAME`";
        return plan.refusals.add(Lint::ClientForgeable, target.place(chain.path()), what, instead);
    }
    let earlier = chain.entries(SET_BY).into_iter();
    let mut declared: Map<_, _> =
        earlier.map(|(name, it)| (name.to_owned(), it.value().clone())).collect();
    declared.extend(headers.iter().map(|header| ((*header).to_owned(), proxy.into())));
    let comment = "Latchkey added this. Only that proxy may connect to this listener.";
    plan.change(Change::set(chain.path_of(SET_BY), declared).with_comment(comment));
}

/// Envoy removes the header before any filter runs, so no route can turn the removal off.
fn remove_early(target: &Target<'_>, plan: &mut Plan) {
    let (gateway, manager) = (target.gateway, target.manager);
    let mut headers: Vec<&str> = Vec::new();
    for rule in &target.config.rules {
        let is_exposed = |it: &&str| should_remove(gateway, manager, &manager.filters, rule, it);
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
        plan.explain(format!(
            "In {}, Envoy now removes `{header}` from all requests before your authentication sets it. \
             Otherwise a stranger could use another client's keys wherever that authentication is off.",
            target.listener()
        ));
    }
}

fn client_headers(rule: &Rule) -> impl Iterator<Item = &str> {
    rule.clients().filter_map(|client| match &client.name {
        ClientName::Header(name) => Some(name.as_str()),
        ClientName::JwtClaim { .. } | ClientName::UriSan | ClientName::Fixed(_) => None,
    })
}
