//! The dashboard's "Client report" page: the errors that one client got, written for its developer.
//! An operator copies the report, or creates a link that opens it without an account.

pub(crate) mod report_links;
mod share;

use latchkey_api::Named as _;
use latchkey_api::client_reports::{ClientReport, Language, ReportLinkInfo, ReportQuery};
use leptos::prelude::*;
use serde::Deserialize;

use super::App;
use super::browser::fetch;
use super::browser::location::href;
use super::widgets::confirm::{ConfirmDialog, Confirming};
use super::widgets::copy::CopyButton;
use super::widgets::fields::{Choice, SelectField, TextField};
use super::widgets::live::live;
use super::widgets::page;
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use crate::logic::filters::{given, read, write};
use crate::logic::route::Route;
use share::ShareForm;

/// The parameters in the page's URL. Without a client, the page asks for one.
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
#[component]
pub(crate) fn ClientReportPage(app: App) -> impl IntoView {
    let query = Memo::new(move |_| {
        let Address { client, namespace, language } =
            app.location.with(|location| read(&location.query));
        client.map(|client| ReportQuery { client, namespace, language })
    });
    let client = Memo::new(move |_| query.get().map(|query| query.client));

    live(move || {
        if client.get().is_none() {
            return view! { <ClientSearch app /> }.into_any();
        }

        let query = Memo::new(move |_| query.get().unwrap_or_default());
        view! { <Report app query /> }.into_any()
    })
}

/// A field for a client's name. Other pages link only to the reports of clients with recent
/// requests.
#[component]
fn ClientSearch(app: App) -> impl IntoView {
    let open = move |client: String| {
        app.go(&Route::Clients, &write(&ReportQuery { client, ..ReportQuery::default() }))
    };
    view! {
        <div class="page-top"><h1 id="heading" tabindex="-1">"Client report"</h1></div>
        <div class="filters">
            <TextField label="Client's name" value=String::new on_change=open />
        </div>
        <a href=href(&Route::Traffic, "?minutes=1440")>"All clients of the last 24 hours"</a>
    }
}

#[component]
fn Report(app: App, query: Memo<ReportQuery>) -> impl IntoView {
    let (poll, data) = page::load(app, move || query.get(), move |query| load(app, query));
    let confirming = Confirming::new(app);
    let links = page::select(data, |data| Some(data.links.clone()));
    let has_requests = page::select(data, |data| data.report.requests > 0);
    let namespaces = page::select(data, |data| data.report.namespaces.clone());

    let languages = Language::all().map(|language| Choice::plain(language.name())).collect();
    let set_language = move |name: String| {
        let language = Language::all().find(|language| language.name() == name).unwrap_or_default();
        app.set_query(&write(&ReportQuery { language, ..query.get_untracked() }));
    };
    let markdown = move || {
        data.with_untracked(|data| Some(data.as_ref()?.report.markdown.clone())).unwrap_or_default()
    };

    view! {
        <PageHeader app poll title="Client report" />
        {live(move || namespace_choice(app, query, &namespaces.get()))}
        <PageContent poll>{part(data, |data| report_card(&data.report))}</PageContent>
        <h2>"Send it to the client's developer"</h2>
        <div class="acknowledge">
            <SelectField
                label="Language of the code"
                options=languages
                value=move || query.get().language.name()
                on_change=set_language
            />
            <CopyButton app label="Copy as Markdown" what="the report" text=markdown />
        </div>
        {app.may_change().then(|| view! { <ShareForm app poll query links has_requests /> })}
        {live(move || report_links::table(confirming, &links.get()?))}
        <ConfirmDialog confirming poll />
    }
}

async fn load(app: App, query: ReportQuery) -> fetch::ApiResult<ReportWithLinks> {
    let report = fetch::get(&format!("/report{}", write(&query))).await?;
    let mut links = report_links::load(app).await?;
    links.retain(|link| {
        // A link without a namespace may show the chosen one.
        let is_of_namespace = query.namespace.is_none()
            || link.namespace.is_none()
            || link.namespace == query.namespace;
        link.client == query.client && is_of_namespace
    });
    Ok(ReportWithLinks { report, links })
}

fn report_card(report: &ClientReport) -> AnyView {
    // Each update replaces the report's HTML. Keep its `<details>` open if the reader has opened
    // one.
    let is_unfolded =
        document().query_selector(".report details[open]").is_ok_and(|open| open.is_some());
    let details = if is_unfolded { "<details open>" } else { "<details>" };

    // The server has escaped what clients wrote.
    let html = report.html.replace("<details>", details);
    view! { <div class="card report" inner_html=html></div> }.into_any()
}

/// A dropdown of namespaces, if the client's name occurs in several. These may be different
/// companies, so a shared link shows only one.
fn namespace_choice(app: App, query: Memo<ReportQuery>, names: &[String]) -> Option<AnyView> {
    if names.len() < 2 {
        return None;
    }

    let mut options = vec![Choice::new("", "All (choose one to create a link)")];
    options.extend(names.iter().map(|name| Choice::plain(name)));
    let choose = move |name| {
        app.set_query(&write(&ReportQuery { namespace: given(name), ..query.get_untracked() }));
    };
    let chosen = move || query.get().namespace.unwrap_or_default();
    Some(
        view! {
            <div class="acknowledge">
                <SelectField label="Namespace" options value=chosen on_change=choose />
            </div>
        }
        .into_any(),
    )
}
