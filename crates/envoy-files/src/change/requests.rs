//! `latchkey check --against`: matches example requests against the old and the new configuration,
//! to learn which new rule, if any, gets the requests of each old rule. Each such pair is a `Move`.
//!
//! A `Handling` is what the filter does with a request: a rule's index, pass, or reject. An array
//! of two always has the old side first, and the new side second. A route can *name* a rule in its
//! metadata, which then applies whatever its paths are.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use latchkey_core::config::{Config, Host, Match, NO_RULE, Rule, Target};

use super::parts::{self, Renamed, Values};
use super::{Lint, Report, Version};
use crate::read::{
    Choice, Handling, Overlap, Route, Routing, Starts, examples, handling, handlings,
};

/// Stands for the hosts that no rule and no route names.
const OTHER_HOST: &str = "";

/// An example request. It stands for all requests that neither configuration can tell from it.
struct Request<'a> {
    method: &'a str,
    host: &'a str,
    path: &'a str,
    /// The route condition that the request meets, such as a header match.
    condition: Option<&'a str>,
}

/// A group of requests that had the old rule at index `from`, and that all get the handling `to`
/// now.
pub(super) struct Move {
    pub(super) from: usize,
    pub(super) to: Handling,
    /// One of these requests, as a text for messages.
    pub(super) example: String,
    /// The path parameters, such as `{cart}`, that have another name in the new rule.
    pub(super) renamed: Renamed,
}

/// Where the requests of both configurations have gone.
#[derive(Default)]
pub(super) struct Moves {
    pub(super) of_rules: Vec<Move>,
    /// The new rules that take requests which passed unguarded, each with an example.
    pub(super) newly_guarded: Vec<(usize, String)>,
}

/// An example for each pair of old and new handling, and each way to rename the path's pieces.
type Examples = BTreeMap<([Handling; 2], Renamed), String>;

/// Finds where the requests of each old rule go, and reports what it cannot compare.
pub(super) fn moves(report: &mut Report<'_>) -> Moves {
    let old = report.old;
    let new = report.new;
    let configs = [&old.config, &new.config];

    // If only one of the two configurations includes Envoy's routes, assume that the routes have
    // not changed.
    let before = old.routing.as_ref();
    let after = new.routing.as_ref();
    let mut routings = [before.or(after), after.or(before)];
    // Routes only affect the choice of a rule if one of them names a rule.
    let mut routes = routings.into_iter().flatten().flat_map(|routing| &routing.choices);
    if routes.all(|route| route.rule.is_none()) {
        routings = [None, None];
    }

    let examples = by_request(configs, routings);
    let has_examples = examples.is_some();
    if !has_examples {
        let what = "the paths or conditions are too complex, so rules are only compared by name";
        let instead =
            "check that each request keeps its rule, or simplify `path_regex` and `match.when`";
        report.add(Lint::ChangeNotJudged, "rules", what, instead);
    }

    let mut examples = examples.unwrap_or_default();
    for (index, rule) in old.config.rules.iter().enumerate() {
        let is_reached = examples.keys().any(|([from, _], _)| *from == Handling::Rule(index));
        // A rule without paths gets only the requests of routes that name it. Without the old
        // routes, no example may have reached it.
        let lacks_old_routes = before.is_none() && rule.matches.paths.is_empty() && !is_reached;
        if !has_examples || lacks_old_routes {
            by_name(configs, rule, &mut examples);
            if has_examples && after.is_some() {
                let what = format!("no route names the old rule `{}` now", rule.name);
                let instead =
                    "pass Envoy's old configuration to `--against`, which has the old routes";
                report.add(Lint::ChangeNotJudged, "rules", what, instead);
            }
        }
    }

    let mut moves = Moves::default();
    for (([from, to], renamed), example) in examples {
        if let Handling::Rule(from) = from {
            moves.of_rules.push(Move { from, to, example, renamed });
        } else if let (Handling::Pass, Handling::Rule(to)) = (from, to) {
            moves.newly_guarded.push((to, example));
        }
    }
    moves
}

/// The old and the new route for each kind of request that has reached a service under a rule for
/// which `counts` is true. `None` if there are too many kinds, or a document lacks its routes.
pub(super) fn routes_before_and_after<'a>(
    old: &'a Version<'a>,
    new: &'a Version<'a>,
    counts: impl Fn(&Rule) -> bool,
) -> Option<Vec<[&'a Route<'a>; 2]>> {
    let routings = [Some(old.routing.as_ref()?), Some(new.routing.as_ref()?)];

    let rules: Vec<_> = old.config.rules.iter().filter(|rule| counts(rule)).collect();
    // If a route names a rule, any earlier route can shadow it. So all routes then matter.
    let mut all_routes = routings.into_iter().flatten().flat_map(|routing| &routing.choices);
    let is_rule_named = all_routes.any(|route| route.rule.is_some_and(|name| name != NO_RULE));
    let matters = |route: &Choice<'_>| {
        let has_rules_path = |rule: &&Rule| route.matcher.overlap_with_paths(rule) != Overlap::None;
        is_rule_named || rules.iter().any(has_rules_path)
    };

    let mut pairs = BTreeMap::new();
    for_each_request([&old.config, &new.config], routings, matters, |request, [before, after]| {
        let handlings = request.handlings(&old.config, before);
        if handlings.iter().filter_map(|handling| handling.rule(&old.config)).any(&counts)
            && let (Some(from), Some(to)) = (request.route(before), request.route(after))
            && from.route.forwards()
            && to.route.forwards()
        {
            let pair = [&from.route, &to.route];
            pairs.insert(pair.map(|route| route.node.path()), pair);
        }
        Some(())
    })?;
    Some(pairs.into_values().collect())
}

/// Removes duplicate methods and puts `POST` first, because findings show the first method that
/// matches.
fn post_first<'a>(methods: impl IntoIterator<Item = &'a String>) -> Vec<&'a String> {
    let mut methods = Vec::from_iter(BTreeSet::from_iter(methods));
    methods.sort_by_key(|method| *method != "POST");
    methods
}

/// The fallback if examples cannot be built: adds one for each method of the old `rule`, as if a
/// route named that rule, without regard to hosts and paths.
fn by_name(configs: [&Config; 2], rule: &Rule, examples: &mut Examples) {
    for method in post_first(&rule.matches.methods) {
        let target = Target::new(vec![method.as_bytes()], b"", b"/");
        let pair = configs.map(|config| handling(config, Some(&rule.name), &target));
        examples
            .entry((pair, Renamed::new()))
            .or_insert_with(|| format!("`{method}` on a route of this rule"));
    }
}

/// Tries each kind of host, path and method on both sides. `None` if there are too many kinds.
fn by_request(configs: [&Config; 2], routings: [Option<&Routing<'_>>; 2]) -> Option<Examples> {
    let mut examples = Examples::new();
    for_each_request(
        configs,
        routings,
        |_| true,
        |request, routes| request.add_to(&mut examples, configs, routes),
    )?;
    Some(examples)
}

/// Calls `visit` with each kind of request, and the routes that have its host and path. Only the
/// routes for which `matters` is true tell kinds apart. `None` if there are too many kinds, also for
/// `visit`.
fn for_each_request<'a>(
    configs: [&Config; 2],
    routings: [Option<&'a Routing<'a>>; 2],
    matters: impl Fn(&Choice<'_>) -> bool,
    mut visit: impl FnMut(&Request<'_>, &[Vec<&'a Choice<'a>>; 2]) -> Option<()>,
) -> Option<()> {
    let matches: Vec<&Match> =
        configs.into_iter().flat_map(|config| &config.rules).map(|rule| &rule.matches).collect();
    let all_choices = routings.into_iter().flatten().flat_map(|routing| &routing.choices);
    let choices: Vec<&Choice<'_>> = all_choices.filter(|route| matters(route)).collect();
    let paths = example_paths(&matches, &choices)?;
    let methods = post_first(matches.iter().flat_map(|of_rule| &of_rule.methods));
    let hosts = example_hosts(&matches, &choices);

    for host in &hosts {
        let routes =
            routings.map(|side| side.map(|routing| routing.of_host(host)).unwrap_or_default());
        let sides = routes.map(|routes| {
            let starts: Starts = routes.iter().map(|route| route.start).collect();
            (routes, starts)
        });
        for path in &paths {
            let routes = sides.each_ref().map(|(routes, starts)| {
                let near = starts.before(path).into_iter().map(|position| routes[position]);
                Vec::from_iter(near.filter(|route| route.has_path(path)))
            });
            // Without a route, no request reached the upstream.
            if routings[0].is_some() && routes[0].is_empty() {
                continue;
            }

            // Try each condition of these routes, and also a request that meets none of them.
            let mut conditions = BTreeSet::from([None]);
            conditions.extend(routes.iter().flatten().map(|route| route.condition.as_deref()));
            for condition in conditions {
                for method in &methods {
                    visit(&Request { method, host, path, condition }, &routes)?;
                }
            }
        }
    }
    Some(())
}

/// An example of each kind of path that the rules and routes tell apart. `None` if there are too
/// many kinds.
fn example_paths(matches: &[&Match], routes: &[&Choice<'_>]) -> Option<Vec<String>> {
    let of_rules = matches.iter().copied().flat_map(examples::patterns);
    let of_routes = routes.iter().filter_map(|route| Some(route.path.as_ref()?.to_string()));
    examples::of(&of_rules.chain(of_routes).collect())
}

/// Each host that a rule or a route names, without its port, and [`OTHER_HOST`].
fn example_hosts(matches: &[&Match], routes: &[&Choice<'_>]) -> BTreeSet<String> {
    let mut hosts = BTreeSet::from([OTHER_HOST.to_owned()]);
    for host in matches.iter().flat_map(|of_rule| &of_rule.hosts) {
        hosts.insert(match host {
            Host::Exact(name) => name.clone(),
            // A wildcard can serve as its own example, because no exact host contains `*`.
            Host::Below(end) => format!("*{end}"),
        });
    }
    for domain in routes.iter().flat_map(|route| &route.domains) {
        let name = domain.split(':').next().unwrap_or_default();
        hosts.insert(name.to_owned());
    }
    hosts
}

/// The first of the `candidates` whose `match.when` fits a request with these `values`.
fn winner(config: &Config, candidates: &[Handling], values: &Values<'_>) -> Option<Handling> {
    candidates
        .iter()
        .copied()
        .find(|candidate| candidate.when(config).is_none_or(|when| parts::fit(values, when)))
}

impl Request<'_> {
    /// Adds this request to `examples`, trying all values that `match.when` tells apart. `None` if
    /// there are too many.
    fn add_to(
        &self,
        examples: &mut Examples,
        configs: [&Config; 2],
        routes: &[Vec<&Choice<'_>>; 2],
    ) -> Option<()> {
        let [old_config, new_config] = configs;
        let [old_routes, new_routes] = routes;
        let old_candidates = self.handlings(old_config, old_routes);
        let new_candidates = self.handlings(new_config, new_routes);

        let mut conditions = Vec::new();
        conditions.extend(old_candidates.iter().filter_map(|candidate| candidate.when(old_config)));
        conditions.extend(new_candidates.iter().filter_map(|candidate| candidate.when(new_config)));

        // Keep one combination of values for each pair of winners.
        let mut pairs = BTreeMap::new();
        for values in parts::examples(&conditions)? {
            let from = winner(old_config, &old_candidates, &values)?;
            let to = winner(new_config, &new_candidates, &values)?;
            pairs.entry([from, to]).or_insert(values);
        }

        for ([from, to], values) in pairs {
            let renamed = match (from.rule(old_config), to.rule(new_config)) {
                (Some(old), Some(new)) => parts::renamed(&old.matches, &new.matches, self.path),
                _ => Renamed::new(),
            };
            examples.entry(([from, to], renamed)).or_insert_with(|| self.describe(&values));
        }
        Some(())
    }

    /// This request with these `values`, as a text for messages.
    fn describe(&self, values: &Values<'_>) -> String {
        let clauses: Vec<_> =
            values.iter().map(|(part, value)| format!(" with `{part}` = `{value}`")).collect();
        format!("{self}{}", clauses.join(" and"))
    }

    /// The route that this request takes, among those that have its host and path.
    fn route<'a>(&self, routes: &[&'a Choice<'a>]) -> Option<&'a Choice<'a>> {
        routes.iter().copied().find(|route| route.takes(self.method, self.condition))
    }

    /// What can happen to this request, in the order in which the filter tries each `match.when`.
    fn handlings(&self, config: &Config, routes: &[&Choice<'_>]) -> Vec<Handling> {
        let named = self.route(routes).and_then(|route| route.rule);
        let [method, host, path] = [self.method, self.host, self.path].map(str::as_bytes);
        let target = Target::new(vec![method], host, path);
        let mut all = handlings(config, named, &target);

        // Only a request with a key has stored anything, so a rule for such a PUT or DELETE counts.
        if named.is_none()
            && let Some(last @ Handling::Pass) = all.last_mut()
            && let Some((index, _)) = config.rules_for_key(&target).first()
        {
            *last = Handling::Rule(*index);
        }
        all
    }
}

impl fmt::Display for Request<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{} {}{}`", self.method, self.host, self.path)?;
        if let Some(condition) = self.condition {
            write!(f, " on the route {condition}")?;
        }
        Ok(())
    }
}
