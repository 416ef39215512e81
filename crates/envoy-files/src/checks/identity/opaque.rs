//! `latchkey check`: whether a filter such as Lua or `ext_authz` may set or verify the header that
//! identifies clients. Only the filter's configuration is visible, so in doubt the answer is that
//! it may.

use regex_lite::Regex;
use serde_json::Value;

use crate::node::Node;
use crate::read::{Filter, Route, plain_code};

/// Lua code that loads other code.
const LUA_LOADERS: [&str; 5] = ["require", "dofile", "load(", "loadfile", "loadstring"];

/// The methods of Lua's headers that take a name.
const LUA_BY_NAME: [&str; 4] = [":get(", ":getAtIndex(", ":add(", ":replace("];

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
            let Some(scripts) = scripts(config, own) else { return false };
            // A script matters only if it handles requests, or loads code that may. It then may use
            // the header if the configuration names it, or if the script computes headers' names.
            let acts = |code: &&str| code.contains("envoy_on_request") || may_load_code(code);
            !scripts
                .into_iter()
                .filter(acts)
                .any(|code| is_named || may_load_code(code) || computes_names(code))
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
        "Lua" => of_routes.iter().map(Some).chain([None]).all(|own| {
            scripts(&config, own).is_some_and(|all| !all.iter().any(|code| may_write(code, header)))
        }),
        _ => false,
    }
}

/// Whether a script may write the header: by its name, by a computed name, or in other code.
fn may_write(code: &str, header: &str) -> bool {
    let is_other_header = |arguments: &str| {
        let literal = arguments.strip_prefix('"').and_then(|literal| literal.split_once('"'));
        literal.is_some_and(|(name, rest)| name != header && rest.starts_with(','))
    };
    let plain = plain_code(code);
    let calls = [":replace(", ".replace(", ":add(", ".add("];
    may_load_code(code) || calls.iter().any(|call| !plain.split(call).skip(1).all(is_other_header))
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

/// The code of a Lua filter. `None` if some of it is not in the file.
fn scripts<'a>(config: &Node<'a>, own: Option<&Node<'a>>) -> Option<Vec<&'a str>> {
    let mut sources: Vec<_> =
        config.entries("source_codes").into_iter().map(|(_, source)| source).collect();
    sources.extend(config.get("default_source_code"));
    sources.extend(
        own.and_then(|per_route| {
            per_route.at("source_code").or(per_route.at("config.source_code"))
        }),
    );
    let mut scripts: Vec<_> =
        sources.iter().map(|source| source.text("inline_string")).collect::<Option<_>>()?;
    scripts.extend(config.text("inline_code"));
    (!scripts.is_empty()).then_some(scripts)
}

/// Errs towards true, because a wrong false would give an error for a file that is right.
fn may_load_code(code: &str) -> bool {
    // Lua allows white space before a call's parenthesis.
    let code = code.split('(').map(str::trim_end).collect::<Vec<_>>().join("(");
    LUA_LOADERS.iter().any(|marker| code.contains(marker))
}

/// Whether a script may use a header whose name it computes.
pub(crate) fn computes_names(code: &str) -> bool {
    let code = code.replace(char::is_whitespace, "").replace('\'', "\"");
    // `:get("x-user")` has a fixed name, while `:get(name)` and `:get("x-" .. id)` compute one.
    let starts_with_literal = |arguments: &str| {
        let rest = arguments.strip_prefix('"').and_then(|literal| literal.split_once('"'));
        rest.is_some_and(|(_, rest)| rest.starts_with([',', ')']))
    };
    let iterates = code.contains("pairs(");
    iterates || LUA_BY_NAME.iter().any(|call| !code.split(call).skip(1).all(starts_with_literal))
}

/// Whether the header's name is a whole word of the text.
pub(crate) fn names(text: &str, header: &str) -> bool {
    let mut words = text
        .split(|character: char| !character.is_ascii_alphanumeric() && !"-_".contains(character));
    // Words end at dots, so a name with a dot needs a search of the whole text.
    words.any(|word| word.eq_ignore_ascii_case(header))
        || (header.contains('.') && text.to_ascii_lowercase().contains(header))
}

/// Adds all strings within `value` to `texts`.
pub(crate) fn collect<'a>(value: &'a Value, texts: &mut Vec<&'a str>) {
    match value {
        Value::String(text) => texts.push(text),
        Value::Array(items) => items.iter().for_each(|item| collect(item, texts)),
        Value::Object(fields) => fields.values().for_each(|field| collect(field, texts)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
