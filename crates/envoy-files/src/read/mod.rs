//! Reads one Envoy's listeners, filters, routes and clusters into a `Gateway`, for `latchkey check`
//! and `envoy-config`.
//!
//! A `Manager` is an HTTP connection manager, and a `Guard` is a Latchkey filter in one. An
//! *execution* is a request that the filter sends upstream itself, usually through a cluster that
//! leads to an internal listener.

mod answer;
mod case;
mod cluster;
mod conditions;
mod control_plane;
pub(crate) mod examples;
mod filter;
mod grpc;
mod guard;
mod hosts;
mod index;
pub(crate) mod jwt;
mod manager;
mod matcher;
mod resources;
mod routes;
mod routing;
mod script;
mod spellings;
mod starts;
mod unreadable;

use latchkey_core::config::Config;

use crate::finding::Place;
use crate::node::Node;
use crate::yaml::Yaml;

pub(crate) use answer::Answer;
pub(crate) use case::Case;
use cluster::is_static;
pub(crate) use cluster::{
    HTTP_2, HTTP_3, endpoints, has_tls, http_options, lb_endpoints, may_use_http2,
    negotiates_protocol, own_upstream_filter, protocol,
};
pub(crate) use conditions::{Input, removes_token};
pub(crate) use control_plane::{ControlPlane, SIDECAR_LISTENER};
pub(crate) use filter::{
    CARRIER_BEFORE, CARRIERS_BEFORE, DRAW, Filter, GIVEN_ROUTE_NAME, HEADER_REMOVAL, NOT_INTERNAL,
    REPLY_MAPPER, RESTORE, ROUTE_REFRESHER, START_V8,
};
pub(crate) use guard::Guard;
pub(crate) use hosts::VirtualHosts;
use index::Index;
pub(crate) use manager::{Manager, is_set};
pub(crate) use matcher::{ANY_METHOD, Matcher, Overlap, overlap};
pub(crate) use routes::{Route, Traffic, draws_cluster};
pub(crate) use routing::{Choice, Handling, Routing, RuleIndex, handling, handlings};
pub(crate) use script::{MetadataNeed, Script};
pub(crate) use spellings::Dots;
pub(crate) use starts::{Starts, in_order, start_of_regex};

/// The cluster of the internal listener, for rules that name none.
pub(crate) const EXECUTE_CLUSTER: &str = "latchkey_execute";

/// The metadata with which a route names its rule.
pub(crate) const RULE: &str = "metadata.filter_metadata.latchkey.rule";

/// The variable with the server's token, if the rules name no other.
pub(crate) const TOKEN: &str = "LATCHKEY_TOKEN";

/// A document with Envoy's configuration.
pub(crate) struct Gateway<'a> {
    document: &'a str,
    yaml: &'a Yaml,
    /// The bootstrap, if the document has one.
    pub(crate) bootstrap: Option<Node<'a>>,
    /// Whether Envoy has no clusters and listeners from other sources.
    are_complete: bool,
    /// Whether it shows what an Envoy runs.
    pub(crate) is_dump: bool,
    pub(crate) managers: Vec<Manager<'a>>,
    /// The managers of replaced listeners that still serve their open connections.
    pub(crate) draining: Vec<Manager<'a>>,
    /// How many such listeners the document shows, with those that have no manager.
    pub(crate) draining_listeners: usize,
    /// The `error_state` of each listener whose last update Envoy has rejected.
    pub(crate) rejected_updates: Vec<Node<'a>>,
    clusters: Vec<Node<'a>>,
    route_configs: Vec<Node<'a>>,
    /// Filters that listeners only name (`config_discovery`).
    extensions: Vec<Node<'a>>,
    index: Index,
}

/// Where a cluster leads that should lead to an internal listener.
pub(crate) enum Inner<'a> {
    /// The cluster does not exist in this document.
    NoCluster,
    /// The cluster does not lead to an internal listener.
    Elsewhere(Node<'a>),
    /// This cluster names an internal listener that does not exist.
    NoListener(Node<'a>, &'a str),
    /// The connection managers of the internal listener.
    Managers(Vec<&'a Manager<'a>>),
}

impl<'a> Gateway<'a> {
    /// A place in this document.
    pub(crate) fn place(&self, path: &str, listener: Option<&str>) -> Place {
        Place {
            document: self.yaml.file_of(path).unwrap_or(self.document).to_owned(),
            path: path.to_owned(),
            line: self.yaml.line(path),
            listener: listener.filter(|name| !name.is_empty()).map(str::to_owned),
        }
    }

    /// The place of a field in the filter's configuration `text`, which is embedded at `path`.
    pub(crate) fn place_within(
        &self,
        path: &str,
        text: &str,
        field: &str,
        listener: &str,
    ) -> Place {
        let nth = Yaml::read(text).ok().and_then(|yaml| yaml.line(field));
        let line = nth.and_then(|nth| self.yaml.line_within(path, nth));
        let whole = self.place(path, Some(listener));
        Place { path: format!("{path}: {field}"), line: line.or(whole.line), ..whole }
    }

    /// The configuration of each Latchkey filter from `config_discovery`, also if no request can
    /// reach that filter.
    pub(crate) fn discovered_configurations(&self) -> Vec<String> {
        let plugins = self
            .extensions
            .iter()
            .filter_map(|extension| Filter::new(extension.clone(), &[]).our_plugin());
        plugins.filter_map(|plugin| filter::embedded(&plugin)).map(|(_, text)| text).collect()
    }

    /// All Latchkey filters.
    pub(crate) fn guards(&'a self) -> Vec<Guard<'a>> {
        self.managers.iter().flat_map(Guard::all_in).collect()
    }

    /// All Latchkey filters, also those of draining listeners.
    pub(crate) fn running_guards(&'a self) -> Vec<Guard<'a>> {
        self.managers.iter().chain(&self.draining).flat_map(Guard::all_in).collect()
    }

    /// The configurations of all filters that can still get a request.
    pub(crate) fn running_configs(&'a self) -> Vec<Config> {
        self.running_guards().iter().filter_map(Guard::config).collect()
    }

    /// Whether a filter runs on any route. If the routes are not in this document, it may.
    pub(crate) fn may_run(&self, guard: &Guard<'a>) -> bool {
        let filter = guard.filter();
        let runs = |all: Vec<Route<'a>>| all.iter().any(|route| route.runs(filter));
        !filter.needs_route() || self.all_routes(guard.manager).is_none_or(runs)
    }

    /// Filters that should be Latchkey's, but are configured elsewhere or replaced.
    pub(crate) fn discovered(&self) -> Vec<(&Manager<'a>, &Filter<'a>)> {
        let all = self
            .managers
            .iter()
            .flat_map(|manager| manager.filters.iter().map(move |filter| (manager, filter)));
        all.filter(|(_, filter)| filter.is_ours_without_plugin()).collect()
    }

    /// Latchkey filters among the upstream filters of routers and clusters.
    pub(crate) fn upstream_filters(&self) -> Vec<Filter<'a>> {
        let of_routers = self.managers.iter().flat_map(|manager| &manager.upstream_filters);

        let options = self.clusters.iter().filter_map(http_options);
        let of_clusters = options.flat_map(|options| options.items("http_filters"));

        let all = of_routers.cloned().chain(of_clusters.map(|node| Filter::new(node, &[])));
        all.filter(|filter| filter.our_plugin().is_some()).collect()
    }

    /// The listeners of the bootstrap, and the HTTP listeners of its files for discovery.
    pub(crate) fn listeners(&self) -> Vec<Node<'a>> {
        let mut all: Vec<_> = self
            .bootstrap
            .iter()
            .flat_map(|root| root.items("static_resources.listeners"))
            .collect();
        for Manager { listener, .. } in &self.managers {
            if all.iter().all(|known| known.path() != listener.path()) {
                all.push(listener.clone());
            }
        }
        all
    }

    pub(crate) fn clusters(&self) -> &[Node<'a>] {
        &self.clusters
    }

    /// A route's clusters that are in the file, with the members of aggregate and composite ones.
    pub(crate) fn clusters_of(&self, route: &Route<'_>) -> Vec<&Node<'a>> {
        let mut all = Vec::new();
        for cluster in route.clusters().iter().filter_map(|name| self.cluster(name)) {
            all.push(cluster);
            for member in cluster.items_if_list("cluster_type.typed_config.clusters") {
                let name = member.value().as_str().or(member.value()["name"].as_str());
                all.extend(name.and_then(|name| self.cluster(name)));
            }
        }
        all
    }

    /// Whether CDS can replace this cluster while Envoy runs. Envoy then ends the filter's calls to
    /// it.
    pub(crate) fn can_replace(&self, cluster: &str) -> bool {
        // A cluster that this document lacks can only come from CDS.
        let has_cds = self
            .bootstrap
            .as_ref()
            .is_some_and(|bootstrap| bootstrap.at("dynamic_resources.cds_config").is_some());
        self.cluster(cluster).map_or(has_cds, |cluster| !is_static(cluster))
    }

    /// The 39 in Envoy 1.39, or 0 unless a dump tells.
    pub(crate) fn minor_version(&self) -> u64 {
        let field = "node.user_agent_build_version.version.minor_number";
        self.bootstrap.as_ref().and_then(|bootstrap| bootstrap.number(field)).unwrap_or_default()
    }

    /// Whether Envoy may have clusters and listeners from other sources.
    pub(crate) fn may_have_more(&self) -> bool {
        !self.are_complete
    }

    /// Follows the cluster with this name to its internal listener.
    pub(crate) fn inner(&'a self, cluster: &str) -> Inner<'a> {
        let Some(cluster) = self.cluster(cluster) else { return Inner::NoCluster };
        let name = lb_endpoints(cluster).find_map(|host| {
            host.text("endpoint.address.envoy_internal_address.server_listener_name")
        });
        let Some(name) = name else { return Inner::Elsewhere(cluster.clone()) };

        let managers = self.managers.iter();
        let managers: Vec<_> = managers.filter(|manager| manager.listener_name() == name).collect();
        if managers.is_empty() {
            return Inner::NoListener(cluster.clone(), name);
        }
        Inner::Managers(managers)
    }

    /// See [`Yaml::is_written_once`].
    pub(crate) fn is_written_once(&self, one: &str, other: &str) -> bool {
        self.yaml.is_written_once(one, other)
    }

    /// A manager's routes, if they are in this document. A generated listener that repeats the
    /// user's table gives that table, so that findings name the lines which the user can edit.
    pub(crate) fn route_config(&self, manager: &Manager<'a>) -> Option<Node<'a>> {
        if let Some(inline) = manager.node.get("route_config") {
            if !is_generated(&manager.listener) {
                return Some(inline);
            }
            let of_user = self.managers.iter().filter(|other| !is_generated(&other.listener));
            let mut tables = of_user.filter_map(|other| other.node.get("route_config"));
            return Some(tables.find(|table| self.are_equal(table, &inline)).unwrap_or(inline));
        }
        let name = manager.node.text("rds.route_config_name")?;
        self.route_configs.iter().find(|config| config.text("name") == Some(name)).cloned()
    }
}

/// Whether `--into` has generated this listener or cluster.
pub(crate) fn is_generated(resource: &Node<'_>) -> bool {
    resource.is_true("metadata.filter_metadata.latchkey.generated")
}
