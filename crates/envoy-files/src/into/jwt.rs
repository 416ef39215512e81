//! `envoy-config --into`: sets `payload_in_metadata` in `jwt_authn`, for rules that identify
//! clients by a JWT claim.
//!
//! Envoy stores a verified token's payload under that name, and the rule reads it by the name in
//! `client.jwt_payload`, so the two must agree. A *provider* is one issuer's entry in `jwt_authn`.

use latchkey_core::config::ClientName;
use serde_json::Value;

use super::edits::Edits;
use super::target::Target;
use crate::checks::{DECLARE, SAME_CLIENTS};
use crate::edit::Change;
use crate::lint::Lint;
use crate::node::Node;
use crate::planner::RulePlan;
use crate::read::jwt::issuer;

const FIELD: &str = "payload_in_metadata";

/// Sets the payload's name in the providers of the rule's routes, or refuses if clients of two
/// issuers could be confused. `written` is the rule as the user wrote it.
///
/// Returns a new `client.jwt_payload` for the rule, if the providers already use another name.
pub(super) fn edit(
    target: &Target<'_>,
    plan: &RulePlan<'_>,
    written: &Value,
    edits: &mut Edits,
) -> Option<String> {
    let RulePlan { rule, jwt_providers: providers, .. } = plan;
    if let ClientName::Header(header) = &rule.client.name {
        refuse_shared_header(target, header, providers, edits);
    }

    let ClientName::JwtClaim { payload, claim } = &rule.client.name else { return None };
    // Keep the rule's name for the payload if the user wrote it, or if a provider already uses it.
    // Otherwise take over the name that the providers have.
    let providers_name = providers.iter().find_map(|(_, node)| node.text(FIELD));
    let keeps_rules_name = written["client"].get("jwt_payload").is_some()
        || providers.iter().any(|(_, node)| node.text(FIELD) == Some(payload));
    let name = if keeps_rules_name { payload } else { providers_name.unwrap_or(payload) };

    // The file already has Latchkey, and some provider stores its payload. So the user has decided
    // which tokens name clients, and the other providers stay as they are.
    if keeps_rules_name && providers_name.is_some() && target.guard.is_some() {
        return None;
    }

    name_payloads(target, providers, name, claim, edits);
    (name != payload).then(|| name.to_owned())
}

/// Lets each provider store its payload as `name`. Refuses if a provider has another name, or if
/// two issuers could have clients with the same `claim`.
fn name_payloads(
    target: &Target<'_>,
    providers: &[(&str, Node<'_>)],
    name: &str,
    claim: &str,
    edits: &mut Edits,
) {
    for (provider, node) in providers.iter().filter(|(_, node)| node.text(FIELD) != Some(name)) {
        if let Some(other) = node.text(FIELD) {
            let what = format!(
                "the provider `{provider}` stores its payload as `{other}`, and not as `{name}`"
            );
            let instead = format!(
                "{FIELD}: {name}, or a rule with its own `client.jwt_payload` for each provider"
            );
            edits.refusals.add(Lint::CannotBeAdded, target.place(node.path()), &what, &instead);
            continue;
        }

        let other_issuer = providers.iter().find(|(_, other)| issuer(other) != issuer(node));
        if let Some((other, _)) = other_issuer {
            let what = format!(
                "the providers `{provider}` and `{other}` of jwt_authn may each have a client \
                 with the same `{claim}`, and these would get each other's responses"
            );
            let instead = format!(
                "a rule with its own paths and `client.realm` for each issuer. If no two \
                 clients share a `{claim}`, write `{FIELD}: {name}` into each provider"
            );
            edits.refusals.add(Lint::CannotBeAdded, target.place(node.path()), &what, &instead);
            // The other provider would only give the same error again.
            break;
        }

        edits.change(Change::set(node.path_of(FIELD), name));
        edits.adjusted.insert(FIELD);
    }
}

/// Refuses to add Latchkey if two issuers write their clients' names into `header`, unless the file
/// already has the filter, or declares that both have the same clients.
fn refuse_shared_header(
    target: &Target<'_>,
    header: &str,
    providers: &[(&str, Node<'_>)],
    edits: &mut Edits,
) {
    if target.guard.is_some() || target.manager.chain.text(SAME_CLIENTS).is_some() {
        return;
    }

    let is_header = |claim: &Node<'_>| {
        claim.text("header_name").is_some_and(|name| name.eq_ignore_ascii_case(header))
    };
    let mut writers = providers
        .iter()
        .filter(|(_, provider)| provider.items("claim_to_headers").iter().any(is_header));
    let Some((first, node)) = writers.next() else { return };
    let Some((other, _)) = writers.find(|(_, provider)| issuer(provider) != issuer(node)) else {
        return;
    };

    let what = format!(
        "the providers `{first}` and `{other}` of jwt_authn may each have a client with the same \
         `{header}`, and these would get each other's responses"
    );
    let instead =
        format!("a rule with its own paths and `client.realm` for each issuer. {DECLARE}");
    edits.refusals.add(Lint::ClientsCollide, target.place(node.path()), &what, &instead);
}
