//! A card for each outage.

use latchkey_api::keys::list::KeyQuery;
use latchkey_api::outages::{Outage, WaitingClient};
use leptos::prelude::*;

use super::super::App;
use super::super::budgets::Raising;
use super::Data;
use crate::app::browser::dom;
use crate::app::browser::location::href;
use crate::app::widgets::parts::live;
use crate::app::widgets::{page, parts};
use crate::logic::chart::ChartQuery;
use crate::logic::filters::write;
use crate::logic::route::Route;
use crate::logic::time::{self, count};
use crate::logic::words::{self, Tone};

/// More cards would hide the rest of the page.
const CARDS_MAX: usize = 3;

pub(super) fn cards(app: App, data: page::Data<Data>, raising: Raising) -> AnyView {
    let list = Memo::new(move |_| {
        data.with(|it| it.as_ref().map(|it| it.outages.clone())).unwrap_or_default()
    });
    let total = Memo::new(move |_| list.with(|it| it.total));
    live(move || {
        let card = |at: usize| {
            card(
                app,
                Memo::new(move |_| list.with(|it| it.outages.get(at).cloned()).unwrap_or_default()),
                raising,
            )
        };
        let more = total.get().checked_sub(CARDS_MAX).filter(|more| *more > 0).map(|more| {
            view! { <p>{words::many(more as u64, "more outage")}": see "<code>"latchkey outages"</code></p> }
        });
        view! { {(0..total.get().min(CARDS_MAX)).map(card).collect_view()}{more} }
    })
}

/// Numbers change every few seconds, and must not redraw the links and the button, which may have the focus.
fn card(app: App, outage: Memo<Outage>, raising: Raising) -> AnyView {
    let text = move || {
        let it = outage.get();
        let is_open = it.waiting + it.stuck > 0;
        let tone = if it.ongoing {
            Tone::Bad
        } else if is_open {
            Tone::Warn
        } else {
            Tone::Calm
        };
        let title = it.title(|at_s| time::clock(dom::to_local(at_s)));
        let mut lines = it.summary.into_iter();
        let first = lines.next().unwrap_or_default();
        parts::notice(
            tone,
            title,
            first,
            Some(lines.map(|line| view! { <p>{line}</p> }).collect_view().into_any()),
        )
    };
    let clients = move || {
        let Outage { rule, clients, .. } = outage.get();
        let rows = clients.iter().map(|client| row(app, &rule, client)).collect_view().into_any();
        let heads = ["Client", "Open keys", "Has waited for", "Still retries"];
        (!clients.is_empty()).then(|| parts::table("", "Clients that wait", &heads, 1..3, rows))
    };
    let steady = Memo::new(move |_| {
        outage.with(|it| (it.rule.clone(), it.from_s, it.over_budget > 0 || it.is_limited))
    });
    let actions = move || {
        let (rule, from_s, has_budget) = steady.get();
        let button = has_budget.then(|| raising.button(rule.clone()));
        let rule = Some(rule).filter(|it| !it.is_empty());
        let keys = write(&KeyQuery { rule: rule.clone(), ..KeyQuery::default() });
        let chart = write(&ChartQuery {
            rule,
            from: Some(from_s.saturating_sub(120)),
            ..ChartQuery::default()
        });
        view! {
            <a class="button small" href=href(&Route::InFlight, &keys)>"Open keys"</a>
            <a class="button small" href=href(&Route::Conflicts, &chart)>"Rejected requests"</a>{button}
        }
    };
    view! { <div class="card outage">{live(text)}{live(clients)}<div class="buttons start">{live(actions)}</div></div> }
        .into_any()
}

fn row(app: App, rule: &str, it: &WaitingClient) -> AnyView {
    let keys = KeyQuery {
        rule: Some(rule.to_owned()),
        client: Some(it.client.clone()),
        ..KeyQuery::default()
    };
    view! {
        <tr>
            <th scope="row"><a href=href(&Route::InFlight, &write(&keys))>{words::client(&it.client).to_owned()}</a></th>
            {parts::cell("Open keys", count(it.keys))}
            <td class="number" data-label="Has waited for">{parts::age(app, it.since_us)}</td>
            <td data-label="Still retries">{if it.is_retrying { "Yes" } else { "No" }}</td>
        </tr>
    }
    .into_any()
}
