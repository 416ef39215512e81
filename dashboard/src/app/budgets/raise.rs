//! The dashboard's dialog in which an operator raises a rule's retry budgets for some minutes. A
//! retry budget limits how many retries reach the service.

use latchkey_api::budgets::{BudgetRaise, RaiseBudget};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::fetch;
use crate::app::browser::poll::Poll;
use crate::app::browser::send_once::send_once;
use crate::app::widgets::dialog::{CloseButton, Dialog};
use crate::app::widgets::fields::{ReasonField, whole_number};
use crate::app::widgets::live::live;
use crate::app::widgets::notices::ChangeFailureAlert;
use crate::logic::words::many;

/// The state that a page's [`RaiseButton`]s share with its [`RaiseDialog`]: whether the dialog is
/// open, and for which rule.
#[derive(Clone, Copy)]
pub(crate) struct Raising {
    app: App,
    open: RwSignal<bool>,
    rule: RwSignal<String>,
}

impl Raising {
    pub(crate) fn new(app: App) -> Self {
        Self { app, open: RwSignal::new(false), rule: RwSignal::new(String::new()) }
    }
}

/// A button that opens the page's [`RaiseDialog`]. Nothing if you may not make changes.
#[component]
pub(crate) fn RaiseButton(
    raising: Raising,
    /// The rule whose budgets to raise.
    rule: String,
) -> impl IntoView {
    if !raising.app.may_change() {
        return ().into_any();
    }

    let text = format!("Raise budget of {rule}\u{2026}");
    let on_click = move |_| {
        raising.rule.set(rule.clone());
        raising.open.set(true);
    };

    view! { <button type="button" class="small" on:click=on_click>{text}</button> }.into_any()
}

/// The dialog that all [`RaiseButton`]s of a page share.
#[component]
pub(crate) fn RaiseDialog(
    raising: Raising,
    /// Refreshed after a raise.
    poll: Poll,
) -> impl IntoView {
    let busy = RwSignal::new(false);
    let title = move || format!("Raise the budget of {}", raising.rule.get_untracked());

    view! { <Dialog open=raising.open busy title><RaiseForm raising busy poll /></Dialog> }
}

/// The dialog's fields. Submitting sends the raise, and closes the dialog if the server accepts it.
#[component]
fn RaiseForm(raising: Raising, busy: RwSignal<bool>, poll: Poll) -> impl IntoView {
    let per_s = RwSignal::new("20".to_owned());
    let minutes = RwSignal::new("15".to_owned());
    let reason = RwSignal::new(String::new());
    let last_failure = RwSignal::new(None);

    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        // The browser submits only whole numbers within the fields' ranges.
        let Some(per_s) = whole_number(&per_s.get_untracked()) else { return };
        let Some(minutes) = whole_number(&minutes.get_untracked()) else { return };
        let rule = raising.rule.get_untracked();
        let body = RaiseBudget { rule, per_s, minutes, reason: reason.get_untracked() };

        send_once(busy, async move {
            let raised = fetch::post::<BudgetRaise>("/budgets/raise", &body).await;
            let is_page_gone = busy.is_disposed();
            if is_page_gone {
                return;
            }
            if let Err(failure) = raised {
                last_failure.try_set(Some(failure));
                return;
            }

            raising.open.set(false);
            raising.app.announce(result(&body));
            poll.refresh();
        });
    };

    let action = move || {
        let ends_raise = whole_number::<u32>(&per_s.get()) == Some(0);
        if ends_raise { "End raise" } else { "Raise budget" }
    };
    let alert = move || last_failure.get().map(|failure| view! { <ChangeFailureAlert failure /> });

    view! {
        <form on:submit=on_submit>
            <p>
                "More retries reach the service, so check that it has recovered. This raises the \
                 rule's budget, and that of each client. 0 ends a raise."
            </p>
            <div class="filters">
                <NumberField label="More retries a second" value=per_s min="0" max="10000" />
                <NumberField label="For minutes" value=minutes min="1" max="1440" />
            </div>
            <ReasonField
                reason
                list_id="raise-reasons"
                suggestions=&["The service has recovered"]
            />
            {live(alert)}
            <div class="buttons">
                <CloseButton open=raising.open busy text="Cancel" />
                <button type="submit" class="primary" disabled=move || busy.get()>
                    {live(action)}
                </button>
            </div>
        </form>
    }
}

/// What the server has done on this request.
fn result(RaiseBudget { rule, per_s, minutes, .. }: &RaiseBudget) -> String {
    if *per_s == 0 {
        return format!("The budgets of {rule} are no longer raised");
    }
    format!(
        "The budgets of {rule} are raised by {per_s}/s for {}",
        many((*minutes).into(), "minute")
    )
}

#[component]
fn NumberField(
    label: &'static str,
    value: RwSignal<String>,
    min: &'static str,
    max: &'static str,
) -> impl IntoView {
    view! {
        <label class="field">
            <span>{label}</span>
            <input type="number" required min=min max=max bind:value=value />
        </label>
    }
}
