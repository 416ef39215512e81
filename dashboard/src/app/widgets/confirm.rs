//! The dashboard's confirmation dialog for changes that need one request, such as revoking a token,
//! declining a proposed change, or reopening an order so that it can be paid again.

use latchkey_api::access::EndAccess;
use latchkey_api::duplicates::{CheckDuplicates, CheckedDuplicates};
use latchkey_api::keys::operations::{EndProposal, Operated, OperationOutcome, Selected};
use latchkey_api::keys::orders::OrderTry;
use latchkey_api::problem::{Code, Problem};
use leptos::prelude::*;
use serde::de::IgnoredAny;

use super::dialog::{CloseButton, Dialog};
use super::fields::ReasonField;
use super::live::live;
use super::notices::ChangeFailureAlert;
use crate::app::App;
use crate::app::browser::fetch;
use crate::app::browser::poll::Poll;
use crate::app::browser::send_once::send_once;
use crate::logic::failure::Failure;

/// What you are asked to confirm.
#[derive(Clone, Default)]
pub(crate) struct Question {
    /// The text of the button that opens the dialog, and of the button that confirms.
    pub(crate) action: &'static str,
    /// The action, and what it is about.
    pub(crate) title: String,
    /// What follows if you confirm.
    pub(crate) consequence: &'static str,
    /// Where the request goes.
    pub(crate) path: String,
    pub(crate) body: RequestBody,
}

/// What the request of a [`Question`] carries.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) enum RequestBody {
    /// Nothing, so the dialog asks for no reason.
    #[default]
    Empty,
    /// Your reason.
    Reason,
    /// Your reason, and the id of the proposal that you saw.
    Proposal { id: String },
    /// Your reason, and the entries of "May have run twice" that you have checked.
    Duplicates { ids: Vec<String> },
    /// Your reason, an order, and its try (one attempt to pay it) whose payment has failed.
    Reopen { order: Selected, failed: OrderTry },
}

/// A page's dialog, and its current question.
#[derive(Clone, Copy)]
pub(crate) struct Confirming {
    pub(crate) app: App,
    open: RwSignal<bool>,
    question: StoredValue<Question>,
}

impl Confirming {
    pub(crate) fn new(app: App) -> Self {
        Self { app, open: RwSignal::new(false), question: StoredValue::default() }
    }
}

/// A button that opens the page's [`ConfirmDialog`]. Nothing if you may not make changes.
#[component]
pub(crate) fn ConfirmButton(
    confirming: Confirming,
    /// The button's CSS class.
    #[prop(optional)]
    class: &'static str,
    /// What the dialog asks.
    question: Question,
) -> impl IntoView {
    if !confirming.app.may_change() {
        return ().into_any();
    }

    let action = question.action;
    let label = question.title.clone();
    let on_click = move |_| {
        confirming.question.set_value(question.clone());
        confirming.open.set(true);
    };

    view! { <button type="button" class=class aria-label=label on:click=on_click>{action}</button> }
        .into_any()
}

/// The dialog that all [`ConfirmButton`]s of a page share.
#[component]
pub(crate) fn ConfirmDialog(
    confirming: Confirming,
    /// Refreshed after each request.
    poll: Poll,
) -> impl IntoView {
    let busy = RwSignal::new(false);
    let title = move || confirming.question.get_value().title;

    view! { <Dialog open=confirming.open busy title><ConfirmForm confirming busy poll /></Dialog> }
}

/// The dialog's content. Submitting sends the request, and closes the dialog unless that fails.
#[component]
fn ConfirmForm(confirming: Confirming, busy: RwSignal<bool>, poll: Poll) -> impl IntoView {
    let reason = RwSignal::new(String::new());
    let failure = RwSignal::new(None);
    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let question = confirming.question.get_value();
        let reason = reason.get_untracked();

        send_once(busy, async move {
            let result = send(question, reason).await;
            let is_page_open = !busy.is_disposed();
            if is_page_open {
                confirming.open.set(result.is_err());
                failure.try_set(result.err());
                poll.refresh();
            }
        });
    };

    let Question { action, consequence, body, .. } = confirming.question.get_value();
    let needs_reason = body != RequestBody::Empty;
    let class = if matches!(body, RequestBody::Duplicates { .. }) { "primary" } else { "danger" };
    let is_reopening = matches!(body, RequestBody::Reopen { .. });

    let can_succeed = RwSignal::new(None);
    let is_disabled = move || {
        busy.get()
            || (needs_reason && reason.read().trim().is_empty())
            || (is_reopening && can_succeed.get() != Some(false))
    };

    view! {
        <form on:submit=on_submit>
            <p>{consequence}</p>
            {is_reopening.then(|| view! { <CanStillSucceed answer=can_succeed /> })}
            {needs_reason.then(|| view! { <ReasonField reason list_id="reasons" /> })}
            {live(move || failure.get().map(|failure| view! { <ChangeFailureAlert failure /> }))}
            <div class="buttons">
                <CloseButton open=confirming.open busy text="Cancel" />
                <button type="submit" class=class disabled=is_disabled>{action}</button>
            </div>
        </form>
    }
}

/// Asks whether the payment can still succeed. Only "No" allows reopening: a customer who has only
/// left the bank's page can come back, and a reopened order would then be paid twice.
#[component]
fn CanStillSucceed(
    /// `None` until you choose.
    answer: RwSignal<Option<bool>>,
) -> impl IntoView {
    let choice = move |can_succeed: bool, text: &'static str| {
        view! {
            <label class="check">
                <input
                    type="radio"
                    name="can-succeed"
                    value=can_succeed.to_string()
                    on:change=move |_| answer.set(Some(can_succeed))
                />
                <span>{text}</span>
            </label>
        }
    };
    let advice = move || {
        (answer.get() == Some(true)).then_some(
            "Cancel the payment at your provider first. Otherwise the customer may pay twice.",
        )
    };
    view! {
        <fieldset>
            <legend>"Can this payment still succeed?"</legend>
            {choice(true, "Yes, or I don't know")}
            {choice(false, "No, the provider shows it as failed or cancelled")}
            <p class="remedy" role="status">{live(advice)}</p>
        </fieldset>
    }
}

/// Posts the confirmed request with the operator's `reason`.
async fn send(Question { path, body, .. }: Question, reason: String) -> fetch::ApiResult<()> {
    match body {
        RequestBody::Empty => post(&path, &()).await,
        RequestBody::Reason => post(&path, &EndAccess { reason }).await,
        RequestBody::Duplicates { ids } => {
            fetch::post::<CheckedDuplicates>(&path, &CheckDuplicates { ids, reason }).await?;
            Ok(())
        }
        RequestBody::Proposal { id } => post(&path, &EndProposal { proposal: id, reason }).await,
        RequestBody::Reopen { order, failed } => {
            check_reopening(fetch::post(&path, &failed.reopening(order, reason)).await?)
        }
    }
}

/// Turns the result of a reopening into success or failure. A refusal keeps the dialog open, with
/// its reason. "Needs approval" counts as success, because the key's page then shows the proposal.
fn check_reopening(Operated { outcome, detail, .. }: Operated) -> fetch::ApiResult<()> {
    let status = outcome.or_unknown().status();
    if status == 200 || outcome == OperationOutcome::NeedsApproval {
        return Ok(());
    }

    Err(Failure::Problem(Box::new(Problem {
        r#type: String::new(),
        title: outcome.or_unknown().label().to_owned(),
        status,
        detail,
        code: if status >= 500 { Code::Internal } else { Code::Unprocessable }.into(),
        subcode: None,
        request: String::new(),
    })))
}

/// Posts `body`, and checks only that the response is a success.
async fn post(path: &str, body: &impl serde::Serialize) -> fetch::ApiResult<()> {
    fetch::post::<Ended>(path, body).await?;
    Ok(())
}

/// A successful response. Only its `id` is required: `fetch` ignores the HTTP status, so the `id`
/// is what tells it from an error's body, which has none.
#[derive(serde::Deserialize)]
struct Ended {
    #[serde(rename = "id")]
    _id: IgnoredAny,
}
