//! Which rule Envoy's routes name for a request.

use latchkey_core::config::{Config, NO_RULE, OnUnmatched, Target};
use regex_lite::Regex;

use super::examples::literal;
use super::{Gateway, Guard, Route, best_domain};
use crate::node::Node;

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
pub(crate) struct Routing<'a> {
    hosts: Vec<Node<'a>>,
    pub(crate) choices: Vec<Choice<'a>>,
}

/// A route, as far as it chooses a rule.
pub(crate) struct Choice<'a> {
    pub(crate) domains: Vec<&'a str>,
    /// `None` for any path.
    pub(crate) path: Option<Regex>,
    pub(crate) method: Option<&'a str>,
    /// What else it asks for. Only equal texts count as the same condition.
    pub(crate) condition: Option<String>,
    pub(crate) rule: Option<&'a str>,
}

impl<'a> Routing<'a> {
    /// `None` if the routes are not in this document.
    pub(crate) fn new(gateway: &Gateway<'a>, guard: &Guard<'a>) -> Option<Self> {
        let hosts = gateway.route_config(guard.manager)?.items("virtual_hosts");
        let routes = gateway.all_routes(guard.manager)?.into_iter();
        let choices = routes.filter_map(|route| {
            let choice = Choice::new(&route)?;
            Some(Choice { rule: route.rule_for(guard.filter()), ..choice })
        });
        Some(Self { hosts, choices: choices.collect() })
    }

    /// The routes for a host.
    pub(crate) fn of_host(&self, host: &str) -> Vec<&Choice<'a>> {
        let domain = best_domain(&self.hosts, host).unwrap_or_default();
        self.choices.iter().filter(|it| it.domains.contains(&domain)).collect()
    }
}

impl<'a> Choice<'a> {
    /// `None` if the route has no `match`.
    pub(crate) fn new(route: &Route<'a>) -> Option<Self> {
        let matches = route.node.get("match")?;
        let (path, method) = (path(&matches), method(&matches));
        let is_only_method = method.is_some() && matches.items("headers").len() == 1;
        let asks = |it: &&str| matches.get(it).is_some() && !(*it == "headers" && is_only_method);
        let is_conditional = path.is_none() || CONDITIONS.iter().any(asks);
        let condition = is_conditional.then(|| matches.value().to_string());
        Some(Self { domains: route.host.texts("domains"), path, method, condition, rule: None })
    }

    pub(crate) fn has_path(&self, path: &str) -> bool {
        self.path.as_ref().is_none_or(|it| it.is_match(path))
    }

    /// Whether it takes a request that has its host and path.
    pub(crate) fn takes(&self, method: &str, condition: Option<&str>) -> bool {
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
    let template = matches.text("path_match_policy.typed_config.path_template");
    let pattern = pattern.or_else(|| Some(format!("(?{flag}:{})", of_template(template?))));
    let pattern = pattern.as_deref().or(matches.text("safe_regex.regex"))?;
    Regex::new(&format!("^(?:{pattern})$")).ok()
}

/// The pattern of a template such as `/orders/{id}/files/{name=**}`.
fn of_template(template: &str) -> String {
    let mut pattern = String::new();
    // Braces alternate, so every second part is a variable.
    for (at, part) in template.split(['{', '}']).enumerate() {
        let glob = if at % 2 == 0 { part } else { part.split_once('=').map_or("*", |(_, it)| it) };
        let segments = |text: &str| text.split('*').map(literal).collect::<Vec<_>>().join("[^/]+");
        pattern += &glob.split("**").map(segments).collect::<Vec<_>>().join(".*");
    }
    pattern
}

/// The only method that the route takes.
fn method<'a>(matches: &Node<'a>) -> Option<&'a str> {
    if matches.get("connect_matcher").is_some() {
        return Some("CONNECT");
    }
    let headers = matches.items("headers");
    let header = headers.iter().find(|it| it.text("name") == Some(":method"))?;
    let exact = header.text("string_match.exact").or(header.text("exact_match"));
    exact.filter(|_| !header.is_true("invert_match"))
}

/// What the filter does with a request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Handling {
    Rule(usize),
    Pass,
    Reject,
    /// Its route names a rule that does not exist.
    UnknownRule,
}

/// The filter's choice, if the route has `named` a rule or not.
pub(crate) fn handling(config: &Config, named: Option<&str>, target: &Target<'_>) -> Handling {
    let rule = match named {
        Some(NO_RULE) => return Handling::Pass,
        Some(name) => match config.rule_named(name.as_bytes()) {
            None => return Handling::UnknownRule,
            rule => rule.filter(|(_, it)| it.matches.has_method(target)),
        },
        None => config.rule_for(target),
    };
    match rule {
        Some((at, _)) => Handling::Rule(at),
        None if config.on_unmatched == OnUnmatched::Reject && target.is_unsafe() => {
            Handling::Reject
        }
        None => Handling::Pass,
    }
}
