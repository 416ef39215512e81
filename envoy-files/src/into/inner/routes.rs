//! `envoy-config --into`: copies the user's routes into the internal listener, through which the
//! filter calls the upstream. Routes keep their order, and settings keep their *level*, such as
//! virtual host or route.
//!
//! The *first listener* is the client's. A value that only it knows is *carried* to the internal
//! listener in a request header. An *execution* is the filter's call.

use latchkey_core::request::headers::{RETRY_CONTROLS, SENT_ONCE};
use serde_json::{Map, Value, json};

use super::carried::Carried;
use super::ejection::Ejection;
use super::monitoring::Monitoring;
use super::responses::Responses;
use super::{Loading, draining};
use crate::edit::{Action, Change};
use crate::execution::{Edit, HeaderChange, Level, Role, Side, header_changes, is_forwarded};
use crate::into::filters;
use crate::into::obstacles::Obstacle;
use crate::into::plan::Target;
use crate::into::reach::has;
use crate::node::Node;
use crate::read::{GIVEN_ROUTE_NAME, Route, http_options};

/// The conditions on the request's path and query. The filter's call has the same ones.
const BY_PATH: [&str; 8] = [
    "case_sensitive",
    "connect_matcher",
    "path",
    "path_match_policy",
    "path_separated_prefix",
    "prefix",
    "query_parameters",
    "safe_regex",
];

/// The fields of an action that are format strings.
const FORMATS: [&str; 2] = ["host_rewrite", "path_rewrite"];

/// A path with the segment `..`, also with encoded dots.
const DOT_SEGMENT: &str = r".*([/\\]|%2[fF]|%5[cC])(\.|%2[eE]){2}([/;%\\].*)?";

/// Copies the routes of one connection manager, and collects what the copies need elsewhere.
pub(super) struct Routes<'r, 'a> {
    target: &'r Target<'a>,
    responses: &'r Responses,
    carried: &'r mut Carried,
    has_monitoring: bool,
    loading: Loading,
    /// Whether each copied route gets a name, so that a draining listener says which one it chose.
    names_all: bool,
    /// After which time outlier detection counts a call as a failure.
    pub(super) ejection: Ejection<'a>,
    /// The filters of the router and of clusters, which run in the internal listener too.
    upstream_filters: Vec<&'a str>,
    /// The edits that name the user's routes, where the internal listener must know which was chosen.
    pub(super) changes: Vec<Change>,
    /// Reasons to refuse the file.
    pub(super) obstacles: Vec<Obstacle>,
}

impl<'r, 'a> Routes<'r, 'a> {
    pub(super) fn new(
        target: &'r Target<'a>,
        responses: &'r Responses,
        carried: &'r mut Carried,
        level: Monitoring,
        loading: Loading,
    ) -> Self {
        let router = target.manager.filters.last().and_then(|filter| filter.config());
        let mut filters =
            router.map(|config| config.items("upstream_http_filters")).unwrap_or_default();
        let options = target.gateway.clusters().iter().filter_map(http_options);
        filters.extend(options.flat_map(|options| options.items("http_filters")));
        let upstream_filters = filters.iter().filter_map(|filter| filter.text("name")).collect();

        let ejection = match level {
            Monitoring::ByRules => Ejection::by_rules(target),
            Monitoring::ByRoutes | Monitoring::Off => Ejection::default(),
        };
        Self {
            target,
            responses,
            carried,
            has_monitoring: level != Monitoring::Off,
            loading,
            names_all: false,
            ejection,
            upstream_filters,
            changes: Vec::new(),
            obstacles: Vec::new(),
        }
    }

    /// The route configuration with the `copied` routes. Requests for `blocked` ones get an error.
    pub(super) fn copy(
        &mut self,
        name: &str,
        copied: &[Route<'_>],
        blocked: &[Route<'_>],
    ) -> Value {
        let Some(config) = self.target.gateway.route_config(self.target.manager) else {
            return json!({});
        };

        self.names_all = self.loading == Loading::ByLds
            && copied.iter().chain(blocked).any(|route| !self.is_judged_alike(route));

        let hosts = config.items("virtual_hosts");
        let is_used = |host: &Node<'_>| copied.iter().any(|route| route.host.path() == host.path());
        let has_wildcard =
            |host: &Node<'_>| host.texts("domains").iter().any(|domain| domain.contains('*'));
        // Without the other hosts, a wildcard would get their requests.
        let keeps_others = hosts.iter().any(|host| is_used(host) && has_wildcard(host));

        let mut copies = Vec::new();
        for host in &hosts {
            if is_used(host) {
                let mut copy = self.copy_level(Level::Host, host);
                copy["routes"] = self.copy_routes(&config, host, copied, blocked).into();
                if let Some(counters) = host.get("virtual_clusters")
                    && self.has_monitoring
                {
                    copy["virtual_clusters"] = counters.value().clone();
                }
                copies.push(copy);
            } else if keeps_others {
                copies.push(json!({ "name": host.text("name"), "domains": host.texts("domains") }));
            }
        }

        let mut copy = self.copy_level(Level::Config, &config);
        copy["name"] = name.into();
        copy["virtual_hosts"] = copies.into();
        // Envoy may load the internal listener before the clusters that come by discovery.
        if self.target.discovered_in().is_some() {
            copy["validate_clusters"] = false.into();
        }
        copy
    }

    /// The copies of one virtual host's routes.
    fn copy_routes(
        &mut self,
        config: &Node<'_>,
        host: &Node<'_>,
        copied: &[Route<'_>],
        blocked: &[Route<'_>],
    ) -> Vec<Value> {
        let mut copies = Vec::new();
        let mut names = Vec::new();
        // A *gap* is a route of the user that gets no copy.
        let mut has_gap = false;
        let mut follows_gap = false;
        for node in host.items("routes") {
            let route = Route { config: config.clone(), host: host.clone(), node };
            let mut copy = if has(copied, &route) {
                self.copy_route(&route.node)
            } else if has(blocked, &route) {
                json!({ "direct_response": { "status": 404 } })
            } else {
                has_gap = true;
                continue;
            };
            follows_gap |= has_gap;
            copy["match"] = self.conditions(&route);
            if self.has_monitoring && has(copied, &route) {
                self.ejection.report(self.target, &route, &mut copy);
            }
            copies.push(copy);
            if self.names_all {
                self.refuse_unclear_name(&route);
                names.push(self.name(&route));
            }
        }
        if self.names_all {
            copies.insert(0, draining::refuse_unknown_routes(&self.carried.route(), &names));
        }

        // The filter guards `/public/../v1/payments`. The first listener has authorised it as
        // `/public`, so it must not take a later route here, only because that of `/public` is left
        // out.
        if follows_gap {
            let conditions = json!({ "safe_regex": { "regex": DOT_SEGMENT } });
            let name = "latchkey_dot_segments";
            copies.insert(
                0,
                json!({ "name": name, "match": conditions, "direct_response": { "status": 400 } }),
            );
        }
        copies
    }

    /// The copy of one route, without its `match`.
    fn copy_route(&mut self, route: &Node<'_>) -> Value {
        let mut copy = self.copy_level(Level::Route, route);
        // The first listener may give the route a name later on, which must not change its copy.
        let has_given_name =
            route.text("name").is_some_and(|name| name.starts_with(GIVEN_ROUTE_NAME));
        let may_get_name = self.names_all && route.text("name") == Some("");
        if (has_given_name || may_get_name)
            && let Some(fields) = copy.as_object_mut()
        {
            fields.remove("name");
        }

        let Some(action) = route.get("route") else { return copy };
        copy["route"] = self.copy_level(Level::Action, &action);
        if let Some(weighted) = action.get("weighted_clusters") {
            let settings =
                weighted.fields().into_iter().map(|(name, field)| (name, field.value().clone()));
            let mut settings: Map<String, Value> = settings.collect();
            let clusters = weighted.items("clusters");
            let clusters =
                clusters.iter().map(|cluster| self.copy_level(Level::WeightedCluster, cluster));
            settings.insert("clusters".to_owned(), clusters.collect());
            copy["route"]["weighted_clusters"] = settings.into();
        }
        copy
    }

    /// The fields of one level that an execution needs, without the levels below.
    fn copy_level(&mut self, level: Level, message: &Node<'_>) -> Value {
        let mut copy = Map::new();
        for (name, field) in message.fields() {
            if !matches!(level.role(&name), Role::Describes | Role::Changes) {
                continue;
            }
            let value = match field.value().as_str() {
                Some(format) if FORMATS.contains(&name.as_str()) => {
                    self.carried.format(format).into()
                }
                Some(_) | None => field.value().clone(),
            };
            copy.insert(name, value);
        }

        for side in [Side::Request, Side::Response] {
            self.copy_header_changes(message, side, &mut copy);
        }

        let configs = message.entries("typed_per_filter_config").into_iter();
        let configs = configs.filter(|(name, _)| self.upstream_filters.contains(name));
        let configs: Map<String, Value> =
            configs.map(|(name, config)| (name.to_owned(), config.value().clone())).collect();
        if !configs.is_empty() {
            copy.insert("typed_per_filter_config".to_owned(), configs.into());
        }
        copy.into()
    }

    fn copy_header_changes(
        &mut self,
        message: &Node<'_>,
        side: Side,
        copy: &mut Map<String, Value>,
    ) {
        let mut removed = Vec::new();
        let mut added = Vec::new();
        for change in header_changes(message, side) {
            if side == Side::Request && is_control(&change.name) {
                continue;
            }

            let is_added_here = side == Side::Request || self.responses.decides(&change.name);
            match change.edit {
                Edit::Remove => removed.push(change.name),
                _ if is_added_here => added.push(self.addition(&change)),
                // The client's route adds the new value.
                Edit::Overwrite => removed.push(change.name),
                Edit::Append | Edit::Conditional => {}
            }
        }

        if !removed.is_empty() {
            copy.insert(side.to_remove().to_owned(), removed.into());
        }
        if !added.is_empty() {
            copy.insert(side.to_add().to_owned(), added.into());
        }
    }

    fn addition(&mut self, change: &HeaderChange<'_>) -> Value {
        let mut copy = change.node.value().clone();
        if let Some(value) = copy.pointer_mut("/header/value").filter(|value| value.is_string()) {
            *value = self.carried.format(change.value).into();
        }
        copy
    }

    /// The route's match. If the internal listener could judge one of its conditions differently,
    /// it asks instead whether the first listener has chosen this route.
    fn conditions(&mut self, route: &Route<'_>) -> Value {
        let Some(conditions) = route.node.get("match") else { return json!({}) };

        if self.is_judged_alike(route) {
            return conditions.value().clone();
        }

        self.refuse_unclear_name(route);
        let fields = conditions.fields().into_iter();
        let by_path = fields.filter(|(name, _)| BY_PATH.contains(&name.as_str()));
        let mut copy: Map<String, Value> =
            by_path.map(|(name, field)| (name, field.value().clone())).collect();
        let chosen =
            json!({ "name": self.carried.route(), "string_match": { "exact": self.name(route) } });
        copy.insert("headers".to_owned(), json!([chosen]));
        copy.into()
    }

    /// Whether both listeners come to the same result for each condition of the route.
    fn is_judged_alike(&self, route: &Route<'_>) -> bool {
        let conditions = route.node.get("match").map(|node| node.fields()).unwrap_or_default();
        conditions.iter().all(|(name, field)| {
            BY_PATH.contains(&name.as_str())
                || (name == "headers"
                    && field.list().iter().all(|header| self.both_see_same(header)))
        })
    }

    /// Whether both listeners see the same value of the header that this `condition` tests.
    fn both_see_same(&self, condition: &Node<'_>) -> bool {
        let name = condition.text("name").unwrap_or_default().to_ascii_lowercase();
        if name == ":method" {
            return true;
        }
        let is_key = self.target.config.rules.iter().any(|rule| rule.key.headers.contains(&name));
        is_forwarded(&name) && !is_key && !filters::may_change(self.target.manager, &name)
    }

    /// Adds an obstacle if a header with the route's name would not identify it.
    fn refuse_unclear_name(&mut self, route: &Route<'_>) {
        let Some(name) = own_name(route) else { return };
        let why = if count_named(route, name) > 1 {
            format!("several routes are named `{name}`")
        } else if name.trim() != name {
            format!("the route's name `{name}` begins or ends with a space")
        } else {
            return;
        };

        let what = format!("{why}, so the internal listener cannot tell which was chosen");
        let obstacle = Obstacle::new(&route.node, what).or_else("another `name` for this route");
        self.obstacles.push(obstacle);
    }

    /// The name of a route. One without a name gets one.
    fn name(&mut self, route: &Route<'_>) -> String {
        if let Some(name) = own_name(route) {
            return name.to_owned();
        }
        let path = route.node.path_of("name");
        if let Some(Change { action: Action::Set(Value::String(given)), .. }) =
            self.changes.iter().find(|change| change.path == path)
        {
            return given.clone();
        }

        // Under LDS, a name must mean the same route in the next version of the file.
        let mut start = GIVEN_ROUTE_NAME.to_owned();
        if self.loading == Loading::ByLds {
            let conditions = route.node.value()["match"].to_string();
            start += &format!("{}_", draining::stable_name(&conditions));
        }

        let is_given = |name: &str| {
            self.changes.iter().any(|change| change.action == Action::Set(name.into()))
        };
        let mut names = (1..).map(|number: usize| format!("{start}{number}"));
        let name =
            names.find(|name| count_named(route, name) == 0 && !is_given(name)).unwrap_or_default();
        self.changes.push(Change::set(path, name.as_str()));
        name
    }
}

fn own_name<'a>(route: &Route<'a>) -> Option<&'a str> {
    route.node.text("name").filter(|name| !name.is_empty())
}

/// How many routes have this `name` in the virtual host of `route`.
fn count_named(route: &Route<'_>, name: &str) -> usize {
    let siblings = route.host.items("routes");
    siblings.iter().filter(|sibling| sibling.text("name") == Some(name)).count()
}

/// Whether a request header would make the router repeat an execution, or end it.
fn is_control(header: &str) -> bool {
    let (retry_limit_header, _) = SENT_ONCE;

    header == retry_limit_header
        || header == "x-envoy-upstream-rq-timeout-ms"
        || RETRY_CONTROLS.contains(&header)
}
