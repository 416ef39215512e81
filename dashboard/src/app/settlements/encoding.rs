//! The choice of a CSV file's encoding on the page "Settle from file". It appears when the server
//! cannot read a cell that it needs.

use latchkey_api::settlements::SettleChoices;
use leptos::prelude::*;

use super::Draft;
use crate::app::widgets::fields::{Choice, SelectField};
use crate::app::widgets::live::live;
use crate::logic::settlements::{DEFAULT_ENCODING, ENCODINGS, Step};

/// The dropdown for the encoding.
#[component]
pub(super) fn EncodingField(
    draft: Draft,
    /// The field is shown only while you are at this step.
    step: Step,
) -> impl IntoView {
    let chosen = Memo::new(move |_| draft.choices.with(|choices| choices.encoding.clone()));
    let is_shown = Memo::new(move |_| {
        draft.step.get() == step && (draft.needs_encoding() || !chosen.get().is_empty())
    });

    let value = move || {
        let chosen = chosen.get();
        if chosen.is_empty() { DEFAULT_ENCODING.to_owned() } else { chosen }
    };
    // Another encoding spells columns and values differently, so reset the choices that name them.
    let choose = move |encoding| {
        let SettleChoices { exported_at, time_zone, rule, .. } = draft.choices.get_untracked();
        let kept = SettleChoices { encoding, exported_at, time_zone, rule, ..Default::default() };
        draft.choices.set(kept);
    };

    live(move || {
        is_shown.get().then(|| {
            let options = ENCODINGS.iter().map(|(label, text)| Choice::new(label, text)).collect();
            view! {
                <div class="filters" on:change=move |event| {
                    // Step 2 would ask for the same preview again.
                    event.stop_propagation();
                    draft.refresh_preview();
                }>
                    <SelectField label="Encoding" options value on_change=choose />
                </div>
            }
        })
    })
}
