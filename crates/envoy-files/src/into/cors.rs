//! `envoy-config --into`: extends CORS policies, so that browsers can send idempotency keys and
//! recognise replays.

use latchkey_core::config::Rule;
use latchkey_core::request::headers::EXPOSE;

use super::edits::Edits;
use super::target::Target;
use crate::edit::Change;
use crate::node::Node;
use crate::planner::Reach;

/// Adds the rule's key headers to `allow_headers`, and Latchkey's response headers to
/// `expose_headers`, in the policies of the routes that the rule's requests take (`reach`).
pub(super) fn edit(target: &Target<'_>, rule: &Rule, reach: &Reach<'_>, edits: &mut Edits) {
    let Some(filter) = target.manager.filters.iter().find(|filter| filter.kind == "Cors") else {
        return;
    };
    let keys: Vec<&str> =
        rule.keys().filter_map(|key| key.headers.first()).map(String::as_str).collect();
    let (_, exposed_list) = EXPOSE;
    let exposed: Vec<&str> = exposed_list.split(',').map(str::trim).collect();

    for route in &reach.routes {
        // Envoy takes each field from the most specific policy that has it.
        let levels = [&route.node, &route.host, &route.config].into_iter();
        let configs = levels.flat_map(|level| level.entries("typed_per_filter_config"));
        let mut policies: Vec<Node<'_>> =
            configs.filter(|(name, _)| *name == filter.name()).map(|(_, config)| config).collect();
        policies.retain(|policy| policy.kind() == Some("CorsPolicy"));
        if policies.is_empty() {
            policies.extend(
                [route.node.at("route.cors"), route.host.get("cors")].into_iter().flatten(),
            );
        }

        let policy_with = |field: &str| {
            policies.iter().find(|policy| policy.text(field).is_some_and(|list| !list.is_empty()))
        };

        if let Some(policy) = policy_with("allow_headers").or(policies.first()) {
            extend(policy, "allow_headers", &keys, edits);
        }
        // Latchkey sets its own list on its responses. Only a list in the policy would replace
        // that.
        if let Some(policy) = policy_with("expose_headers") {
            extend(policy, "expose_headers", &exposed, edits);
        }
    }
}

/// Adds the missing `headers` to the comma-separated list in the policy's `field`.
fn extend(policy: &Node<'_>, field: &'static str, headers: &[&str], edits: &mut Edits) {
    let path = policy.path_of(field);
    // Another rule or route may already have extended this list.
    let planned = edits.take(&path).and_then(|value| value.as_str().map(str::to_owned));
    let old = policy.text(field).unwrap_or_default();
    let mut list = planned.unwrap_or_else(|| old.to_owned());
    let separator = if list.contains(", ") { ", " } else { "," };
    for header in headers {
        if !list
            .split(',')
            .map(str::trim)
            .any(|name| name == "*" || name.eq_ignore_ascii_case(header))
        {
            list = if list.is_empty() {
                (*header).to_owned()
            } else {
                format!("{list}{separator}{header}")
            };
        }
    }

    if list != old {
        edits.change(Change::set(path, list));
        edits.adjusted.insert(field);
    }
}
