//! Finds the `jwt_authn` providers that can verify the tokens of the requests that a Latchkey rule matches.

use latchkey_core::config::Rule;
use serde_json::Value;

use super::{Filter, Node, Overlap, Route, overlap};

/// The providers that can verify the tokens of a rule's requests.
pub(crate) fn providers<'a>(
    filter: &Filter<'a>,
    rule: &Rule,
    routes: &[Route<'a>],
) -> Vec<(&'a str, Node<'a>)> {
    let Some(config) = filter.config().filter(|_| filter.kind == "JwtAuthentication") else {
        return Vec::new();
    };
    let by_name = |holder: &Node<'a>| {
        let name = holder.text("requirement_name")?;
        config.entries("requirement_map").into_iter().find(|(it, _)| *it == name).map(|(_, it)| it)
    };
    let mut requirements: Vec<Node<'a>> = config.get("filter_state_rules").into_iter().collect();
    let of_routes = routes.iter().filter_map(|it| it.per_filter(filter.name()));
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
    all.retain(|(name, _)| requirements.iter().any(|it| accepts(it.value(), name)));
    all
}

/// Whether a requirement, or one within it, can verify a token of this provider.
fn accepts(requirement: &Value, provider: &str) -> bool {
    match requirement {
        Value::Array(items) => items.iter().any(|it| accepts(it, provider)),
        Value::Object(fields) => fields.iter().any(|(name, field)| match name.as_str() {
            "provider_name" | "providerName" => field == provider,
            _ => accepts(field, provider),
        }),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
