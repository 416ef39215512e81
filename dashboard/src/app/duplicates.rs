//! The page where operators check for double payments. It lists requests that may have run twice, and retries that ran
//! after an operator had released (unblocked) their key. Filters are in the URL.

use latchkey_api::PREFIX;
use latchkey_api::duplicates::{DuplicateEntry, DuplicatePage, DuplicateQuery};
use leptos::prelude::*;

use super::App;
use super::browser::location::href;
use super::browser::{dom, fetch};
use super::widgets::confirm::{Confirming, Question, RequestBody};
use super::widgets::page::part;
use super::widgets::{fields, icons, page, parts, status};
use crate::logic::filters::{self, given};
use crate::logic::route::{Route, start};
use crate::logic::time::count;
use crate::logic::words::{self, Tone};

/// The server reads a limited number of entries for each page, so a page can be empty.
const EMPTY_PAGES_MAX: usize = 20;

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let query: Memo<DuplicateQuery> =
        Memo::new(move |_| app.location.with(|location| filters::read(&location.query)));
    let (poll, data) = page::load(app, move || query.get(), ask);
    let confirming = Confirming::new(app);
    let export = move || {
        let all_pages = DuplicateQuery { before: None, ..query.get() };
        format!("{}{PREFIX}/duplicates/csv{}", dom::base(), filters::write(&all_pages))
    };
    view! {
        {status::top(app, poll, "May have run twice")}
        <p class="lead">
            "Look up each request in your service, undo any duplicate, and mark the entry as checked. \
             Entries stay as long as the audit log. "
            <a href=export download="latchkey-may-have-run-twice.csv">"Export as CSV"</a>
        </p>
        {filter(app, query)}
        {page::content(poll, parts::failed, move || {
            part(data, move |(query, page)| entries(confirming, query, page))
        })}
        {confirming.dialog(poll)}
    }
    .into_any()
}

async fn ask(query: DuplicateQuery) -> fetch::ApiResult<(DuplicateQuery, DuplicatePage)> {
    let mut asked = query.clone();
    let mut page = DuplicatePage::default();
    for _ in 0..EMPTY_PAGES_MAX {
        let older: DuplicatePage =
            fetch::get(&format!("/duplicates{}", filters::write(&asked))).await?;
        page = DuplicatePage { unreadable: page.unreadable + older.unreadable, ..older };
        if page.next.is_none() || !page.entries.is_empty() {
            break;
        }
        asked.before.clone_from(&page.next);
    }
    Ok((query, page))
}

fn filter(app: App, query: Memo<DuplicateQuery>) -> AnyView {
    let latest = move || DuplicateQuery { before: None, ..query.get_untracked() };
    let ask = move |query: DuplicateQuery| app.ask_else(&filters::write(&query));
    let option = |value: &str, text: &str| (value.to_owned(), text.to_owned());
    let lists = vec![option("", "May have run twice"), option("true", "Ran after a release")];
    let states = vec![option("", "Any"), option("false", "Not checked"), option("true", "Checked")];
    let value = |flag: Option<bool>| flag.map(|flag| flag.to_string()).unwrap_or_default();
    view! {
        <form class="filters" role="search" aria-label="Filter entries" on:submit=|event| event.prevent_default()>
            {fields::choice("List", lists, move || value(query.get().after_release),
                move |text| ask(DuplicateQuery { after_release: text.parse().ok(), ..latest() }))}
            {fields::choice("State", states, move || value(query.get().checked),
                move |text| ask(DuplicateQuery { checked: text.parse().ok(), ..latest() }))}
            {fields::filter("Label, client or rule", move || query.get().search.unwrap_or_default(),
                move |text| ask(DuplicateQuery { search: given(text), ..latest() }))}
            {fields::filter(fields::FIRST_DAY, move || query.get().from.unwrap_or_default(),
                move |text| ask(DuplicateQuery { from: given(text), ..latest() }))}
            {fields::filter(fields::LAST_DAY, move || query.get().to.unwrap_or_default(),
                move |text| ask(DuplicateQuery { to: given(text), ..latest() }))}
        </form>
    }
    .into_any()
}

fn entries(confirming: Confirming, query: &DuplicateQuery, page: &DuplicatePage) -> AnyView {
    if page.entries.is_empty() && page.next.is_none() && page.unreadable == 0 {
        if *query == DuplicateQuery::default() {
            let detail = "A request appears here if Latchkey finds that it may have run twice.";
            return parts::empty(icons::CHECK, "No entries", detail, None);
        }
        let detail = "Change the filters to see more.";
        return parts::empty(icons::SEARCH, "No matching entries", detail, None);
    }
    let unreadable = (page.unreadable > 0).then(|| {
        let title = format!("Entries left out: {}", count(page.unreadable));
        let detail = "They are damaged, or a newer version of Latchkey wrote them.";
        parts::notice(Tone::Warn, title, detail.to_owned(), None)
    });
    let unchecked = page.entries.iter().filter(|entry| entry.check.is_none());
    let ids: Vec<String> = unchecked.map(|entry| entry.id.clone()).collect();
    let check_all = (ids.len() > 1).then(|| {
        let title = format!("Mark all checked: {} entries on this page", ids.len());
        confirming.button("", question("Mark all checked", title, ids))
    });
    let older = page.next.clone().map(|before| {
        let query = filters::write(&DuplicateQuery { before: Some(before), ..query.clone() });
        view! {
            <span>"This list is cut. The CSV file has all entries."</span>
            <a class="button" href=href(&Route::Duplicates, &query)>"Older entries"</a>
        }
        .into_any()
    });
    let rows = page.entries.iter().map(|entry| row(confirming, entry)).collect_view();
    let heads = ["Label", "When", "Cause", "Client and rule", "Upstream key", "Checked"];
    view! {
        {unreadable}
        {parts::table("duplicates", "Entries", &heads, 0..0, rows.into_any())}
        <div class="pages">{check_all}{older}</div>
    }
    .into_any()
}

fn row(confirming: Confirming, entry: &DuplicateEntry) -> AnyView {
    let name = if entry.label.is_empty() { start(&entry.identity) } else { &entry.label };
    let name = latchkey_api::text::shown(name);
    let check = if let Some(check) = &entry.check {
        format!("{}, {}: {}", check.actor, parts::date_and_time(check.at_us), check.note).into_any()
    } else {
        let question =
            question("Mark checked", format!("Mark checked: {name}"), vec![entry.id.clone()]);
        let badge = parts::badge("Not checked", Tone::Warn, icons::of_tone(Tone::Warn));
        view! { {badge}" "{confirming.button("small", question)} }.into_any()
    };
    let address = href(&Route::Key(entry.identity.clone()), "");
    let first_sent = format!("First sent {}", parts::date_and_time(entry.created_at_us));
    let requests = match &entry.earlier_request_id {
        Some(earlier) => format!("Requests {earlier} and {}", entry.request_id),
        None if entry.request_id.is_empty() => String::new(),
        None => format!("Request {}", entry.request_id),
    };
    let owner = format!("{}, {}", words::client(&entry.client), entry.rule);
    view! {
        <tr>
            <th scope="row"><a href=address>{name}</a></th>
            <td data-label="When">{parts::date_and_time(entry.at_us)}<p class="faint">{first_sent}</p></td>
            <td class="reason" data-label="Cause">{entry.cause_label()}<p class="faint">{requests}</p></td>
            <td data-label="Client and rule">{owner}</td>
            <td data-label="Upstream key"><code>{entry.upstream_key.clone()}</code></td>
            <td class="reason" data-label="Checked">{check}</td>
        </tr>
    }
    .into_any()
}

fn question(action: &'static str, title: String, ids: Vec<String>) -> Question {
    Question {
        action,
        title,
        consequence: "Write what you have found. Your reason stays in the list as a note, and you cannot change it later.",
        path: "/duplicates/check".to_owned(),
        body: RequestBody::Duplicates { ids },
    }
}
