//! The dialog that deletes keys whose stored result is an error, so that their next retry runs instead of getting that
//! error again. It shows a preview first, and then makes the change.

use latchkey_api::keys::stored_errors::{
    ReplayedError, Rerun, RerunPreview, RerunResult, StoredErrors, WARNING,
};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::poll::Poll;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::parts::live;
use crate::app::widgets::{dialog, fields, parts};
use crate::logic::actions::barred;
use crate::logic::failure::Failure;

/// The dialog, and the error that it is about.
#[derive(Clone, Copy)]
pub(super) struct RerunDialog {
    app: App,
    open: RwSignal<bool>,
    busy: RwSignal<bool>,
    /// The rule, the status and the namespace.
    errors: StoredValue<StoredErrors>,
    needs_location: StoredValue<bool>,
}

/// What you have entered, and what the server has answered.
#[derive(Clone, Copy)]
struct Form {
    dialog: RerunDialog,
    poll: Poll,
    /// Times in the browser's zone, as their fields have them.
    from: RwSignal<String>,
    until: RwSignal<String>,
    location: RwSignal<String>,
    reason: RwSignal<String>,
    /// The change that the preview has shown, if it has found keys.
    change: RwSignal<Option<Rerun>>,
    /// Where the next preview begins, if the last one did not reach the end.
    next: StoredValue<Option<String>>,
    sentences: RwSignal<Vec<String>>,
    failure: RwSignal<Option<Failure>>,
}

impl RerunDialog {
    pub(super) fn new(app: App) -> Self {
        let (open, busy) = (RwSignal::new(false), RwSignal::new(false));
        Self {
            app,
            open,
            busy,
            errors: StoredValue::default(),
            needs_location: StoredValue::default(),
        }
    }

    /// A button that opens the dialog, if you may make changes and the status can qualify.
    pub(super) fn button(self, error: &ReplayedError) -> AnyView {
        if !error.can_rerun {
            return "The service may have done the work".into_any();
        }
        if self.app.me().is_none_or(|me| barred(&me).is_some()) {
            return ().into_any();
        }
        let errors = StoredErrors {
            rule: error.rule.clone(),
            status: error.status,
            namespace: Some(error.namespace.clone()),
            ..StoredErrors::default()
        };
        let (label, needs_location) = (title(&errors), error.needs_location);
        let click = move |_| {
            self.errors.set_value(errors.clone());
            self.needs_location.set_value(needs_location);
            self.open.set(true);
        };
        view! { <button type="button" class="small" aria-label=label on:click=click>"Run again"</button> }
            .into_any()
    }

    /// The dialog. After a change, `poll` loads again.
    pub(super) fn view(self, poll: Poll) -> AnyView {
        let heading = move || title(&self.errors.get_value());
        dialog::dialog(self.open, self.busy, heading, move || Form::new(self, poll).view())
    }
}

fn title(errors: &StoredErrors) -> String {
    format!("Run again: status {} of {}", errors.status, errors.rule)
}

/// The start of the minute in a field, in µs. `None` if the field is empty.
fn minute_us(field: RwSignal<String>) -> Option<u64> {
    dom::parse_time(&field.get_untracked())
}

impl Form {
    fn new(dialog: RerunDialog, poll: Poll) -> Self {
        let [from, until, location, reason] = [(); 4].map(|()| RwSignal::new(String::new()));
        Self {
            dialog,
            poll,
            from,
            until,
            location,
            reason,
            change: RwSignal::new(None),
            next: StoredValue::default(),
            sentences: RwSignal::new(Vec::new()),
            failure: RwSignal::new(None),
        }
    }

    fn view(self) -> AnyView {
        let submit = move |event: web_sys::SubmitEvent| {
            event.prevent_default();
            self.submit();
        };
        let needs_location = self.dialog.needs_location.get_value();
        let location =
            needs_location.then(|| self.field("Exact Location header", "text", self.location));
        let sentences = live(move || {
            let paragraph = |sentence: String| view! { <p>{sentence}</p> };
            self.sentences.get().into_iter().map(paragraph).collect_view()
        });
        let has_keys = move || self.change.with(Option::is_some);
        let reason =
            live(move || has_keys().then(|| fields::reason(self.reason, "rerun-reasons", &[])));
        let failure = live(move || {
            let failure = self.failure.get()?;
            Some(if has_keys() { parts::change_failed(&failure) } else { parts::failed(&failure) })
        });
        view! {
            <form on:submit=submit>
                <p>{WARNING}</p>
                <div class="filters">
                    {self.field("Stored from", "datetime-local", self.from)}
                    {self.field("Until", "datetime-local", self.until)}
                    {location}
                </div>
                <div role="status">{sentences}</div>
                {reason}
                {failure}
                <div class="buttons">
                    <button type="button" on:click=move |_| self.dialog.open.set(false)>"Close"</button>
                    <button type="submit" class="primary">
                        {live(move || if has_keys() { "Run again" } else { "Preview" })}
                    </button>
                </div>
            </form>
        }
        .into_any()
    }

    /// A field of the selection. Each input ends the preview, which was for another selection.
    fn field(self, label: &'static str, kind: &'static str, value: RwSignal<String>) -> AnyView {
        let input = move |event: web_sys::Event| {
            value.set(event_target_value(&event));
            self.change.set(None);
            self.next.set_value(None);
            self.sentences.set(Vec::new());
        };
        view! {
            <label class="field">
                <span>{label}</span>
                <input type=kind readonly=move || self.dialog.busy.get() on:input=input />
            </label>
        }
        .into_any()
    }

    fn submit(self) {
        if self.dialog.busy.get_untracked() {
            return;
        }
        self.dialog.busy.set(true);
        self.failure.set(None);
        let reason = self.reason.get_untracked();
        let change = self.change.get_untracked().map(|change| Rerun { reason, ..change });
        let errors = self.selection();
        leptos::task::spawn_local(async move {
            let answered = match change {
                Some(change) => self.rerun(change).await,
                None => self.preview(errors).await,
            };
            // You may have left the page, so each signal may be gone.
            self.dialog.busy.try_set(false);
            self.failure.try_set(answered.err());
        });
    }

    fn selection(self) -> StoredErrors {
        const MINUTE_US: u64 = 60_000_000;
        let location = self.location.get_untracked().trim().to_owned();
        StoredErrors {
            location: Some(location).filter(|location| !location.is_empty()),
            from_us: minute_us(self.from),
            until_us: minute_us(self.until).map(|start_us| start_us.saturating_add(MINUTE_US - 1)),
            after: self.next.get_value(),
            ..self.dialog.errors.get_value()
        }
    }

    async fn preview(self, errors: StoredErrors) -> fetch::ApiResult<()> {
        let preview: RerunPreview = fetch::post("/stored-errors/preview", &errors).await?;
        self.sentences.try_set(preview.sentences(parts::date_and_time));
        self.next.try_set_value(preview.next);
        let change = Rerun { errors, keys: preview.keys, reason: String::new() };
        self.change.try_set(Some(change).filter(|change| !change.keys.is_empty()));
        Ok(())
    }

    async fn rerun(self, change: Rerun) -> fetch::ApiResult<()> {
        // A thousand keys can take longer than other requests may.
        let result: RerunResult = fetch::upload("/stored-errors/rerun", &change).await?;
        let mut sentences = result.sentences();
        if self.next.try_get_value().flatten().is_some() {
            sentences.push("More keys follow in the next preview.".to_owned());
        }
        self.change.try_set(None);
        if self.sentences.try_set(sentences).is_none() {
            self.poll.ask_now();
        }
        Ok(())
    }
}
