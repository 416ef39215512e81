//! Makes `jwt_authn` keep the payload from which a rule reads its client.

use latchkey_core::config::{ClientName, Rule};
use serde_json::Value;

use super::plan::{Plan, Target};
use super::reach::Reach;
use crate::edit::Change;
use crate::execution::fields;
use crate::lint::Lint;
use crate::node::Node;
use crate::read::{Filter, Overlap, overlap};

const FIELD: &str = "payload_in_metadata";

/// Returns the `client.jwt_payload` that the rule needs, if the providers already have another name
/// than its default. `written` is the rule as the user wrote it.
pub(super) fn plan(
    target: &Target<'_>,
    rule: &Rule,
    reach: &Reach<'_>,
    written: &Value,
    plan: &mut Plan,
) -> Option<String> {
    let ClientName::JwtClaim { payload, claim } = &rule.client.name else { return None };
    let filters = target.manager.filters.iter().filter(|it| it.kind == "JwtAuthentication");
    let providers: Vec<(&str, Node<'_>)> =
        filters.flat_map(|it| providers(it, rule, reach)).collect();
    let named = providers.iter().find_map(|(_, it)| it.text(FIELD));
    let is_chosen = written["client"].get("jwt_payload").is_some()
        || providers.iter().any(|(_, it)| it.text(FIELD) == Some(payload));
    let name = named.filter(|_| !is_chosen).unwrap_or(payload);
    // The user has decided which tokens name clients.
    if is_chosen && named.is_some() && target.guard.is_some() {
        return None;
    }
    for (provider, node) in providers.iter().filter(|(_, it)| it.text(FIELD) != Some(name)) {
        let other_issuer = providers.iter().find(|(_, it)| issuer(it) != issuer(node));
        let (what, instead) = match (node.text(FIELD), other_issuer) {
            (Some(other), _) => (
                format!(
                    "the provider `{provider}` stores its payload as `{other}`, and not as `{name}`"
                ),
                format!(
                    "{FIELD}: {name}, or a rule with its own `client.jwt_payload` for each provider"
                ),
            ),
            (None, Some((other, _))) => (
                format!(
                    "the providers `{provider}` and `{other}` of jwt_authn may each have a client with \
                     the same `{claim}`, and these would get each other's responses"
                ),
                format!(
                    "a rule with its own paths and `client.realm` for each issuer. If no two clients \
                     share a `{claim}`, write `{FIELD}: {name}` into each provider"
                ),
            ),
            (None, None) => {
                plan.change(Change::set(node.path_of(FIELD), name));
                plan.explain(format!(
                    "The provider `{provider}` now has `{FIELD}`, so that Latchkey can read the verified `{claim}`."
                ));
                continue;
            }
        };
        plan.refuse(Lint::CannotBeAdded, target.place(node.path()), &what, &instead);
    }
    (name != payload).then(|| name.to_owned())
}

/// Who signs a provider's tokens: the issuer, or else the keys.
fn issuer<'a>(provider: &Node<'a>) -> Option<&'a Value> {
    ["issuer", "remote_jwks", "local_jwks"]
        .iter()
        .find_map(|it| provider.get(it))
        .map(|it| it.value())
}

/// The providers that can verify the tokens of a rule's requests.
fn providers<'a>(filter: &Filter<'a>, rule: &Rule, reach: &Reach<'a>) -> Vec<(&'a str, Node<'a>)> {
    let Some(config) = filter.config() else { return Vec::new() };
    let by_name = |holder: &Node<'a>| {
        let name = holder.text("requirement_name")?;
        config.entries("requirement_map").into_iter().find(|(it, _)| *it == name).map(|(_, it)| it)
    };
    let mut requirements: Vec<Node<'a>> = config.get("filter_state_rules").into_iter().collect();
    let of_routes = reach.routes.iter().filter_map(|it| it.per_filter(filter.name()));
    requirements.extend(of_routes.filter_map(|it| by_name(&it)));
    let paths = &rule.matches.paths;
    let paths: Vec<_> =
        if paths.is_empty() { vec![None] } else { paths.iter().map(Some).collect() };
    for path in paths {
        for asked in config.items("rules") {
            let overlap = overlap(&asked, rule, path);
            if overlap != Overlap::None {
                requirements.extend(asked.get("requires").or_else(|| by_name(&asked)));
            }
            if overlap == Overlap::All {
                break;
            }
        }
    }
    let mut all = config.entries("providers");
    all.retain(|(name, _)| requirements.iter().any(|it| accepts(it, name)));
    all
}

/// Whether a requirement, or one within it, can verify a token of this provider.
fn accepts(requirement: &Node<'_>, provider: &str) -> bool {
    requirement.list().iter().any(|it| accepts(it, provider))
        || fields(requirement).iter().any(|(name, field)| match name.as_str() {
            "provider_name" => field.value() == provider,
            _ => accepts(field, provider),
        })
}
