//! `latchkey check`: finds routes by which a request that no rule covers (*unguarded*) reaches the
//! same upstream and path as a guarded request. For example, a rule has `/payments`, and a route
//! rewrites `/old/payments` to that path.
//!
//! It works on the example requests that each route has taken (`Probed::taken`). `open` is a route
//! that lets some examples pass without a rule, and `guarded` one on which some have a rule.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{NO_RULE, Rule};

use super::budget::{Budget, REQUEST_STEPS};
use super::listener::{Listener, Probed, Request, RouteVerdict, VirtualHost, starts_alike};
use super::upstream::Rewrite;
use crate::finding::Findings;
use crate::lint::Lint;
use crate::node::Node;
use crate::read::{Gateway, RULE, lb_endpoints};

/// A route that forwards requests upstream, with its path rewrite and the services that it leads
/// to.
struct Forwarding<'r> {
    listener: &'r Listener<'r>,
    host: &'r VirtualHost<'r>,
    /// The route's position in its virtual host.
    index: usize,
    route: &'r Probed<'r>,
    rewrite: Rewrite<'r>,
    /// The names of its clusters, and their addresses.
    services: BTreeSet<String>,
    /// Whether the path alone chooses the rule: the route has no rewrite and names no rule, and no
    /// rule lists hosts.
    is_by_path: bool,
}

/// Two requests that the service cannot tell apart by their method and path.
struct Bypass<'r> {
    rule: &'r Rule,
    guarded: Request<'r>,
    unguarded: Request<'r>,
}

/// Reports each open route that shares a service and an upstream path with a guarded route. Stops
/// silently when the `budget` of work is spent, which the caller reports.
pub(super) fn check(
    gateway: &Gateway<'_>,
    listeners: &[Listener<'_>],
    budget: &Budget,
    found: &mut Findings,
) {
    let forwardings = forwardings(gateway, listeners);
    let guarded: Vec<_> = forwardings
        .iter()
        .filter(|forwarding| forwarding.route.with_rule().next().is_some())
        .collect();

    for open in forwardings.iter().filter(|forwarding| forwarding.route.passed().next().is_some()) {
        if !budget.spend(guarded.len()) {
            return;
        }
        // Skip the pairs that cannot collide, before the costly search for a common path.
        let start = open.rewrite.start(open.route);
        let mut alike = guarded.iter().filter(|forwarding| {
            !forwarding.decides_like(open)
                && starts_alike(start, forwarding.rewrite.start(forwarding.route))
                && !forwarding.services.is_disjoint(&open.services)
        });
        if let Some(bypass) = alike.find_map(|forwarding| bypass(forwarding, open, budget)) {
            report(gateway, open, &bypass, found);
        }
    }
}

fn report(gateway: &Gateway<'_>, open: &Forwarding<'_>, bypass: &Bypass<'_>, found: &mut Findings) {
    let Bypass { rule, guarded, unguarded } = bypass;
    let name = &rule.name;
    let what = format!(
        "`{} {}{}` is unguarded, and reaches the same service and path as `{}{}` of the rule \
         `{name}`",
        unguarded.method,
        shown(&unguarded.host),
        unguarded.path,
        shown(&guarded.host),
        guarded.path
    );

    let at_guarded_host = Request { host: guarded.host.clone(), ..unguarded.clone() };
    let guard = if !open.listener.has_filter() {
        "add the Latchkey filter to this listener, as `envoy-config --into` does with `--listener`"
            .to_owned()
    } else if rule.matches.paths.is_empty() {
        format!("name the rule `{name}` in this route's metadata")
    } else if rule.matches.matches(&at_guarded_host.target()) && !rule.matches.hosts.is_empty() {
        format!("add the host `{}` to the rule", unguarded.host)
    } else {
        format!("add the path `{}` to the rule", unguarded.path)
    };
    let instead = format!(
        "{guard}. If this is intended, give the route `metadata: {{ filter_metadata: {{ latchkey: \
         {{ rule: \"{NO_RULE}\" }} }} }}`"
    );

    let place =
        gateway.place(open.route.route.node.path(), Some(open.listener.manager.listener_name()));
    found.add(Lint::RouteBypassesRule, place, what, instead);
}

/// The host for a message. Empty for the wildcard `*`.
fn shown(host: &str) -> &str {
    if host == "*" { "" } else { host }
}

/// All forwarding routes, except those with a path matcher or a rewrite that we cannot follow.
fn forwardings<'r>(gateway: &Gateway<'_>, listeners: &'r [Listener<'r>]) -> Vec<Forwarding<'r>> {
    let clusters = gateway.clusters().iter();
    let addresses: BTreeMap<_, _> =
        clusters.filter_map(|cluster| Some((cluster.text("name")?, address(cluster)))).collect();

    let mut forwardings = Vec::new();
    for listener in listeners {
        let mut rules = listener.filters.iter().flat_map(|(_, version)| &version.config.rules);
        let ignores_hosts = rules.all(|rule| rule.matches.hosts.is_empty());
        for host in &listener.hosts {
            for (index, route) in host.routes.iter().enumerate() {
                let Some(rewrite) = Rewrite::of(route) else { continue };
                if route.choice.path.is_none() {
                    continue;
                }

                let mut services = BTreeSet::new();
                for name in route.route.clusters() {
                    services.insert(name.to_owned());
                    services.extend(addresses.get(name).into_iter().flatten().cloned());
                }

                let is_by_path = ignores_hosts
                    && matches!(rewrite, Rewrite::None)
                    && route.route.node.text(RULE).is_none();
                forwardings.push(Forwarding {
                    listener,
                    host,
                    index,
                    route,
                    rewrite,
                    services,
                    is_by_path,
                });
            }
        }
    }
    forwardings
}

/// A cluster's first endpoint address in sort order. It shows when two clusters lead to the same
/// service.
fn address(cluster: &Node<'_>) -> Option<String> {
    let sockets =
        lb_endpoints(cluster).filter_map(|host| host.at("endpoint.address.socket_address"));
    sockets
        .filter_map(|socket| {
            Some(format!("{}:{}", socket.text("address")?, socket.number("port_value")?))
        })
        .min()
}

/// Looks for a path at the service that gets a guarded request through `guarded`, and an unguarded
/// one through `open`. Also `None` if the budget runs out.
fn bypass<'r>(
    guarded: &Forwarding<'r>,
    open: &Forwarding<'r>,
    budget: &Budget,
) -> Option<Bypass<'r>> {
    // The paths to try are those that the service gets for the examples of both routes.
    let with_rule: Vec<_> = guarded.route.with_rule().collect();
    let client_path_of: BTreeMap<_, _> = with_rule
        .iter()
        .map(|request| (guarded.rewrite.apply(&request.path), &request.path))
        .collect();
    let of_open = open.route.passed().map(|request| open.rewrite.apply(&request.path));
    let upstream_paths: BTreeSet<_> = client_path_of.keys().cloned().chain(of_open).collect();

    // The flag sorts `POST` first, for the message.
    let methods_and_hosts: BTreeSet<_> = with_rule
        .iter()
        .map(|request| (request.method != "POST", request.method, &request.host))
        .collect();
    let open_hosts: BTreeSet<_> = open.route.passed().map(|request| &request.host).collect();
    // The cost of trying one upstream path: how many routes must be compared with a request.
    let scans = methods_and_hosts.len()
        * (guarded.host.routes.len() + open_hosts.len() * open.host.routes.len());

    for upstream in &upstream_paths {
        if !budget.spend(REQUEST_STEPS) {
            return None;
        }

        // Undo each route's rewrite, to learn what a client must send to reach `upstream`.
        let mut guarded_paths = guarded.rewrite.sources(guarded.route, upstream);
        if let Some(&path) = client_path_of.get(upstream) {
            guarded_paths.push(path.clone());
        }
        let open_paths = open.rewrite.sources(open.route, upstream);
        if guarded_paths.is_empty() || open_paths.is_empty() || !budget.spend(scans) {
            continue;
        }

        for &(_, method, host) in &methods_and_hosts {
            let Some((request, rule)) = guarded.first_with_rule(method, host, &guarded_paths)
            else {
                continue;
            };
            for open_host in &open_hosts {
                // Leave out a virtual host for `*` next to a rule with `hosts`. The lint
                // `hosts-open` reports that.
                let is_reported = *open_host == "*"
                    && !rule.matches.hosts.is_empty()
                    && open.listener.has_filter();
                if !is_reported
                    && let Some(unguarded) = open.first_passed(method, open_host, &open_paths)
                {
                    return Some(Bypass { rule, guarded: request, unguarded });
                }
            }
        }
    }
    None
}

impl<'r> Forwarding<'r> {
    /// Whether both routes choose among the same rules by the path alone, so that neither can
    /// bypass the other.
    fn decides_like(&self, other: &Self) -> bool {
        self.is_by_path && other.is_by_path && std::ptr::eq(self.listener, other.listener)
    }

    /// The first request with one of these paths that takes this route and gets a rule.
    fn first_with_rule(
        &self,
        method: &'r str,
        host: &str,
        paths: &[String],
    ) -> Option<(Request<'r>, &'r Rule)> {
        self.verdicts(method, host, paths)
            .find_map(|(request, verdict)| Some((request, verdict.rule()?)))
    }

    /// The first request with one of these paths that takes this route and passes unguarded.
    fn first_passed(&self, method: &'r str, host: &str, paths: &[String]) -> Option<Request<'r>> {
        let (request, _) =
            self.verdicts(method, host, paths).find(|(_, verdict)| verdict.passes())?;
        Some(request)
    }

    /// What happens to the requests with these paths that take this route.
    fn verdicts(
        &self,
        method: &'r str,
        host: &str,
        paths: &[String],
    ) -> impl Iterator<Item = (Request<'r>, RouteVerdict<'r>)> {
        let requests = paths.iter().map(move |path| Request {
            method,
            host: host.to_owned(),
            path: path.clone(),
        });
        let taken = requests.filter(|request| self.host.takes(self.index, request));
        taken.map(|request| {
            let verdict = self.listener.verdict(self.route, &request);
            (request, verdict)
        })
    }
}
