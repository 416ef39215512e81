//! Fields of forms: filters, choices, and the reason with its suggested texts.

use leptos::prelude::*;

use crate::app::{App, Who};

/// The label of the filter for the first day.
pub(crate) const FIRST_DAY: &str = "From (YYYY-MM-DD, UTC)";

/// The label of the filter for the last day.
pub(crate) const LAST_DAY: &str = "To (YYYY-MM-DD, UTC)";

/// A field that is filled from the address, and says when it was changed.
pub(crate) fn filter(
    label: &'static str,
    value: impl Fn() -> String + Send + 'static,
    changed: impl Fn(String) + 'static,
) -> AnyView {
    view! {
        <label class="field">
            <span>{label}</span>
            <input
                type="text" autocomplete="off" spellcheck="false" prop:value=value
                on:change=move |event| changed(event_target_value(&event).trim().to_owned())
            />
        </label>
    }
    .into_any()
}

/// A field of a few choices, the first of which is all of them.
pub(crate) fn choice(
    label: &'static str,
    choices: Vec<(String, String)>,
    value: impl Fn() -> String + Send + Clone + 'static,
    changed: impl Fn(String) + 'static,
) -> AnyView {
    let options = choices
        .into_iter()
        .map(|(name, text)| {
            let (value, own) = (value.clone(), name.clone());
            view! { <option value=name prop:selected=move || value() == own>{text}</option> }
        })
        .collect_view();
    view! {
        <label class="field">
            <span>{label}</span>
            <select id=format!("filter-{label}") aria-label=label on:change=move |event| changed(event_target_value(&event))>{options}</select>
        </label>
    }
    .into_any()
}

/// Common reasons to change a key.
pub(crate) const REASONS: [&str; 4] = [
    "The provider has no record of this request",
    "The provider has completed this request",
    "The gateway is gone",
    "Requested by the client, ticket ",
];

/// Restores `text` after a session has ended, also if single sign-on loads the page again.
pub(crate) fn keep(app: App, text: RwSignal<String>, name: &'static str) {
    let storage = || window().session_storage().ok().flatten();
    if let Some(kept) = storage().and_then(|it| it.get_item(name).ok().flatten()) {
        text.set(kept);
        let _ = storage().map(|it| it.remove_item(name));
    }
    on_cleanup(move || {
        let has_ended = app.who.try_get_untracked() == Some(Who::SignedOut);
        if let Some(text) = text.try_get_untracked().filter(|it| has_ended && !it.is_empty()) {
            let _ = storage().map(|it| it.set_item(name, &text));
        }
    });
}

/// The field for a reason, with `common` ones in the list `id`.
pub(crate) fn reason(
    reason: RwSignal<String>,
    id: &'static str,
    common: &[&'static str],
) -> AnyView {
    let options = common.iter().map(|&text| view! { <option value=text></option> }).collect_view();
    view! {
        <label class="field wide">
            <span>"Reason (for the audit log)"</span>
            <input type="text" required maxlength=latchkey_api::keys::operations::REASON_MAX.to_string()
                list=id autocomplete="off" data-focus="" bind:value=reason />
            <datalist id=id>{options}</datalist>
        </label>
    }
    .into_any()
}
