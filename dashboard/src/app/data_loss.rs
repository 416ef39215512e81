//! Says on every page that the store has lost data, until an operator acknowledges it.

use std::time::Duration;

use latchkey_api::data_loss::{Acknowledge, StoreLoss, StoreStatus};
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use super::App;
use super::browser::send_once::send_once;
use super::browser::{fetch, poll};
use super::widgets::fields::ReasonField;
use super::widgets::live::live;
use super::widgets::notices::{FailureAlert, Notice};
use super::widgets::times::date_and_time;
use crate::logic::words::Tone;

const EVERY_MS: u64 = 15_000;

/// Polls the store's status, and shows a loss if there is one.
#[component]
pub(crate) fn DataLossBanner(app: App) -> impl IntoView {
    let on_response = move |status: StoreStatus| {
        // Drawing it again would take the focus from the form.
        if app.loss.with_untracked(|known| *known != status.loss) {
            app.loss.set(status.loss);
        }
    };
    poll::poll(app, EVERY_MS, || fetch::get("/store"), on_response);

    live(move || app.loss.get().map(|loss| view! { <LossNotice app loss /> }))
}

#[component]
fn LossNotice(app: App, loss: StoreLoss) -> impl IntoView {
    let from = date_and_time(loss.from_us);
    // Times are shown in whole seconds. Round the end up, so that they cover the whole loss.
    let until = date_and_time(loss.until_us.plus(Duration::from_micros(999_999)));
    let title = format!("The store has lost keys from {from} to {until}");
    app.announce(title.clone());

    let detail = format!(
        "{}. Retries of these requests can run again. Restore your latest backup, and tell the \
         owners of your services. {}",
        loss.cause,
        loss.consequence()
    );
    let form = app.may_change().then(|| view! { <AcknowledgeForm app until=loss.until_us /> });

    view! { <Notice tone=Tone::Bad title detail>{form}</Notice> }
}

#[component]
fn AcknowledgeForm(
    app: App,
    /// The end of the loss that you acknowledge.
    until: StoreTime,
) -> impl IntoView {
    let reason = RwSignal::new(String::new());
    let busy = RwSignal::new(false);
    let last_failure = RwSignal::new(None);
    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let body = Acknowledge { until_us: until, reason: reason.get_untracked() };
        send_once(busy, async move {
            match fetch::post("/store/acknowledge", &body).await {
                Ok(StoreStatus { loss }) => app.loss.set(loss),
                Err(failure) => drop(last_failure.try_set(Some(failure))),
            }
        });
    };

    view! {
        <form class="acknowledge" on:submit=on_submit>
            <ReasonField
                reason
                list_id="loss-reasons"
                suggestions=&["The latest backup is restored", "The owners of the services know"]
            />
            <button type="submit">"Acknowledge loss"</button>
        </form>
        {live(move || last_failure.get().map(|failure| view! { <FailureAlert failure /> }))}
    }
}
