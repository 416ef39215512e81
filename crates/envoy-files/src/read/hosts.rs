//! Chooses virtual hosts as Envoy does (`RouteMatcher::findVirtualHost` in `config_impl.cc`).
//!
//! A host in a Latchkey rule matches with any port, but Envoy's domains tell ports apart. So one
//! such host can have several virtual hosts. A domain with a *placeholder*, such as `${HOST}`, may
//! match anything.

use std::collections::BTreeSet;

use latchkey_core::config::{Host, plain_host};

use crate::node::{Node, has_placeholder};

/// Stands for the ports that no domain names.
const OTHER_PORT: &str = ":1";

/// How a domain fits a host. Envoy prefers the later kinds, and then the longer domain.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// The domain `*`.
    Any,
    /// As `api.*`.
    Start,
    /// As `*.example.com`.
    End,
    Exact,
}

/// The virtual hosts of a connection manager.
pub(crate) struct VirtualHosts<'a> {
    all: Vec<Node<'a>>,
    ignores_ports: bool,
    /// Whether Envoy chooses by another header than the host.
    is_by_other_header: bool,
}

impl<'a> VirtualHosts<'a> {
    pub(crate) fn new(manager: &Node<'_>, config: &Node<'a>) -> Self {
        Self {
            all: config.items("virtual_hosts"),
            ignores_ports: manager.is_true("strip_any_host_port")
                || config.is_true("ignore_port_in_host_matching"),
            is_by_other_header: config.get("vhost_header").is_some(),
        }
    }

    /// The virtual hosts that requests to `hosts` can take. If `hosts` is empty, all of them.
    /// Each comes with its position.
    pub(crate) fn for_hosts(self, hosts: &[Host]) -> Vec<(usize, Node<'a>)> {
        let mut chosen = Vec::new();
        for host in hosts {
            if let Host::Exact(name) = host {
                chosen.extend(self.domains_for(name));
            }
        }

        let may_fit = |domain: &str| {
            let is_below = |host: &Host| matches!(host, Host::Below(end) if is_below(domain, end));
            chosen.contains(&domain) || hosts.iter().any(is_below)
        };
        let all = self.all.into_iter().enumerate();
        all.filter(|(_, host)| hosts.is_empty() || host.texts("domains").into_iter().any(may_fit))
            .collect()
    }

    /// The domains that Envoy can choose for this name, with or without a port.
    pub(crate) fn domains_for(&self, name: &str) -> Vec<&'a str> {
        let domains = self.all.iter().flat_map(|host| host.texts("domains"));
        let unknown = domains.filter(|domain| self.is_by_other_header || has_placeholder(domain));
        self.choices(name).into_iter().map(|(_, domain)| domain).chain(unknown).collect()
    }

    /// The domain that fits this name most exactly, over all ports.
    pub(super) fn best_domain(&self, name: &str) -> Option<&'a str> {
        // Among equal fits, prefer the choice for no port. It comes first, and `max_by` returns the
        // last of equals, so reverse the list.
        let all = self.choices(name).into_iter().rev();
        all.max_by(|(fit, _), (other_fit, _)| fit.cmp(other_fit)).map(|(_, domain)| domain)
    }

    /// Envoy's choice for the name without a port, and then for each port.
    fn choices(&self, name: &str) -> Vec<(Fit, &'a str)> {
        let domains: Vec<&str> = self.all.iter().flat_map(|host| host.texts("domains")).collect();
        let named_ports = domains
            .iter()
            .filter_map(|domain| domain.get(domain.rfind(':')?..))
            .filter(|port| port[1..].parse::<u16>().is_ok());
        // "" is the name without a port, and sorts first.
        let mut ports = BTreeSet::from([""]);
        if !self.ignores_ports {
            ports.extend(named_ports);
            ports.insert(OTHER_PORT);
        }

        ports.into_iter().filter_map(|port| best_fit(&domains, &format!("{name}{port}"))).collect()
    }
}

/// The domain that Envoy chooses for `authority`.
fn best_fit<'a>(domains: &[&'a str], authority: &str) -> Option<(Fit, &'a str)> {
    let authority = authority.to_ascii_lowercase();
    let fits =
        domains.iter().filter_map(|domain| Some((fit(domain, &authority)?, domain.len(), *domain)));
    fits.max().map(|(fit, _, domain)| (fit, domain))
}

fn fit(domain: &str, authority: &str) -> Option<Fit> {
    // Most domains are exact, and a file can have thousands.
    if !domain.starts_with('*') && !domain.ends_with('*') {
        return domain.eq_ignore_ascii_case(authority).then_some(Fit::Exact);
    }

    let domain = domain.to_ascii_lowercase();
    // A wildcard stands for at least one character.
    let is_long_enough = authority.len() >= domain.len();
    match (domain.strip_prefix('*'), domain.strip_suffix('*')) {
        (Some(""), _) => Some(Fit::Any),
        (Some(end), _) => (is_long_enough && authority.ends_with(end)).then_some(Fit::End),
        (None, start) => (is_long_enough && authority.starts_with(start?)).then_some(Fit::Start),
    }
}

/// Whether one of Envoy's domains can match a host that ends in `end`.
fn is_below(domain: &str, end: &str) -> bool {
    if has_placeholder(domain) {
        return true;
    }
    let name = String::from_utf8_lossy(&plain_host(domain.as_bytes())).into_owned();
    match name.split_once('*') {
        Some((_, tail)) => tail.ends_with(end) || end.ends_with(tail),
        None => name.ends_with(end),
    }
}
