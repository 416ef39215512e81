//! The planner's input: the connection managers and routes on which one Latchkey filter will run.

use latchkey_core::config::Rule;

use crate::node::Node;
use crate::read::{ControlPlane, Dots, Filter, Gateway, Manager, Route, Traffic};

/// Where a filter will run. All its connection managers get the same rules.
pub(crate) struct Scope<'a> {
    pub(crate) gateway: &'a Gateway<'a>,
    pub(crate) managers: Vec<&'a Manager<'a>>,
    pub(crate) filter_routes: FilterRoutes<'a>,
    /// What generates the configuration. `None` for the user's own files.
    pub(crate) control_plane: Option<ControlPlane>,
}

/// The routes on which a filter will run.
pub(crate) enum FilterRoutes<'a> {
    All,
    /// The routes on which this Latchkey filter already runs.
    SameAs(&'a Filter<'a>),
    /// The filter is disabled by default, and these routes enable it.
    Enabled(Vec<Route<'a>>),
}

impl<'a> Scope<'a> {
    pub(crate) fn runs_on(&self, route: &Route<'_>) -> bool {
        match &self.filter_routes {
            FilterRoutes::All => true,
            FilterRoutes::SameAs(filter) => route.runs(filter),
            FilterRoutes::Enabled(routes) => {
                routes.iter().any(|enabled| enabled.node.id() == route.node.id())
            }
        }
    }

    /// The routes that enable the filter, if it is disabled by default.
    pub(crate) fn enabled_routes(&self) -> Option<&[Route<'a>]> {
        match &self.filter_routes {
            FilterRoutes::Enabled(routes) => Some(routes),
            FilterRoutes::All | FilterRoutes::SameAs(_) => None,
        }
    }

    /// The routes of `manager` on which the filter sees the rule's requests.
    pub(super) fn routes_in(&self, manager: &Manager<'a>, rule: &Rule) -> Vec<Route<'a>> {
        let mut routes = self.gateway.routes(manager, Traffic::before(rule));
        routes.retain(|route| self.runs_on(route));
        routes
    }

    /// The routes that another spelling of the rule's paths can take, even one with `..` in it. For
    /// example, `/public/../v1/payments` takes the route of `/public`.
    pub(crate) fn routes_of_other_spellings(&self, rule: &Rule) -> Vec<Route<'a>> {
        let mut routes = Vec::new();
        for manager in &self.managers {
            routes.extend(self.gateway.routes_of_other_spellings(manager, rule, Dots::Pass));
        }
        routes.retain(|route| self.runs_on(route));
        routes
    }

    /// Whether routes come by RDS, and the configuration does not list all of them.
    pub(crate) fn lacks_routes(&self) -> bool {
        let is_list = |config: Node<'_>| {
            let hosts = config.items("virtual_hosts");
            config.get("vhds").is_none() && hosts.iter().all(|host| host.get("matcher").is_none())
        };
        self.managers.iter().any(|manager| {
            manager.node.get("rds").is_some()
                && !self.gateway.route_config(manager).is_some_and(is_list)
        })
    }

    /// Whether a later route may set a header from a client's certificate.
    pub(crate) fn may_get_certificate_routes(&self) -> bool {
        self.managers.iter().any(|manager| manager.may_get_certificate_routes())
    }

    /// Whether the internal listener has to accept clients with a certificate, although it cannot
    /// see the certificate. That is safe, because the check of the result refuses a guarded route
    /// that reads one.
    pub(crate) fn has_clients_with_certificates(&self) -> bool {
        self.managers.iter().any(|manager| manager.asks_for_certificates())
    }
}
