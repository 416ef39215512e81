//! The results of observe mode: what each rule would have done if it were enforced.

use latchkey_api::observations::{
    ObservationList, ObservedClient, ObservedRequest, OrderPaidTwice, UnclearRequest,
};
use latchkey_api::statistics::Whole;
use leptos::prelude::*;

use super::super::App;
use super::Data;
use crate::app::widgets::{page, parts};
use crate::logic::overview::any_rule_observes;
use crate::logic::series::{share, trend};
use crate::logic::time::count;
use crate::logic::words;

const HEADS: [&str; 9] = [
    "Rule, client",
    "Requests",
    "Ran twice",
    "Share",
    "Envoy retried",
    "Preventable",
    "Would reject",
    "Would block",
    "Cannot tell",
];

const ORDER_HEADS: [&str; 6] =
    ["Order paid twice", "Rule", "Client", "Payments", "Request IDs", "Last"];

/// A sentence, and the requests behind it. Nothing if no rule observes.
pub(crate) fn card(app: App, data: page::Data<Data>) -> AnyView {
    let observations = Memo::new(move |_| {
        data.with(|data| data.as_ref().map(|data| data.observations.clone())).unwrap_or_default()
    });
    let is_observed = Memo::new(move |_| {
        data.with(|data| {
            data.as_ref()
                .is_some_and(|data| data.observations.day.requests > 0 || any_rule_observes(data))
        })
    });
    let sentence = move || {
        observations.with(|it| {
            let summary = it
                .day
                .summary()
                .unwrap_or_else(|| "No request was observed in the last 24 hours.".to_owned());
            let (first, rest) = summary.split_at(summary.find('.').map_or(0, |end| end + 1));
            // The bars show requests, so they do not belong next to a sentence about orders.
            let hours: &[u64] = if it.day.orders_paid_twice > 0 { &[] } else { &it.hours };
            view! {
                <div class="saved">
                    <div><p class="notice-title">{first.to_owned()}</p><p class="faint">{rest.to_owned()}</p></div>
                    <svg viewBox="0 0 96 24" aria-hidden="true" inner_html=trend(hours)></svg>
                </div>
            }
        })
    };
    let clients = move || {
        let list = observations.with(|it| it.clients.clone());
        let row = |it: &ObservedClient| {
            let [name, numbers @ ..] = cells(it);
            let cells =
                numbers.into_iter().zip(&HEADS[1..]).map(|(text, label)| parts::cell(label, text));
            view! { <tr><th scope="row">{name}</th>{cells.collect_view()}</tr> }
        };
        let rows = list.iter().map(row).collect_view().into_any();
        (!list.is_empty()).then(|| parts::table("observed-clients", "Clients", &HEADS, 1..9, rows))
    };
    parts::live(move || {
        is_observed.get().then(|| {
            view! {
                <section class="card" id="observed">
                    <h2>"Observe mode"</h2>
                    {parts::live(sentence)}{orders(app, observations)}{parts::live(clients)}
                    <div>{parts::copy_button(app, "Copy as Markdown", "the findings", move || observations.with_untracked(markdown))}</div>
                    <details><summary>"Requests"</summary>{part_of(app, observations)}{unclear(app, observations)}</details>
                </section>
            }
        })
    })
}

/// The findings of each rule in the window of the charts.
pub(super) fn by_rule(data: &Data) -> AnyView {
    const HEADS: [&str; 7] = [
        "Rule",
        "Observed",
        "Orders paid twice",
        "Ran twice",
        "Would reject",
        "Would block",
        "Cannot tell",
    ];
    let row = |whole: &Whole| {
        let found = whole.sums.observed;
        let numbers = [
            found.requests,
            found.orders_paid_twice,
            found.ran_twice(),
            found.would_reject(),
            found.blocked,
            found.cannot_tell,
        ];
        let cells = numbers
            .into_iter()
            .zip(&HEADS[1..])
            .map(|(number, label)| parts::cell(label, count(number)));
        view! { <tr><th scope="row">{whole.rule.clone()}</th>{cells.collect_view()}</tr> }
    };
    let observed = data.statistics.wholes.iter().filter(|whole| whole.sums.observed.requests > 0);
    parts::table(
        "observed-rules",
        "Findings in this window",
        &HEADS,
        1..7,
        observed.map(row).collect_view().into_any(),
    )
}

fn cells(ObservedClient { rule, client, day }: &ObservedClient) -> [String; 9] {
    let (name, twice) = (format!("{rule}, {}", words::counted_client(client)), day.ran_twice());
    [
        name,
        count(day.requests),
        count(twice),
        share(twice, day.requests),
        count(day.resent),
        count(day.prevented),
        count(day.would_reject()),
        count(day.blocked),
        count(day.cannot_tell),
    ]
}

fn markdown(list: &ObservationList) -> String {
    let row = |it| format!("| {} |\n", cells(it).map(|cell| cell.replace('|', "\\|")).join(" | "));
    let (summary, rows) = (list.day.summary().unwrap_or_default(), list.clients.iter().map(row));
    let mut text = format!(
        "{summary}\n\n| {} |\n|---|---|---|---|---|---|---|---|---|\n{}",
        HEADS.join(" | "),
        rows.collect::<String>()
    );
    if !list.orders_paid_twice.is_empty() {
        text += &format!("\n| {} |\n|---|---|---|---|---|\n", ORDER_HEADS[..5].join(" | "));
    }
    for OrderPaidTwice { order, rule, client, payments, request_ids, .. } in &list.orders_paid_twice
    {
        let cells: [&str; 5] =
            [order, rule, words::client(client), &count(*payments), &request_ids.join(", ")];
        text += &format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "));
    }
    text
}

/// The orders that were paid twice. Nothing if there are none.
fn orders(app: App, observations: Memo<ObservationList>) -> AnyView {
    let row = move |order: &OrderPaidTwice| {
        view! {
            <tr>
                <th scope="row" class="wraps">{order.order.clone()}</th>
                <td>{order.rule.clone()}</td>
                <td>{words::client(&order.client).to_owned()}</td>
                <td class="number">{count(order.payments)}</td>
                <td class="reason"><code>{order.request_ids.join(", ")}</code></td>
                <td>{parts::ago(app, order.last_at_us)}</td>
            </tr>
        }
        .into_any()
    };
    parts::live(move || {
        let list = observations.with(|it| it.orders_paid_twice.clone());
        let rows = list.iter().map(row).collect_view().into_any();
        (!list.is_empty())
            .then(|| parts::table("observed-orders", "Orders paid twice", &ORDER_HEADS, 3..4, rows))
    })
}

fn part_of(app: App, observations: Memo<ObservationList>) -> AnyView {
    parts::live(move || {
        let heads =
            ["Latchkey would have", "Request", "Rule", "Client", "Count", "Request IDs", "Last"];
        let rows = observations
            .with(|it| it.requests.iter().map(|request| line(app, request)).collect_view());
        parts::table("observed-requests", "Observed requests", &heads, 4..5, rows.into_any())
    })
}

fn line(app: App, request: &ObservedRequest) -> AnyView {
    let ids = [&request.other_request_id, &request.request_id];
    let ids: Vec<_> = ids.into_iter().filter(|id| !id.is_empty()).cloned().collect();
    view! {
        <tr>
            <th scope="row" class="wraps">{words::observed_as(request)}</th>
            <td>{request.request.clone()}</td>
            <td>{request.rule.clone()}</td>
            <td>{words::client(&request.client).to_owned()}</td>
            <td class="number">{count(request.count)}</td>
            <td class="reason"><code>{ids.join(", ")}</code></td>
            <td>{parts::ago(app, request.last_at_us)}</td>
        </tr>
    }
    .into_any()
}

/// The requests of which observing cannot tell. Nothing if there are none.
fn unclear(app: App, observations: Memo<ObservationList>) -> AnyView {
    let row = move |unclear: UnclearRequest| {
        view! {
            <tr>
                <th scope="row">{unclear.reason.replace('_', " ")}</th>
                <td>{unclear.request}</td>
                <td>{unclear.rule}</td>
                <td class="number">{count(unclear.count)}</td>
                <td class="reason"><code>{unclear.request_id}</code></td>
                <td>{parts::ago(app, unclear.last_at_us)}</td>
            </tr>
        }
    };
    parts::live(move || {
        let list =
            Some(observations.with(|it| it.cannot_tell.clone())).filter(|list| !list.is_empty())?;
        let heads = ["Cannot tell", "Request", "Rule", "Count", "Request ID", "Last"];
        let rows = list.into_iter().map(row).collect_view().into_any();
        Some(parts::table("observed-unclear", "Unclear requests", &heads, 3..4, rows))
    })
}
