//! Says on every page that the store has lost data, until an operator acknowledges it.

use latchkey_api::data_loss::{Acknowledge, StoreLoss, StoreStatus};
use leptos::prelude::*;

use super::App;
use super::browser::{fetch, poll};
use super::widgets::fields;
use super::widgets::parts::{date_and_time, failed, live, notice};
use crate::logic::actions::barred;
use crate::logic::words::Tone;

const EVERY_MS: u64 = 15_000;

pub(crate) fn banner(app: App) -> AnyView {
    let take = move |status: StoreStatus| {
        // Drawing it again would take the focus from the form.
        if app.loss.with_untracked(|known| *known != status.loss) {
            app.loss.set(status.loss);
        }
    };
    poll::poll(app, EVERY_MS, || fetch::get("/store"), take);
    live(move || app.loss.get().map(|loss| draw(app, &loss)))
}

fn draw(app: App, loss: &StoreLoss) -> AnyView {
    let (from, until) =
        (date_and_time(loss.from_us), date_and_time(loss.until_us.saturating_add(999_999)));
    let title = format!("The store has lost keys from {from} to {until}");
    app.say(title.clone());
    let detail = format!(
        "{}. Retries of these requests can run again. Restore your latest backup, and tell the \
         owners of your services. Rules that reject requests after a loss run them again when you \
         acknowledge it.",
        loss.cause
    );
    let form = app.me().filter(|me| barred(me).is_none()).map(|_| form(app, loss.until_us));
    notice(Tone::Bad, title, detail, form)
}

fn form(app: App, until_us: u64) -> AnyView {
    let (reason, wrong) = (RwSignal::new(String::new()), RwSignal::new(None));
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let body = Acknowledge { until_us, reason: reason.get_untracked() };
        leptos::task::spawn_local(async move {
            match fetch::post("/store/acknowledge", &body).await {
                Ok(StoreStatus { loss }) => app.loss.set(loss),
                Err(failure) => drop(wrong.try_set(Some(failure))),
            }
        });
    };
    view! {
        <form class="acknowledge" on:submit=submit>
            {fields::reason(reason, "loss-reasons", &["The latest backup is restored", "The owners of the services know"])}
            <button type="submit">"Acknowledge loss"</button>
        </form>
        {live(move || wrong.get().map(|failure| failed(&failure)))}
    }
    .into_any()
}
