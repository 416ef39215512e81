//! The dashboard's "Gateways" page: the Envoy proxies with Latchkey's filter that have called any
//! server.
//!
//! Each worker thread of an Envoy calls on its own, so the API lists workers, and `node` names
//! their gateway. A worker is *live* if it has called in the last minute. Replicas can share a
//! name, so a gateway's silent workers get a row of their own.

use std::time::Duration;

use latchkey_api::gateways::{GatewayList, GatewayRule, GatewayWorker};
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::widgets::badges::Badge;
use super::widgets::live::live;
use super::widgets::notices::{Empty, Notice};
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use super::widgets::table::{NumberCell, Table, TextCell};
use super::widgets::{icons, page};
use crate::logic::gateways::{Fleet, fleet};
use crate::logic::time;
use crate::logic::words::Tone;

/// How much of a configuration's hash the table shows.
const HASH_DIGITS: usize = 12;

/// The page.
#[component]
pub(crate) fn GatewaysPage(app: App) -> impl IntoView {
    let load = |()| fetch::get::<GatewayList>("/gateways?all_servers=true");
    let (poll, list) = page::load(app, || (), load);
    view! {
        <PageHeader app poll title="Gateways" />
        <p class="lead">
            "The gateways of all servers. If a name is both silent and live, one of its replicas \
             has stopped, or Envoy has replaced a listener."
        </p>
        <PageContent poll><Content list /></PageContent>
    }
}

#[component]
fn Content(list: page::Data<GatewayList>) -> impl IntoView {
    let has_workers =
        page::select(list, |list| !list.workers.is_empty() || !list.silent_workers.is_empty());
    live(move || if has_workers.get() { table(list) } else { no_gateways() })
}

fn no_gateways() -> AnyView {
    let detail = "A running gateway calls every 10 seconds. If one is still missing after that, \
                  make sure that its filter has this server's address and token. `latchkey check` \
                  finds mistakes in a configuration.";
    view! { <Empty icon=icons::GATEWAY title="No gateways yet" detail /> }.into_any()
}

fn table(list: page::Data<GatewayList>) -> AnyView {
    let heads = [
        "Gateway",
        "Last seen",
        "Workers",
        "Running at last call",
        "Filter version",
        "Configuration",
    ];
    let rows = part(list, |list| {
        let live = list.workers.iter().filter(|worker| worker.live);
        let workers: Vec<_> = list.silent_workers.iter().chain(live).collect();
        // The server sorts both lists by node, so each chunk is one row.
        let is_same_row = |one: &&GatewayWorker, next: &&GatewayWorker| {
            one.node == next.node && one.live == next.live
        };
        workers.chunk_by(is_same_row).map(row).collect_view()
    });
    view! {
        {part(list, |list| differences(&fleet(list)))}
        {part(list, |list| modes(&list.rules))}
        <Table id="gateways" label="Gateways" heads numbers=2..4>{rows}</Table>
    }
    .into_any()
}

/// Each rule with its mode. Nothing if the gateways name no rules.
fn modes(rules: &[GatewayRule]) -> Option<AnyView> {
    if rules.is_empty() {
        return None;
    }

    let (observing, enforcing): (Vec<_>, Vec<_>) = rules.iter().partition(|rule| rule.observes);
    let list = view! {
        <ul class="modes" aria-label="Modes of rules">
            {mode_line(&enforcing, "Enforcing", Tone::Calm)}
            {mode_line(&observing, "Only observing", Tone::Busy)}
        </ul>
    };
    Some(list.into_any())
}

fn mode_line(rules: &[&GatewayRule], mode: &'static str, tone: Tone) -> Option<AnyView> {
    if rules.is_empty() {
        return None;
    }

    let names: Vec<_> = rules.iter().map(|rule| rule.rule.as_str()).collect();
    Some(view! { <li data-mode=mode><Badge text=mode tone />" "{names.join(", ")}</li> }.into_any())
}

/// A warning if the live workers have different configurations or filter versions, because they may
/// then treat the same key differently. `fleet` counts the distinct ones.
fn differences(fleet: &Fleet) -> Option<AnyView> {
    let what = match (fleet.configurations > 1, fleet.versions > 1) {
        (false, false) => return None,
        (true, false) => "configurations",
        (false, true) => "filter versions",
        (true, true) => "configurations and filter versions",
    };

    let title = format!("Live gateways have different {what}");
    let detail = "This is normal during a rollout. Otherwise, different rules may apply to a \
                  retry than to its first request.";
    Some(view! { <Notice tone=Tone::Warn title detail /> }.into_any())
}

/// The row of one gateway, summed over its live or its silent `workers`.
fn row(workers: &[&GatewayWorker]) -> Option<AnyView> {
    let latest = workers.iter().min_by_key(|worker| worker.silent_s)?;

    let mut running = 0;
    let mut versions = Vec::new();
    let mut hashes = Vec::new();
    for worker in workers {
        running += u64::from(worker.executions_in_flight);
        add_once(&mut versions, worker.filter_version.as_str());
        add_once(
            &mut hashes,
            worker.configuration_hash.get(..HASH_DIGITS).unwrap_or(&worker.configuration_hash),
        );
    }

    let (tone, text) = if latest.live { (Tone::Good, "Live") } else { (Tone::Warn, "Silent") };
    let ago = format!(" {} ago", time::span(Duration::from_secs(latest.silent_s)));
    // Of a gateway that stopped long ago, servers may know only the name.
    let number =
        |number| if latest.worker.is_empty() { String::new() } else { time::count(number) };
    let row = view! {
        <tr>
            <th scope="row">{latest.node.clone()}</th>
            <td><Badge text tone />{ago}</td>
            <NumberCell label="Workers" text=number(workers.len() as u64) />
            <NumberCell label="Running at last call" text=number(running) />
            <TextCell label="Filter version" text=versions.join(", ") />
            <TextCell label="Configuration" text=hashes.join(", ") />
        </tr>
    };
    Some(row.into_any())
}

/// Adds `text` unless `texts` has it. A `HashSet` would enlarge the dashboard's download.
fn add_once<'a>(texts: &mut Vec<&'a str>, text: &'a str) {
    if !texts.contains(&text) {
        texts.push(text);
    }
}
