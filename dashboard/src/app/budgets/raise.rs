//! Raises a rule's retry budgets for a while.

use latchkey_api::budgets::{BudgetRaise, RaiseBudget};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::fetch;
use crate::app::browser::poll::Poll;
use crate::app::widgets::parts::live;
use crate::app::widgets::{dialog, fields, parts};
use crate::logic::actions::barred;

/// The dialog, and the rule that it is about.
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

    /// A button that opens it, if you may make changes.
    pub(crate) fn button(self, rule: String) -> AnyView {
        if self.app.me().is_none_or(|me| barred(&me).is_some()) {
            return ().into_any();
        }
        let text = format!("Raise budget of {rule}\u{2026}");
        let click = move |_| {
            self.rule.set(rule.clone());
            self.open.set(true);
        };
        view! { <button type="button" class="small" on:click=click>{text}</button> }.into_any()
    }

    /// After a raise, `poll` loads again.
    pub(crate) fn dialog(self, poll: Poll) -> AnyView {
        let busy = RwSignal::new(false);
        let title = move || format!("Raise the budget of {}", self.rule.get_untracked());
        dialog::dialog(self.open, busy, title, move || self.form(busy, poll))
    }

    fn form(self, busy: RwSignal<bool>, poll: Poll) -> AnyView {
        let [per_s, minutes, reason] = ["20", "15", ""].map(|it| RwSignal::new(it.to_owned()));
        let wrong = RwSignal::new(None);
        let submit = move |event: web_sys::SubmitEvent| {
            event.prevent_default();
            let [per_s, minutes] =
                [per_s, minutes].map(|it| it.get_untracked().parse().unwrap_or(u32::MAX));
            let body = RaiseBudget {
                rule: self.rule.get_untracked(),
                per_s,
                minutes,
                reason: reason.get_untracked(),
            };
            busy.set(true);
            leptos::task::spawn_local(async move {
                let raised = fetch::post::<BudgetRaise>("/budgets/raise", &body).await;
                // You may have left the page.
                if busy.try_set(false).is_some() {
                    return;
                }
                if let Err(failure) = raised {
                    wrong.try_set(Some(failure));
                    return;
                }
                self.open.set(false);
                self.app.say(format!("Raised by {per_s} retries a second for {minutes} minutes"));
                poll.ask_now();
            });
        };
        let number = |label: &'static str,
                      value: RwSignal<String>,
                      min: &'static str,
                      max: &'static str| {
            view! {
                <label class="field"><span>{label}</span><input type="number" required min=min max=max bind:value=value /></label>
            }
        };
        view! {
            <form on:submit=submit>
                <p>"More retries reach the service, so check that it has recovered. This raises the rule's budget, and that of each client. 0 ends a raise."</p>
                <div class="filters">
                    {number("More retries a second", per_s, "0", "10000")}{number("For minutes", minutes, "1", "1440")}
                </div>
                {fields::reason(reason, "raise-reasons", &["The service has recovered"])}
                {live(move || wrong.get().map(|failure| parts::change_failed(&failure)))}
                <div class="buttons">
                    <button type="button" on:click=move |_| self.open.set(false)>"Cancel"</button>
                    <button type="submit" class="primary" disabled=move || busy.get()>"Raise budget"</button>
                </div>
            </form>
        }
        .into_any()
    }
}
