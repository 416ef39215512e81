//! The "Settle from file" page: in three steps, an operator decides many stuck keys from a payment provider's export,
//! which says what was paid. The server reads the file and writes the preview.

mod choice_parts;
mod choices;
mod confirm;
mod draft;
mod list;
mod table;
mod times;

use latchkey_api::settlements::SettlementList;
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::widgets::confirm::Confirming;
use super::widgets::icons::icon;
use super::widgets::parts::live;
use super::widgets::{fields, icons, page, parts, status};
use crate::logic::actions::barred;
use crate::logic::settlements::Step;
use draft::Draft;

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, data) = page::load(app, || (), |()| fetch::get::<SettlementList>("/settlements"));
    let (draft, confirming) = (Draft::new(app, poll), Confirming::new(app));
    fields::keep(app, draft.reason, "latchkey-settle-reason");
    // Another file or sheet has other fields.
    let columns = draft.of_preview(|preview| Some(preview.columns.clone()));
    let meaning = move || columns.get().map(|columns| untrack(|| choices::step(draft, &columns)));
    let is_confirming = Memo::new(move |_| draft.step.get() == Step::Confirm);
    view! {
        {status::top(app, poll, "Settle from file")}
        <p class="lead">
            "Your provider's export says which stuck orders were paid. Latchkey marks those as paid, \
             and lets the unpaid ones be tried again. Nothing changes until you confirm."
        </p>
        <div class="card settle">
            {steps(draft)}
            <h2 id="settle-step" tabindex="-1">{live(move || draft.heading())}</h2>
            // Hidden steps keep what you have entered.
            <div class="settle" hidden=move || draft.step.get() != Step::File>{file_step(draft)}</div>
            <div hidden=move || draft.step.get() != Step::Meaning>{live(meaning)}</div>
            {live(move || is_confirming.get().then(|| untrack(|| confirm::step(draft))))}
        </div>
        {page::content(poll, parts::failed, move || list::list(confirming, poll, data))}
        {confirming.dialog(poll)}
    }
    .into_any()
}

fn steps(draft: Draft) -> AnyView {
    let item = move |step: Step| {
        view! { <li aria-current=move || (draft.step.get() == step).then_some("step")>{step.title()}</li> }
    };
    view! { <ol class="steps" aria-label="Steps">{Step::ALL.map(item).collect_view()}</ol> }
        .into_any()
}

fn file_step(draft: Draft) -> AnyView {
    let why = draft.app.me().and_then(|me| barred(&me));
    let has_preview = draft.of_preview(|_| true);
    view! {
        <label class="file-choice">
            {icon(icons::FILE)}
            <span>"CSV, xlsx, xls or ods, up to 8 MiB"</span>
            <input type="file" id="settle-file" disabled=why.is_some() on:change=move |event| draft.open(&event) />
        </label>
        {why.map(|why| view! { <p class="faint">{why}</p> })}
        <p class="faint">
            "Use a fresh export with all payments since the orders got stuck, also the failed ones. \
             If your provider can export the idempotency key, include that column."
        </p>
        <p role="status" hidden=move || !draft.busy.get()>"Reading the file\u{2026}"</p>
        {draft.problem(Step::File)}
        <div class="buttons start" hidden=move || !has_preview.get()>
            <button type="button" class="primary" on:click=move |_| draft.go_to(Step::Meaning)>"Next"</button>
        </div>
    }
    .into_any()
}
