//! The form that filters the list of keys. Each choice shows how many keys it has.

use latchkey_api::Named as _;
use latchkey_api::keys::list::{Group, Groups, KeyQuery};
use latchkey_api::keys::{APPROVAL_LABEL, ASKING_LABEL, Cause};
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::fields::{Choice, SelectField};
use crate::app::widgets::live::live;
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

/// The option's value for a group whose name is empty, such as anonymous clients.
const ANONYMOUS: &str = "(anonymous)";

/// The form.
#[component]
pub(super) fn KeyFilters(page: Page) -> impl IntoView {
    let clear = move || {
        page.query.with(narrows).then(|| {
            view! {
                <button type="button" class="quiet" on:click=move |_| page.app.set_query("")>
                    "Clear filters"
                </button>
            }
        })
    };
    let is_open = RwSignal::new(false);

    view! {
        <button
            type="button"
            class="small show-filters"
            aria-expanded=move || is_open.get().to_string()
            on:click=move |_| is_open.update(|is_open| *is_open = !*is_open)
        >
            {live(move || if page.query.with(narrows) { "Change filters" } else { "Filter keys" })}
        </button>
        <form
            class="filters"
            role="search"
            aria-label="Filter keys"
            on:submit=|event| event.prevent_default()
        >
            <StateFilter page />
            <AgeFilter page />
            {live(move || page.groups.with(|groups| group_filters(page, groups)))}
            {live(clear)}
        </form>
    }
}

/// The "State" dropdown. Besides the states of keys, it offers sets of keys that are separate
/// fields of the query, such as "Stuck".
#[component]
fn StateFilter(page: Page) -> impl IntoView {
    let mut options = vec![
        Choice::new("", "Any"),
        Choice::new("flight", "In flight"),
        Choice::new("stuck", "Stuck"),
        Choice::new("approval", APPROVAL_LABEL),
        Choice::new("asking", ASKING_LABEL),
        Choice::new("moving", "Not stuck"),
    ];
    options.extend(listed().map(|state| Choice::new(state.name(), state.label())));

    let value = move || page.query.with(state_value);
    let on_change = move |value: String| page.change_query(|query| set_state(query, &value));
    view! { <SelectField label="State" options value on_change /> }
}

/// The option of [`StateFilter`] that stands for `query`.
fn state_value(query: &KeyQuery) -> &'static str {
    match (query.state, query.stuck) {
        _ if query.needs_approval == Some(true) => "approval",
        _ if query.asking == Some(true) => "asking",
        _ if query.in_flight == Some(true) => "flight",
        (Some(state), _) => state.name(),
        (None, Some(true)) => "stuck",
        (None, Some(false)) => "moving",
        (None, None) => "",
    }
}

/// Writes the chosen option of [`StateFilter`] into `query`, and clears the fields of the others.
fn set_state(query: &mut KeyQuery, value: &str) {
    query.state = listed().find(|state| state.name() == value);
    query.needs_approval = (value == "approval").then_some(true);
    query.in_flight = (value == "flight").then_some(true);
    query.asking = (value == "asking").then_some(true);
    query.stuck = match value {
        "stuck" => Some(true),
        "moving" => Some(false),
        _ => None,
    };
}

#[component]
fn AgeFilter(page: Page) -> impl IntoView {
    let options = AGES.map(|(seconds, text)| Choice::new(seconds, text)).into();
    let value = move || page.query.get().age_min_s.map(|age| age.to_string()).unwrap_or_default();
    let on_change =
        move |value: String| page.change_query(|query| query.age_min_s = value.parse().ok());

    view! { <SelectField label="Older than" options value on_change /> }
}

/// Filters by what the listed keys have in common.
fn group_filters(page: Page, groups: &Groups) -> AnyView {
    view! {
        <GroupFilter
            page
            label="Cause"
            groups=groups.causes.clone()
            text_of=cause_label
            get=|query| query.cause.map(|cause| cause.name().to_owned())
            set=|query, name| query.cause = name.as_deref().and_then(cause_named)
        />
        <GroupFilter
            page
            label="Client"
            groups=groups.clients.clone()
            get=|query| query.client.clone()
            set=|query, name| query.client = name
        />
        <GroupFilter
            page
            label="Rule"
            groups=groups.rules.clone()
            get=|query| query.rule.clone()
            set=|query, name| query.rule = name
        />
        <GroupFilter
            page
            label="Gateway"
            groups=groups.gateways.clone()
            get=|query| query.gateway.clone()
            set=|query, name| query.gateway = name
        />
    }
    .into_any()
}

fn cause_named(name: &str) -> Option<Cause> {
    Cause::all().find(|cause| cause.name() == name)
}

fn cause_label(name: &str) -> &str {
    cause_named(name).map_or("", Cause::label)
}

/// A dropdown for one field of the query. A group is the keys that share a value in that field.
#[component]
fn GroupFilter(
    page: Page,
    label: &'static str,
    /// The options, each with its number of keys.
    groups: Vec<Group>,
    /// The text for a group's name.
    #[prop(default = words::client)]
    text_of: fn(&str) -> &str,
    /// Reads this filter from a query.
    get: fn(&KeyQuery) -> Option<String>,
    /// Writes this filter into a query.
    set: fn(&mut KeyQuery, Option<String>),
) -> impl IntoView {
    let mut options = vec![Choice::new("", "Any")];
    for Group { name, keys } in &groups {
        let text = format!("{} ({})", text_of(name), time::count(*keys as u64));
        options.push(Choice::new(option_value(name), &text));
    }

    // What is chosen stays in the list, also if it has no keys any more.
    if let Some(chosen) = page.query.with_untracked(get)
        && groups.iter().all(|group| group.name != chosen)
    {
        options.push(Choice::new(option_value(&chosen), &format!("{} (0)", text_of(&chosen))));
    }

    let value = move || match page.query.with(get) {
        Some(name) => option_value(&name).to_owned(),
        None => String::new(),
    };
    let on_change = move |value| {
        let name = given(value).map(|name| if name == ANONYMOUS { String::new() } else { name });
        page.change_query(|query| set(query, name));
    };

    view! { <SelectField label options value on_change /> }
}

/// An empty value means no filter, so an empty name needs another value.
fn option_value(name: &str) -> &str {
    if name.is_empty() { ANONYMOUS } else { name }
}
