//! Finds the Envoy routes that the requests of a Latchkey rule (its `Traffic`) can take, and reads
//! their settings.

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
    /// Before the filter, a route's metadata can name the rule, and that counts more than the path.
    /// After it, all these requests are guarded already.
    is_before_filter: bool,
    /// Empty for any path.
    paths: &'a [PathMatch],
}

/// How one path of a rule relates to a route.
struct RouteMatch {
    /// How many of the path's requests take the route.
    overlap: Overlap,
    /// Whether the rule guards the requests that take the route.
    is_guarded: bool,
}

impl<'a> Traffic<'a> {
    /// The rule's requests in the filter's own listener.
    pub(crate) fn before(rule: &'a Rule) -> Self {
        Self { rule, is_before_filter: true, paths: &rule.matches.paths }
    }

    /// The rule's requests in a listener to which the filter has sent them. `by_name` says that the
    /// first listener's routes name the rule, so a request can have any path.
    pub(crate) fn beyond(rule: &'a Rule, by_name: bool) -> Self {
        let paths = if by_name { &[] } else { rule.matches.paths.as_slice() };
        Self { rule, is_before_filter: false, paths }
    }

    /// Each of its paths, also as these routes spell it. `None` stands for any path.
    fn paths(self, routes: &[Node<'_>]) -> Vec<Option<PathMatch>> {
        if self.paths.is_empty() {
            return vec![None];
        }

        let mut paths = self.paths.to_vec();
        if self.rule.matches.ignore_case {
            for matcher in routes.iter().filter_map(Matcher::of) {
                paths.extend(self.paths.iter().filter_map(|path| matcher.respell(path)));
            }
        }
        paths.into_iter().map(Some).collect()
    }

    fn match_route(self, route: &Node<'_>, path: Option<&PathMatch>) -> RouteMatch {
        let overlap = overlap(route, self.rule, path);
        let named_rule = route.text(RULE);
        if !self.is_before_filter {
            return RouteMatch { overlap, is_guarded: true };
        }

        // A route that names this rule guards its requests whatever their path. One that names
        // another rule does not. Without a name, only a rule that has paths applies.
        match named_rule {
            Some(name) if name == self.rule.name => {
                RouteMatch { overlap: Overlap::Some, is_guarded: true }
            }
            Some(_) => RouteMatch { overlap, is_guarded: false },
            None => RouteMatch { overlap, is_guarded: path.is_some() },
        }
    }
}

impl<'a> Gateway<'a> {
    /// All routes of this manager, if they are in this document.
    pub(crate) fn all_routes(&self, manager: &Manager<'a>) -> Option<Vec<Route<'a>>> {
        let config = self.route_config(manager)?;

        let mut routes = Vec::new();
        for host in config.items("virtual_hosts") {
            for node in host.items("routes") {
                routes.push(Route { config: config.clone(), host: host.clone(), node });
            }
        }
        Some(routes)
    }

    /// This manager's routes for the rule's requests. Empty if the routes are not in this document.
    pub(crate) fn routes(&self, manager: &Manager<'a>, traffic: Traffic<'_>) -> Vec<Route<'a>> {
        let Some(config) = self.route_config(manager) else { return Vec::new() };
        let hosts =
            VirtualHosts::new(&manager.node, &config).for_hosts(&traffic.rule.matches.hosts);

        let mut taken = Vec::new();
        for host in hosts {
            let routes = host.items("routes");
            // The paths of which some requests have not found their route yet.
            let mut unrouted = traffic.paths(&routes);
            for node in routes {
                let mut is_taken = false;
                unrouted.retain(|path| {
                    let RouteMatch { overlap, is_guarded } =
                        traffic.match_route(&node, path.as_ref());
                    is_taken |= overlap != Overlap::None && is_guarded;
                    overlap != Overlap::All
                });
                if is_taken && !only_responds_to_upgrades(&node) {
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
        [&self.node, &self.host, &self.config]
            .into_iter()
            .flat_map(|level| level.entries("typed_per_filter_config"))
            .find(|(name, _)| *name == filter)
            .map(|(_, config)| config)
    }

    /// [`Self::per_filter`], without the wrapper `FilterConfig`.
    pub(crate) fn settings_for(&self, filter: &Filter<'_>) -> Option<Node<'a>> {
        self.per_filter(filter.name()).map(|own| own.get("config").unwrap_or(own))
    }

    /// Whether the filter runs for this route's requests.
    pub(crate) fn runs(&self, filter: &Filter<'_>) -> bool {
        let own = self.per_filter(filter.name());
        own.map_or(!filter.needs_route(), |config| !config.is_true("disabled"))
    }

    /// The rule that this route's metadata names for the Latchkey `filter`. A route that disables
    /// the filter gives [`NO_RULE`].
    pub(crate) fn rule_for(&self, filter: &Filter<'_>) -> Option<&'a str> {
        if self.runs(filter) {
            self.node.text(RULE).filter(|name| !name.is_empty())
        } else {
            Some(NO_RULE)
        }
    }

    /// Its clusters.
    pub(crate) fn clusters(&self) -> Vec<&'a str> {
        let weighted = self.node.items("route.weighted_clusters.clusters");
        let weighted = weighted.iter().filter_map(|cluster| cluster.text("name"));
        self.node.text("route.cluster").into_iter().chain(weighted).collect()
    }

    /// Whether it leads to an upstream for the clients of `manager`. Its host may send these to
    /// HTTPS instead.
    pub(crate) fn forwards_in(&self, manager: &Manager<'_>) -> bool {
        let is_plain = manager.chain.get("transport_socket").is_none();
        self.forwards() && !(is_plain && self.host.text("require_tls") == Some("ALL"))
    }

    /// Whether it leads to an upstream. Others redirect or respond directly.
    pub(crate) fn forwards(&self) -> bool {
        self.node.get("route").is_some()
    }
}

/// Whether a route responds directly, and only takes upgrades. Latchkey executes no upgrade.
fn only_responds_to_upgrades(route: &Node<'_>) -> bool {
    let is_upgrade = |header: &Node<'_>| {
        header.text("name").is_some_and(|name| name.eq_ignore_ascii_case("upgrade"))
            && header.is_true("present_match")
            && !header.is_true("invert_match")
    };
    route.get("route").is_none() && route.items("match.headers").iter().any(is_upgrade)
}

/// Whether these `weighted_clusters` choose by chance, and so anew in each listener.
pub(crate) fn draws_cluster(weights: &Node<'_>) -> bool {
    let has_choice = weights.items("clusters").len() > 1;
    has_choice && weights.get("header_name").is_none() && !weights.is_true("use_hash_policy")
}
