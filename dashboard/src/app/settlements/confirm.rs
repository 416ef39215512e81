//! Step 3 of deciding stuck keys from a payment provider's export: the operator checks the changes, and confirms them.

use latchkey_api::settlements::{RowAction, SettlementPreview};
use leptos::prelude::*;

use super::{Draft, table};
use crate::app::widgets::parts::live;
use crate::app::widgets::{fields, parts};
use crate::logic::settlements::{Step, advice, further_notes};
use crate::logic::words::{self, Tone};

pub(super) fn step(draft: Draft) -> AnyView {
    let preview = Memo::new(move |_| draft.current());
    let changes = Memo::new(move |_| preview.with(|it| it.as_ref().map_or(0, |it| it.changes)));
    let is_off = move || {
        draft.busy.get() || changes.get() == 0 || draft.reason.with(|it| it.trim().is_empty())
    };
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        if !untrack(is_off) {
            draft.start();
        }
    };
    view! {
        <form id="settle-confirm" on:submit=submit aria-busy=move || draft.busy.get().to_string()>
            {live(move || preview.with(|preview| preview.as_ref().map(changes_of)))}
            {draft.problem(Step::Confirm)}
            {fields::reason(draft.reason, "settle-reasons", &["The provider's export of "])}
            <div class="buttons start">
                <button type="button" on:click=move |_| draft.go_to(Step::Meaning)>"Back"</button>
                <button type="button" disabled=move || draft.busy.get()
                    on:click=move |_| draft.download_table()>"Download table"</button>
                <button type="submit" class="primary" disabled=is_off>
                    {live(move || format!("Settle {}", words::keys(changes.get())))}
                </button>
            </div>
        </form>
    }
    .into_any()
}

fn changes_of(preview: &SettlementPreview) -> AnyView {
    let is_paid_twice = preview.actions.iter().any(|count| count.action == RowAction::PaidTwice);
    let paid_twice = is_paid_twice.then(|| {
        let title = "The file shows orders that were paid more than once".to_owned();
        let detail = "They are first in the table. Check each with your provider, and refund what \
                      was paid too much.";
        view! { <div id="paid-twice">{parts::notice(Tone::Bad, title, detail.to_owned(), None)}</div> }
    });
    let missing = (!preview.missing.is_empty()).then(|| {
        let title = "Some orders stay stuck with these choices".to_owned();
        let advice: Vec<_> = preview.missing.iter().map(|choice| choice.text(advice)).collect();
        parts::notice(Tone::Warn, title, advice.join(" "), None)
    });
    let notes =
        further_notes(preview).into_iter().map(|note| view! { <li>{note}</li> }).collect_view();
    view! {
        {paid_twice}{missing}
        {table::counts(preview)}
        {table::table(preview)}
        <ul class="notes faint">{notes}</ul>
    }
    .into_any()
}
