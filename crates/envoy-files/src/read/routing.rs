//! Predicts for `latchkey check` which Latchkey rule a request gets. A route can name the rule in
//! its metadata.

use latchkey_core::config::{Config, NO_RULE, OnUnmatched, PathMatch, Rule, Target};
use latchkey_core::http::condition::Condition;
use regex_lite::Regex;
use serde_json::Value;

use super::matcher::{plain_start, start_of_template};
use super::{Gateway, Guard, Matcher, Route, Starts, VirtualHosts, start_of_regex};
use crate::node::snake_case;

/// The routes of a filter's listener.
pub(crate) struct Routing<'a> {
    hosts: VirtualHosts<'a>,
    pub(crate) choices: Vec<Choice<'a>>,
}

/// A route, as far as it chooses a rule.
pub(crate) struct Choice<'a> {
    pub(crate) route: Route<'a>,
    pub(crate) domains: Vec<&'a str>,
    /// `None` for any path.
    pub(crate) path: Option<Regex>,
    /// See [`Matcher::common_start`].
    pub(crate) start: &'a str,
    pub(crate) matcher: Matcher<'a>,
    /// The route's whole `match` as text, if it asks for more than a known path and a method. We
    /// cannot evaluate such a condition, so only equal texts count as the same one.
    pub(crate) condition: Option<String>,
    /// The rule that the route's metadata names.
    pub(crate) rule: Option<&'a str>,
}

impl<'a> Routing<'a> {
    /// `None` if the routes are not in this document.
    pub(crate) fn new(gateway: &Gateway<'a>, guard: &Guard<'a>) -> Option<Self> {
        let hosts = VirtualHosts::new(&guard.manager.node, &gateway.route_config(guard.manager)?);
        let routes = gateway.all_routes(guard.manager)?.into_iter();
        let choices = routes.filter_map(|route| {
            let choice = Choice::new(&route)?;
            Some(Choice { rule: route.rule_for(guard.filter()), ..choice })
        });
        Some(Self { hosts, choices: choices.collect() })
    }

    /// The routes for a host.
    pub(crate) fn of_host(&self, host: &str) -> Vec<&Choice<'a>> {
        let domain = self.hosts.best_domain(host).unwrap_or_default();
        self.choices.iter().filter(|choice| choice.domains.contains(&domain)).collect()
    }
}

impl<'a> Choice<'a> {
    /// `None` if the route has no `match`.
    pub(crate) fn new(route: &Route<'a>) -> Option<Self> {
        let matcher = Matcher::of(&route.node)?;
        let path = matcher.path_regex();
        let is_conditional = path.is_none() || matcher.has_conditions();
        let condition = match route.node.get("match") {
            Some(matches) if is_conditional => Some(as_in_dump(matches.value()).to_string()),
            Some(_) | None => None,
        };

        let domains = route.host.texts("domains");
        let start = matcher.common_start();
        Some(Self { route: route.clone(), domains, path, start, matcher, condition, rule: None })
    }

    pub(crate) fn has_path(&self, path: &str) -> bool {
        self.path.as_ref().is_none_or(|regex| regex.is_match(path))
    }

    /// Whether the route takes a request that has its host and path, and this `method`. The request
    /// is assumed to meet `condition`, and no other.
    pub(crate) fn takes(&self, method: &str, condition: Option<&str>) -> bool {
        self.matcher.has_method(method)
            && (self.condition.is_none() || self.condition.as_deref() == condition)
    }
}

/// A route's `match` as Envoy's dump has it: in snake case, and without these defaults.
fn as_in_dump(value: &Value) -> Value {
    const FALSE_BY_DEFAULT: [&str; 3] =
        ["invert_match", "ignore_case", "treat_missing_header_as_empty"];

    match value {
        Value::Array(items) => items.iter().map(as_in_dump).collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, field)| (snake_case(name), as_in_dump(field)))
            .filter(|(name, field)| !(FALSE_BY_DEFAULT.contains(&name.as_str()) && *field == false))
            .collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// What the filter does with a request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Handling {
    /// The rule with this index guards it.
    Rule(usize),
    Pass,
    Reject,
    /// Its route names a rule that does not exist.
    UnknownRule,
}

impl Handling {
    /// From the index of the rule that matches `target`.
    fn of(config: &Config, rule: Option<usize>, target: &Target<'_>) -> Self {
        match rule {
            Some(index) => Self::Rule(index),
            None if config.on_unmatched == OnUnmatched::Reject && target.is_unsafe() => {
                Self::Reject
            }
            None => Self::Pass,
        }
    }

    pub(crate) fn rule(self, config: &Config) -> Option<&Rule> {
        if let Self::Rule(index) = self { config.rules.get(index) } else { None }
    }

    /// The rule's `match.when`: a condition on the request, without which the rule passes it on.
    pub(crate) fn when(self, config: &Config) -> Option<&Condition> {
        self.rule(config)?.matches.when.as_ref()
    }
}

/// What the filter may do with the request `target`, in order. `named` is the rule that its route
/// names.
///
/// A rule with `match.when` passes the requests that do not fit on to the next entry. The last
/// entry has no condition.
pub(crate) fn handlings(
    config: &Config,
    named: Option<&str>,
    target: &Target<'_>,
) -> Vec<Handling> {
    let first = handling(config, named, target);
    let mut all = vec![first];
    let may_pass_on =
        |handling: Handling| handling.rule(config).is_some_and(|rule| rule.may_pass_on());
    if !may_pass_on(first) {
        return all;
    }

    let rules = config.rules_for(target).into_iter().map(|(index, _)| Handling::Rule(index));
    for other in rules.filter(|other| *other != first).chain([Handling::Pass]) {
        all.push(other);
        if !may_pass_on(other) {
            break;
        }
    }
    all
}

/// What the filter does with the request `target`, before it looks at any `match.when`. `named` is
/// the rule that the request's route names.
pub(crate) fn handling(config: &Config, named: Option<&str>, target: &Target<'_>) -> Handling {
    let rule = match named {
        Some(NO_RULE) => return Handling::Pass,
        Some(name) => match config.rule_named(name.as_bytes()) {
            None => return Handling::UnknownRule,
            rule => rule.filter(|(_, rule)| rule.matches.has_method(target)),
        },
        None => config.rule_for(target),
    };

    Handling::of(config, rule.map(|(index, _)| index), target)
}

/// A filter's rules, by how their paths begin.
pub(crate) struct RuleIndex(Starts);

impl RuleIndex {
    pub(crate) fn new(config: &Config) -> Self {
        let mut starts = Starts::default();
        for (position, rule) in config.rules.iter().enumerate() {
            for path in &rule.matches.paths {
                let start = match path {
                    PathMatch::Prefix(text) | PathMatch::Exact(text) => text,
                    PathMatch::Regex(regex) => regex
                        .template()
                        .map_or_else(|| start_of_regex(regex.pattern()), start_of_template),
                };
                starts.insert(plain_start(start), position);
            }
        }
        Self(starts)
    }

    /// [`handling`] for a route that names no rule, and a `path` that has only one spelling.
    pub(crate) fn handling(&self, config: &Config, path: &str, target: &Target<'_>) -> Handling {
        let mut near = self.0.before(path).into_iter();
        Handling::of(
            config,
            near.find(|index| config.rules[*index].matches.matches(target)),
            target,
        )
    }
}
