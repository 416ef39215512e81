//! Builds the route list of `latchkey check`: which rules cover each route, judged by the example
//! requests it matched.
//!
//! `Probed` is a route with the examples that took it. A rule either *enforces*, or only
//! *observes*.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{Execute, ExecuteTo, Rule, RuleMode};

use super::listener::{Listener, Probed, Request, RouteVerdict};
use super::{has_path, host_text, path_text};
use crate::finding::route_list::{Coverage, ListedRoute, ListedRule};
use crate::read::Gateway;

pub(super) fn routes(gateway: &Gateway<'_>, listener: &Listener<'_>) -> Vec<ListedRoute> {
    let listed = |probed: &Probed<'_>| {
        let node = &probed.route.node;
        let coverage = coverage(probed);
        let rules = if coverage == Coverage::NotJudged { Vec::new() } else { rules(probed) };
        ListedRoute {
            listener: listener.manager.listener_name().to_owned(),
            path: node.path().to_owned(),
            line: gateway.place(node.path(), None).line,
            name: node.text("name").map(str::to_owned),
            domains: probed.choice.domains.iter().map(|domain| (*domain).to_owned()).collect(),
            requests: requests(probed),
            coverage,
            rules: rules.into_iter().map(|rule| listed_rule(probed, rule)).collect(),
            rejects_unmatched: probed
                .taken
                .iter()
                .any(|(_, verdict)| matches!(verdict, RouteVerdict::Reject)),
        }
    };
    listener.routes().map(listed).collect()
}

/// The rules that guard some of the route's requests.
fn rules<'a>(route: &Probed<'a>) -> Vec<&'a Rule> {
    let rules = route.taken.iter().filter_map(|(_, verdict)| verdict.rule());
    let by_name: BTreeMap<&str, &Rule> = rules.map(|rule| (rule.name.as_str(), rule)).collect();
    by_name.into_values().collect()
}

/// How much of the route's traffic has a rule. Only the rules' own methods count, so a rule for
/// `POST` can guard a whole route that also takes `GET`.
pub(super) fn coverage(route: &Probed<'_>) -> Coverage {
    *route.coverage.get_or_init(|| judge(route))
}

fn judge(route: &Probed<'_>) -> Coverage {
    if route.taken.is_empty() {
        return if route.is_shadowed { Coverage::Shadowed } else { Coverage::NotJudged };
    }

    let rules = rules(route);
    let (enforcing, observing): (Vec<&Rule>, Vec<&Rule>) =
        rules.iter().partition(|rule| rule.mode == RuleMode::Enforce);
    // Observing rules count only if no rule enforces. A rule with `match.when` takes only some
    // requests, so it cannot cover the whole route.
    let counted = if enforcing.is_empty() { &observing } else { &enforcing };
    let certain: Vec<&Rule> =
        counted.iter().copied().filter(|rule| rule.matches.when.is_none()).collect();
    let is_whole = !certain.is_empty() && left_out(route, &certain).next().is_none();

    let only_observes = enforcing.is_empty();
    match (only_observes, is_whole) {
        _ if rules.is_empty() => Coverage::Unguarded,
        // The check cannot tell which paths an unknown matcher takes.
        (_, false) if route.choice.path.is_none() => Coverage::NotJudged,
        (false, true) => Coverage::Guarded,
        (false, false) => Coverage::PartlyGuarded,
        (true, true) => Coverage::Observed,
        (true, false) => Coverage::PartlyObserved,
    }
}

/// The requests with a method of these rules, at whose host and path the rules guard nothing.
fn left_out<'r>(
    route: &'r Probed<'_>,
    rules: &[&'r Rule],
) -> impl Iterator<Item = &'r Request<'r>> + use<'r> {
    let guarded = rules.iter().flat_map(|rule| route.guarded_by(&rule.name));
    let guarded: BTreeSet<_> = guarded.map(|request| (&request.host, &request.path)).collect();
    let methods: BTreeSet<&str> =
        rules.iter().flat_map(|rule| &rule.matches.methods).map(String::as_str).collect();
    let taken: &'r [(Request<'r>, RouteVerdict<'r>)] = &route.taken;
    taken.iter().map(|(request, _)| request).filter(move |request| {
        methods.contains(request.method) && !guarded.contains(&(&request.host, &request.path))
    })
}

fn listed_rule(route: &Probed<'_>, rule: &Rule) -> ListedRule {
    let guarded = route.guarded_by(&rule.name);
    let methods = rule
        .matches
        .methods
        .iter()
        .filter(|method| guarded.iter().any(|request| request.method == *method));
    let guarded_paths: BTreeSet<_> = guarded.iter().map(|request| &request.path).collect();
    let guarded_hosts: BTreeSet<_> = guarded.iter().map(|request| &request.host).collect();

    // Both lists stay empty unless the rule leaves out some of the route's paths or hosts.
    let mut only_paths = Vec::new();
    let mut only_hosts = Vec::new();
    if left_out(route, &[rule]).any(|request| !guarded_paths.contains(&request.path)) {
        let paths = rule.matches.paths.iter();
        only_paths.extend(
            paths
                .filter(|path| guarded.iter().any(|request| has_path(rule, path, request)))
                .map(path_text),
        );
    }
    if !rule.matches.hosts.is_empty()
        && left_out(route, &[rule]).any(|request| !guarded_hosts.contains(&request.host))
    {
        only_hosts.extend(rule.matches.hosts.iter().map(host_text));
    }

    let when = rule.matches.when.iter().flat_map(|when| &when.parts);
    ListedRule {
        name: rule.name.clone(),
        mode: match rule.mode {
            RuleMode::Enforce => "enforce",
            RuleMode::Observe => "observe",
        },
        execute: match rule.execute {
            Execute::Detached { to: ExecuteTo::Direct, .. } => "direct",
            Execute::Detached { to: ExecuteTo::Cluster(_), .. } => "cluster",
            Execute::Attached => "attached",
        },
        methods: methods.cloned().collect(),
        only_paths,
        only_hosts,
        depends_on: when.map(|(part, _)| part.to_string()).collect(),
    }
}

/// The route's match, as `POST /payments*`.
fn requests(route: &Probed<'_>) -> String {
    let text = |field: &str| route.route.node.text(&format!("match.{field}"));
    let forms = [
        text("prefix").map(|prefix| format!("{prefix}*")),
        text("path").map(str::to_owned),
        text("path_separated_prefix").map(|prefix| format!("{prefix}, {prefix}/*")),
        text("safe_regex.regex").map(|regex| format!("~{regex}")),
        text("path_match_policy.typed_config.path_template").map(str::to_owned),
    ];

    let matcher = &route.choice.matcher;
    let has_methods = matcher.asks_for_method() && matcher.only_method().is_none();
    let has_condition = (matcher.has_conditions() || has_methods) && route.choice.path.is_some();

    let mut words = Vec::from_iter(matcher.only_method().map(str::to_owned));
    words.push(forms.into_iter().flatten().next().unwrap_or_else(|| "?".to_owned()));
    if has_condition {
        words.push("(conditional)".to_owned());
    }
    words.join(" ")
}
