//! The outages of the last day, with a card for each.

use latchkey_api::keys::list::KeyQuery;
use latchkey_api::outages::{Outage, OutageList, WaitingClient};
use leptos::prelude::*;

use super::App;
use super::budgets::Raising;
use crate::app::browser::fetch;
use crate::app::browser::location::href;
use crate::app::widgets::parts::live;
use crate::app::widgets::{icons, page, parts, status};
use crate::logic::chart::ChartQuery;
use crate::logic::filters::write;
use crate::logic::route::Route;
use crate::logic::time::count;
use crate::logic::words::{self, Tone};

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let raising = Raising::new(app);
    let (poll, data) = page::load(app, || (), |()| fetch::get::<OutageList>("/outages"));
    view! {
        {status::top(app, poll, "Outages")}
        {page::content(poll, parts::failed, move || cards(app, data, raising))}
        {raising.dialog(poll)}
    }
    .into_any()
}

fn cards(app: App, data: page::Data<OutageList>, raising: Raising) -> AnyView {
    let list = Memo::new(move |_| data.get().unwrap_or_default());
    let numbers = Memo::new(move |_| list.with(|it| (it.outages.len(), it.total)));
    live(move || {
        let (listed, total) = numbers.get();
        if listed == 0 {
            let detail = "An outage appears here after ten failures.";
            return parts::empty(icons::CHECK, "No outages", detail, None);
        }
        let card = |at: usize| {
            let outage = move || list.with(|it| it.outages.get(at).cloned()).unwrap_or_default();
            card(app, Memo::new(move |_| outage()), raising)
        };
        view! { {(0..listed).map(card).collect_view()}{parts::shown_of(listed, total)} }.into_any()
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
        let title = it.title(parts::clock);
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
        let Outage { rule, clients, from_s, .. } = outage.get();
        // Screen readers list the tables of all cards by name.
        let name = format!("Clients that wait for {rule} since {}", parts::clock(from_s));
        let rows = clients.iter().map(|client| row(app, &rule, client)).collect_view().into_any();
        let heads = ["Client", "Open keys", "Has waited for", "Still retries"];
        (!clients.is_empty()).then(|| parts::table("", &name, &heads, 1..3, rows))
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
