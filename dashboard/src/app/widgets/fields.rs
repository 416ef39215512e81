//! Fields of forms: filters, choices, and the reason with its suggested texts.

use latchkey_api::keys::operations::REASON_MAX;
use leptos::prelude::*;

use crate::app::browser::dom::session_storage;
use crate::app::{App, Who};

/// The label of the filter for the first day.
pub(crate) const FIRST_DAY: &str = "From (YYYY-MM-DD, UTC)";

/// The label of the filter for the last day.
pub(crate) const LAST_DAY: &str = "To (YYYY-MM-DD, UTC)";

/// A text field that reports its text when you leave it or press Enter.
#[component]
pub(crate) fn TextField(
    label: &'static str,
    /// The text to show.
    #[prop(into)]
    value: TextProp,
    /// Gets the trimmed text.
    on_change: impl Fn(String) + 'static,
) -> impl IntoView {
    view! {
        <label class="field">
            <span>{label}</span>
            <input
                type="text"
                autocomplete="off"
                spellcheck="false"
                prop:value=move || value.get().into_owned()
                on:change=move |event| on_change(event_target_value(&event).trim().to_owned())
            />
        </label>
    }
}

/// An option of a [`SelectField`].
#[derive(Clone)]
pub(crate) struct Choice {
    pub(crate) value: String,
    text: String,
}

impl Choice {
    pub(crate) fn new(value: &str, text: &str) -> Self {
        Self { value: value.to_owned(), text: text.to_owned() }
    }

    /// An option whose text is its value.
    pub(crate) fn plain(value: &str) -> Self {
        Self::new(value, value)
    }
}

/// A dropdown.
#[component]
pub(crate) fn SelectField(
    /// Also part of the element's id, so it must be unique on the page.
    label: &'static str,
    options: Vec<Choice>,
    /// The value of the selected option.
    #[prop(into)]
    value: TextProp,
    /// Gets the value of the option that you chose.
    on_change: impl Fn(String) + 'static,
) -> impl IntoView {
    let options = options.into_iter().map(|choice| option(choice, value.clone())).collect_view();
    view! {
        <label class="field">
            <span>{label}</span>
            <select
                id=format!("filter-{label}")
                aria-label=label
                on:change=move |event| on_change(event_target_value(&event))
            >
                {options}
            </select>
        </label>
    }
}

fn option(Choice { value, text }: Choice, selected: TextProp) -> AnyView {
    let own_value = value.clone();
    let is_selected = move || selected.get().as_str() == own_value;
    view! { <option value=value prop:selected=is_selected>{text}</option> }.into_any()
}

/// The whole number in the `text` of a number field, if it fits into `T`. Browsers accept `20.0`
/// and `2e1` as 20, and hand them over as they were typed.
pub(crate) fn whole_number<T: TryFrom<u64>>(text: &str) -> Option<T> {
    let number = js_sys::parse_float(text);
    let is_whole = number >= 0.0 && number.fract() == 0.0;
    if is_whole { T::try_from(number as u64).ok() } else { None }
}

/// Common reasons to change a key.
pub(crate) const REASONS: [&str; 4] = [
    "The service has no record of this request",
    "The service has completed this request",
    "The gateway is gone",
    "Requested by the client, ticket ",
];

/// Keeps a field's `text` while the user has to sign in again, also if single sign-on reloads the
/// page.
///
/// If the field disappears because the session has ended, its text is saved in the browser's
/// session storage under `storage_key`. The next call with that key restores it, once.
pub(crate) fn keep_across_sign_in(app: App, text: RwSignal<String>, storage_key: &'static str) {
    if let Some(storage) = session_storage()
        && let Ok(Some(kept)) = storage.get_item(storage_key)
    {
        text.set(kept);
        let _ = storage.remove_item(storage_key);
    }

    on_cleanup(move || {
        let has_ended = app.who.try_get_untracked() == Some(Who::SignedOut);
        if has_ended
            && let Some(text) = text.try_get_untracked()
            && !text.is_empty()
            && let Some(storage) = session_storage()
        {
            let _ = storage.set_item(storage_key, &text);
        }
    });
}

/// The field for the reason that goes into the audit log.
///
/// In a dialog it gets the focus, because the dialog looks for the attribute `data-focus`.
#[component]
pub(crate) fn ReasonField(
    /// Bound to the field.
    reason: RwSignal<String>,
    /// The id of the `datalist` with the suggestions.
    list_id: &'static str,
    /// Common reasons, which the browser suggests.
    #[prop(optional)]
    suggestions: &'static [&'static str],
) -> impl IntoView {
    let options = suggestions.iter().map(|&text| view! { <option value=text></option> });

    view! {
        <label class="field wide">
            <span>"Reason (for the audit log)"</span>
            <input
                type="text"
                required
                maxlength=REASON_MAX.to_string()
                list=list_id
                autocomplete="off"
                data-focus=""
                bind:value=reason
            />
            <datalist id=list_id>{options.collect_view()}</datalist>
        </label>
    }
}
