//! The dashboard's page of the audit log: who did what, why, and the result. Filters are in the
//! URL, except for a subject that you type, which may be a client's key.
//!
//! The log has one entry before an action (its intent) and one after it (its outcome). A row shows
//! the pair as one `Act`.

use latchkey_api::audit::{
    Action, AuditCsvQuery, AuditEntry, AuditPage, AuditQuery, SUBJECT_HEADER, subject_header,
};
use latchkey_api::{Named as _, PREFIX};
use leptos::prelude::*;

use super::App;
use super::browser::location::href;
use super::browser::{dom, fetch};
use super::keys::doubts;
use super::widgets::badges::Badge;
use super::widgets::fields::{Choice, SelectField, TextField};
use super::widgets::live::live;
use super::widgets::notices::{Empty, FailureAlert, showing};
use super::widgets::page::{PageContent, part};
use super::widgets::status::PageHeader;
use super::widgets::table::Table;
use super::widgets::times::{Ago, date_and_time};
use super::widgets::{fields, icons, page};
use crate::logic::audit::{Act, End, acts, without_typed_subject};
use crate::logic::failure::Failure;
use crate::logic::filters::given;
use crate::logic::route::{Route, start};
use crate::logic::words::Tone;
use crate::logic::{filters, time, words};

/// How many pages one load asks for at most, while they come back empty.
const EMPTY_PAGES_MAX: usize = 20;

/// The page's filters.
#[derive(Clone, Copy)]
struct Selection {
    app: App,
    /// The subject that you have typed. It replaces the one in the address.
    typed: RwSignal<Option<String>>,
    /// All filters. `subject_in_header` is set if the subject is the typed one.
    query: Memo<AuditQuery>,
}

impl Selection {
    fn new(app: App) -> Self {
        let typed = RwSignal::new(None::<String>);
        let query = Memo::new(move |_| {
            let query: AuditQuery = app.location.with(|location| filters::read(&location.query));
            let typed = typed.get();
            let subject_in_header = typed.is_some().then_some(true);
            AuditQuery { subject: typed.or(query.subject.clone()), subject_in_header, ..query }
        });
        Self { app, typed, query }
    }

    fn show(self, query: AuditQuery) {
        self.app.set_query(&filters::write(&without_typed_subject(query)));
    }

    fn clear(self) {
        self.typed.set(None);
        self.app.set_query("");
    }
}

/// The page.
#[component]
pub(crate) fn AuditLogPage(app: App) -> impl IntoView {
    let selection = Selection::new(app);
    let query = selection.query;
    let (poll, data) = page::load(app, move || query.get(), load_page);

    view! {
        <PageHeader app poll title="Audit log" />
        <Exports selection />
        <Filters selection />
        {live(move || query.with(hidden_filters))}
        <PageContent poll>
            {part(data, move |(query, page)| entries(selection, query, page))}
        </PageContent>
    }
}

/// The address of this page with `query`.
fn address(query: AuditQuery) -> String {
    href(&Route::Audit, &filters::write(&without_typed_subject(query)))
}

/// Moves a typed subject from `query` to the headers of its request.
fn take_headers(query: &mut AuditQuery) -> Vec<fetch::Header> {
    let is_typed = query.subject_in_header.is_some();
    let subject = query.subject.take_if(|_| is_typed);
    Vec::from_iter(subject.map(|subject| (SUBJECT_HEADER, subject_header(&subject))))
}

/// The links to the files. A link cannot send a header, so with a typed subject, the page fetches
/// the file itself.
#[component]
fn Exports(selection: Selection) -> impl IntoView {
    let failure = RwSignal::new(None::<Failure>);

    let link = move |text: &'static str, file: &'static str, is_csv: bool| {
        let request = move |query: AuditQuery| {
            let mut all_pages = AuditQuery { before: None, ..query };
            let headers = take_headers(&mut all_pages);
            let path = if is_csv {
                format!("/audit/csv{}", filters::write(&AuditCsvQuery::from(all_pages)))
            } else {
                format!("/audit/export{}", filters::write(&all_pages))
            };
            (path, headers)
        };
        let target = move || format!("{}{PREFIX}{}", dom::base(), request(selection.query.get()).0);

        let on_click = move |event: web_sys::MouseEvent| {
            let (path, headers) = request(selection.query.get_untracked());
            if headers.is_empty() {
                return;
            }

            event.prevent_default();
            leptos::task::spawn_local(async move {
                let result = fetch::download(&path, &headers).await;
                // Excel needs the byte order mark.
                let mark = if is_csv { "\u{feff}" } else { "" };
                match &result {
                    Ok(text) => dom::save_file(file, &format!("{mark}{text}")),
                    Err(failure) => selection.app.check_session(failure),
                }
                // The page may be gone by now.
                let _is_gone = failure.try_set(result.err());
            });
        };
        view! { <a href=target download=file on:click=on_click>{text}</a> }
    };

    view! {
        <p class="lead">
            {link("Export as CSV", "latchkey-audit.csv", true)}" · "
            {link("Export as JSON lines", "latchkey-audit.jsonl", false)}
        </p>
        {live(move || failure.get().map(|failure| view! { <FailureAlert failure /> }))}
    }
}

/// The first page that has entries, with the query that it is for.
async fn load_page(query: AuditQuery) -> fetch::ApiResult<(AuditQuery, AuditPage)> {
    // Grouping lists a change to many keys as one entry. It is the default, except in a search for
    // one key or token, or for the keys of one such change.
    let wants_keys = query.subject.is_some() || query.bulk_change.is_some();
    let grouped = Some(query.grouped.unwrap_or(!wants_keys));
    let mut request = AuditQuery { grouped, ..query.clone() };
    let headers = take_headers(&mut request);
    let mut page = AuditPage { entries: Vec::new(), next: None };

    // The server looks at a limited number of entries for each page. If none of them matches the
    // filters, the page is empty although older pages may have matches.
    for _ in 0..EMPTY_PAGES_MAX {
        page = fetch::get_with(&format!("/audit{}", filters::write(&request)), &headers).await?;
        request.before = page.next;
        if page.next.is_none() || !page.entries.is_empty() {
            break;
        }
    }

    Ok((query, page))
}

#[component]
fn Filters(selection: Selection) -> impl IntoView {
    let query = selection.query;
    let first_page = move || AuditQuery { before: None, ..query.get_untracked() };
    let show = move |query: AuditQuery| selection.show(query);
    let set_subject = move |text| {
        show(AuditQuery { subject: None, ..first_page() });
        selection.typed.set(given(text));
    };

    let mut actions = vec![Choice::new("", "Any")];
    actions.extend(Action::all().map(|action| Choice::new(action.name(), words::action(action))));
    let action = move || query.get().action.map_or("", |action| action.name());
    let set_action = move |name: String| {
        let action = Action::all().find(|action| action.name() == name);
        show(AuditQuery { action, ..first_page() });
    };

    let scopes = vec![Choice::new("", "Everything"), Choice::new("people", "People's decisions")];
    let scope = move || if query.get().people == Some(true) { "people" } else { "" };
    let set_scope =
        move |text| show(AuditQuery { people: given(text).map(|_| true), ..first_page() });

    let clear = move || {
        (query.get() != AuditQuery::default()).then(|| {
            view! {
                <button type="button" class="quiet" on:click=move |_| selection.clear()>
                    "Clear filters"
                </button>
            }
        })
    };

    view! {
        <form
            class="filters"
            role="search"
            aria-label="Filter entries"
            on:submit=|event| event.prevent_default()
        >
            <SelectField label="Action" options=actions value=action on_change=set_action />
            <SelectField label="Show" options=scopes value=scope on_change=set_scope />
            <TextField
                label="User"
                value=move || query.get().actor.unwrap_or_default()
                on_change=move |text| show(AuditQuery { actor: given(text), ..first_page() })
            />
            <TextField
                label="Label, key or token"
                value=move || query.get().subject.unwrap_or_default()
                on_change=set_subject
            />
            <TextField
                label=fields::FIRST_DAY
                value=move || query.get().from.unwrap_or_default()
                on_change=move |text| show(AuditQuery { from: given(text), ..first_page() })
            />
            <TextField
                label=fields::LAST_DAY
                value=move || query.get().to.unwrap_or_default()
                on_change=move |text| show(AuditQuery { to: given(text), ..first_page() })
            />
            {live(clear)}
        </form>
    }
}

/// Names the filters that have no field, with a link that removes them.
fn hidden_filters(query: &AuditQuery) -> Option<AnyView> {
    let name = match (&query.bulk_change, query.before) {
        (Some(_), Some(_)) => "older entries of one decision",
        (Some(_), None) => "the keys of one decision",
        (None, Some(_)) => "older entries",
        (None, None) => return None,
    };
    let all = address(AuditQuery { bulk_change: None, before: None, ..query.clone() });
    Some(showing(name.to_owned(), all))
}

/// The table with a link to older entries, or the reason why there is nothing to show.
fn entries(selection: Selection, query: &AuditQuery, page: &AuditPage) -> AnyView {
    let acts = acts(&page.entries, query);
    if acts.is_empty() && *query == AuditQuery::default() {
        let detail = "Actions by operators, such as releasing a key, appear here.";
        return view! { <Empty icon=icons::LOG title="No activity yet" detail /> }.into_any();
    }
    if acts.is_empty() && page.next.is_none() {
        let clear = view! {
            <button type="button" on:click=move |_| selection.clear()>"Clear filters"</button>
        };
        let detail = "Change or clear the filters to see more.";
        return view! {
            <Empty icon=icons::SEARCH title="No matching entries" detail>{clear}</Empty>
        }
        .into_any();
    }

    let rows = acts.iter().map(|act| row(selection.app, query, act)).collect_view();
    let older = page.next.map(|before| {
        let address = address(AuditQuery { before: Some(before), ..query.clone() });
        view! { <a class="button" href=address>"Older entries"</a> }
    });
    let heads = ["When", "User", "Action", "Key or token", "Result", "Reason"];
    view! {
        <Table id="audit" label="Entries" heads>{rows}</Table>
        <div class="pages">{older}</div>
    }
    .into_any()
}

fn row(app: App, query: &AuditQuery, act: &Act) -> AnyView {
    let entry = &act.entry;
    let force = entry.force.then(|| view! { " "<span class="badge warn">"forced"</span> });
    let despite = (!entry.despite.is_empty())
        .then(|| view! { " "<span class="badge warn">"despite a warning"</span> });

    view! {
        <tr data-number=entry.number>
            <td><Ago app at=entry.at_us /></td>
            <th scope="row" title=format!("From {}, request {}", entry.address, entry.request)>
                {entry.who()}
            </th>
            <td>{entry.action.text(words::action)}{force}{despite}</td>
            <td>{subject(query, entry)}</td>
            <td>{result(act)}</td>
            <td class="reason">{entry.reason.clone()}{details(entry)}</td>
        </tr>
    }
    .into_any()
}

/// The key or token that `entry` is about. A group of keys links to the entries of its keys.
fn subject(query: &AuditQuery, entry: &AuditEntry) -> AnyView {
    // Only a grouped entry has `outcomes`: each result, with its number of keys.
    let key_count = entry.outcomes.iter().map(|(_, keys)| keys).sum();
    if key_count > 1 {
        let ungrouped = AuditQuery {
            bulk_change: entry.bulk_change.clone(),
            grouped: None,
            before: None,
            ..query.clone()
        };
        let address = address(ungrouped);
        return view! { <a href=address>{words::keys(key_count).into_any()}</a> }.into_any();
    }

    let id = entry.subject.clone().unwrap_or_default();
    let name = match &entry.label {
        Some(label) => label.clone().into_any(),
        None => view! { <code>{start(&id).to_owned()}</code> }.into_any(),
    };
    let is_about_a_key = entry.action.known().is_some_and(words::is_about_a_key);
    if !is_about_a_key || id.is_empty() {
        return name;
    }

    view! { <a href=href(&Route::Key(id), "")>{name}</a> }.into_any()
}

/// What an auditor needs besides the reason: the safety warnings (doubts) that the operator
/// overrode, how long a key was kept, and how to find an expired key in the service's records.
fn details(entry: &AuditEntry) -> AnyView {
    let overridden = (!entry.despite.is_empty())
        .then(|| view! { <div class="faint">"Overridden:"{doubts::list(&entry.despite)}</div> });
    let kept = entry.keep_days.map(|days| {
        view! { <p class="faint">"For "{words::many(days.into(), "day")}"."</p> }
    });
    let expired = entry.expired_key.as_ref().map(|key| {
        let names = format!(
            "Client {}, rule {}, first sent on {}. Key that your service got: ",
            words::client(&key.client),
            key.rule,
            date_and_time(key.created_at_us)
        );
        view! { <p class="faint">{names}<code>{key.upstream_key.clone()}</code>"."</p> }
    });

    view! { {overridden}{kept}{expired} }.into_any()
}

/// The badge for how `act` ended. A change to many keys gets a badge for each of its results.
fn result(act: &Act) -> AnyView {
    let outcomes = &act.entry.outcomes;
    if outcomes.is_empty() {
        let (text, tone) = single_result(act);
        return view! { <Badge text tone /> }.into_any();
    }

    let mut lines = Vec::new();
    for (outcome, keys) in outcomes {
        let (text, tone) = words::outcome(*outcome);
        let number = (outcomes.len() > 1).then(|| time::count(*keys as u64) + " ");
        let badge = view! { <Badge text tone /> }.into_any();
        lines.push(view! { <div>{number}{badge}</div> });
    }
    lines.into_any()
}

/// The text and the colour for how `act` ended, if it is not a change to many keys.
fn single_result(act: &Act) -> (&'static str, Tone) {
    let entry = &act.entry;
    // An action that changes no key, such as signing in, records no outcome when it succeeds.
    let needs_no_outcome = entry.action.known().is_some_and(|action| !words::changes_a_key(action));

    match (act.end, entry.outcome) {
        (End::Known, Some(outcome)) => words::outcome(outcome),
        (End::Known, None) if entry.action == Action::Expire => ("Outcome unknown", Tone::Warn),
        (End::Known, None) if needs_no_outcome => ("Done", Tone::Calm),
        (End::Known | End::Unknown, None | Some(_)) => ("Result unknown", Tone::Warn),
        // This page has only the intent. Its outcome may be on a newer page.
        (End::Elsewhere, _) => ("See newer entries", Tone::Calm),
    }
}
