//! Keeps a client from sending the header that names it.

use latchkey_core::config::{ClientName, Rule};
use serde_json::json;

use super::plan::{Plan, Target};
use crate::checks::{EARLY, should_remove};
use crate::edit::Change;
use crate::read::HEADER_REMOVAL;

const KIND: &str = "type.googleapis.com/envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation";

/// Envoy removes the header before any filter runs, so no route can turn the removal off.
pub(super) fn plan(target: &Target<'_>, plan: &mut Plan) {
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
