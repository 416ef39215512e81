//! A report for each client, to send to its developer.

use latchkey_api::Named as _;
use latchkey_api::clients::{ClientReport, Language, ReportLink, ReportQuery, ShareReport};
use latchkey_api::statistics::{Statistics, Whole};
use leptos::prelude::*;
use serde::Deserialize;

use super::location::href;
use super::page::{self, part};
use super::parts::{self, live};
use super::{App, dom, fetch, fields, icons, status};
use crate::logic::actions::barred;
use crate::logic::filters::{read, write};
use crate::logic::route::Route;
use crate::logic::series::most_first;
use crate::logic::time::count;
use crate::logic::words;

/// The most clients in the list.
const LINES_MAX: usize = 50;

/// What the address asks for.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Address {
    client: Option<String>,
    language: Language,
}

/// The address of a client's report.
pub(crate) fn address(client: &str) -> String {
    href(
        &Route::Clients,
        &write(&ReportQuery { client: client.to_owned(), ..ReportQuery::default() }),
    )
}

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let query = Memo::new(move |_| {
        let Address { client, language } = app.location.with(|it| read(&it.query));
        client.map(|client| ReportQuery { client, namespace: None, language })
    });
    let client = Memo::new(move |_| query.get().map(|it| it.client));
    live(move || match client.get() {
        Some(_) => report(app, Memo::new(move |_| query.get().unwrap_or_default())),
        None => list(app),
    })
}

fn list(app: App) -> AnyView {
    let ask = |()| async {
        Ok(fetch::get::<Statistics>("/statistics?minutes=1440&by=client&spans=false").await?.wholes)
    };
    let (poll, wholes) = page::load(app, || (), ask);
    let open = move |client: String| {
        app.go(&Route::Clients, &write(&ReportQuery { client, ..ReportQuery::default() }))
    };
    view! {
        {status::top(app, poll, "Clients")}
        <p class="lead">"Each client has a report of the last 90 days that you can send to its developer."</p>
        <div class="filters">{fields::filter("Client's name", String::new, open)}</div>
        {page::content(poll, parts::failed, move || part(wholes, |it: &Vec<Whole>| table(it)))}
    }
    .into_any()
}

fn table(wholes: &[Whole]) -> AnyView {
    let wholes: Vec<_> = wholes.iter().filter(|it| it.requests > 0).collect();
    if wholes.is_empty() {
        return parts::empty(
            icons::PERSON,
            "No requests in the last 24 hours",
            "Type a client's name to see its report.",
            None,
        );
    }
    let total = wholes.len();
    let row = |it: &Whole| {
        view! {
            <tr>
                <th scope="row"><a href=address(&it.client)>{words::counted_client(&it.client).to_owned()}</a></th>
                <td data-label="Rule">{it.rule.clone()}</td>
                {parts::cell("Requests", count(it.requests))}{parts::cell("Rejected", count(it.sums.rejected()))}
            </tr>
        }
    };
    let rows = most_first(wholes, |it| it.sums.rejected())
        .into_iter()
        .take(LINES_MAX)
        .map(row)
        .collect_view();
    let heads = ["Client", "Rule", "Requests (24 h)", "Rejected (24 h)"];
    view! { {parts::table("clients", "Clients", &heads, 2..4, rows.into_any())}{parts::shown_of(LINES_MAX, total)} }.into_any()
}

fn report(app: App, query: Memo<ReportQuery>) -> AnyView {
    let ask = |it: ReportQuery| async move {
        fetch::get::<ClientReport>(&format!("/report{}", write(&it))).await
    };
    let (poll, report) = page::load(app, move || query.get(), ask);
    let languages =
        Language::all().map(|it| (it.name().to_owned(), it.name().to_owned())).collect();
    let choose = move |name: String| {
        let language = Language::all().find(|it| it.name() == name).unwrap_or_default();
        app.ask_else(&write(&ReportQuery { language, ..query.get_untracked() }));
    };
    let markdown = move || {
        report.with_untracked(|it| it.as_ref().map(|it| it.markdown.clone())).unwrap_or_default()
    };
    // The server has escaped what clients wrote.
    let text =
        |it: &ClientReport| view! { <div class="card report" inner_html=it.html.clone()></div> };
    view! {
        {status::top(app, poll, "Client report")}
        <div class="acknowledge">
            {fields::choice("Language", languages, move || query.get().language.name().to_owned(), choose)}
            {parts::copy_button(app, "Copy as Markdown", "the report", markdown)}
        </div>
        {app.me().filter(|me| barred(me).is_none()).map(|_| share(app, query))}
        {page::content(poll, parts::failed, move || part(report, text))}
    }
    .into_any()
}

fn share(app: App, query: Memo<ReportQuery>) -> AnyView {
    let (reason, link) = (RwSignal::new(String::new()), RwSignal::new(None));
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let ReportQuery { client, namespace, language } = query.get_untracked();
        let body = ShareReport { client, namespace, language, reason: reason.get_untracked() };
        leptos::task::spawn_local(async move {
            link.try_set(Some(fetch::post::<ReportLink>("/report/links", &body).await));
        });
    };
    let result = move |link: fetch::ApiResult<ReportLink>| {
        match link {
        Ok(ReportLink { path, expires_at_us, .. }) => view! {
            <div role="status" id="link">
                {parts::shell_line(app, "Link", move || dom::root() + &path)}
                <p class="faint">"It needs no account, but its reader must be able to reach this server. It ends on "{parts::utc(expires_at_us)}"."</p>
            </div>
        }
        .into_any(),
        Err(failure) => parts::failed(&failure),
    }
    };
    view! {
        <form class="acknowledge" on:submit=submit>
            {fields::reason(reason, "link-reasons", &["For the client's developer, ticket "])}
            <button type="submit">"Create link"</button>
        </form>
        {live(move || link.get().map(result))}
    }
    .into_any()
}
