//! An Envoy with the filter, set up as `latchkey envoy-config` prints it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use hyper::Method;
use serde_json::Value;

use super::rules::configuration;
use super::service::{Ready, Service};
use super::setup::{Resources, Setup, with_listeners_apart};
use super::{envoy, pool, printed};
use crate::client::Request;
use crate::ports;
use crate::processes::Watchdog;
use crate::tools::Tools;

/// What a gateway is made of.
pub(super) struct Parts<'a> {
    pub(super) tools: &'a Tools,
    /// The `latchkey` that was built here, which knows the configuration.
    pub(super) latchkey: &'a Path,
    pub(super) folder: &'a Path,
    pub(super) watchdog: &'a Watchdog,
    pub(super) upstream: SocketAddr,
    pub(super) state: SocketAddr,
    /// Where the gateways' certificates are, if the server uses TLS.
    pub(super) state_tls: Option<&'a Path>,
}

/// What a test changes of a gateway before it starts.
pub(super) type Change<'a> = &'a dyn Fn(&mut Setup) -> anyhow::Result<()>;

/// A gateway.
pub struct Gateway {
    /// `None` only while the gateway is dropped.
    service: Option<Service>,
    place: Option<pool::Place>,
    admin: SocketAddr,
    setup: Setup,
    /// The file that its listeners are read from, where they are.
    listeners: PathBuf,
}

// === impl Gateway ===

impl Gateway {
    pub(super) async fn start(
        name: &str,
        parts: &Parts<'_>,
        filter: bool,
        change: Change<'_>,
    ) -> anyhow::Result<Self> {
        let Parts { tools, folder, watchdog, state_tls, .. } = *parts;
        let (address, admin) = (ports::free()?, ports::free()?);
        let printed = printed::bootstrap(parts, address)?;
        let mut setup = Setup::new(&printed, configuration(), address, parts.upstream, folder)?;
        // Its lines would hide Envoy's warnings, and benchmarks would measure them.
        setup.ingress.remove("          access_log:", "          # Route timeouts")?;
        change(&mut setup)?;
        let mut text = configured(&setup, &setup.filter)?;
        if !filter {
            text = without_item(&text, "- name: latchkey")?;
        }
        let listeners = folder.join(format!("{name}-listeners.yaml"));
        let is_usual = !setup.dynamic_listeners
            && state_tls.is_none()
            && tools.filter == Tools::find()?.filter;
        let resources = Resources::of(&text).filter(|it| printed.starts_with(it.head));
        if let Some(resources) = resources.filter(|_| is_usual && pool::is_used()) {
            let (place, service) = pool::take(name, setup.workers, &resources, address).await?;
            return Ok(Self {
                service: Some(service),
                admin: place.admin,
                place: Some(place),
                setup,
                listeners,
            });
        }
        let file = folder.join(format!("{name}.yaml"));
        let mut command = envoy::command(&tools.envoy, name, &file);
        if setup.dynamic_listeners {
            let (apart, rest) = with_listeners_apart(&text, &listeners)?;
            std::fs::write(&listeners, apart)?;
            text = rest;
            command.args(["--drain-time-s", &setup.drain_s.to_string()]);
        }
        std::fs::write(&file, envoy::with_admin(&text, admin))?;
        command.args(["--concurrency", &setup.workers.to_string()]);
        let ready = Ready::Http { at: admin, path: "/ready" };
        let service = Service::start(name, address, ready, command, folder, watchdog).await?;
        Ok(Self { service: Some(service), place: None, admin, setup, listeners })
    }

    /// Gives Envoy the same listeners with another configuration of the filter, as a control
    /// plane does. Envoy accepts or rejects it later.
    ///
    /// # Errors
    /// When the listeners are not dynamic, or the file cannot be written.
    pub fn push(&self, filter: &Value) -> anyhow::Result<()> {
        self.push_with(|setup| {
            setup.filter = filter.clone();
            Ok(())
        })
    }

    /// The same with listeners that are changed from what they were at the start.
    ///
    /// # Errors
    /// As [`Self::push`], and those of `change`.
    pub fn push_with(
        &self,
        change: impl FnOnce(&mut Setup) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        ensure!(self.setup.dynamic_listeners, "the listeners of this gateway are static");
        let mut setup = self.setup.clone();
        change(&mut setup)?;
        let text = configured(&setup, &setup.filter)?;
        let (apart, _) = with_listeners_apart(&text, &self.listeners)?;
        envoy::replace(&self.listeners, &apart)
    }

    /// What it was started with.
    #[must_use]
    pub const fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Where clients reach it.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.process().address()
    }

    /// Envoy's admin endpoint.
    #[must_use]
    pub const fn admin(&self) -> SocketAddr {
        self.admin
    }

    /// Its process.
    #[must_use]
    pub const fn process(&self) -> &Service {
        self.service.as_ref().expect("a process")
    }

    pub(super) fn service(&mut self) -> &mut Service {
        self.service.as_mut().expect("a process")
    }

    /// The value of a statistic, 0 where Envoy has none of that name yet.
    ///
    /// # Errors
    /// When Envoy does not respond.
    pub async fn statistic(&self, name: &str) -> anyhow::Result<u64> {
        let path = format!("/stats?filter=^{name}$&format=json");
        let response = Request::new(Method::GET, &path).send(self.admin).await?;
        let stats = response.json();
        let stats = stats["stats"].as_array().context("no statistics")?;
        Ok(stats.iter().find_map(|stat| stat["value"].as_u64()).unwrap_or(0))
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        if let Some((place, service)) = self.place.take().zip(self.service.take()) {
            place.give_back(service);
        }
    }
}

/// The whole bootstrap, with this configuration of the filter.
fn configured(setup: &Setup, filter: &Value) -> anyhow::Result<String> {
    replace_block(&setup.bootstrap(), "value: |", &filter.to_string())
}

/// How far a line is indented.
fn depth(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

/// The text before and after the line `head`, and the deeper lines that follow it.
fn around<'a>(text: &'a str, head: &str) -> anyhow::Result<(Vec<&'a str>, Vec<&'a str>)> {
    let lines: Vec<&str> = text.lines().collect();
    let at = lines
        .iter()
        .position(|line| line.trim_start() == head)
        .with_context(|| format!("the configuration has no `{head}`"))?;
    let own = depth(lines[at]);
    let length = lines[at + 1..].iter().take_while(|line| depth(line) > own).count();
    Ok((lines[..=at].to_vec(), lines[at + 1 + length..].to_vec()))
}

/// Replaces the block that follows the line `head`.
fn replace_block(text: &str, head: &str, block: &str) -> anyhow::Result<String> {
    let (before, after) = around(text, head)?;
    let indent = " ".repeat(before.last().map_or(0, |line| depth(line)) + 2);
    Ok(format!("{}\n{indent}{block}\n{}\n", before.join("\n"), after.join("\n")))
}

/// Leaves out the item of a list that begins with the line `head`.
fn without_item(text: &str, head: &str) -> anyhow::Result<String> {
    let (before, after) = around(text, head)?;
    let before = before.split_last().map_or(&[][..], |(_, before)| before);
    Ok(format!("{}\n{}\n", before.join("\n"), after.join("\n")))
}

#[cfg(test)]
mod tests {
    use super::{replace_block, without_item};

    #[test]
    fn only_the_block_is_replaced() {
        let text = "a:\n  value: |\n    old\n      older\n  b: 1\n";
        assert_eq!(
            replace_block(text, "value: |", "new").unwrap(),
            "a:\n  value: |\n    new\n  b: 1\n"
        );
    }

    #[test]
    fn only_the_item_is_removed() {
        let text = "list:\n- name: a\n  more: 1\n- name: b\n";
        assert_eq!(without_item(text, "- name: a").unwrap(), "list:\n- name: b\n");
        assert!(without_item(text, "- name: c").is_err());
    }
}
