//! The audit log: who did what, why, and the result. Filters are in the URL.

use latchkey_api::audit::{Action, AuditCsvQuery, AuditEntry, AuditPage, AuditQuery};
use latchkey_api::{Named as _, PREFIX};
use leptos::prelude::*;

use super::App;
use super::browser::location::href;
use super::browser::{dom, fetch};
use super::keys::doubts;
use super::widgets::page::part;
use super::widgets::parts::live;
use super::widgets::{fields, icons, page, parts, status};
use crate::logic::audit::{Act, End, acts};
use crate::logic::filters::{self, given};
use crate::logic::route::{Route, start};
use crate::logic::time;
use crate::logic::words::{self, Tone};

const EMPTY_PAGES_MAX: usize = 20;

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let query = Memo::new(move |_| app.location.with(|location| filters::read(&location.query)));
    let ask = async |query: AuditQuery| {
        let grouped = query.grouped.or(Some(query.subject.is_none()));
        let mut asked = AuditQuery { grouped, ..query.clone() };
        let mut page = AuditPage { entries: Vec::new(), next: None };
        // The server looks at a limited number of entries for each page.
        for _ in 0..EMPTY_PAGES_MAX {
            page = fetch::get(&format!("/audit{}", filters::write(&asked))).await?;
            asked.before = page.next;
            if page.next.is_none() || !page.entries.is_empty() {
                break;
            }
        }
        Ok((query, page))
    };
    let (poll, data) = page::load(app, move || query.get(), ask);
    let export = move || {
        let query =
            query.with(|query| filters::write(&AuditQuery { before: None, ..query.clone() }));
        format!("{}{PREFIX}/audit/export{query}", dom::base())
    };
    let export_csv = move || {
        let query = filters::write(&AuditCsvQuery::from(query.get()));
        format!("{}{PREFIX}/audit/csv{query}", dom::base())
    };
    view! {
        {status::top(app, poll, "Audit log")}
        <p class="lead">
            <a href=export_csv download="latchkey-audit.csv">"Export as CSV"</a>" · "
            <a href=export download="latchkey-audit.jsonl">"Export as JSON lines"</a>
        </p>
        {filter(app, query)}
        {page::content(poll, parts::failed, move || {
            part(data, move |(query, page)| entries(app, query, page))
        })}
    }
    .into_any()
}

fn filter(app: App, query: Memo<AuditQuery>) -> AnyView {
    let latest = move || AuditQuery { before: None, ..query.get_untracked() };
    let ask = move |query: AuditQuery| app.ask_else(&filters::write(&query));
    let mut actions = vec![(String::new(), "Any".to_owned())];
    actions.extend(
        Action::all().map(|action| (action.name().to_owned(), words::action(action).to_owned())),
    );
    let action =
        move || query.with(|it| it.action.map(|it| it.name().to_owned()).unwrap_or_default());
    let shown = [("", "Everything"), ("people", "People's decisions")];
    let shown = shown.map(|(name, text)| (name.to_owned(), text.to_owned())).to_vec();
    let people =
        move || if query.with(|it| it.people == Some(true)) { "people" } else { "" }.to_owned();
    let clear = move || {
        (query.get() != AuditQuery::default()).then(|| {
            view! { <button type="button" class="quiet" on:click=move |_| app.ask_else("")>"Clear filters"</button> }
        })
    };
    view! {
        <form class="filters" role="search" aria-label="Filter entries" on:submit=|event| event.prevent_default()>
            {fields::choice("Action", actions, action, move |text| {
                let action = Action::all().find(|action| action.name() == text);
                ask(AuditQuery { action, ..latest() });
            })}
            {fields::choice("Show", shown, people, move |text| {
                ask(AuditQuery { people: given(text).map(|_| true), ..latest() });
            })}
            {fields::filter("User", move || query.with(|it| it.actor.clone()).unwrap_or_default(),
                move |text| ask(AuditQuery { actor: given(text), ..latest() }))}
            {fields::filter("Label, key or token", move || query.with(|it| it.subject.clone()).unwrap_or_default(),
                move |text| ask(AuditQuery { subject: given(text), ..latest() }))}
            {fields::filter(fields::FIRST_DAY, move || query.get().from.unwrap_or_default(),
                move |text| ask(AuditQuery { from: given(text), ..latest() }))}
            {fields::filter(fields::LAST_DAY, move || query.get().to.unwrap_or_default(),
                move |text| ask(AuditQuery { to: given(text), ..latest() }))}
            {live(clear)}
        </form>
    }
    .into_any()
}

fn entries(app: App, query: &AuditQuery, page: &AuditPage) -> AnyView {
    let acts = acts(&page.entries, query);
    if acts.is_empty() && *query == AuditQuery::default() {
        let detail = "Actions by operators, such as releasing a key, appear here.";
        return parts::empty(icons::LOG, "No activity yet", detail, None);
    }
    if acts.is_empty() && page.next.is_none() {
        let clear = view! { <button type="button" on:click=move |_| app.ask_else("")>"Clear filters"</button> };
        let detail = "Change or clear the filters to see more.";
        return parts::empty(icons::SEARCH, "No matching entries", detail, Some(clear.into_any()));
    }
    let rows = acts.iter().map(|act| row(app, act)).collect_view();
    let older = page.next.map(|before| {
        let query = filters::write(&AuditQuery { before: Some(before), ..query.clone() });
        view! { <a class="button" href=href(&Route::Audit, &query)>"Older entries"</a> }
    });
    let heads = ["When", "User", "Action", "Key or token", "Result", "Reason"];
    view! {
        {parts::table("audit", "Entries", &heads, 0..0, rows.into_any())}
        <div class="pages">{older}</div>
    }
    .into_any()
}

fn row(app: App, act: &Act) -> AnyView {
    let entry = &act.entry;
    let id = entry.subject.clone().unwrap_or_default();
    let name = match &entry.label {
        Some(label) => label.clone().into_any(),
        None => view! { <code>{start(&id).to_owned()}</code> }.into_any(),
    };
    let keys = entry.outcomes.iter().map(|(_, keys)| keys).sum();
    let (name, link) = if keys > 1 {
        let (actor, before) = (Some(entry.actor.clone()), Some(entry.number + 1));
        let each = AuditQuery {
            actor,
            action: entry.action.known(),
            before,
            grouped: Some(false),
            ..AuditQuery::default()
        };
        (words::keys(keys).into_any(), Some(href(&Route::Audit, &filters::write(&each))))
    } else {
        (
            name,
            (entry.action.known().is_some_and(words::is_about_a_key) && !id.is_empty())
                .then(|| href(&Route::Key(id), "")),
        )
    };
    let subject = match link {
        Some(link) => view! { <a href=link>{name}</a> }.into_any(),
        None => name,
    };
    let force = entry.force.then(|| view! { " "<span class="badge warn">"forced"</span> });
    let despite = (!entry.despite.is_empty())
        .then(|| view! { " "<span class="badge warn">"despite a doubt"</span> });
    view! {
        <tr data-number=entry.number>
            <td>{parts::ago(app, entry.at_us)}</td>
            <th scope="row" title=format!("From {}, request {}", entry.address, entry.request)>{entry.who()}</th>
            <td>{entry.action.text(words::action)}{force}{despite}</td>
            <td>{subject}</td>
            <td>{end(act)}</td>
            <td class="reason">{entry.reason.clone()}{details(entry)}</td>
        </tr>
    }
    .into_any()
}

/// What an auditor needs besides the reason.
fn details(entry: &AuditEntry) -> AnyView {
    let overridden = (!entry.despite.is_empty())
        .then(|| view! { <div class="faint">"Overridden:"{doubts::list(&entry.despite)}</div> });
    let kept = entry.keep_days.map(|days| {
        view! { <p class="faint">"For "{words::many(days.into(), "day")}"."</p> }
    });
    let expired = entry.expired_key.as_ref().map(|key| {
        let names = format!(
            "Client {}, rule {}, first sent on {}. Search your provider for ",
            words::client(&key.client),
            key.rule,
            parts::date_and_time(key.created_at_us)
        );
        view! { <p class="faint">{names}<code>{key.upstream_key.clone()}</code>"."</p> }
    });
    view! { {overridden}{kept}{expired} }.into_any()
}

fn end(act: &Act) -> AnyView {
    let badge = |text, tone| parts::badge(text, tone, icons::of_tone(tone));
    let counted = |(outcome, keys): &(_, usize)| {
        let (text, tone) = words::outcome(*outcome);
        let number = (act.entry.outcomes.len() > 1).then(|| time::count(*keys as u64) + " ");
        view! { <div>{number}{badge(text, tone)}</div> }
    };
    if !act.entry.outcomes.is_empty() {
        return act.entry.outcomes.iter().map(counted).collect_view().into_any();
    }
    match (act.end, act.entry.outcome) {
        (End::Known, Some(outcome)) => {
            let (text, tone) = words::outcome(outcome);
            badge(text, tone)
        }
        (End::Known, None) if act.entry.action == Action::Expire => {
            badge("Outcome unknown", Tone::Warn)
        }
        (End::Known, None) if !act.entry.action.known().is_none_or(words::changes_a_key) => {
            badge("Done", Tone::Calm)
        }
        (End::Known | End::Unknown, None | Some(_)) => badge("Result unknown", Tone::Warn),
        (End::Elsewhere, _) => badge("See newer entries", Tone::Calm),
    }
}
