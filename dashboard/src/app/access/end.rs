//! Revokes a token, or ends a session.

use latchkey_api::access::EndAccess;
use leptos::prelude::*;
use serde::de::IgnoredAny;

use crate::app::parts::{self, live};
use crate::app::poll::Poll;
use crate::app::{App, dialog, fetch, fields};
use crate::logic::actions::barred;

/// The dialog, and what it is about: the action, the user, and the request's path.
#[derive(Clone, Copy)]
pub(super) struct Ending {
    pub(super) app: App,
    open: RwSignal<bool>,
    about: StoredValue<(&'static str, String, String)>,
}

impl Ending {
    pub(super) fn new(app: App) -> Self {
        Self { app, open: RwSignal::new(false), about: StoredValue::default() }
    }

    /// A button that opens it, if you may make changes.
    pub(super) fn button(self, action: &'static str, user: &str, path: String) -> AnyView {
        if self.app.me().is_none_or(|me| barred(&me).is_some()) {
            return ().into_any();
        }
        let (label, user) = (format!("{action} of {user}"), user.to_owned());
        let click = move |_| {
            self.about.set_value((action, user.clone(), path.clone()));
            self.open.set(true);
        };
        view! { <button type="button" class="small" aria-label=label on:click=click>{action}</button> }.into_any()
    }

    /// Afterwards, `poll` loads again.
    pub(super) fn dialog(self, poll: Poll) -> AnyView {
        let busy = RwSignal::new(false);
        let title =
            move || self.about.with_value(|(action, user, _)| format!("{action} of {user}"));
        dialog::dialog(self.open, busy, title, move || self.form(busy, poll))
    }

    fn form(self, busy: RwSignal<bool>, poll: Poll) -> AnyView {
        let (reason, wrong) = (RwSignal::new(String::new()), RwSignal::new(None));
        let submit = move |event: web_sys::SubmitEvent| {
            event.prevent_default();
            let (path, body) =
                (self.about.get_value().2, EndAccess { reason: reason.get_untracked() });
            busy.set(true);
            leptos::task::spawn_local(async move {
                let ended = fetch::post::<Ended>(&path, &body).await;
                // You may have left the page.
                if busy.try_set(false).is_none() {
                    self.open.set(ended.is_err());
                    wrong.try_set(ended.err());
                    poll.ask_now();
                }
            });
        };
        view! {
            <form on:submit=submit>
                <p>"You cannot undo this. A revoked token ends with its sessions. After a session, its user can sign in again."</p>
                {fields::reason(reason, "reasons", &[])}
                {live(move || wrong.get().map(|failure| parts::change_failed(&failure)))}
                <div class="buttons">
                    <button type="button" on:click=move |_| self.open.set(false)>"Cancel"</button>
                    <button type="submit" class="danger" disabled=move || busy.get() || reason.read().trim().is_empty()>{self.about.get_value().0}</button>
                </div>
            </form>
        }
        .into_any()
    }
}

/// A token or a session. A problem has no id.
#[derive(serde::Deserialize)]
struct Ended {
    #[serde(rename = "id")]
    _id: IgnoredAny,
}
