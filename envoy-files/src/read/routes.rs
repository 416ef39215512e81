//! Finds the Envoy routes that the requests of a Latchkey rule (its `Traffic`) can take, and reads their settings.

use latchkey_core::config::{NO_RULE, PathMatch, Rule};

use super::{Filter, Gateway, Manager, Matcher, Node, Overlap, VirtualHosts, overlap};

/// The metadata with which a route names its rule.
pub(crate) const RULE: &str = "metadata.filter_metadata.latchkey.rule";

/// A route and its parents.
#[derive(Clone)]
pub(crate) struct Route<'a> {
    /// The route configuration.
    pub(crate) config: Node<'a>,
    /// The virtual host.
    pub(crate) host: Node<'a>,
    /// The route.
    pub(crate) node: Node<'a>,
}

/// A rule's requests, as the routes of a listener see them.
#[derive(Clone, Copy)]
pub(crate) struct Traffic<'a> {
    rule: &'a Rule,
    /// Whether a route can name the rule. The filter checks this first.
    named: bool,
    /// Empty for any path.
    paths: &'a [PathMatch],
}

impl<'a> Traffic<'a> {
    /// Requests before the filter.
    pub(crate) fn before(rule: &'a Rule) -> Self {
        Self { rule, named: true, paths: &rule.matches.paths }
    }

    /// Requests after the filter. With `by_name`, routes name the rule, so the path can be any.
    pub(crate) fn beyond(rule: &'a Rule, by_name: bool) -> Self {
        let paths = if by_name { &[] } else { rule.matches.paths.as_slice() };
        Self { rule, named: false, paths }
    }

    /// Each of its paths, also as these routes spell it. `None` stands for any path.
    fn paths(self, routes: &[Node<'_>]) -> Vec<Option<PathMatch>> {
        if self.paths.is_empty() {
            return vec![None];
        }
        let mut paths = self.paths.to_vec();
        if self.rule.matches.ignore_case {
            for matcher in routes.iter().filter_map(Matcher::of) {
                paths.extend(self.paths.iter().filter_map(|it| matcher.respell(it)));
            }
        }
        paths.into_iter().map(Some).collect()
    }

    /// The overlap of one path with this route, and whether this rule guards the route.
    fn on(self, route: &Node<'_>, path: Option<&PathMatch>) -> (Overlap, bool) {
        let overlap = overlap(route, self.rule, path);
        match route.text(RULE).filter(|_| self.named) {
            Some(name) if name == self.rule.name => (Overlap::Some, true),
            Some(_) => (overlap, false),
            None => (overlap, !self.named || path.is_some()),
        }
    }
}

impl<'a> Gateway<'a> {
    /// All routes of this manager, if they are in this document.
    pub(crate) fn all_routes(&self, manager: &Manager<'a>) -> Option<Vec<Route<'a>>> {
        let config = self.route_config(manager)?;
        let of_host = |host: Node<'a>| {
            let (nodes, config) = (host.items("routes").into_iter(), config.clone());
            nodes.map(move |node| Route { config: config.clone(), host: host.clone(), node })
        };
        Some(config.items("virtual_hosts").into_iter().flat_map(of_host).collect())
    }

    /// This manager's routes for the rule's requests. Empty if the routes are not in this document.
    pub(crate) fn routes(&self, manager: &Manager<'a>, traffic: Traffic<'_>) -> Vec<Route<'a>> {
        let Some(config) = self.route_config(manager) else { return Vec::new() };
        let hosts =
            VirtualHosts::new(&manager.node, &config).for_hosts(&traffic.rule.matches.hosts);
        let mut taken = Vec::new();
        for host in hosts {
            // The paths of which some requests have not found their route yet.
            let routes = host.items("routes");
            let mut unrouted = traffic.paths(&routes);
            for node in routes {
                let mut is_taken = false;
                unrouted.retain(|path| {
                    let (overlap, guarded) = traffic.on(&node, path.as_ref());
                    is_taken |= overlap != Overlap::None && guarded;
                    overlap != Overlap::All
                });
                if is_taken && !answers_only_upgrades(&node) {
                    taken.push(Route { config: config.clone(), host: host.clone(), node });
                }
            }
        }
        taken
    }
}

impl<'a> Route<'a> {
    /// A field of the route's action, as `retry_policy`, or else of the virtual host.
    pub(crate) fn inherited(&self, field: &str) -> Option<Node<'a>> {
        self.node.at(&format!("route.{field}")).or_else(|| self.host.get(field))
    }

    /// The configuration for a filter: the route's, the virtual host's, or the one for all routes.
    pub(crate) fn per_filter(&self, filter: &str) -> Option<Node<'a>> {
        let levels = [&self.node, &self.host, &self.config];
        let of = |it: &Node<'a>| {
            let all = it.entries("typed_per_filter_config");
            all.into_iter().find(|(name, _)| *name == filter).map(|(_, it)| it)
        };
        levels.into_iter().find_map(of)
    }

    /// Whether the filter runs for this route's requests.
    pub(crate) fn runs(&self, filter: &Filter<'_>) -> bool {
        let own = self.per_filter(filter.name());
        own.map_or(!filter.needs_route(), |it| !it.is_true("disabled"))
    }

    /// The rule that it names for this Latchkey filter. Where the filter is off, that is `off`.
    pub(crate) fn rule_for(&self, filter: &Filter<'_>) -> Option<&'a str> {
        if self.runs(filter) {
            self.node.text(RULE).filter(|it| !it.is_empty())
        } else {
            Some(NO_RULE)
        }
    }

    /// Its clusters.
    pub(crate) fn clusters(&self) -> Vec<&'a str> {
        let weighted = self.node.items("route.weighted_clusters.clusters");
        let weighted = weighted.iter().filter_map(|it| it.text("name"));
        self.node.text("route.cluster").into_iter().chain(weighted).collect()
    }

    /// Whether it leads to an upstream for the clients of `manager`. Its host may send these to HTTPS instead.
    pub(crate) fn forwards_in(&self, manager: &Manager<'_>) -> bool {
        let is_plain = manager.chain.get("transport_socket").is_none();
        self.forwards() && !(is_plain && self.host.text("require_tls") == Some("ALL"))
    }

    /// Whether it leads to an upstream. Others redirect or respond directly.
    pub(crate) fn forwards(&self) -> bool {
        self.node.get("route").is_some()
    }
}

/// Whether a route answers by itself, and only takes upgrades. Latchkey executes no upgrade.
fn answers_only_upgrades(route: &Node<'_>) -> bool {
    let is_upgrade = |header: &Node<'_>| {
        header.text("name").is_some_and(|it| it.eq_ignore_ascii_case("upgrade"))
            && header.is_true("present_match")
            && !header.is_true("invert_match")
    };
    route.get("route").is_none() && route.items("match.headers").iter().any(is_upgrade)
}
