//! Reads a listener's HTTP connection managers, each as a `Manager` with its filter chain, HTTP
//! filters and upgrades.

use std::rc::Rc;

use super::index::Memo;
use super::{Answer, Filter, Node, RESTORE, Script};
use crate::node::NodeId;

/// An HTTP connection manager.
pub(crate) struct Manager<'a> {
    /// Its listener.
    pub(crate) listener: Node<'a>,
    /// Its filter chain.
    pub(crate) chain: Node<'a>,
    /// Its configuration.
    pub(crate) node: Node<'a>,
    /// Its filters. Some may run on some routes only.
    pub(crate) filters: Vec<Filter<'a>>,
    /// The router's `upstream_http_filters`, without the codec that ends each such list.
    pub(crate) upstream_filters: Vec<Filter<'a>>,
    /// The upgrades that have other filters than these.
    pub(crate) upgrades: Vec<Upgrade<'a>>,
    settings: Memo<NodeId, String>,
    scripts: Memo<NodeId, Rc<Script>>,
}

/// An item of `upgrade_configs` with its own filters.
pub(crate) struct Upgrade<'a> {
    pub(crate) node: Node<'a>,
    pub(crate) filters: Vec<Filter<'a>>,
}

impl<'a> Manager<'a> {
    /// The managers of a listener. `extensions` has the configurations of the filters that
    /// listeners only name (`config_discovery`).
    pub(super) fn all_of(listener: &Node<'a>, extensions: &[Node<'a>]) -> Vec<Self> {
        let mut chains = listener.items("filter_chains");
        chains.extend(listener.get("default_filter_chain"));

        let mut managers = Vec::new();
        for chain in chains {
            for filter in chain.items("filters") {
                if let Some(node) = filter.typed_config_of("HttpConnectionManager") {
                    managers.push(Self::new(listener, &chain, node, extensions));
                }
            }
        }
        managers
    }

    /// The field that gives the manager routes which an internal listener can neither copy nor share.
    pub(crate) fn unsupported_routes(&self) -> Option<Node<'a>> {
        let dynamic = ["scoped_routes", "route_config.vhds"];
        let hosts = self.node.items("route_config.virtual_hosts");
        let tree = || hosts.iter().find_map(|host| host.get("matcher"));
        dynamic.iter().find_map(|field| self.node.at(field)).or_else(tree)
    }

    fn new(listener: &Node<'a>, chain: &Node<'a>, node: Node<'a>, extensions: &[Node<'a>]) -> Self {
        let read_filters = |list: Vec<Node<'a>>| -> Vec<Filter<'a>> {
            list.into_iter().map(|filter| Filter::new(filter, extensions)).collect()
        };

        let filters = read_filters(node.items("http_filters"));
        let router = filters.last().filter(|last| last.is_router()).and_then(Filter::config);
        let upstream = router.map(|router| router.items("upstream_http_filters"));
        let mut upstream_filters = read_filters(upstream.unwrap_or_default());
        upstream_filters.retain(|filter| filter.kind != "UpstreamCodec");

        let upgrades = node
            .items("upgrade_configs")
            .into_iter()
            .map(|node| Upgrade { filters: read_filters(node.items("filters")), node })
            .filter(|upgrade| !upgrade.filters.is_empty())
            .collect();
        Self {
            listener: listener.clone(),
            chain: chain.clone(),
            node,
            filters,
            upstream_filters,
            upgrades,
            settings: Memo::default(),
            scripts: Memo::default(),
        }
    }

    pub(crate) fn listener_name(&self) -> &'a str {
        self.listener.text("name").unwrap_or_default()
    }

    /// Whether its filter chain asks clients for a certificate.
    pub(crate) fn asks_for_certificates(&self) -> bool {
        let Some(socket) = self.chain.get("transport_socket") else { return false };
        let text = socket.value().to_string();
        // Without its first letter, the second word fits camel case with `v` or `V`.
        text.contains("validation_context") || text.contains("alidationContext")
    }

    /// Whether a later route can set a header from a client's certificate, while the listener stays
    /// as it is. Only attached mode applies such a route. In any other, the client's own value of
    /// that header would reach the service.
    pub(crate) fn may_get_certificate_routes(&self) -> bool {
        let has_dynamic_routes = ["rds", "scoped_routes", "route_config.vhds"]
            .iter()
            .any(|field| self.node.at(field).is_some());
        has_dynamic_routes && self.asks_for_certificates()
    }

    /// Whether this internal listener has [`RESTORE`], and so can share a client's routes.
    pub(crate) fn restores_context(&self) -> bool {
        self.filters.iter().any(|filter| filter.name() == RESTORE)
    }

    /// Whether the later filters and the routes see another path than this `filter` does.
    pub(crate) fn changes_path(&self, filter: &Filter<'_>) -> bool {
        let keeps_route = |config: Node<'_>| config.is_true("match_incoming_request_route");
        let transcodes =
            filter.kind == "GrpcJsonTranscoder" && !filter.config().is_some_and(keeps_route);
        transcodes || self.rewrites_path(filter)
    }

    /// Whether a script replaces the path or the method. We cannot tell with what.
    pub(crate) fn rewrites_path(&self, filter: &Filter<'_>) -> bool {
        self.script(filter).writes_path_or_method() == Answer::Yes
    }

    /// The code of a user's Lua filter, with that of the routes. Empty for any other filter.
    pub(crate) fn script(&self, filter: &Filter<'_>) -> Rc<Script> {
        if filter.kind != "Lua" || filter.is_carrier() {
            return Rc::default();
        }

        self.scripts.get(filter.node.id(), || {
            // Envoy's `FilterConfig` can wrap a route's settings.
            let of_routes = self.settings_of_routes(filter).into_iter();
            let mut settings = Vec::from_iter(filter.config());
            settings.extend(of_routes.map(|own| own.get("config").unwrap_or(own)));
            Rc::new(Script::new(&settings))
        })
    }

    /// Whether `other` has the same port, the same listener name, and the same filter chain match.
    /// The most important comes first, so a greater array means a more similar manager.
    pub(crate) fn similarity(&self, other: &Self) -> [bool; 3] {
        let port = |manager: &Self| manager.listener.number("address.socket_address.port_value");
        let chain = |manager: &Self| {
            manager.chain.get("filter_chain_match").map(|matcher| matcher.in_snake_case())
        };
        [
            port(self) == port(other),
            self.listener_name() == other.listener_name(),
            chain(self) == chain(other),
        ]
    }

    /// Whether it has the port and the filter chain's match of `other`, whatever its listener's
    /// name is.
    pub(crate) fn takes_connections_of(&self, other: &Self) -> bool {
        let [has_same_port, _, has_same_match] = self.similarity(other);
        has_same_port && has_same_match
    }

    /// A filter's configuration with those of all routes for it, as text.
    pub(crate) fn settings(&self, filter: &Filter<'_>) -> String {
        self.settings.get(filter.node.id(), || {
            let mut text = filter.node.value().to_string();
            for config in self.settings_of_routes(filter) {
                text += &config.value().to_string();
            }
            text
        })
    }

    /// What this manager's own routes and virtual hosts configure for a filter.
    fn settings_of_routes(&self, filter: &Filter<'_>) -> Vec<Node<'a>> {
        let mut levels: Vec<_> = self.node.get("route_config").into_iter().collect();
        for host in self.node.items("route_config.virtual_hosts") {
            levels.extend(host.items("routes"));
            levels.push(host);
        }

        let all = levels.iter().flat_map(|level| level.entries("typed_per_filter_config"));
        all.filter(|(name, _)| *name == filter.name()).map(|(_, config)| config).collect()
    }

    /// Whether a `header_mutation` filter overwrites `header`, a name and a value. `list` is
    /// `request_mutations` or `response_mutations`.
    pub(crate) fn sets(&self, list: &str, header: (&str, &str)) -> bool {
        let configs = self.filters.iter().filter(|filter| filter.mutates_headers());
        let mut mutations = configs.filter_map(|filter| filter.config()?.get("mutations"));
        mutations.any(|lists| {
            lists
                .items(list)
                .iter()
                .filter_map(|mutation| mutation.get("append"))
                .any(|append| is_set(&append, header))
        })
    }
}

/// Whether an item of a list such as `response_headers_to_add` replaces this header.
pub(crate) fn is_set(item: &Node<'_>, (key, value): (&str, &str)) -> bool {
    item.text("header.key").is_some_and(|name| name.eq_ignore_ascii_case(key))
        && item.text("header.value") == Some(value)
        && item.text("append_action") == Some("OVERWRITE_IF_EXISTS_OR_ADD")
}
