//! The "Settle from file" page: in three steps, an operator decides many stuck keys from a payment
//! provider's export, which says what was paid. The server reads the file and writes the preview.

mod choice_parts;
mod choices;
mod confirm;
mod draft;
mod encoding;
mod list;
mod table;
mod times;

use latchkey_api::settlements::SettlementList;
use leptos::prelude::*;

use super::App;
use super::browser::fetch;
use super::widgets::confirm::{ConfirmDialog, Confirming};
use super::widgets::icons::Icon;
use super::widgets::live::live;
use super::widgets::page::PageContent;
use super::widgets::status::PageHeader;
use super::widgets::{fields, icons, page};
use crate::logic::actions::barred;
use crate::logic::settlements::Step;
use choices::MeaningStep;
use confirm::ConfirmStep;
use draft::{Draft, Problem};
use encoding::EncodingField;
use list::Settlements;
pub(crate) use list::{SettlementCards, follow_progress};

/// The page.
#[component]
pub(crate) fn SettlePage(app: App) -> impl IntoView {
    let (poll, data) = page::load(app, || (), |()| fetch::get::<SettlementList>("/settlements"));
    let draft = Draft::new(app, poll);
    let confirming = Confirming::new(app);
    fields::keep_across_sign_in(app, draft.reason, "latchkey-settle-reason");

    // Another file or sheet has other fields.
    let columns = draft.of_preview(|preview| Some(preview.columns.clone()));
    let meaning = move || columns.get().map(|columns| view! { <MeaningStep draft columns /> });
    let is_confirming = Memo::new(move |_| draft.step.get() == Step::Confirm);

    view! {
        <PageHeader app poll title="Settle from file" />
        <p class="lead">
            "Your provider's export says which stuck orders were paid. Latchkey marks those as \
             paid, and lets the unpaid ones be tried again. Nothing changes until you confirm."
        </p>
        <div class="card settle">
            <Steps draft />
            <h2 id="settle-step" tabindex="-1">{live(move || draft.heading())}</h2>
            // Hidden steps keep what you have entered.
            <div class="settle" hidden=move || draft.step.get() != Step::File>
                <FileStep draft />
            </div>
            <div hidden=move || draft.step.get() != Step::Meaning>{live(meaning)}</div>
            {live(move || is_confirming.get().then(|| view! { <ConfirmStep draft /> }))}
        </div>
        <PageContent poll><Settlements confirming poll data started=draft.started /></PageContent>
        <ConfirmDialog confirming poll />
    }
}

#[component]
fn Steps(draft: Draft) -> impl IntoView {
    let item = move |step: Step| {
        view! {
            <li aria-current=move || (draft.step.get() == step).then_some("step")>
                {step.title()}
            </li>
        }
    };
    view! { <ol class="steps" aria-label="Steps">{Step::ALL.map(item).collect_view()}</ol> }
}

/// Step 1: the operator chooses the file.
#[component]
fn FileStep(draft: Draft) -> impl IntoView {
    let why = draft.app.me().and_then(|me| barred(&me));
    let has_preview = draft.of_preview(|_| true);

    view! {
        <label class="file-choice">
            <Icon paths=icons::FILE />
            <span>"CSV, xlsx, xls or ods, up to 8 MiB"</span>
            <input
                type="file"
                id="settle-file"
                disabled=why.is_some()
                on:change=move |event| draft.open(&event)
            />
        </label>
        {why.map(|why| view! { <p class="faint">{why}</p> })}
        <p class="faint">
            "Use a fresh export with all payments since the orders got stuck, also the failed \
             ones. If your provider can export the idempotency key, include that column."
        </p>
        <p role="status" hidden=move || !draft.busy.get()>"Reading the file\u{2026}"</p>
        <Problem draft step=Step::File />
        <EncodingField draft step=Step::File />
        <div class="buttons start" hidden=move || !has_preview.get()>
            <button type="button" class="primary" on:click=move |_| draft.go_to(Step::Meaning)>
                "Next"
            </button>
        </div>
    }
}
