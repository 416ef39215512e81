//! The gateways that have called this server.

use latchkey_api::gateways::{GatewayList, GatewayRule, GatewayWorker};
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::widgets::page::part;
use super::widgets::parts::live;
use super::widgets::{icons, page, parts, status};
use crate::logic::gateways::{Fleet, fleet};
use crate::logic::time;
use crate::logic::words::Tone;

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, list) = page::load(app, || (), |()| fetch::get::<GatewayList>("/gateways"));
    view! {
        {status::top(app, poll, "Gateways")}
        <p class="lead">"Only the gateways that have called this server. The overview covers all servers."</p>
        {page::content(poll, parts::failed, move || known(list))}
    }
    .into_any()
}

fn known(list: page::Data<GatewayList>) -> AnyView {
    let is_empty =
        Memo::new(move |_| list.with(|it| it.as_ref().is_none_or(|it| it.workers.is_empty())));
    live(move || if is_empty.get() { no_gateways() } else { table(list) })
}

fn no_gateways() -> AnyView {
    let detail = "A gateway connects when its Envoy starts. If one is missing, make sure that its \
                  filter has this server's address and token. `latchkey check` finds mistakes in a \
                  configuration.";
    parts::empty(icons::GATEWAY, "No gateways yet", detail, None)
}

fn table(list: page::Data<GatewayList>) -> AnyView {
    let heads = ["Gateway", "Last seen", "Running", "Filter version", "Configuration"];
    let rows = part(list, |list| {
        list.workers.chunk_by(|one, next| one.node == next.node).map(row).collect_view()
    });
    view! {
        {part(list, |list| differences(&fleet(list)))}
        {part(list, |list| modes(&list.rules))}
        {parts::table("gateways", "Gateways", &heads, 2..3, rows)}
    }
    .into_any()
}

/// Each rule with its mode. Nothing if the gateways name no rules.
fn modes(rules: &[GatewayRule]) -> Option<AnyView> {
    let line = |observes: bool, mode: &'static str, tone: Tone| {
        let names: Vec<_> = rules
            .iter()
            .filter(|rule| rule.observes == observes)
            .map(|rule| rule.rule.as_str())
            .collect();
        (!names.is_empty()).then(|| {
            view! { <li data-mode=mode>{parts::badge(mode, tone, icons::of_tone(tone))}" "{names.join(", ")}</li> }
        })
    };
    (!rules.is_empty()).then(|| {
        view! {
            <ul class="modes" aria-label="Modes of rules">
                {line(false, "Enforcing", Tone::Calm)}{line(true, "Only observing", Tone::Busy)}
            </ul>
        }
        .into_any()
    })
}

fn differences(sums: &Fleet) -> Option<AnyView> {
    // Workers that treat the same key differently are a problem.
    let different = match (sums.configurations > 1, sums.versions > 1) {
        (false, false) => None,
        (true, false) => Some("configurations"),
        (false, true) => Some("filter versions"),
        (true, true) => Some("configurations and filter versions"),
    };
    different.map(|what| {
        let detail = "This is normal during a rollout. Otherwise, different rules may apply to a \
                      retry than to its first request.";
        let title = format!("Live gateways have different {what}");
        parts::notice(Tone::Warn, title, detail.to_owned(), None)
    })
}

/// One gateway's `workers`. Those that a restart has left behind count only if no worker is live.
fn row(workers: &[GatewayWorker]) -> Option<AnyView> {
    let latest = workers.iter().min_by_key(|worker| worker.silent_s)?;
    let mut running = 0;
    let mut versions = Vec::new();
    let mut hashes = Vec::new();
    for worker in workers.iter().filter(|worker| worker.live == latest.live) {
        running += u64::from(worker.executions_in_flight);
        add_once(&mut versions, worker.filter_version.as_str());
        add_once(
            &mut hashes,
            worker.configuration_hash.get(..12).unwrap_or(&worker.configuration_hash),
        );
    }
    let (tone, text) = if latest.live { (Tone::Good, "Live") } else { (Tone::Warn, "Silent") };
    let ago = format!(" {} ago", time::span(latest.silent_s.saturating_mul(1_000_000)));
    let cells = vec![
        view! { <td>{parts::badge(text, tone, icons::of_tone(tone))}{ago}</td> }.into_any(),
        parts::cell("Running", time::count(running)),
        parts::text_cell("Filter version", versions.join(", ").into_any()),
        parts::text_cell("Configuration", hashes.join(", ").into_any()),
    ];
    Some(parts::row(latest.node.clone().into_any(), cells))
}

/// A set would be a lot of code for a page to load.
fn add_once<'a>(texts: &mut Vec<&'a str>, text: &'a str) {
    if !texts.contains(&text) {
        texts.push(text);
    }
}
