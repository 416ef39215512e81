//! The page where operators check for duplicates. It lists requests that may have run twice,
//! and retries that ran after an operator had released (unblocked) their key. Filters are in the
//! URL.

use latchkey_api::PREFIX;
use latchkey_api::duplicates::{DuplicateEntry, DuplicatePage, DuplicateQuery};
use leptos::prelude::*;

use super::App;
use super::browser::location::href;
use super::browser::{dom, fetch};
use super::widgets::badges::Badge;
use super::widgets::confirm::{ConfirmButton, ConfirmDialog, Confirming, Question, RequestBody};
use super::widgets::fields::{Choice, SelectField, TextField};
use super::widgets::notices::{Empty, Notice};
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use super::widgets::table::Table;
use super::widgets::times::date_and_time;
use super::widgets::{fields, icons, page};
use crate::logic::filters::given;
use crate::logic::route::{Route, start};
use crate::logic::time::count;
use crate::logic::words::Tone;
use crate::logic::{filters, words};

/// How many pages one load asks for at most. The server reads a limited number of entries for each
/// page, so a page can be empty although older ones have matches.
const EMPTY_PAGES_MAX: usize = 20;

/// The page.
#[component]
pub(crate) fn DuplicatesPage(app: App) -> impl IntoView {
    let query: Memo<DuplicateQuery> =
        Memo::new(move |_| app.location.with(|location| filters::read(&location.query)));
    let (poll, data) = page::load(app, move || query.get(), load_page);
    let confirming = Confirming::new(app);
    let export = move || {
        // Without `after_release`, the file would have both lists, and the page shows one.
        let query = query.get();
        let after_release = Some(query.after_release.unwrap_or(false));
        let all_pages = DuplicateQuery { before: None, after_release, ..query };
        format!("{}{PREFIX}/duplicates/csv{}", dom::base(), filters::write(&all_pages))
    };

    view! {
        <PageHeader app poll title="May have run twice" />
        <p class="lead">
            "Look up each request in your service, undo any duplicate, and mark the entry as \
             checked. Entries stay as long as the audit log. "
            <a href=export download="latchkey-may-have-run-twice.csv">"Export as CSV"</a>
        </p>
        <Filters app query />
        <PageContent poll>
            {part(data, move |(query, page)| entries(confirming, query, page))}
        </PageContent>
        <ConfirmDialog confirming poll />
    }
}

/// The first page that has entries, with the query that it is for.
async fn load_page(query: DuplicateQuery) -> fetch::ApiResult<(DuplicateQuery, DuplicatePage)> {
    let mut request = query.clone();
    let mut page = DuplicatePage::default();

    for _ in 0..EMPTY_PAGES_MAX {
        let older: DuplicatePage =
            fetch::get(&format!("/duplicates{}", filters::write(&request))).await?;
        page = DuplicatePage { unreadable: page.unreadable + older.unreadable, ..older };
        if page.next.is_none() || !page.entries.is_empty() {
            break;
        }
        request.before.clone_from(&page.next);
    }

    Ok((query, page))
}

#[component]
fn Filters(app: App, query: Memo<DuplicateQuery>) -> impl IntoView {
    let first_page = move || DuplicateQuery { before: None, ..query.get_untracked() };
    let show = move |query: DuplicateQuery| app.set_query(&filters::write(&query));

    let lists =
        vec![Choice::new("", "May have run twice"), Choice::new("true", "Ran after a release")];
    let states = vec![
        Choice::new("", "Any"),
        Choice::new("false", "Not checked"),
        Choice::new("true", "Checked"),
    ];
    let set_list = move |text: String| {
        show(DuplicateQuery { after_release: text.parse().ok(), ..first_page() })
    };
    let set_state =
        move |text: String| show(DuplicateQuery { checked: text.parse().ok(), ..first_page() });
    let value = |flag: Option<bool>| flag.map(|flag| flag.to_string()).unwrap_or_default();

    view! {
        <form
            class="filters"
            role="search"
            aria-label="Filter entries"
            on:submit=|event| event.prevent_default()
        >
            <SelectField
                label="List"
                options=lists
                value=move || value(query.get().after_release)
                on_change=set_list
            />
            <SelectField
                label="State"
                options=states
                value=move || value(query.get().checked)
                on_change=set_state
            />
            <TextField
                label="Label, client or rule"
                value=move || query.get().search.unwrap_or_default()
                on_change=move |text| show(DuplicateQuery { search: given(text), ..first_page() })
            />
            <TextField
                label=fields::FIRST_DAY
                value=move || query.get().from.unwrap_or_default()
                on_change=move |text| show(DuplicateQuery { from: given(text), ..first_page() })
            />
            <TextField
                label=fields::LAST_DAY
                value=move || query.get().to.unwrap_or_default()
                on_change=move |text| show(DuplicateQuery { to: given(text), ..first_page() })
            />
        </form>
    }
}

/// The table with its buttons, or the reason why there is nothing to show.
fn entries(confirming: Confirming, query: &DuplicateQuery, page: &DuplicatePage) -> AnyView {
    if page.entries.is_empty() && page.next.is_none() && page.unreadable == 0 {
        if *query == DuplicateQuery::default() {
            let detail = "A request appears here if Latchkey finds that it may have run twice.";
            return view! { <Empty icon=icons::CHECK title="No entries" detail /> }.into_any();
        }
        let detail = "Change the filters to see more.";
        return view! { <Empty icon=icons::SEARCH title="No matching entries" detail /> }
            .into_any();
    }

    let unreadable = (page.unreadable > 0).then(|| {
        let title = format!("Entries left out: {}", count(page.unreadable));
        let detail = "They are damaged, or a newer version of Latchkey wrote them.";
        view! { <Notice tone=Tone::Warn title detail /> }.into_any()
    });

    let unchecked = page.entries.iter().filter(|entry| entry.check.is_none());
    let ids: Vec<String> = unchecked.map(|entry| entry.id.clone()).collect();
    let check_all = (ids.len() > 1).then(|| {
        let title = format!("Mark all checked: {} entries on this page", ids.len());
        view! { <ConfirmButton confirming question=question("Mark all checked", title, ids) /> }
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
        <Table id="duplicates" label="Entries" heads>{rows}</Table>
        <div class="pages">{check_all}{older}</div>
    }
    .into_any()
}

fn row(confirming: Confirming, entry: &DuplicateEntry) -> AnyView {
    let name = if entry.label.is_empty() { start(&entry.identity) } else { &entry.label };
    let name = latchkey_api::text::shown(name);
    let check = if let Some(check) = &entry.check {
        format!("{}, {}: {}", check.actor, date_and_time(check.at_us), check.note).into_any()
    } else {
        let question =
            question("Mark checked", format!("Mark checked: {name}"), vec![entry.id.clone()]);
        view! {
            <Badge text="Not checked" tone=Tone::Warn />" "
            <ConfirmButton confirming class="small" question />
        }
        .into_any()
    };

    let address = href(&Route::Key(entry.identity.clone()), "");
    let first_sent = format!("First sent {}", date_and_time(entry.created_at_us));
    let requests = match &entry.earlier_request_id {
        Some(earlier) => format!("Requests {earlier} and {}", entry.request_id),
        None if entry.request_id.is_empty() => String::new(),
        None => format!("Request {}", entry.request_id),
    };
    let owner = format!("{}, {}", words::client(&entry.client), entry.rule);

    view! {
        <tr>
            <th scope="row"><a href=address>{name}</a></th>
            <td data-label="When">{date_and_time(entry.at_us)}<p class="faint">{first_sent}</p></td>
            <td class="reason" data-label="Cause">
                {entry.cause_label()}
                <p class="faint">{requests}</p>
            </td>
            <td data-label="Client and rule">{owner}</td>
            <td data-label="Upstream key"><code>{entry.upstream_key.clone()}</code></td>
            <td class="reason" data-label="Checked">{check}</td>
        </tr>
    }
    .into_any()
}

/// The confirmation that marks the entries with these `ids` as checked.
fn question(action: &'static str, title: String, ids: Vec<String>) -> Question {
    Question {
        action,
        title,
        consequence: "Write what you have found. Your reason stays in the list as a note, and you \
                      cannot change it later.",
        path: "/duplicates/check".to_owned(),
        body: RequestBody::Duplicates { ids },
    }
}
