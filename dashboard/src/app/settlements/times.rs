//! The fields in which an operator says how recent a payment provider's export is. An old line that
//! says "failed" must not unblock a key whose later attempt may have paid.

use latchkey_api::settlements::MissingChoice;
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use super::Draft;
use super::choice_parts::{MissingWarning, column_options};
use crate::app::browser::dom;
use crate::app::widgets::fields::SelectField;
use crate::app::widgets::live::live;

/// The column with the times, their zone, and the time of the export.
#[component]
pub(super) fn TimeFields(draft: Draft, columns: Vec<String>) -> impl IntoView {
    let options = column_options("None", &columns);
    let found = draft.of_preview(|preview| preview.time_column.clone());
    let column = move || {
        let chosen = draft.choices.with(|choices| choices.time_column.clone());
        chosen.or_else(|| found.get().map(|column| column.name)).unwrap_or_default()
    };
    let set_column = move |name| draft.choices.update(|choices| choices.time_column = Some(name));

    let needs_zone = Memo::new(move |_| {
        found.get().is_some_and(|column| !column.has_zone)
            || draft.choices.with(|choices| !choices.time_zone.is_empty())
    });
    let example = move || {
        found.get().map(|column| format!("The first time in the file is {}. ", column.example))
    };

    view! {
        <fieldset id="settle-times">
            <legend>"How recent is the file?"</legend>
            <div class="filters">
                <SelectField label="Time column" options value=column on_change=set_column />
                {live(move || needs_zone.get().then(|| view! { <ZoneField draft /> }))}
            </div>
            <ExportTimeField draft />
            <p class="faint">
                {live(example)}
                "An order is only released if the file is newer than its last attempt. If the \
                 export ends earlier than it was made, or your provider's reports lag, enter the \
                 earlier time."
            </p>
            <MissingWarning draft choice=MissingChoice::TimeZone />
            <MissingWarning draft choice=MissingChoice::ExportedAt />
        </fieldset>
    }
}

#[component]
fn ZoneField(draft: Draft) -> impl IntoView {
    let zone = draft.choices.with_untracked(|choices| choices.time_zone.clone());
    let set_zone = move |event| {
        let zone = event_target_value(&event).trim().to_owned();
        draft.choices.update(|choices| choices.time_zone = zone);
    };

    view! {
        <label class="field">
            <span>"Time zone of the file"</span>
            <input
                type="text"
                name="zone"
                list="settle-zones"
                autocomplete="off"
                spellcheck="false"
                placeholder="Such as Europe/Berlin"
                prop:value=zone
                on:change=set_zone
            />
            <datalist id="settle-zones">
                <option value="UTC"></option>
                <option value=dom::time_zone()></option>
            </datalist>
        </label>
    }
}

/// The field for when the export was made, with a button that takes the file's save time. There is
/// no button "now": the file cannot know anything that happened after it was saved.
#[component]
fn ExportTimeField(draft: Draft) -> impl IntoView {
    let stated = draft.choices.with_untracked(|choices| dom::parse_time(&choices.exported_at));
    // Only the button sets this. Previews must not replace what you are typing.
    let shown = RwSignal::new(stated.map(dom::local_time).unwrap_or_default());

    let set_time = move |at: Option<StoreTime>| {
        draft.choices.update(|choices| choices.exported_at = at.map(dom::iso).unwrap_or_default());
    };
    let use_saved_time = move |_| {
        let saved_at = draft.file.with_value(|file| file.saved_at);
        shown.set(dom::local_time(saved_at));
        // The save time is on the browser's clock. Convert it to the store's, which times the keys.
        set_time(Some(StoreTime(
            saved_at.0.saturating_add_signed(draft.app.ahead_us.get_untracked()),
        )));
        draft.refresh_preview();
    };

    view! {
        <div class="export-time">
            <label class="field">
                <span>{format!("Time of the export ({})", dom::time_zone())}</span>
                <input
                    type="datetime-local"
                    name="exported"
                    step="1"
                    bind:value=shown
                    on:change=move |event| set_time(dom::parse_time(&event_target_value(&event)))
                />
            </label>
            <button type="button" id="use-saved-time" on:click=use_saved_time>
                "Use the file's save time"
            </button>
        </div>
    }
}
