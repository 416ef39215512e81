//! A `Case` is the input of most checks of `latchkey check`: one Latchkey filter, its rules, and
//! the Envoy configuration around it. It finds the routes and filters that a rule's requests pass.

use latchkey_core::config::{Config, PathMatch, Rule};

use super::RULE;
use super::routes::{Route, Traffic};
use super::{Dots, Filter, Gateway, Guard, HTTP_2, Manager, protocol};
use crate::finding::Place;

/// What a lint checks: a Latchkey filter with its configuration.
pub(crate) struct Case<'a> {
    pub(crate) gateway: &'a Gateway<'a>,
    /// The Latchkey filter, with its place among Envoy's filters.
    pub(crate) guard: &'a Guard<'a>,
    pub(crate) config: &'a Config,
}

impl<'a> Case<'a> {
    /// The routes of the filter's own listener for the rule's requests.
    pub(crate) fn routes(&self, rule: &Rule) -> Vec<Route<'a>> {
        let mut routes = self.gateway.routes(self.guard.manager, Traffic::before(rule));
        // If the filter is off by default, the routes that do not enable it lack it on purpose.
        let ours = self.guard.filter();
        routes.retain(|route| !ours.needs_route() || route.runs(ours));
        routes
    }

    /// The filters between Latchkey and the router that run for some of the rule's requests.
    pub(crate) fn after(&self, rule: &Rule) -> impl Iterator<Item = &'a Filter<'a>> {
        let routes = self.routes(rule);

        let after = self.guard.after();
        // Filters that only act on gRPC do not count, except for a bridge under a rule for gRPC.
        let is_grpc = after.iter().any(Filter::is_grpc_bridge) && self.is_for_grpc(rule);
        after
            .iter()
            .filter(|filter| !filter.is_router() && !filter.is_carrier())
            .filter(move |filter| !filter.is_for_grpc() || (is_grpc && filter.is_grpc_bridge()))
            .filter(move |filter| runs_on_any(filter, &routes))
    }

    /// Whether the rule seems to guard calls of gRPC methods: by its paths, by those of its routes,
    /// or because it guards everything of a service that speaks HTTP/2.
    pub(crate) fn is_for_grpc(&self, rule: &Rule) -> bool {
        let paths = &rule.matches.paths;
        if paths.iter().any(is_grpc_path) || self.routes(rule).iter().any(is_grpc_route) {
            return true;
        }

        let has_root_path = paths.iter().any(|path| match path {
            PathMatch::Prefix(path) | PathMatch::Exact(path) => path == "/",
            PathMatch::Regex(_) => false,
        });
        has_root_path && self.leads_to_http2(rule)
    }

    /// The routes that the rule's requests can also take, with another spelling of their path.
    pub(crate) fn routes_of_other_spellings(&self, rule: &Rule, dots: Dots) -> Vec<Route<'a>> {
        let mut routes = self.gateway.routes_of_other_spellings(self.guard.manager, rule, dots);
        routes.retain(|route| route.runs(self.guard.filter()));
        routes
    }

    /// Whether a route of the rule leads to a cluster that speaks HTTP/2, as gRPC needs.
    pub(crate) fn leads_to_http2(&self, rule: &Rule) -> bool {
        let routes = self.routes(rule);
        let mut clusters =
            routes.iter().flat_map(Route::clusters).filter_map(|name| self.gateway.cluster(name));
        clusters.any(|cluster| protocol(cluster, HTTP_2).is_some())
    }

    /// Whether a service of the rule may speak gRPC.
    pub(crate) fn may_lead_to_grpc(&self, rule: &Rule) -> bool {
        self.gateway.route_config(self.guard.manager).is_none()
            || self.routes(rule).iter().any(|route| self.gateway.may_lead_to_grpc(route))
    }

    /// The routes that the rule's requests take in `manager` after the filter has sent them there
    /// itself (its *executions*), usually in an internal listener.
    pub(crate) fn routes_in(&self, manager: &Manager<'a>, rule: &Rule) -> Vec<Route<'a>> {
        // With the same routes, an execution takes the route of its request.
        let own = self.guard.manager;
        let rds_name = |manager: &Manager<'a>| manager.node.text("rds.route_config_name");
        let tables = own.node.get("route_config").zip(manager.node.get("route_config"));
        let has_same_routes = std::ptr::eq(manager, own)
            || rds_name(own).is_some_and(|name| rds_name(manager) == Some(name))
            || (manager.restores_context()
                && tables.is_some_and(|(one, other)| self.gateway.are_equal(&one, &other)));
        if has_same_routes {
            return self.routes(rule);
        }

        let by_name =
            self.routes(rule).iter().any(|route| route.node.text(RULE) == Some(rule.name.as_str()));
        self.gateway.routes(manager, Traffic::beyond(rule, by_name))
    }

    /// A place in the filter's own listener.
    pub(crate) fn place(&self, path: &str) -> Place {
        self.place_in(self.guard.manager, path)
    }

    /// A place in another listener.
    pub(crate) fn place_in(&self, manager: &Manager<'_>, path: &str) -> Place {
        self.gateway.place(path, Some(manager.listener_name()))
    }
}

/// Whether `filter` runs on one of `routes`. If no route is known, whether it runs by default.
fn runs_on_any(filter: &Filter<'_>, routes: &[Route<'_>]) -> bool {
    if routes.is_empty() {
        return !filter.needs_route();
    }
    routes.iter().any(|route| route.runs(filter))
}

fn is_grpc_path(path: &PathMatch) -> bool {
    match path {
        PathMatch::Prefix(path) | PathMatch::Exact(path) => names_grpc_service(path),
        PathMatch::Regex(regex) => names_grpc_service(&regex.pattern().replace('\\', "")),
    }
}

fn is_grpc_route(route: &Route<'_>) -> bool {
    let fields = ["match.prefix", "match.path", "match.path_separated_prefix"];
    fields.iter().filter_map(|field| route.node.text(field)).any(names_grpc_service)
}

/// Whether a path ends like `/package.v1.Service/Method`, or starts like `/package.Service`.
/// `/v1.0/payments` and `/index.php` do not.
fn names_grpc_service(path: &str) -> bool {
    // A gateway can serve gRPC below a prefix, as in `/rpc/shop.v1.Payments/Pay`. There the segment
    // needs a version such as `.v1`, or `/shops/acme.example/pay` would count too.
    let has_version = |segment: &&str| segment.matches('.').count() > 1 && segment.contains(".v");
    let first = path.split('/').nth(1);
    let before_method = path.rsplit('/').nth(1).filter(has_version);
    first.is_some_and(is_service_name) || before_method.is_some_and(is_service_name)
}

/// Whether a path segment looks like `package.Service`.
fn is_service_name(segment: &str) -> bool {
    const FILE_EXTENSIONS: [&str; 7] = ["php", "asp", "aspx", "jsp", "cgi", "json", "html"];

    let Some((package, service)) = segment.rsplit_once('.') else { return false };
    let is_name = |name: &str| name.starts_with(|first: char| first.is_ascii_alphabetic());
    is_name(package) && is_name(service) && !FILE_EXTENSIONS.contains(&service)
}
