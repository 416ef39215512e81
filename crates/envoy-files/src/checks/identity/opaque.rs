//! `latchkey check`: whether a filter such as Lua or `ext_authz` may set or verify the header that
//! identifies clients. Only the filter's configuration is visible, so in doubt the answer is that
//! it may.

use regex_lite::Regex;
use serde_json::Value;

use crate::node::Node;
use crate::read::{Answer, Filter, Route, Script};

/// Whether the file shows that a filter of this kind neither sets nor verifies the header. `own` is
/// the route's configuration of the filter.
pub(super) fn ignores(kind: &str, config: &Node<'_>, own: Option<&Node<'_>>, header: &str) -> bool {
    let mut texts = Vec::new();
    for settings in [Some(config), own].into_iter().flatten() {
        collect(settings.value(), &mut texts);
    }
    let is_named = texts.iter().any(|text| names(text, header));

    match kind {
        "Lua" => {
            let script = Script::new([config].into_iter().chain(own));
            let may_use = is_named || script.reads(header).max(script.writes(header)) != Answer::No;
            // Without any code in sight, a route that is not in this file may have some.
            !script.is_empty() && (script.handles_requests() == Answer::No || !may_use)
        }
        "ExtAuthz" => {
            let has_own_service = own.is_some_and(replaces_service);
            !is_named
                && !has_own_service
                && !sends_to_service(config, header)
                && !takes_from_service(config, header)
        }
        // Without any mutations in sight, a route that is not in this file may have some.
        "HeaderMutation" => !is_named && (own.is_some() || config.get("mutations").is_some()),
        // These filters never set or verify a client's name.
        "AdaptiveConcurrency" | "CacheConfig" | "CustomResponse" | "StatefulSession" | "Tap" => {
            true
        }
        _ => false,
    }
}

/// Whether the file shows that `filter` cannot set the header on these `routes`, although it may
/// read it.
pub(super) fn cannot_set<'a>(filter: &Filter<'a>, routes: &[Route<'a>], header: &str) -> bool {
    let Some(config) = filter.config() else { return false };
    let of_routes: Vec<_> = routes.iter().filter_map(|route| route.settings_for(filter)).collect();

    match filter.kind {
        "ExtAuthz" => {
            config.get("http_service").is_some()
                && !takes_from_service(&config, header)
                && !of_routes.iter().any(replaces_service)
        }
        "Lua" => {
            // Without code of its own, the filter may get some from a route in another file.
            !Script::new([&config]).is_empty()
                && Script::new(of_routes.iter().chain([&config])).writes(header) == Answer::No
        }
        _ => false,
    }
}

/// Whether `ext_authz` may send the header to its service. A gRPC service gets all headers by
/// default.
fn sends_to_service(config: &Node<'_>, header: &str) -> bool {
    let lists = ["allowed_headers", "http_service.authorization_request.allowed_headers"];
    config.get("http_service").is_none()
        || ["authorization", "host"].contains(&header)
        || lists.iter().any(|list| lists_header(config, list, header))
}

/// Whether `ext_authz` may copy the header from its HTTP service's response into the request.
pub(super) fn takes_from_service(config: &Node<'_>, header: &str) -> bool {
    let lists = ["allowed_upstream_headers", "allowed_upstream_headers_to_append"];
    lists.iter().any(|list| {
        lists_header(config, &format!("http_service.authorization_response.{list}"), header)
    })
}

fn replaces_service(per_route: &Node<'_>) -> bool {
    per_route
        .at("check_settings.http_service")
        .or(per_route.at("check_settings.grpc_service"))
        .is_some()
}

/// Whether one of the patterns in this field may match the header.
fn lists_header(config: &Node<'_>, list: &str, header: &str) -> bool {
    config.items(&format!("{list}.patterns")).iter().any(|pattern| may_select(pattern, header))
}

/// Whether Envoy's `StringMatcher` may match the header. True if the matcher is of an unknown kind,
/// or has a regular expression that does not compile here.
pub(super) fn may_select(pattern: &Node<'_>, header: &str) -> bool {
    let text = |field: &str| pattern.text(field).map(str::to_ascii_lowercase);
    let regex = pattern.text("safe_regex.regex");
    let regex = regex.and_then(|pattern| Regex::new(&format!("^(?i:{pattern})$")).ok());
    if let Some(exact) = text("exact") {
        exact == header
    } else if let Some(prefix) = text("prefix") {
        header.starts_with(&prefix)
    } else if let Some(suffix) = text("suffix") {
        header.ends_with(&suffix)
    } else if let Some(infix) = text("contains") {
        header.contains(&infix)
    } else {
        regex.is_none_or(|compiled| compiled.is_match(header))
    }
}

/// Whether the header's name is a whole word of the text.
fn names(text: &str, header: &str) -> bool {
    let mut words = text
        .split(|character: char| !character.is_ascii_alphanumeric() && !"-_".contains(character));
    // Words end at dots, so a name with a dot needs a search of the whole text.
    words.any(|word| word.eq_ignore_ascii_case(header))
        || (header.contains('.') && text.to_ascii_lowercase().contains(header))
}

/// Adds all strings within `value` to `texts`.
fn collect<'a>(value: &'a Value, texts: &mut Vec<&'a str>) {
    match value {
        Value::String(text) => texts.push(text),
        Value::Array(items) => items.iter().for_each(|item| collect(item, texts)),
        Value::Object(fields) => fields.values().for_each(|field| collect(field, texts)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
