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
use crate::logic::words::{self, Tone};

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, list) = page::load(app, || (), |()| fetch::get::<GatewayList>("/gateways"));
    view! {
        {status::top(app, poll, "Gateways")}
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
    let rows = part(list, |list| list.workers.iter().map(row).collect_view());
    view! {
        {part(list, |list| summary(&fleet(list)))}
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

fn summary(sums: &Fleet) -> AnyView {
    let Fleet { gateways, workers, silent, executions, .. } = sums;
    let live = words::many(*gateways as u64, "live gateway");
    let workers = words::many(*workers as u64, "live worker");
    let running = words::many(*executions, "request");
    // Workers that treat the same key differently are a problem.
    let different = match (sums.configurations > 1, sums.versions > 1) {
        (false, false) => None,
        (true, false) => Some("configurations"),
        (false, true) => Some("filter versions"),
        (true, true) => Some("configurations and filter versions"),
    };
    let notice = different.map(|what| {
        let detail = "This is normal during a rollout. Otherwise, different rules may apply to a \
                      retry than to its first request.";
        let title = format!("Live gateways have different {what}");
        parts::notice(Tone::Warn, title, detail.to_owned(), None)
    });
    view! { {notice}<p class="faint">{live}", "{workers}", "{*silent}" silent, "{running}" running"</p> }
        .into_any()
}

fn row(worker: &GatewayWorker) -> AnyView {
    let (tone, text) = if worker.live { (Tone::Good, "Live") } else { (Tone::Warn, "Silent") };
    let ago = format!("{} ago", time::span(worker.silent_s.saturating_mul(1_000_000)));
    let hash = worker.configuration_hash.get(..12).unwrap_or(&worker.configuration_hash).to_owned();
    view! {
        <tr data-live=worker.live.to_string()>
            <th scope="row" title=format!("Worker {}", worker.worker)>{worker.node.clone()}</th>
            <td>{parts::badge(text, tone, icons::of_tone(tone))}" "{ago}</td>
            <td class="number" data-label="Running">{worker.executions_in_flight}</td>
            {parts::text_cell("Filter version", worker.filter_version.clone().into_any())}
            <td data-label="Configuration"><code title=worker.configuration_hash.clone()>{hash}</code></td>
        </tr>
    }
    .into_any()
}
