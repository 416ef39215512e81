//! The card that lists webhook events which a gateway has rejected for good, so that they did not
//! reach the service.

use latchkey_api::refused_events::RefusedEvent;
use leptos::prelude::*;

use super::App;
use super::widgets::live::live;
use super::widgets::notices::Notice;
use super::widgets::table::Table;
use super::widgets::times::Ago;
use crate::logic::refused_events::{reason, summary};
use crate::logic::time::count;
use crate::logic::words;
use crate::logic::words::Tone;

/// A line for each rule and reason, and the events. Nothing if no event was refused.
#[component]
pub(crate) fn RefusedEventsCard(app: App, events: Memo<Vec<RefusedEvent>>) -> impl IntoView {
    let has_events = Memo::new(move |_| !events.with(Vec::is_empty));
    let lines = move || {
        let notice = |(title, detail): (String, &str)| {
            view! { <Notice tone=Tone::Warn title detail /> }.into_any()
        };
        events.with(|events| summary(events)).into_iter().map(notice).collect_view()
    };
    let table = move || {
        let heads = ["Event ID", "Last", "Reason", "Rule", "Sender", "Deliveries", "Request"];
        let rows = events.with(|events| events.iter().map(|event| row(app, event)).collect_view());
        view! {
            <Table id="refused-events" label="Refused events" heads numbers=5..6>{rows}</Table>
        }
    };

    live(move || {
        has_events.get().then(|| {
            view! {
                <section class="card" id="refusals">
                    <h2>"Refused events in the last 7 days"</h2>
                    <div class="stack">{live(lines)}</div>
                    <p>
                        "Your service did not get these deliveries. Fix the cause, then have the \
                         sender deliver them again."
                    </p>
                    <details><summary>"Events"</summary>{live(table)}</details>
                </section>
            }
        })
    })
}

fn row(app: App, event: &RefusedEvent) -> AnyView {
    let id = if event.id.is_empty() { "unknown" } else { &event.id };
    view! {
        <tr>
            <th scope="row"><code>{id.to_owned()}</code></th>
            <td><Ago app at=event.last_at_us /></td>
            <td>{reason(event)}</td>
            <td>{event.rule.clone()}</td>
            <td>{words::client(&event.client).to_owned()}</td>
            <td class="number">{count(event.deliveries)}</td>
            <td>{event.request.clone()}" "<code>{event.request_id.clone()}</code></td>
        </tr>
    }
    .into_any()
}
