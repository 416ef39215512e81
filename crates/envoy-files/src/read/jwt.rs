//! Finds the `jwt_authn` providers that can verify the tokens of the requests that a Latchkey rule
//! matches.

use latchkey_core::config::Rule;
use serde_json::Value;

use super::{Filter, Node, Overlap, Route, overlap};

/// The requirements that make a token optional. They name no provider, and Envoy tries them all.
const OPTIONAL: [&str; 4] =
    ["allow_missing", "allowMissing", "allow_missing_or_failed", "allowMissingOrFailed"];

/// The providers, each with its name, that can verify the tokens of a rule's requests on these
/// `routes`. Empty unless `filter` is `jwt_authn`.
pub(crate) fn providers<'a>(
    filter: &Filter<'a>,
    rule: &Rule,
    routes: &[Route<'a>],
) -> Vec<(&'a str, Node<'a>)> {
    let Some(config) = filter.config() else { return Vec::new() };
    if filter.kind != "JwtAuthentication" {
        return Vec::new();
    }

    let by_name = |holder: &Node<'a>| named_requirement(&config, holder);
    // A requirement names providers. It can come from the filter state, from a route, or from the
    // filter's own `rules`.
    let mut requirements: Vec<Node<'a>> = config.get("filter_state_rules").into_iter().collect();
    let of_routes = routes.iter().filter_map(|route| route.settings_for(filter));
    requirements.extend(of_routes.filter_map(|per_route| by_name(&per_route)));
    // Routes that are not in the document can name any requirement.
    if routes.is_empty() {
        requirements.extend(config.entries("requirement_map").into_iter().map(|(_, named)| named));
    }

    // `None` stands for any path.
    let paths = &rule.matches.paths;
    let paths: Vec<_> =
        if paths.is_empty() { vec![None] } else { paths.iter().map(Some).collect() };
    for path in paths {
        for jwt_rule in config.items("rules") {
            let overlap = overlap(&jwt_rule, rule, path);
            if overlap != Overlap::None {
                requirements.extend(jwt_rule.get("requires").or_else(|| by_name(&jwt_rule)));
            }
            // Envoy uses the first of its rules that matches, so no request gets further.
            if overlap == Overlap::All {
                break;
            }
        }
    }

    let mut all = config.entries("providers");
    all.retain(|(name, _)| {
        requirements.iter().any(|requirement| accepts(requirement.value(), name))
    });
    all
}

/// The requirement in the filter's `config` that `holder`, a route's settings or a rule, names.
pub(crate) fn named_requirement<'a>(config: &Node<'a>, holder: &Node<'_>) -> Option<Node<'a>> {
    let name = holder.text("requirement_name")?;
    let mut named = config.entries("requirement_map").into_iter();
    named.find(|(key, _)| *key == name).map(|(_, requirement)| requirement)
}

/// Who signs a provider's tokens: the issuer, or else the keys.
pub(crate) fn issuer(provider: &Node<'_>) -> Option<Value> {
    let fields = ["issuer", "remote_jwks.http_uri.uri", "local_jwks"];
    fields.iter().find_map(|field| provider.at(field)).map(|node| node.in_snake_case())
}

/// Whether a requirement, or one within it, can verify a token of this provider.
fn accepts(requirement: &Value, provider: &str) -> bool {
    match requirement {
        Value::Array(items) => items.iter().any(|item| accepts(item, provider)),
        Value::Object(fields) => fields.iter().any(|(name, field)| match name.as_str() {
            "provider_name" | "providerName" => field == provider,
            "requires_any" | "requiresAny" => any_accepts(&field["requirements"], provider),
            name if OPTIONAL.contains(&name) => true,
            _ => accepts(field, provider),
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

/// [`accepts`] for the `alternatives` of `requires_any`. There, an optional token is verified by
/// the other alternatives, if there are any.
fn any_accepts(alternatives: &Value, provider: &str) -> bool {
    let is_optional = |item: &&Value| OPTIONAL.iter().any(|name| item.get(name).is_some());
    let (optional, others): (Vec<_>, Vec<_>) =
        alternatives.as_array().into_iter().flatten().partition(is_optional);
    let verifiers = if others.is_empty() { optional } else { others };
    verifiers.into_iter().any(|item| accepts(item, provider))
}
