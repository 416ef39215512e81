//! `latchkey check`: whether a request can bypass a rule with another path or host.
//!
//! A route can *name* a rule in its metadata (`RULE`). That rule then guards the route's requests,
//! whatever paths the rule lists.

use latchkey_core::config::{Match, OnUnmatched, Rule, Target};

use super::{Case, Findings, Lint};
use crate::read::{Gateway, Manager, Matcher, RULE, Route, examples};
use crate::rules::covers;

/// Safe settings for `%2F` in paths.
const ESCAPED: [&str; 3] = ["REJECT_REQUEST", "UNESCAPE_AND_REDIRECT", "UNESCAPE_AND_FORWARD"];

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    check_normalisation(case, found);

    for filter in case.guard.before() {
        if !case.guard.manager.script(filter).hides_writes_of_path_or_method() {
            continue;
        }
        let what = format!(
            "the script of `{}` may write a header whose name is not in this document",
            filter.name()
        );
        let instead = "an inline script in which each name is fixed, or begins with fixed text";
        found.add(Lint::ScriptMayChangePath, case.place(filter.node.path()), what, instead);
    }

    for rule in &case.config.rules {
        check_widened(case, rule, found);
    }
    if case.config.on_unmatched == OnUnmatched::Pass {
        for rule in &case.config.rules {
            check_hosts(case, rule, found);
        }
    }
}

/// A route that names a rule with paths, and takes other paths too, so that the rule guards more
/// than it lists. The fields are the path of the route's metadata, and the finding's text.
pub(crate) struct Widening {
    pub(crate) path: String,
    pub(crate) what: String,
}

impl Widening {
    pub(crate) const INSTEAD: &str = "name the rule on a separate route that has only the rule's \
        paths. If a script changes paths, give the rule and that route the paths after the \
        script";

    pub(crate) fn all<'a>(gateway: &Gateway<'a>, manager: &Manager<'a>, rule: &Rule) -> Vec<Self> {
        if rule.matches.paths.is_empty() {
            return Vec::new();
        }
        let routes = gateway.routes_naming(manager, rule);
        routes.iter().filter_map(|route| Self::of(route, rule)).collect()
    }

    /// Looks for an example path that the route takes, and that the rule's own paths do not have.
    fn of(route: &Route<'_>, rule: &Rule) -> Option<Self> {
        let matcher = Matcher::of(&route.node)?;
        let method = rule.matches.methods.iter().find(|method| matcher.has_method(method))?;
        let regex = matcher.path_regex()?;

        let any_host = Match { hosts: Vec::new(), ..rule.matches.clone() };
        let patterns = examples::patterns(&any_host).chain([regex.to_string()]).collect();
        let is_added = |path: &String| {
            let target = Target::new(vec![method.as_bytes()], b"", path.as_bytes());
            let is_plain = !path.contains(['%', '\\', ';']) && !path.contains("/.");
            is_plain && regex.is_match(path) && !any_host.matches(&target)
        };
        let example = examples::of(&patterns)?.into_iter().find(is_added)?;

        let name = &rule.name;
        let what = format!(
            "a route names the rule `{name}`, which therefore also guards `{method} {example}`"
        );
        Some(Self { path: route.node.path_of(RULE), what })
    }
}

/// Reports widened rules only if a script rewrites paths. Otherwise the list of routes that
/// `latchkey check` prints already shows what such a route guards.
fn check_widened(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let manager = case.guard.manager;
    if case.guard.before().iter().any(|filter| manager.rewrites_path(filter)) {
        for Widening { path, what } in Widening::all(case.gateway, manager, rule) {
            found.add(Lint::RuleWidened, case.place(&path), what, Widening::INSTEAD);
        }
    }
}

/// Reports a rule with `hosts` whose service is also behind a virtual host for `*`. A request with
/// any other `Host` reaches that service unguarded.
fn check_hosts(case: &Case<'_>, rule: &Rule, found: &mut Findings) {
    let mut any_host = rule.clone();
    any_host.matches.hosts.clear();
    let covered =
        || case.config.rules.iter().any(|other| covers(&other.matches, &any_host.matches));
    if rule.matches.hosts.is_empty() || covered() {
        return;
    }

    let guarded = case.routes(rule);
    let services: Vec<&str> = guarded.iter().flat_map(Route::clusters).collect();
    let is_open = |route: &Route<'_>| {
        route.node.text(RULE).is_none()
            && route.host.texts("domains").contains(&"*")
            && route.clusters().iter().any(|name| services.contains(name))
    };
    if let Some(route) = case.routes(&any_host).into_iter().find(is_open) {
        let what =
            format!("the rule `{}` has `hosts`, but this virtual host accepts any host", rule.name);
        let instead = "set `domains` to the rule's hosts, or remove `hosts` from the rule";
        found.add(Lint::HostsOpen, case.place(&route.host.path_of("domains")), what, instead);
    }
}

/// Whether a request's route decides how it is guarded, so that Envoy must normalise paths. True if
/// the routes are unknown.
///
/// The filter itself knows every spelling of a rule's paths. But `/open/../payments` takes the
/// route of `/open/`, which may name another rule or turn the filter off.
fn routes_decide(case: &Case<'_>) -> bool {
    let Some(routes) = case.gateway.all_routes(case.guard.manager) else { return true };
    let is_special =
        |route: &Route<'_>| route.node.text(RULE).is_some() || !route.runs(case.guard.filter());
    // An exact path has no other spellings.
    let is_wide = |route: &Route<'_>| route.node.text("match.path").is_none();
    case.config.rules.iter().any(|rule| rule.matches.paths.is_empty())
        || routes.iter().any(|route| route.forwards() && is_wide(route) && is_special(route))
}

fn check_normalisation(case: &Case<'_>, found: &mut Findings) {
    if case.config.rules.iter().all(|rule| rule.matches.paths.is_empty()) || !routes_decide(case) {
        return;
    }

    let manager = &case.guard.manager.node;
    let escaped = manager.text("path_with_escaped_slashes_action");
    let mut missing = Vec::new();
    if !manager.is_true("normalize_path") {
        missing.push("normalize_path: true");
    }
    if !manager.is_true("merge_slashes") {
        missing.push("merge_slashes: true");
    }
    if !escaped.is_some_and(|action| ESCAPED.contains(&action)) {
        missing.push("path_with_escaped_slashes_action: UNESCAPE_AND_REDIRECT");
    }

    if !missing.is_empty() {
        let what = "Envoy does not normalise paths";
        let place = case.place(manager.path());
        found.add(Lint::PathNotNormalised, place, what, missing.join(", "));
    }
}
