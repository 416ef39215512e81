//! The dashboard's card with the results of observe mode. A rule in that mode lets all requests
//! pass, and reports what it would have done if it were enforced.

use latchkey_api::observations::{
    EndpointOverLimit, ObservationList, ObservedClient, ObservedRequest, OrderPaidTwice,
    UnclearRequest,
};
use latchkey_api::statistics::Whole;
use leptos::prelude::*;

use super::Data;
use crate::app::App;
use crate::app::widgets::copy::CopyButton;
use crate::app::widgets::live::live;
use crate::app::widgets::table::{NumberCell, Table};
use crate::app::widgets::times::Ago;
use crate::app::widgets::{chart, page};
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
#[component]
pub(crate) fn ObservationsCard(app: App, data: page::Data<Data>) -> impl IntoView {
    let observations = page::select(data, |data| data.observations.clone());
    let is_observed =
        page::select(data, |data| data.observations.day.requests > 0 || any_rule_observes(data));

    live(move || {
        is_observed.get().then(|| {
            view! {
                <section class="card" id="observed">
                    <h2>"Observe mode in the last 24 hours"</h2>
                    {live(move || observations.with(summary))}
                    <OrdersPaidTwice app observations />
                    {live(move || observations.with(|list| limit_table(app, &list.over_limits)))}
                    {live(move || observations.with(|list| client_table(&list.clients)))}
                    <div>
                        <CopyButton
                            app
                            label="Copy as Markdown"
                            what="the findings"
                            text=move || observations.with_untracked(markdown)
                        />
                    </div>
                    <details>
                        <summary>"Requests"</summary>
                        <ObservedRequests app observations />
                        <UnclearRequests app observations />
                    </details>
                </section>
            }
        })
    })
}

/// The server's summary of the last day, with its first sentence as the title, and a bar per hour.
fn summary(list: &ObservationList) -> AnyView {
    let summary = list.day.summary();
    let summary = summary.as_deref().unwrap_or("No request was observed in the last 24 hours.");
    let (first, rest) = summary.split_at(summary.find('.').map_or(0, |end| end + 1));

    // The bars show requests, so they do not belong next to a sentence about orders.
    let hours: &[u64] = if list.day.orders_paid_twice > 0 { &[] } else { &list.hours };

    view! {
        <div class="saved">
            <div>
                <p class="notice-title">{first.to_owned()}</p>
                <p class="faint">{rest.to_owned()}</p>
            </div>
            <svg viewBox="0 0 96 24" aria-hidden="true" inner_html=trend(hours)></svg>
        </div>
    }
    .into_any()
}

/// The endpoints that enforcing would break. Nothing if there are none.
fn limit_table(app: App, endpoints: &[EndpointOverLimit]) -> Option<AnyView> {
    if endpoints.is_empty() {
        return None;
    }

    let row = |found: &EndpointOverLimit| {
        view! {
            <tr>
                <th scope="row" class="wraps">{found.endpoint.clone()}</th>
                <td class="reason">{found.effects.join(" ")}</td>
                <td class="number">{count(found.count)}</td>
                <td class="reason"><code>{found.request_id.clone()}</code></td>
                <td class="reason"><code>{found.rule_that_fits.clone()}</code></td>
            </tr>
        }
        .into_any()
    };
    let rows = endpoints.iter().map(row).collect_view();
    let heads = ["Over a limit", "If enforced", "Count", "Request ID", "Rule to add first"];
    let table = view! {
        <Table id="observed-limits" label="Endpoints over a limit" heads numbers=2..3>{rows}</Table>
    };
    let note = chart::query(app).client.map(|_| {
        view! { <p class="faint">"Endpoints over a limit count the requests of all clients."</p> }
    });
    Some(view! { {table}{note} }.into_any())
}

fn client_table(clients: &[ObservedClient]) -> Option<AnyView> {
    if clients.is_empty() {
        return None;
    }

    let rows = clients.iter().map(client_row).collect_view();
    let table = view! {
        <Table id="observed-clients" label="Clients" heads=HEADS numbers=1..9>{rows}</Table>
    };
    Some(table.into_any())
}

fn client_row(client: &ObservedClient) -> AnyView {
    let [name, numbers @ ..] = cells(client);
    let labelled = numbers.into_iter().zip(&HEADS[1..]);
    let cells = labelled.map(|(text, label)| view! { <NumberCell label text /> });
    view! { <tr><th scope="row">{name}</th>{cells.collect_view()}</tr> }.into_any()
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
            .map(|(number, label)| view! { <NumberCell label text=count(number) /> }.into_any());
        view! { <tr><th scope="row">{whole.rule.clone()}</th>{cells.collect_view()}</tr> }
    };

    let observed = data.statistics.wholes.iter().filter(|whole| whole.sums.observed.requests > 0);
    let rows = observed.map(row).collect_view();
    view! {
        <Table id="observed-rules" label="Findings in this window" heads=HEADS numbers=1..7>
            {rows}
        </Table>
    }
    .into_any()
}

/// One client's texts, in the order of [`HEADS`].
fn cells(ObservedClient { rule, client, day }: &ObservedClient) -> [String; 9] {
    let twice = day.ran_twice();
    [
        format!("{rule}, {}", words::counted_client(client)),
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

/// The summary, the clients and the orders that were paid twice, as Markdown to copy.
fn markdown(list: &ObservationList) -> String {
    let summary = list.day.summary().unwrap_or_default();
    let mut text =
        format!("{summary}\n\n| {} |\n|---|---|---|---|---|---|---|---|---|\n", HEADS.join(" | "));
    for client in &list.clients {
        text += &markdown_row(&cells(client).each_ref().map(String::as_str));
    }

    if !list.orders_paid_twice.is_empty() {
        text += &format!("\n| {} |\n|---|---|---|---|---|\n", ORDER_HEADS[..5].join(" | "));
    }
    for OrderPaidTwice { order, rule, client, payments, request_ids, .. } in &list.orders_paid_twice
    {
        let client = words::client(client);
        text += &markdown_row(&[order, rule, client, &count(*payments), &request_ids.join(", ")]);
    }

    text
}

fn markdown_row(cells: &[&str]) -> String {
    let escaped: Vec<_> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    format!("| {} |\n", escaped.join(" | "))
}

/// The orders that were paid twice. Nothing if there are none.
#[component]
fn OrdersPaidTwice(app: App, observations: Memo<ObservationList>) -> impl IntoView {
    let row = move |order: &OrderPaidTwice| {
        view! {
            <tr>
                <th scope="row" class="wraps">{order.order.clone()}</th>
                <td>{order.rule.clone()}</td>
                <td>{words::client(&order.client).to_owned()}</td>
                <td class="number">{count(order.payments)}</td>
                <td class="reason"><code>{order.request_ids.join(", ")}</code></td>
                <td><Ago app at=order.last_at_us /></td>
            </tr>
        }
        .into_any()
    };

    live(move || {
        let orders = observations.with(|list| list.orders_paid_twice.clone());
        if orders.is_empty() {
            return None;
        }

        let rows = orders.iter().map(row).collect_view();
        Some(view! {
            <Table id="observed-orders" label="Orders paid twice" heads=ORDER_HEADS numbers=3..4>
                {rows}
            </Table>
        }.into_any())
    })
}

#[component]
fn ObservedRequests(app: App, observations: Memo<ObservationList>) -> impl IntoView {
    live(move || {
        let heads =
            ["Latchkey would have", "Request", "Rule", "Client", "Count", "Request IDs", "Last"];
        let rows = observations.with(|list| {
            list.requests.iter().map(|request| request_row(app, request)).collect_view()
        });
        view! {
            <Table id="observed-requests" label="Observed requests" heads numbers=4..5>
                {rows}
            </Table>
        }
        .into_any()
    })
}

fn request_row(app: App, request: &ObservedRequest) -> AnyView {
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
            <td><Ago app at=request.last_at_us /></td>
        </tr>
    }
    .into_any()
}

/// The requests for which observe mode cannot tell what enforcing would have done. Nothing if there
/// are none.
#[component]
fn UnclearRequests(app: App, observations: Memo<ObservationList>) -> impl IntoView {
    let row = move |unclear: UnclearRequest| {
        view! {
            <tr>
                <th scope="row">{unclear.reason.replace('_', " ")}</th>
                <td>{unclear.request}</td>
                <td>{unclear.rule}</td>
                <td class="number">{count(unclear.count)}</td>
                <td class="reason"><code>{unclear.request_id}</code></td>
                <td><Ago app at=unclear.last_at_us /></td>
            </tr>
        }
    };

    live(move || {
        let list = observations.with(|list| list.cannot_tell.clone());
        if list.is_empty() {
            return None;
        }

        let heads = ["Cannot tell", "Request", "Rule", "Count", "Request ID", "Last"];
        let rows = list.into_iter().map(row).collect_view().into_any();
        Some(view! {
            <Table id="observed-unclear" label="Unclear requests" heads numbers=3..4>{rows}</Table>
        }.into_any())
    })
}
