//! `latchkey check`: simulates which route of a listener and which Latchkey rule each example
//! request gets.
//!
//! The *examples* are made from the patterns of all routes and rules: one request for each kind
//! that they can tell apart. Nothing is sent over a network. A route's *condition* is whatever it
//! matches besides path and method, such as a header. Examples have no headers, so each one takes
//! every route with a condition that it could take.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{Host, NO_RULE, Rule, Target, plain_host};

use super::budget::{Budget, FAILED_SEARCH_STEPS, PATTERN_BYTE_STEPS, REQUEST_STEPS};
use super::host_text;
use super::path_rewrite::Rewrite;
use crate::change::Version;
use crate::finding::route_list::Coverage;
use crate::node::Node;
use crate::read::{
    Choice, Filter, Gateway, Guard, Handling, Manager, RULE, Route, RuleIndex, Starts,
    VirtualHosts, examples, handling, handlings,
};

/// Examples of the methods that neither rules nor routes name.
const OTHER_METHODS: [&str; 3] = ["HEAD", "OPTIONS", "PURGE"];

/// The list leaves out paths that differ only in case, so `/Pay` must not be the example for
/// `/payments`.
const LOWER_CASE: &str = "[^A-Z]*";

/// Beyond this many pairs of a virtual host and a rule, a host only gets examples for the rules that
/// can apply to it. The other examples just improve the advice for a rule with a wrong host.
const HOST_RULE_PAIRS_MAX: usize = 500;

/// The example paths for each set of patterns so far. Virtual hosts often have the same routes.
type Searches = BTreeMap<BTreeSet<String>, Option<Vec<String>>>;

/// A connection manager that clients reach.
pub(super) struct Listener<'a> {
    pub(super) manager: &'a Manager<'a>,
    /// Its Latchkey filters: each one's place in the listener, and its configuration.
    pub(super) filters: Vec<(&'a Guard<'a>, &'a Version<'a>)>,
    /// One for each of the `filters`.
    rule_indexes: Vec<RuleIndex>,
    pub(super) hosts: Vec<VirtualHost<'a>>,
    /// Whether the document shows all of its routes.
    shows_all_routes: bool,
    /// Whether examples would prove nothing: the document does not show a Latchkey filter, or a
    /// later filter changes paths, so that rules and routes see different ones.
    is_opaque: bool,
}

pub(super) struct VirtualHost<'a> {
    node: Node<'a>,
    pub(super) routes: Vec<Probed<'a>>,
    starts: Starts,
    /// Whether it got an example of every kind of request.
    is_complete: bool,
}

/// A route, and the examples that it took.
pub(super) struct Probed<'a> {
    pub(super) route: Route<'a>,
    /// The route's matcher: its path, methods and condition.
    pub(super) choice: Choice<'a>,
    /// How all its paths begin.
    pub(super) start: &'a str,
    /// The examples that took this route, each with what the filters do with it.
    pub(super) taken: Vec<(Request<'a>, RouteVerdict<'a>)>,
    /// The positions in `taken` of each rule's examples, by the rule's name.
    by_rule: BTreeMap<&'a str, Vec<usize>>,
    /// Whether an example has the verdict `Off` or `UnknownRule`.
    pub(super) has_special_verdict: bool,
    /// See [`super::listing::coverage`].
    pub(super) coverage: OnceCell<Coverage>,
    /// Whether it leads to an upstream.
    forwards: bool,
    /// `None` if the route does not forward, or if we cannot follow its rewrite.
    pub(super) rewrite: Option<Rewrite<'a>>,
    /// Whether earlier routes take all its requests.
    pub(super) is_shadowed: bool,
    /// Whether an example has its path.
    is_matched: bool,
    /// Whether an example has reached it, also one that `taken` leaves out.
    is_reached: bool,
}

#[derive(Clone)]
pub(super) struct Request<'a> {
    pub(super) method: &'a str,
    pub(super) host: String,
    pub(super) path: String,
}

/// What the filters do with a request.
#[derive(Clone, Copy)]
pub(super) enum RouteVerdict<'a> {
    Rule(&'a Rule),
    /// It passes, because no rule matches.
    Pass,
    /// It passes, because its route says so.
    Off,
    /// It is rejected, because no rule matches and `on_unmatched` says so.
    Reject,
    /// Its route names a rule that does not exist.
    UnknownRule,
}

impl Request<'_> {
    pub(super) fn target(&self) -> Target<'_> {
        Target::new(vec![self.method.as_bytes()], self.host.as_bytes(), self.path.as_bytes())
    }
}

impl<'a> RouteVerdict<'a> {
    pub(super) const fn rule(self) -> Option<&'a Rule> {
        if let Self::Rule(rule) = self { Some(rule) } else { None }
    }

    /// Whether the request passes for lack of a rule. `Off` does not count, because it is intended.
    pub(super) const fn passes(self) -> bool {
        matches!(self, Self::Pass)
    }
}

impl<'a> Listener<'a> {
    /// `None` for an internal listener without Latchkey, which only gets requests from other
    /// listeners.
    pub(super) fn new(
        gateway: &'a Gateway<'a>,
        manager: &'a Manager<'a>,
        filters: &'a [Version<'a>],
    ) -> Option<Self> {
        let filters = filters.iter().filter_map(|version| Some((version.guard.as_ref()?, version)));
        let filters: Vec<_> =
            filters.filter(|(guard, _)| std::ptr::eq(guard.manager, manager)).collect();
        if filters.is_empty() && manager.listener.get("internal_listener").is_some() {
            return None;
        }

        let config = gateway.route_config(manager);
        let mut hosts = Vec::new();
        let mut shows_all_routes =
            config.as_ref().is_some_and(|config| config.get("vhds").is_none());
        if let Some(config) = config {
            for host in config.items("virtual_hosts") {
                shows_all_routes &= host.get("matcher").is_none();
                let routes: Vec<_> =
                    Route::all_of(&config, &host).into_iter().filter_map(Probed::new).collect();
                let starts = routes.iter().map(|route| route.choice.start).collect();
                hosts.push(VirtualHost { node: host, routes, starts, is_complete: false });
            }
        }

        let has_hidden_filter = manager.filters.iter().any(Filter::is_ours_without_plugin);
        let mut later = filters.iter().flat_map(|(guard, _)| guard.after());
        let is_opaque = has_hidden_filter || later.any(|filter| manager.changes_path(filter));
        let rule_indexes =
            filters.iter().map(|(_, version)| RuleIndex::new(&version.config)).collect();
        Some(Self { manager, filters, rule_indexes, hosts, shows_all_routes, is_opaque })
    }

    pub(super) const fn has_filter(&self) -> bool {
        !self.filters.is_empty()
    }

    /// Whether every route got an example of every kind of request.
    pub(super) fn is_complete(&self) -> bool {
        self.shows_all_routes && self.hosts.iter().all(|host| host.is_complete)
    }

    pub(super) fn routes(&self) -> impl Iterator<Item = &Probed<'a>> {
        self.hosts.iter().flat_map(|host| &host.routes)
    }

    /// Fills in what each route takes.
    pub(super) fn send_examples(&mut self, budget: &Budget) {
        if self.is_opaque {
            return;
        }
        let rules: Vec<&'a Rule> =
            self.filters.iter().flat_map(|(_, version)| &version.config.rules).collect();
        let has_many_pairs = self.hosts.len() * rules.len() > HOST_RULE_PAIRS_MAX;
        let methods = rules.iter().flat_map(|rule| &rule.matches.methods).map(String::as_str);
        let methods: BTreeSet<&'a str> =
            methods.chain(["GET", "POST", "PUT", "PATCH", "DELETE"]).collect();
        let named_hosts = self.named_hosts(&rules);

        // Take the hosts out, so that `self.send` can borrow `self` while it changes them.
        let mut hosts = std::mem::take(&mut self.hosts);
        let mut searches = Searches::default();
        for host in &mut hosts {
            let names = host.example_hosts(&named_hosts);
            let of_host =
                rules.iter().filter(|rule| !has_many_pairs || host.may_have(rule, &names));
            let patterns = of_host.flat_map(|rule| examples::patterns(&rule.matches)).collect();
            let (paths, is_exact) = host.example_paths(&patterns, &mut searches, budget);
            let methods = host.example_methods(&methods);

            let has_sent_all =
                paths.iter().all(|path| self.send(host, &names, &methods, path, budget));
            host.is_complete = is_exact && has_sent_all;
            for route in &mut host.routes {
                if !has_sent_all {
                    // Half of the examples would call a partly guarded route guarded.
                    route.taken.clear();
                }
                route.index_examples();
            }

            if host.is_complete {
                host.mark_shadowed(&methods);
            }
        }
        self.hosts = hosts;
    }

    /// Each host that a rule names, with the domains that Envoy can choose for it.
    fn named_hosts(&self, rules: &[&Rule]) -> BTreeMap<String, Vec<&'a str>> {
        let Some(probed) = self.routes().next() else { return BTreeMap::new() };
        let hosts = VirtualHosts::new(&self.manager.node, &probed.route.config);
        let names = rules.iter().flat_map(|rule| &rule.matches.hosts).map(host_text);
        names.map(|name| (name.clone(), hosts.domains_for(&name))).collect()
    }

    /// Sends one path with each host and method. Returns false if the budget is spent.
    fn send(
        &self,
        host: &mut VirtualHost<'a>,
        names: &BTreeSet<String>,
        methods: &BTreeSet<&'a str>,
        path: &str,
        budget: &Budget,
    ) -> bool {
        let with_path = host.routes_with(path);
        let requests = names.len() * methods.len() * with_path.len();
        if !budget.spend(host.steps_for(path) + requests * REQUEST_STEPS) {
            return false;
        }
        for &index in &with_path {
            host.routes[index].is_matched = true;
        }

        for method in methods {
            for index in host.takers(&with_path, method) {
                let route = &mut host.routes[index];
                route.is_reached = true;
                for name in names {
                    self.record(
                        route,
                        Request { method, host: name.clone(), path: path.to_owned() },
                    );
                }
            }
        }
        true
    }

    /// Records what the filters do with a request that has taken this route.
    fn record(&self, route: &mut Probed<'a>, request: Request<'a>) {
        let verdict = self.verdict(route, &request);
        if self.differs_only_in_case(route, &request, verdict) {
            return;
        }

        // A request goes on to later rules if it does not fit `match.when`, or lacks the session.
        if verdict.rule().is_some_and(|rule| rule.may_pass_on()) {
            for rule in self.rules(route, &request).into_iter().skip(1) {
                route.taken.push((request.clone(), RouteVerdict::Rule(rule)));
            }
        }
        route.taken.push((request, verdict));
    }

    /// Rules ignore case and routes do not. So the route `/` after the route `/payments` takes the
    /// guarded `/PAYMENTS`. That is no reason to list `/` as partly guarded.
    fn differs_only_in_case(
        &self,
        route: &Probed<'a>,
        request: &Request<'a>,
        verdict: RouteVerdict<'a>,
    ) -> bool {
        if !request.path.bytes().any(|byte| byte.is_ascii_uppercase()) {
            return false;
        }
        let lower = Request { path: request.path.to_ascii_lowercase(), ..request.clone() };
        route.has_path(&lower.path)
            && verdict.rule().map(|rule| &rule.name)
                == self.verdict(route, &lower).rule().map(|rule| &rule.name)
    }

    /// The rules among which `match.when` chooses.
    fn rules(&self, route: &Probed<'a>, request: &Request<'_>) -> Vec<&'a Rule> {
        let mut rules = Vec::new();
        for &(guard, Version { config, .. }) in &self.filters {
            let all = handlings(config, route.route.rule_for(guard.filter()), &request.target());
            rules.extend(all.into_iter().filter_map(|choice| choice.rule(config)));
        }
        rules
    }

    /// What the filters do with a request on this route, if it fits each `match.when`.
    pub(super) fn verdict(&self, route: &Probed<'a>, request: &Request<'_>) -> RouteVerdict<'a> {
        let target = request.target();
        // `Off` needs every filter to be off on this route. Without a filter, the route must say
        // so.
        let mut is_off = self.has_filter() || route.route.node.text(RULE) == Some(NO_RULE);
        let has_one_spelling = request.path.starts_with('/') && is_plain(&request.path);
        for (&(guard, filter), rules) in self.filters.iter().zip(&self.rule_indexes) {
            let named = route.route.rule_for(guard.filter());
            let handling = if named.is_none() && has_one_spelling {
                rules.handling(&filter.config, &request.path, &target)
            } else {
                handling(&filter.config, named, &target)
            };
            match handling {
                Handling::Rule(index) => return RouteVerdict::Rule(&filter.config.rules[index]),
                Handling::Reject => return RouteVerdict::Reject,
                Handling::UnknownRule => return RouteVerdict::UnknownRule,
                Handling::Pass => is_off &= named == Some(NO_RULE),
            }
        }
        if is_off { RouteVerdict::Off } else { RouteVerdict::Pass }
    }
}

impl<'a> VirtualHost<'a> {
    /// The positions of the routes that match a path.
    pub(super) fn routes_with(&self, path: &str) -> Vec<usize> {
        let mut positions = self.starts.before(path);
        positions.retain(|index| self.routes[*index].has_path(path));
        positions
    }

    /// What it costs to find the routes that match a path.
    pub(super) fn steps_for(&self, path: &str) -> usize {
        self.starts.before(path).len()
    }

    /// Whether the rule can get a request to one of these host `names`.
    fn may_have(&self, rule: &Rule, names: &BTreeSet<String>) -> bool {
        let is_among_names = |host: &Host| match host {
            Host::Exact(name) => names.contains(name),
            Host::Below(end) => names.iter().any(|name| name.ends_with(end)),
        };
        rule.matches.hosts.is_empty()
            || rule.matches.hosts.iter().any(is_among_names)
            || self.routes.iter().any(|route| route.choice.rule == Some(&rule.name))
    }

    /// Those of `with_path` that a request may take: all with a condition, up to the first without
    /// one.
    pub(super) fn takers(&self, with_path: &[usize], method: &str) -> Vec<usize> {
        let mut takers = Vec::new();
        for &index in with_path {
            let choice = &self.routes[index].choice;
            if choice.matcher.has_method(method) {
                takers.push(index);
                if choice.condition.is_none() {
                    break;
                }
            }
        }
        takers
    }

    /// The example paths, and whether they have every combination of routes and rules. `of_rules`
    /// has the regular expressions of the rules' paths.
    fn example_paths(
        &self,
        of_rules: &BTreeSet<String>,
        searches: &mut Searches,
        budget: &Budget,
    ) -> (Vec<String>, bool) {
        // If the patterns are too complex to search together, search each route alone.
        let together = search_paths(&self.routes, of_rules, searches, budget);
        let is_exact = together.is_some();
        let mut paths = together.unwrap_or_default();
        if !is_exact {
            for alone in self.routes.chunks(1) {
                paths.extend(search_paths(alone, of_rules, searches, budget).unwrap_or_default());
            }
        }

        let mut seen = BTreeSet::new();
        paths.retain(|path| is_plain(path) && seen.insert(path.clone()));
        (paths, is_exact)
    }

    /// The `common` methods, and those that the routes tell apart.
    fn example_methods(&self, common: &BTreeSet<&'a str>) -> BTreeSet<&'a str> {
        let mut methods = common.clone();
        for matcher in self.routes.iter().map(|route| &route.choice.matcher) {
            methods.extend(matcher.only_method());
            if matcher.asks_for_method() {
                methods.extend(OTHER_METHODS);
            }
        }
        methods
    }

    /// If examples match a route, but none has reached it, earlier routes took them all.
    fn mark_shadowed(&mut self, methods: &BTreeSet<&str>) {
        for route in self.routes.iter_mut().filter(|route| !route.is_reached) {
            route.is_shadowed = route.is_matched
                && methods.iter().any(|method| route.choice.matcher.has_method(method));
        }
    }

    /// One host for each kind that the rules tell apart.
    fn example_hosts(&self, named: &BTreeMap<String, Vec<&str>>) -> BTreeSet<String> {
        let domains = self.node.texts("domains");
        let own = domains
            .iter()
            .map(|domain| String::from_utf8_lossy(&plain_host(domain.as_bytes())).into_owned());
        if named.is_empty() {
            return own.take(1).collect();
        }

        let mut names: BTreeSet<String> = own.collect();
        for (name, chosen) in named {
            if chosen.iter().any(|domain| domains.contains(domain)) {
                names.insert(name.clone());
            }
            // The domain `api.*` and the rule's `*.example` share `api.a.example`.
            let Some(end) = name.strip_prefix('*') else { continue };
            for start in domains.iter().filter_map(|domain| domain.strip_suffix('*')) {
                if !start.is_empty() {
                    names.insert(format!("{start}a{end}"));
                }
            }
        }
        names
    }
}

impl<'a> Probed<'a> {
    fn new(route: Route<'a>) -> Option<Self> {
        let choice = Choice { rule: route.node.text(RULE), ..Choice::new(&route)? };
        let start = choice.matcher.start();
        Some(Self {
            forwards: route.forwards(),
            rewrite: Rewrite::of(&route.node),
            route,
            choice,
            start,
            taken: Vec::new(),
            by_rule: BTreeMap::new(),
            has_special_verdict: false,
            is_shadowed: false,
            coverage: OnceCell::new(),
            is_matched: false,
            is_reached: false,
        })
    }

    fn index_examples(&mut self) {
        for (position, (_, verdict)) in self.taken.iter().enumerate() {
            match verdict {
                RouteVerdict::Rule(rule) => {
                    self.by_rule.entry(&rule.name).or_default().push(position)
                }
                RouteVerdict::Off | RouteVerdict::UnknownRule => self.has_special_verdict = true,
                RouteVerdict::Pass | RouteVerdict::Reject => {}
            }
        }
    }

    pub(super) fn has_path(&self, path: &str) -> bool {
        // The first test is much faster than the pattern.
        starts_alike(path, self.choice.start) && self.choice.has_path(path)
    }

    /// The examples that pass although the route does not say `off`.
    pub(super) fn passed(&self) -> impl Iterator<Item = &Request<'a>> {
        self.taken.iter().filter(|(_, verdict)| verdict.passes()).map(|(request, _)| request)
    }

    /// The examples that some rule guards.
    pub(super) fn with_rule(&self) -> impl Iterator<Item = &Request<'a>> {
        self.taken
            .iter()
            .filter(|(_, verdict)| verdict.rule().is_some())
            .map(|(request, _)| request)
    }

    /// The examples that this rule guards.
    pub(super) fn guarded_by(&self, name: &str) -> Vec<&Request<'a>> {
        let positions = self.by_rule.get(name).into_iter().flatten();
        positions.map(|position| &self.taken[*position].0).collect()
    }
}

/// The listeners' routes that forward requests to a service.
pub(super) fn forwarding<'r>(
    listeners: &[&'r Listener<'r>],
) -> impl Iterator<Item = &'r Probed<'r>> {
    listeners.iter().flat_map(|listener| listener.routes()).filter(|probed| probed.forwards)
}

/// An example of each kind of path that `routes` and the patterns `of_rules` tell apart. `None` if
/// they are too complex, or the budget is spent.
fn search_paths(
    routes: &[Probed<'_>],
    of_rules: &BTreeSet<String>,
    searches: &mut Searches,
    budget: &Budget,
) -> Option<Vec<String>> {
    let of_routes = routes.iter().filter_map(|route| Some(route.choice.path.as_ref()?.to_string()));
    let mut patterns: BTreeSet<String> = of_routes.chain(of_rules.iter().cloned()).collect();
    patterns.insert(LOWER_CASE.to_owned());
    if let Some(paths) = searches.get(&patterns) {
        return paths.clone();
    }

    let bytes: usize = patterns.iter().map(String::len).sum();
    if !budget.spend(bytes * PATTERN_BYTE_STEPS) {
        return None;
    }
    let paths = examples::of(&patterns);
    if paths.is_none() {
        budget.spend(FAILED_SEARCH_STEPS);
    }
    searches.insert(patterns, paths.clone());
    paths
}

/// Whether the shorter text is the beginning of the longer one, in any case.
pub(super) fn starts_alike(one: &str, other: &str) -> bool {
    one.bytes().zip(other.bytes()).all(|(one, other)| one.eq_ignore_ascii_case(&other))
}

/// Whether a path has only one spelling. Rules also guard the others, on whichever route they
/// arrive.
fn is_plain(path: &str) -> bool {
    !path.contains([';', '%', '\\'])
        && !path.contains("//")
        && !path.split('/').any(|segment| matches!(segment, "." | ".."))
}
