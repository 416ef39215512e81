//! Which requests match both a route and a rule.

use latchkey_core::config::{PathMatch, Rule};

use super::Node;

/// Which of a rule's requests match a route.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Overlap {
    /// None.
    None,
    /// Possibly some.
    Some,
    /// All that no earlier route matches.
    All,
}

/// The overlap of a route's match with the rule's requests. `None` stands for any path.
pub(crate) fn overlap(route: &Node<'_>, rule: &Rule, path: Option<&PathMatch>) -> Overlap {
    let Some(matches) = route.get("match") else { return Overlap::Some };
    let mut headers = matches.items("headers");
    if let Some(at) = headers.iter().position(|it| it.text("name") == Some(":method")) {
        let exact = headers[at].text("string_match.exact").or(headers[at].text("exact_match"));
        let methods = &rule.matches.methods;
        if exact.is_some_and(|exact| methods.iter().all(|it| it != exact)) {
            return Overlap::None;
        }
        if exact.is_some_and(|exact| methods.iter().all(|it| it == exact)) {
            headers.remove(at);
        }
    }
    // A request may or may not meet these conditions.
    let conditions = ["query_parameters", "runtime_fraction", "dynamic_metadata", "cookies"];
    let certain = headers.is_empty() && !conditions.iter().any(|it| matches.get(it).is_some());
    match by_path(&matches, path, rule.matches.ignore_case) {
        Overlap::All if !certain => Overlap::Some,
        overlap @ (Overlap::None | Overlap::Some | Overlap::All) => overlap,
    }
}

fn by_path(matches: &Node<'_>, rule: Option<&PathMatch>, ignore_case: bool) -> Overlap {
    let is = |all: bool, some: bool| match (all, some) {
        (true, _) => Overlap::All,
        (false, true) => Overlap::Some,
        (false, false) => Overlap::None,
    };
    // If case does not matter, the rule's path is in lower case.
    let text = |field| {
        let text = matches.text(field)?;
        Some(if ignore_case { text.to_ascii_lowercase() } else { text.to_owned() })
    };
    let (prefix, exact) = (text("prefix"), text("path"));
    // This matches the path and everything below it.
    let separated = text("path_separated_prefix");
    let (prefix, separated, exact) = (prefix.as_deref(), separated.as_deref(), exact.as_deref());
    let Some(rule) = rule else { return is(prefix == Some("/"), true) };
    match (rule, prefix, separated, exact) {
        (PathMatch::Prefix(rule), Some(it), None, None) => {
            is(rule.starts_with(it), it.starts_with(rule))
        }
        (PathMatch::Exact(rule), Some(it), None, None) => is(rule.starts_with(it), false),
        (PathMatch::Prefix(rule), None, Some(it), None) => {
            is(rule.starts_with(&format!("{it}/")), it.starts_with(rule))
        }
        (PathMatch::Exact(rule), None, Some(it), None) => {
            is(rule == it || rule.starts_with(&format!("{it}/")), false)
        }
        (PathMatch::Prefix(rule), None, None, Some(it)) => is(false, it.starts_with(rule)),
        (PathMatch::Exact(rule), None, None, Some(it)) => is(rule == it, false),
        (PathMatch::Regex(_), Some(it), None, None) => is(it == "/", true),
        // Regular expressions and unknown matchers.
        (PathMatch::Prefix(_) | PathMatch::Exact(_) | PathMatch::Regex(_), _, _, _) => {
            if matches.get("connect_matcher").is_some() { Overlap::None } else { Overlap::Some }
        }
    }
}
