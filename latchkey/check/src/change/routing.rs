//! Which rule Envoy's routes name for a request.

use latchkey_core::config::NO_RULE;
use regex_lite::Regex;

use super::paths::literal;
use crate::node::Node;
use crate::read::{Gateway, Guard, RULE, best_domain};

/// What a route can ask for, apart from the path.
const CONDITIONS: [&str; 8] = [
    "headers",
    "query_parameters",
    "runtime_fraction",
    "dynamic_metadata",
    "filter_state",
    "cookies",
    "grpc",
    "tls_context",
];

/// The routes of a filter's listener.
pub(super) struct Routing<'a> {
    hosts: Vec<Node<'a>>,
    pub(super) choices: Vec<Choice<'a>>,
}

/// A route, as far as it chooses a rule.
pub(super) struct Choice<'a> {
    pub(super) domains: Vec<&'a str>,
    /// `None` for any path.
    pub(super) path: Option<Regex>,
    method: Option<&'a str>,
    /// What else it asks for. Only equal texts count as the same condition.
    pub(super) condition: Option<String>,
    pub(super) rule: Option<&'a str>,
}

impl<'a> Routing<'a> {
    /// `None` if the routes are not in this document.
    pub(super) fn new(gateway: &Gateway<'a>, guard: &Guard<'a>) -> Option<Self> {
        let hosts = gateway.route_config(guard.manager)?.items("virtual_hosts");
        let choices = gateway.all_routes(guard.manager)?.into_iter().filter_map(|route| {
            let matches = route.node.get("match")?;
            let (path, method) = (path(&matches), method(&matches));
            let asks =
                |it: &&str| matches.get(it).is_some() && (*it != "headers" || method.is_none());
            let is_conditional = path.is_none() || CONDITIONS.iter().any(asks);
            let condition = is_conditional.then(|| matches.value().to_string());
            let named = route.node.text(RULE).filter(|it| !it.is_empty());
            let rule = if route.runs(guard.filter()) { named } else { Some(NO_RULE) };
            Some(Choice { domains: route.host.texts("domains"), path, method, condition, rule })
        });
        Some(Self { hosts, choices: choices.collect() })
    }

    /// The routes for a host.
    pub(super) fn of_host(&self, host: &str) -> Vec<&Choice<'a>> {
        let domain = best_domain(&self.hosts, host).unwrap_or_default();
        self.choices.iter().filter(|it| it.domains.contains(&domain)).collect()
    }
}

impl Choice<'_> {
    pub(super) fn has_path(&self, path: &str) -> bool {
        self.path.as_ref().is_none_or(|it| it.is_match(path))
    }

    /// Whether it takes a request that has its host and path.
    pub(super) fn takes(&self, method: &str, condition: Option<&str>) -> bool {
        self.method.is_none_or(|it| it == method)
            && (self.condition.is_none() || self.condition.as_deref() == condition)
    }
}

fn path(matches: &Node<'_>) -> Option<Regex> {
    let ignores_case =
        matches.get("case_sensitive").is_some() && !matches.is_true("case_sensitive");
    let flag = if ignores_case { "i" } else { "" };
    let pattern =
        [("prefix", ".*"), ("path", ""), ("path_separated_prefix", "(/.*)?")].into_iter().find_map(
            |(field, rest)| Some(format!("(?{flag}:{}){rest}", literal(matches.text(field)?))),
        );
    let pattern = pattern.as_deref().or(matches.text("safe_regex.regex"))?;
    Regex::new(&format!("^(?:{pattern})$")).ok()
}

/// The method, if the route asks for no other header.
fn method<'a>(matches: &Node<'a>) -> Option<&'a str> {
    let [header] = <[_; 1]>::try_from(matches.items("headers")).ok()?;
    let exact = header.text("string_match.exact").or(header.text("exact_match"));
    exact.filter(|_| header.text("name") == Some(":method") && !header.is_true("invert_match"))
}
