//! A report for each client, to send to its developer.

pub(crate) mod report_links;

use latchkey_api::Named as _;
use latchkey_api::client_reports::{
    ClientReport, Language, ReportLink, ReportLinkInfo, ReportQuery, ShareReport,
};

use leptos::prelude::*;
use serde::Deserialize;

use super::App;
use super::browser::location::href;
use super::browser::poll::Poll;
use super::browser::{dom, fetch};
use super::widgets::confirm::Confirming;
use super::widgets::page::part;
use super::widgets::parts::live;
use super::widgets::{fields, page, parts, status};
use crate::logic::actions::barred;
use crate::logic::filters::{given, read, write};
use crate::logic::route::Route;

/// What the address asks for.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Address {
    client: Option<String>,
    namespace: Option<String>,
    language: Language,
}

/// A client's report, and the links to it.
#[derive(PartialEq)]
struct ReportWithLinks {
    report: ClientReport,
    links: Vec<ReportLinkInfo>,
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
        let Address { client, namespace, language } = app.location.with(|it| read(&it.query));
        client.map(|client| ReportQuery { client, namespace, language })
    });
    let client = Memo::new(move |_| query.get().map(|it| it.client));
    live(move || match client.get() {
        Some(_) => report(app, Memo::new(move |_| query.get().unwrap_or_default())),
        None => choice(app),
    })
}

/// Tables link to a report. This finds that of a client without recent requests.
fn choice(app: App) -> AnyView {
    let open = move |client: String| {
        app.go(&Route::Clients, &write(&ReportQuery { client, ..ReportQuery::default() }))
    };
    view! {
        <div class="page-top"><h1 id="heading" tabindex="-1">"Client report"</h1></div>
        <div class="filters">{fields::filter("Client's name", String::new, open)}</div>
        {parts::link(href(&Route::Traffic, "?minutes=1440"), "All clients of the last 24 hours")}
    }
    .into_any()
}

fn report(app: App, query: Memo<ReportQuery>) -> AnyView {
    let ask = move |query: ReportQuery| async move {
        let report = fetch::get(&format!("/report{}", write(&query))).await?;
        let mut links = report_links::load(app).await?;
        links.retain(|link| link.client == query.client);
        Ok(ReportWithLinks { report, links })
    };
    let (poll, data) = page::load(app, move || query.get(), ask);
    let confirming = Confirming::new(app);
    let links = Memo::new(move |_| data.with(|it| Some(it.as_ref()?.links.clone())));
    let namespaces = Memo::new(move |_| {
        data.with(|it| it.as_ref().map(|it| it.report.namespaces.clone()).unwrap_or_default())
    });
    let languages =
        Language::all().map(|it| (it.name().to_owned(), it.name().to_owned())).collect();
    let choose = move |name: String| {
        let language = Language::all().find(|it| it.name() == name).unwrap_or_default();
        app.ask_else(&write(&ReportQuery { language, ..query.get_untracked() }));
    };
    let markdown = move || {
        data.with_untracked(|it| it.as_ref().map(|it| it.report.markdown.clone()))
            .unwrap_or_default()
    };
    // The server has escaped what clients wrote.
    let text = move |data: &ReportWithLinks| {
        // New numbers must not fold the code that you are reading.
        let is_unfolded =
            document().query_selector(".report details[open]").is_ok_and(|open| open.is_some());
        let html = data
            .report
            .html
            .replace("<details>", if is_unfolded { "<details open>" } else { "<details>" });
        view! { <div class="card report" inner_html=html></div> }
    };
    view! {
        {status::top(app, poll, "Client report")}
        {live(move || namespace_choice(app, query, namespaces.get()))}
        {page::content(poll, parts::failed, move || part(data, text))}
        <h2>"Send it to the client's developer"</h2>
        <div class="acknowledge">
            {fields::choice("Language of the code", languages, move || query.get().language.name().to_owned(), choose)}
            {parts::copy_button(app, "Copy as Markdown", "the report", markdown)}
        </div>
        {app.me().filter(|me| barred(me).is_none()).map(|_| share(app, poll, query, links))}
        {live(move || report_links::table(confirming, &links.get()?))}
        {confirming.dialog(poll)}
    }
    .into_any()
}

/// Clients with the same name in two namespaces may be two companies, so a link shows only one.
fn namespace_choice(app: App, query: Memo<ReportQuery>, names: Vec<String>) -> Option<AnyView> {
    if names.len() < 2 {
        return None;
    }
    let mut options = vec![(String::new(), "All (choose one to create a link)".to_owned())];
    options.extend(names.into_iter().map(|name| (name.clone(), name)));
    let choose = move |name| {
        app.ask_else(&write(&ReportQuery { namespace: given(name), ..query.get_untracked() }));
    };
    let chosen = move || query.get().namespace.unwrap_or_default();
    Some(view! { <div class="acknowledge">{fields::choice("Namespace", options, chosen, choose)}</div> }.into_any())
}

fn share(
    app: App,
    poll: Poll,
    query: Memo<ReportQuery>,
    links: Memo<Option<Vec<ReportLinkInfo>>>,
) -> AnyView {
    let reason = RwSignal::new(String::new());
    let link = RwSignal::new(None::<fetch::ApiResult<ReportLink>>);
    // The new link disappears when it is revoked, so that nobody sends it.
    Effect::new(move |was_listed: Option<Option<String>>| {
        let id = link.get().and_then(Result::ok).map(|link| link.id);
        let listed = id.clone().filter(|id| links.get().iter().flatten().any(|it| it.id == *id));
        if id.is_some() && listed.is_none() && was_listed.flatten() == id {
            link.set(None);
        }
        listed
    });
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let ReportQuery { client, namespace, language } = query.get_untracked();
        let body = ShareReport { client, namespace, language, reason: reason.get_untracked() };
        leptos::task::spawn_local(async move {
            let created = fetch::post::<ReportLink>("/report/links", &body).await;
            // You may have left the page.
            if link.try_set(Some(created)).is_none() {
                poll.ask_now();
            }
        });
    };
    let result = move |link: fetch::ApiResult<ReportLink>| {
        match link {
        Ok(ReportLink { path, expires_at_us, .. }) => view! {
            <div role="status" id="link">
                {parts::shell_line(app, "Link", move || dom::root() + &path)}
                <p class="faint">"It needs no account, but its reader must be able to reach this server. It ends on "{parts::date_and_time(expires_at_us)}"."</p>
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
