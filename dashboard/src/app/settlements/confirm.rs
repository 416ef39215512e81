//! Step 3 of deciding stuck keys from a payment provider's export: the operator checks the changes,
//! and confirms them.

use latchkey_api::settlements::{RowAction, SettlementPreview};
use leptos::prelude::*;

use super::draft::Problem;
use super::{Draft, table};
use crate::app::widgets::fields::ReasonField;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::Notice;
use crate::app::widgets::requests::request_list;
use crate::logic::settlements::{Step, advice, further_notes, start_label};
use crate::logic::words::Tone;

/// The table of changes, and the button that makes them.
#[component]
pub(super) fn ConfirmStep(draft: Draft) -> impl IntoView {
    let preview = Memo::new(move |_| draft.current());
    let changes = Memo::new(move |_| {
        preview.with(|preview| preview.as_ref().map_or(0, |preview| preview.changes))
    });
    let proposals = Memo::new(move |_| {
        preview.with(|preview| preview.as_ref().map_or(0, SettlementPreview::proposals))
    });
    let is_disabled = move || {
        draft.busy.get()
            || changes.get() == 0
            || draft.reason.with(|reason| reason.trim().is_empty())
    };
    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        if !untrack(is_disabled) {
            draft.start();
        }
    };

    view! {
        <form
            id="settle-confirm"
            on:submit=on_submit
            aria-busy=move || draft.busy.get().to_string()
        >
            {live(move || preview.with(|preview| preview.as_ref().map(changes_of)))}
            <Problem draft step=Step::Confirm />
            <ReasonField
                reason=draft.reason
                list_id="settle-reasons"
                suggestions=&["The provider's export of "]
            />
            <div class="buttons start">
                <button type="button" on:click=move |_| draft.go_to(Step::Meaning)>"Back"</button>
                <button
                    type="button"
                    disabled=move || draft.busy.get()
                    on:click=move |_| draft.download_table()
                >
                    "Download table"
                </button>
                <button type="submit" class="primary" disabled=is_disabled>
                    {live(move || start_label(changes.get(), proposals.get()))}
                </button>
            </div>
        </form>
    }
}

fn changes_of(preview: &SettlementPreview) -> AnyView {
    let is_paid_twice = preview.actions.iter().any(|count| count.action == RowAction::PaidTwice);
    let paid_twice = is_paid_twice.then(|| {
        let title = "The file shows orders that were paid more than once".to_owned();
        let detail = "They are first in the table. Check each with your provider, and refund what \
                      was paid too much.";
        view! { <div id="paid-twice"><Notice tone=Tone::Bad title detail /></div> }
    });

    let missing = (!preview.missing.is_empty()).then(|| {
        let title = "Some orders stay stuck with these choices".to_owned();
        let advice: Vec<_> = preview.missing.iter().map(|choice| choice.text(advice)).collect();
        view! { <Notice tone=Tone::Warn title detail=advice.join(" ") /> }.into_any()
    });
    let notes =
        further_notes(preview).into_iter().map(|note| view! { <li>{note}</li> }).collect_view();

    view! {
        {paid_twice}
        {missing}
        {table::counts(preview)}
        {table::table(preview)}
        {request_list(&preview.requests)}
        <ul class="notes faint">{notes}</ul>
    }
    .into_any()
}
