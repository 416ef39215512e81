//! Finds the Envoy routes that the requests of a Latchkey rule (its `Traffic`) can take, and reads
//! their settings.

use std::collections::BTreeSet;

use latchkey_core::config::{NO_RULE, PathMatch, Rule};

use super::index::{HostIndex, RoutePosition, RoutesQuery};
use super::{
    Filter, Gateway, Manager, Matcher, Node, Overlap, RULE, VirtualHosts, in_order, overlap,
};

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

    fn query(self, manager: &Manager<'_>) -> RoutesQuery {
        let Rule { name, matches, .. } = self.rule;
        let paths = self.paths.iter().map(|path| match path {
            PathMatch::Prefix(text) => ("prefix", text.as_str()),
            PathMatch::Exact(text) => ("exact", text.as_str()),
            PathMatch::Regex(regex) => {
                regex.template().map_or(("regex", regex.pattern()), |text| ("template", text))
            }
        });
        let lists = (Vec::from_iter(paths), Vec::from_iter(matches.all_methods()), &matches.hosts);
        let traffic = format!("{:?}", (name, self.is_before_filter, matches.ignore_case, lists));
        RoutesQuery { manager: manager.node.id(), traffic }
    }

    /// Each of its paths, also as these `routes` spell it. `None` stands for any path.
    fn paths(self, routes: &Node<'_>, index: &HostIndex) -> Vec<Option<PathMatch>> {
        if self.paths.is_empty() {
            return vec![None];
        }

        let mut paths = self.paths.to_vec();
        for path in self.paths.iter().filter(|_| self.rule.matches.ignore_case) {
            let near =
                index.near(Some(path)).into_iter().filter_map(|position| routes.item(position));
            paths.extend(near.filter_map(|route| Matcher::of(&route)?.respell(path)));
        }
        paths.into_iter().map(Some).collect()
    }

    /// The positions of the `routes` of one virtual host that its guarded requests take.
    fn positions(self, routes: &Node<'_>, index: &HostIndex) -> BTreeSet<usize> {
        let naming = if self.is_before_filter { index.naming(&self.rule.name) } else { Vec::new() };

        let mut taken = BTreeSet::new();
        for path in self.paths(routes, index) {
            for position in in_order([&index.near(path.as_ref()), &naming]) {
                let Some(route) = routes.item(position) else { continue };
                let overlap = overlap(&route, self.rule, path.as_ref());

                // A route that names this rule guards its requests whatever their path. One that
                // names another rule does not. Without a name, only a rule that has paths applies.
                let (overlap, is_guarded) = match route.text(RULE) {
                    _ if !self.is_before_filter => (overlap, true),
                    Some(name) if name == self.rule.name => (Overlap::Some, true),
                    Some(_) => (overlap, false),
                    None => (overlap, path.is_some()),
                };
                if is_guarded && overlap != Overlap::None && !only_responds_to_upgrades(&route) {
                    taken.insert(position);
                }
                if overlap == Overlap::All {
                    break;
                }
            }
        }
        taken
    }
}

impl<'a> Gateway<'a> {
    /// All routes of this manager, if they are in this document.
    pub(crate) fn all_routes(&self, manager: &Manager<'a>) -> Option<Vec<Route<'a>>> {
        let config = self.route_config(manager)?;
        Some(
            config
                .items("virtual_hosts")
                .iter()
                .flat_map(|host| Route::all_of(&config, host))
                .collect(),
        )
    }

    /// This manager's routes for the rule's requests. Empty if the routes are not in this document.
    pub(crate) fn routes(&self, manager: &Manager<'a>, traffic: Traffic<'_>) -> Vec<Route<'a>> {
        let Some(config) = self.route_config(manager) else { return Vec::new() };
        let positions = self.index.routes.get(traffic.query(manager), || {
            let mut positions = Vec::new();
            for (host, node) in
                VirtualHosts::new(&manager.node, &config).for_hosts(&traffic.rule.matches.hosts)
            {
                let Some(routes) = node.get("routes") else { continue };
                let taken = traffic.positions(&routes, &self.host_index(&node));
                positions.extend(taken.into_iter().map(|route| RoutePosition { host, route }));
            }
            positions.into()
        });

        let mut routes = Vec::new();
        for of_host in positions.chunk_by(|one, next| one.host == next.host) {
            let Some(host) = config.get("virtual_hosts").and_then(|all| all.item(of_host[0].host))
            else {
                continue;
            };
            routes.extend(Route::at(&config, &host, of_host.iter().map(|position| position.route)));
        }
        routes
    }

    /// The routes of one virtual host that may overlap the rule's paths, in order. Earlier routes
    /// hide none of them.
    pub(crate) fn routes_near(
        &self,
        config: &Node<'a>,
        host: &Node<'a>,
        rule: &Rule,
    ) -> Vec<Route<'a>> {
        let index = self.host_index(host);
        Route::at(
            config,
            host,
            in_order(rule.matches.paths.iter().map(|path| index.near(Some(path)))),
        )
    }

    /// This manager's routes that name the rule in their metadata.
    pub(crate) fn routes_naming(&self, manager: &Manager<'a>, rule: &Rule) -> Vec<Route<'a>> {
        let Some(config) = self.route_config(manager) else { return Vec::new() };
        let mut routes = Vec::new();
        for host in config.items("virtual_hosts") {
            routes.extend(Route::at(&config, &host, self.host_index(&host).naming(&rule.name)));
        }
        routes.retain(|route| route.node.text(RULE) == Some(&rule.name));
        routes
    }
}

impl<'a> Route<'a> {
    /// The routes of a virtual host.
    pub(crate) fn all_of(config: &Node<'a>, host: &Node<'a>) -> Vec<Self> {
        let nodes = host.items("routes").into_iter();
        nodes.map(|node| Self { config: config.clone(), host: host.clone(), node }).collect()
    }

    /// The routes at these positions of a virtual host.
    fn at(
        config: &Node<'a>,
        host: &Node<'a>,
        positions: impl IntoIterator<Item = usize>,
    ) -> Vec<Self> {
        let Some(list) = host.get("routes") else { return Vec::new() };
        let nodes = positions.into_iter().filter_map(|position| list.item(position));
        nodes.map(|node| Self { config: config.clone(), host: host.clone(), node }).collect()
    }

    /// One route of each virtual host among `routes`, which are in the order of the file.
    pub(crate) fn one_per_host(routes: &[Self]) -> impl Iterator<Item = &Self> {
        routes.chunk_by(|one, next| one.host.id() == next.host.id()).filter_map(<[Self]>::first)
    }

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
