//! The dialog that ends something for good: a token, a session, a link, a proposal or a settlement.

use latchkey_api::access::EndAccess;
use latchkey_api::duplicates::{CheckDuplicates, CheckedDuplicates};
use latchkey_api::keys::operations::{EndProposal, Operated, OperationOutcome};
use latchkey_api::keys::orders::OrderTry;
use latchkey_api::problem::{Code, Problem};
use leptos::prelude::*;
use serde::de::IgnoredAny;

use super::parts::{self, live};
use super::{dialog, fields};
use crate::app::App;
use crate::app::browser::fetch;
use crate::app::browser::poll::Poll;
use crate::logic::actions::barred;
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
    /// Your reason, an order, and its try that has failed.
    Reopen { identity: String, failed: OrderTry },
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

    /// A button of this CSS `class` that opens the dialog, if you may make changes.
    pub(crate) fn button(self, class: &'static str, question: Question) -> AnyView {
        if self.app.me().is_none_or(|me| barred(&me).is_some()) {
            return ().into_any();
        }
        let (action, label) = (question.action, question.title.clone());
        let click = move |_| {
            self.question.set_value(question.clone());
            self.open.set(true);
        };
        view! { <button type="button" class=class aria-label=label on:click=click>{action}</button> }
            .into_any()
    }

    /// The dialog. After a request, `poll` loads again.
    pub(crate) fn dialog(self, poll: Poll) -> AnyView {
        let busy = RwSignal::new(false);
        let title = move || self.question.get_value().title;
        dialog::dialog(self.open, busy, title, move || self.form(busy, poll))
    }

    fn form(self, busy: RwSignal<bool>, poll: Poll) -> AnyView {
        let (reason, wrong) = (RwSignal::new(String::new()), RwSignal::new(None));
        let submit = move |event: web_sys::SubmitEvent| {
            event.prevent_default();
            let (question, reason) = (self.question.get_value(), reason.get_untracked());
            busy.set(true);
            leptos::task::spawn_local(async move {
                let ended = send(question, reason).await;
                // You may have left the page.
                if busy.try_set(false).is_none() {
                    self.open.set(ended.is_err());
                    wrong.try_set(ended.err());
                    poll.ask_now();
                }
            });
        };
        let Question { action, consequence, body, .. } = self.question.get_value();
        let needs_reason = body != RequestBody::Empty;
        let class =
            if matches!(body, RequestBody::Duplicates { .. }) { "primary" } else { "danger" };
        let is_reopening = matches!(body, RequestBody::Reopen { .. });
        let can_succeed = RwSignal::new(None);
        let is_off = move || {
            busy.get()
                || (needs_reason && reason.read().trim().is_empty())
                || (is_reopening && can_succeed.get() != Some(false))
        };
        view! {
            <form on:submit=submit>
                <p>{consequence}</p>
                {is_reopening.then(|| can_still_succeed(can_succeed))}
                {needs_reason.then(|| fields::reason(reason, "reasons", &[]))}
                {live(move || wrong.get().map(|failure| parts::change_failed(&failure)))}
                <div class="buttons">
                    <button type="button" on:click=move |_| self.open.set(false)>"Cancel"</button>
                    <button type="submit" class=class disabled=is_off>{action}</button>
                </div>
            </form>
        }
        .into_any()
    }
}

/// A customer who has only left the bank's page can come back. A reopened order would then be paid twice.
fn can_still_succeed(answer: RwSignal<Option<bool>>) -> AnyView {
    let choice = move |can_succeed: bool, text: &'static str| {
        view! {
            <label class="check">
                <input type="radio" name="can-succeed" value=can_succeed.to_string()
                    on:change=move |_| answer.set(Some(can_succeed)) />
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
    .into_any()
}

async fn send(Question { path, body, .. }: Question, reason: String) -> fetch::ApiResult<Ended> {
    match body {
        RequestBody::Empty => fetch::post(&path, &()).await,
        RequestBody::Reason => fetch::post(&path, &EndAccess { reason }).await,
        RequestBody::Duplicates { ids } => {
            fetch::post::<CheckedDuplicates>(&path, &CheckDuplicates { ids, reason }).await?;
            Ok(Ended { _id: IgnoredAny })
        }
        RequestBody::Proposal { id } => {
            fetch::post(&path, &EndProposal { proposal: id, reason }).await
        }
        RequestBody::Reopen { identity, failed } => {
            ended_if_done(fetch::post(&path, &failed.reopening(&identity, reason)).await?)
        }
    }
}

/// An operation that has changed nothing keeps the dialog open, with its reason. A proposal is on the key's page.
fn ended_if_done(Operated { outcome, detail, .. }: Operated) -> fetch::ApiResult<Ended> {
    let status = outcome.or_unknown().status();
    if status == 200 || outcome == OperationOutcome::NeedsApproval {
        return Ok(Ended { _id: IgnoredAny });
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

/// What has ended. A problem has no id.
#[derive(serde::Deserialize)]
struct Ended {
    #[serde(rename = "id")]
    _id: IgnoredAny,
}
