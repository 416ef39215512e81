//! The form that filters the list of keys. Each choice shows how many keys it has.

use latchkey_api::Named as _;
use latchkey_api::keys::list::{Group, Groups, KeyQuery};
use latchkey_api::keys::{APPROVAL_LABEL, ASKING_LABEL, Cause};
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::fields;
use crate::app::widgets::parts::live;
use crate::logic::filters::{given, listed, narrows};
use crate::logic::{time, words};

/// Ages that can be chosen, in s.
const AGES: [(&str, &str); 5] = [
    ("", "Any"),
    ("60", "1 minute"),
    ("600", "10 minutes"),
    ("3600", "1 hour"),
    ("86400", "1 day"),
];

/// For anonymous clients, whose name is empty.
const ANONYMOUS: &str = "(anonymous)";

/// The form.
pub(super) fn filter(it: Page) -> AnyView {
    let clear = move || {
        it.query.with(narrows).then(|| {
            view! { <button type="button" class="quiet" on:click=move |_| it.app.ask_else("")>"Clear filters"</button> }
        })
    };
    let is_open = RwSignal::new(false);
    view! {
        <button type="button" class="small show-filters" aria-expanded=move || is_open.get().to_string()
            on:click=move |_| is_open.update(|is_open| *is_open = !*is_open)>
            {live(move || if it.query.with(narrows) { "Change filters" } else { "Filter keys" })}
        </button>
        <form class="filters" role="search" aria-label="Filter keys" on:submit=|event| event.prevent_default()>
            {fixed(it)}
            {live(move || it.groups.with(|groups| grouped(it, groups)))}
            {live(clear)}
        </form>
    }
    .into_any()
}

/// Filters whose choices are always the same.
fn fixed(it: Page) -> AnyView {
    let query = it.query;
    let choices = |all: &[(&str, &str)]| -> Vec<_> {
        all.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
    };
    let mut states = choices(&[
        ("", "Any"),
        ("flight", "In flight"),
        ("stuck", "Stuck"),
        ("approval", APPROVAL_LABEL),
        ("asking", ASKING_LABEL),
        ("moving", "Not stuck"),
    ]);
    states.extend(listed().map(|state| (state.name().to_owned(), state.label().to_owned())));
    let state = move || {
        query.with(|it| match (it.state, it.stuck) {
            _ if it.needs_approval == Some(true) => "approval".to_owned(),
            _ if it.asking == Some(true) => "asking".to_owned(),
            _ if it.in_flight == Some(true) => "flight".to_owned(),
            (Some(state), _) => state.name().to_owned(),
            (None, Some(stuck)) => if stuck { "stuck" } else { "moving" }.to_owned(),
            (None, None) => String::new(),
        })
    };
    let older = move || query.with(|it| it.age_min_s.map(|it| it.to_string()).unwrap_or_default());
    view! {
        {fields::choice("State", states, state, move |text| it.ask_else(|query| {
            query.state = listed().find(|state| state.name() == text);
            query.needs_approval = (text == "approval").then_some(true);
            query.in_flight = (text == "flight").then_some(true);
            query.asking = (text == "asking").then_some(true);
            query.stuck = match text.as_str() { "stuck" => Some(true), "moving" => Some(false), _ => None };
        }))}
        {fields::choice("Older than", choices(&AGES), older, move |text| {
            it.ask_else(|query| query.age_min_s = text.parse().ok());
        })}
    }
    .into_any()
}

/// Filters by what the listed keys have in common.
fn grouped(it: Page, groups: &Groups) -> AnyView {
    let cause = |name: &str| {
        let known = Cause::all().find(|cause| cause.name() == name);
        known.map_or("", Cause::label).to_owned()
    };
    let name = |name: &str| words::client(name).to_owned();
    view! {
        {choice(it, "Cause", &groups.causes, cause, |query| {
            query.cause.map(|cause| cause.name().to_owned())
        }, |query, text| {
            query.cause = Cause::all().find(|cause| Some(cause.name()) == text.as_deref());
        })}
        {choice(it, "Client", &groups.clients, name, |query| query.client.clone(), |query, text| query.client = text)}
        {choice(it, "Rule", &groups.rules, name, |query| query.rule.clone(), |query, text| query.rule = text)}
        {choice(it, "Gateway", &groups.gateways, name, |query| query.gateway.clone(), |query, text| query.gateway = text)}
    }
    .into_any()
}

fn choice(
    it: Page,
    label: &'static str,
    groups: &[Group],
    text_of: impl Fn(&str) -> String,
    now: fn(&KeyQuery) -> Option<String>,
    change: fn(&mut KeyQuery, Option<String>),
) -> AnyView {
    // An empty value is no filter.
    let value = |name: &str| if name.is_empty() { ANONYMOUS.to_owned() } else { name.to_owned() };
    let mut choices = vec![(String::new(), "Any".to_owned())];
    for Group { name, keys } in groups {
        let text = format!("{} ({})", text_of(name), time::count(*keys as u64));
        choices.push((value(name), text));
    }
    // What is chosen stays in the list, also if it has no keys any more.
    let chosen = it.query.with_untracked(now);
    if let Some(name) = chosen.filter(|name| groups.iter().all(|group| group.name != *name)) {
        choices.push((value(&name), format!("{} (0)", text_of(&name))));
    }
    let current =
        move || it.query.with(|query| now(query).map(|name| value(&name)).unwrap_or_default());
    fields::choice(label, choices, current, move |text| {
        let name = given(text).map(|name| if name == ANONYMOUS { String::new() } else { name });
        it.ask_else(|query| change(query, name));
    })
}
