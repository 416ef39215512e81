//! The routes that lead to services, as `bypass` compares them: by the paths that the services get
//! (*upstream paths*).

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::Rule;

use super::budget::{Budget, REQUEST_STEPS};
use super::listener::{Listener, Probed, Request, RouteVerdict, VirtualHost};
use super::path_rewrite::Rewrite;
use crate::node::Node;
use crate::read::{Gateway, lb_endpoints};

/// A route that forwards requests upstream, with its path rewrite and the services that it leads
/// to.
pub(super) struct Forwarding<'r> {
    pub(super) listener: &'r Listener<'r>,
    host: &'r VirtualHost<'r>,
    /// The route's position in its virtual host.
    index: usize,
    pub(super) route: &'r Probed<'r>,
    rewrite: &'r Rewrite<'r>,
    /// The names of its clusters, and their addresses.
    pub(super) services: BTreeSet<String>,
    /// Whether the path alone chooses the rule: the route has no rewrite and names no rule, and no
    /// rule lists hosts.
    is_by_path: bool,
    pub(super) guarded: Examples<'r>,
    pub(super) passed: Examples<'r>,
}

/// What some of a route's example requests have.
pub(super) struct Examples<'r> {
    /// Each upstream path, with a path that a client sends for it.
    pub(super) paths: BTreeMap<String, &'r str>,
    pub(super) methods: BTreeSet<&'r str>,
    pub(super) hosts: BTreeSet<&'r str>,
}

impl<'r> Examples<'r> {
    fn new(requests: impl Iterator<Item = &'r Request<'r>>, rewrite: &Rewrite<'_>) -> Self {
        let mut examples =
            Self { paths: BTreeMap::new(), methods: BTreeSet::new(), hosts: BTreeSet::new() };
        let mut last_path = None;
        for Request { method, host, path } in requests {
            // The examples of one path follow each other.
            if last_path.replace(path) != Some(path) {
                examples.paths.insert(rewrite.apply(path), path);
            }
            examples.methods.insert(method);
            examples.hosts.insert(host);
        }
        examples
    }
}

/// All forwarding routes, except those with a path matcher or a rewrite that we cannot follow.
pub(super) fn forwardings<'r>(
    gateway: &Gateway<'_>,
    listeners: &'r [Listener<'r>],
) -> Vec<Forwarding<'r>> {
    let clusters = gateway.clusters().iter();
    let addresses: BTreeMap<_, _> =
        clusters.filter_map(|cluster| Some((cluster.text("name")?, address(cluster)))).collect();

    let mut forwardings = Vec::new();
    for listener in listeners {
        let mut rules = listener.filters.iter().flat_map(|(_, version)| &version.config.rules);
        let ignores_hosts = rules.all(|rule| rule.matches.hosts.is_empty());
        for host in &listener.hosts {
            for (index, route) in host.routes.iter().enumerate() {
                let Some(rewrite) = &route.rewrite else { continue };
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
                    && route.choice.rule.is_none();
                forwardings.push(Forwarding {
                    listener,
                    host,
                    index,
                    route,
                    rewrite,
                    services,
                    is_by_path,
                    guarded: Examples::new(route.with_rule(), rewrite),
                    passed: Examples::new(route.passed(), rewrite),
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

impl<'r> Forwarding<'r> {
    /// Whether both routes choose among the same rules by the path alone, so that neither can
    /// bypass the other.
    pub(super) fn decides_like(&self, other: &Self) -> bool {
        self.is_by_path && other.is_by_path && std::ptr::eq(self.listener, other.listener)
    }

    /// Each of its upstream paths begins with one of these.
    pub(super) const fn starts(&self) -> [&'r str; 2] {
        self.rewrite.starts(self.route)
    }

    /// The guarded requests that take this route to the path `upstream`: one for each method and
    /// host. `POST` comes first, for the message.
    pub(super) fn guarded_at(
        &self,
        upstream: &str,
        budget: &Budget,
    ) -> Vec<(Request<'r>, &'r Rule)> {
        let mut paths = self.rewrite.sources(self.route, upstream);
        paths.extend(self.guarded.paths.get(upstream).map(|path| (*path).to_owned()));
        let paths = self.taken_paths(paths, &self.guarded.methods, budget);

        let mut requests = Vec::new();
        for host in &self.guarded.hosts {
            for method in &self.guarded.methods {
                let mut verdicts = self.verdicts(method, host, &paths);
                requests.extend(
                    verdicts.find_map(|(request, verdict)| Some((request, verdict.rule()?))),
                );
            }
        }
        requests.sort_by_key(|(request, _)| (request.method != "POST", request.method));
        requests
    }

    /// The unguarded requests that take this route to the path `upstream`: one for each host, and
    /// for each of the `methods`.
    pub(super) fn passed_at(
        &self,
        upstream: &str,
        methods: &BTreeSet<&'r str>,
        budget: &Budget,
    ) -> Vec<Request<'r>> {
        let paths = self.taken_paths(self.rewrite.sources(self.route, upstream), methods, budget);

        let mut requests = Vec::new();
        for host in &self.passed.hosts {
            for method in methods {
                let passed =
                    self.verdicts(method, host, &paths).find(|(_, verdict)| verdict.passes());
                requests.extend(passed.map(|(request, _)| request));
            }
        }
        requests
    }

    /// Each pair of a method and a path with which a request takes this route. Empty if the budget
    /// is spent.
    fn taken_paths(
        &self,
        paths: Vec<String>,
        methods: &BTreeSet<&'r str>,
        budget: &Budget,
    ) -> Vec<(&'r str, String)> {
        let steps: usize = paths.iter().map(|path| self.host.steps_for(path)).sum();
        if !budget.spend(REQUEST_STEPS + steps) {
            return Vec::new();
        }

        let mut taken = Vec::new();
        for path in paths {
            let with_path = self.host.routes_with(&path);
            let is_taken =
                |method: &&&str| self.host.takers(&with_path, method).contains(&self.index);
            taken.extend(methods.iter().filter(is_taken).map(|method| (*method, path.clone())));
        }
        taken
    }

    /// What happens to the requests with this method and host, among the `taken` paths.
    fn verdicts(
        &self,
        method: &'r str,
        host: &str,
        taken: &[(&str, String)],
    ) -> impl Iterator<Item = (Request<'r>, RouteVerdict<'r>)> {
        taken.iter().filter(move |(own, _)| *own == method).map(move |(_, path)| {
            let request = Request { method, host: host.to_owned(), path: path.clone() };
            let verdict = self.listener.verdict(self.route, &request);
            (request, verdict)
        })
    }
}
