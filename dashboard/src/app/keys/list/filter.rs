//! The form that filters the list of keys, and the buttons that remove a filter. Each choice shows
//! how many keys it has.

use std::time::Duration;

use latchkey_api::Named as _;
use latchkey_api::keys::list::{Group, Groups};
use latchkey_api::keys::{APPROVAL_LABEL, ASKING_LABEL, Cause, KeyQuery};
use leptos::prelude::*;
use web_sys::HtmlInputElement;

use super::Page;
use crate::app::browser::dom;
use crate::app::widgets::fields::{Choice, SelectField, whole_number};
use crate::app::widgets::live::live;
use crate::app::widgets::times::date_and_time;
use crate::logic::filters::{ActiveFilter, active, given, listed, narrows};
use crate::logic::{time, words};

/// The value of the option "Any", which filters nothing.
const ANY: &str = "";

/// Ages that can be chosen, in s.
const AGES: [(&str, &str); 5] = [
    (ANY, "Any"),
    ("60", "1 minute"),
    ("600", "10 minutes"),
    ("3600", "1 hour"),
    ("86400", "1 day"),
];

/// The option's value for a group whose name is empty, such as anonymous clients.
const ANONYMOUS: &str = "(anonymous)";

/// "Until" includes its whole second.
const REST_OF_SECOND: Duration = Duration::from_micros(999_999);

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
            <AttemptFilters page />
            <AgeFilter page />
            {live(move || page.groups.with(|groups| group_filters(page, groups)))}
            {live(clear)}
        </form>
        <ActiveFilters page />
    }
}

/// A button for each filter in the address, which removes it. Links can have filters for which the
/// form has no field, and a phone folds the form.
#[component]
fn ActiveFilters(page: Page) -> impl IntoView {
    let button = move |ActiveFilter { text, without }| {
        let label = format!("Remove filter {text}");
        let remove = move |_| {
            page.change_query(|query| *query = KeyQuery { page: None, ..without.clone() });
            request_animation_frame(dom::focus_page);
        };
        view! {
            <button type="button" class="small" aria-label=label on:click=remove>{text}</button>
        }
    };

    live(move || {
        let filters = page.query.with(|query| active(query, date_and_time));
        (!filters.is_empty()).then(|| {
            view! {
                <div class="active-filters" role="group" aria-label="Active filters">
                    {filters.into_iter().map(button).collect_view()}
                </div>
            }
        })
    })
}

/// Filters by the request, and by its last attempt.
#[component]
fn AttemptFilters(page: Page) -> impl IntoView {
    view! {
        <InputFilter
            page
            label="Method"
            get=|query| query.method.clone()
            set=|query, text| query.method = given(text)
        />
        <InputFilter
            page
            label="Path"
            example="/users/{id}/messages"
            get=|query| query.path.clone()
            set=|query, text| query.path = given(text)
        />
        <InputFilter
            page
            label="Host"
            get=|query| query.host.clone()
            set=|query, text| query.host = given(text)
        />
        <InputFilter
            page
            label="Status"
            kind=Input::Status
            get=|query| query.status.map(|status| status.to_string())
            set=|query, text| query.status = whole_number(&text)
        />
        <InputFilter
            page
            label="Since"
            kind=Input::Time
            get=|query| query.from_us.map(dom::local_time)
            set=|query, text| query.from_us = dom::parse_time(&text)
        />
        <InputFilter
            page
            label="Until"
            kind=Input::Time
            get=|query| query.until_us.map(dom::local_time)
            set=|query, text| {
                query.until_us = dom::parse_time(&text).map(|at| at.plus(REST_OF_SECOND));
            }
        />
    }
}

/// What an [`InputFilter`] takes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Input {
    #[default]
    Text,
    Status,
    /// A time in the browser's zone, to the second.
    Time,
}

/// A field into which you type one filter.
#[component]
fn InputFilter(
    page: Page,
    label: &'static str,
    #[prop(optional)] kind: Input,
    /// Shown while the field is empty.
    #[prop(optional)]
    example: Option<&'static str>,
    /// Reads this filter from a query.
    get: fn(&KeyQuery) -> Option<String>,
    /// Writes the field's text into a query.
    set: fn(&mut KeyQuery, String),
) -> impl IntoView {
    let (input_type, min, max) = match kind {
        Input::Text => ("text", None, None),
        Input::Status => ("number", Some("100"), Some("999")),
        Input::Time => ("datetime-local", Some("2000-01-01T00:00"), Some("9999-12-31T00:00")),
    };

    let value = Memo::new(move |_| page.query.with(get).unwrap_or_default());
    let on_change = move |event: web_sys::Event| {
        // A field for times reports each digit, also while its year is still 0020.
        let input: HtmlInputElement = event_target(&event);
        if input.check_validity() {
            page.change_query(|query| set(query, input.value().trim().to_owned()));
        }
    };

    view! {
        <label class="field" class:time=kind == Input::Time>
            <span>{label}</span>
            <input
                type=input_type
                name=label.to_lowercase()
                min=min
                max=max
                step=min.map(|_| "1")
                placeholder=example
                autocomplete="off"
                spellcheck="false"
                prop:value=move || value.get()
                on:change=on_change
            />
        </label>
    }
}

/// The "State" dropdown. Besides the states of keys, it offers sets of keys that are separate
/// fields of the query, such as "Stuck".
#[component]
fn StateFilter(page: Page) -> impl IntoView {
    let mut options = vec![
        Choice::new(ANY, "Any"),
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

/// The option of [`StateFilter`] that stands for `query`. In each of the query's flags, `None`
/// filters nothing, `Some(true)` keeps only such keys, and `Some(false)` only the others.
fn state_value(query: &KeyQuery) -> &'static str {
    match (query.state, query.stuck) {
        _ if query.needs_approval == Some(true) => "approval",
        _ if query.asking == Some(true) => "asking",
        _ if query.in_flight == Some(true) => "flight",
        (Some(state), _) => state.name(),
        (None, Some(true)) => "stuck",
        (None, Some(false)) => "moving",
        (None, None) => ANY,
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
    let value = move || page.query.get().age_min_s.map(|age| age.to_string()).unwrap_or_default();
    let on_change =
        move |value: String| page.change_query(|query| query.age_min_s = value.parse().ok());

    // An address can have any age.
    let other_age = Memo::new(move |_| {
        Some(value()).filter(|age| AGES.iter().all(|(seconds, _)| seconds != age))
    });
    live(move || {
        let mut options = Vec::from(AGES.map(|(seconds, text)| Choice::new(seconds, text)));
        options.extend(other_age.get().map(|age| Choice::new(&age, &format!("{age} s"))));
        view! { <SelectField label="Older than" options value on_change /> }
    })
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
    let mut options = vec![Choice::new(ANY, "Any")];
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
        None => ANY.to_owned(),
    };
    let on_change = move |value| {
        let name = given(value).map(|name| if name == ANONYMOUS { String::new() } else { name });
        page.change_query(|query| set(query, name));
    };

    view! { <SelectField label options value on_change /> }
}

/// The option's value for a group. An empty name needs another value, because [`ANY`] is empty.
fn option_value(name: &str) -> &str {
    if name.is_empty() { ANONYMOUS } else { name }
}
