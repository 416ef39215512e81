//! The dialog that deletes keys whose stored result is an error, so that their next retry runs
//! instead of getting that error again. It shows a preview first, and then makes the change.

use std::time::Duration;

use latchkey_api::keys::requests::RequestCount;
use latchkey_api::keys::rerun::{Rerun, RerunPreview, RerunResult, StoredErrors, WARNING};
use latchkey_api::keys::stored_errors::ReplayedError;
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::poll::Poll;
use crate::app::browser::send_once::send_once;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::dialog::{CloseButton, Dialog};
use crate::app::widgets::fields::ReasonField;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::{ChangeFailureAlert, FailureAlert};
use crate::app::widgets::requests::request_list;
use crate::app::widgets::times::date_and_time;
use crate::logic::failure::Failure;
use crate::logic::filters::given;

/// The dialog, and the error that it is about.
#[derive(Clone, Copy)]
pub(super) struct Rerunning {
    app: App,
    open: RwSignal<bool>,
    busy: RwSignal<bool>,
    /// The rule, the status and the namespace.
    errors: StoredValue<StoredErrors>,
    /// Whether the form has to ask for the `Location` header of the stored responses.
    needs_location: StoredValue<bool>,
}

/// What you have entered, and what the server has answered.
#[derive(Clone, Copy)]
struct Form {
    dialog: Rerunning,
    poll: Poll,
    /// Times in the browser's zone, as their fields have them.
    from: RwSignal<String>,
    until: RwSignal<String>,
    method: RwSignal<String>,
    path: RwSignal<String>,
    host: RwSignal<String>,
    client: RwSignal<String>,
    location: RwSignal<String>,
    reason: RwSignal<String>,
    /// The change that the preview has shown, if it has found keys.
    change: RwSignal<Option<Rerun>>,
    /// Where the next preview begins, if the last one did not reach the end.
    next: StoredValue<Option<String>>,
    sentences: RwSignal<Vec<String>>,
    /// The hosts and paths of the keys in `change`.
    requests: StoredValue<Vec<RequestCount>>,
    failure: RwSignal<Option<Failure>>,
}

impl Rerunning {
    pub(super) fn new(app: App) -> Self {
        Self {
            app,
            open: RwSignal::new(false),
            busy: RwSignal::new(false),
            errors: StoredValue::default(),
            needs_location: StoredValue::default(),
        }
    }
}

/// A button that opens the [`RerunDialog`], if you may make changes and the status can qualify.
#[component]
pub(super) fn RerunButton(
    rerunning: Rerunning,
    /// The error of the button's row.
    error: ReplayedError,
) -> impl IntoView {
    if !error.can_rerun {
        return "The service may have done the work".into_any();
    }
    if !rerunning.app.may_change() {
        return ().into_any();
    }

    let ReplayedError { rule, status, namespace, needs_location, .. } = error;
    let errors =
        StoredErrors { rule, status, namespace: Some(namespace), ..StoredErrors::default() };
    let label = title(&errors);
    let on_click = move |_| {
        rerunning.errors.set_value(errors.clone());
        rerunning.needs_location.set_value(needs_location);
        rerunning.open.set(true);
    };

    view! {
        <button type="button" class="small" aria-label=label on:click=on_click>"Run again"</button>
    }
    .into_any()
}

/// The dialog that all [`RerunButton`]s share.
#[component]
pub(super) fn RerunDialog(
    rerunning: Rerunning,
    /// Refreshed after a change.
    poll: Poll,
) -> impl IntoView {
    let title = move || title(&rerunning.errors.get_value());
    view! {
        <Dialog open=rerunning.open busy=rerunning.busy title><RerunForm rerunning poll /></Dialog>
    }
}

#[component]
fn RerunForm(rerunning: Rerunning, poll: Poll) -> impl IntoView {
    let form = Form::new(rerunning, poll);
    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        form.submit();
    };

    let location = rerunning.needs_location.get_value().then(|| {
        view! {
            <SelectionField form label="Exact Location header" kind="text" value=form.location />
        }
    });
    let sentences = move || {
        form.sentences.get().into_iter().map(|sentence| view! { <p>{sentence}</p> }).collect_view()
    };

    let has_keys = move || form.change.with(Option::is_some);
    let requests = move || has_keys().then(|| form.requests.with_value(|all| request_list(all)));
    let reason = move || {
        has_keys().then(|| view! { <ReasonField reason=form.reason list_id="rerun-reasons" /> })
    };
    let failure = move || {
        let failure = form.failure.get()?;
        Some(if has_keys() {
            view! { <ChangeFailureAlert failure /> }.into_any()
        } else {
            view! { <FailureAlert failure /> }.into_any()
        })
    };

    view! {
        <form on:submit=on_submit>
            <p>{WARNING}</p>
            <div class="filters">
                <SelectionField form label="Stored from" kind="datetime-local" value=form.from />
                <SelectionField form label="Until" kind="datetime-local" value=form.until />
                <SelectionField form label="Method" kind="text" value=form.method />
                <SelectionField form label="Path, with {id} for ids" kind="text" value=form.path />
                <SelectionField form label="Host" kind="text" value=form.host />
                <SelectionField form label="Client" kind="text" value=form.client />
                {location}
            </div>
            <div role="status">{live(sentences)}</div>
            {live(requests)}
            {live(reason)}
            {live(failure)}
            <div class="buttons">
                <CloseButton open=rerunning.open busy=rerunning.busy text="Close" />
                <button type="submit" class="primary">
                    {live(move || if has_keys() { "Run again" } else { "Preview" })}
                </button>
            </div>
        </form>
    }
}

/// A field that narrows down which keys are deleted.
#[component]
fn SelectionField(
    form: Form,
    label: &'static str,
    /// The `type` of the `input` element.
    kind: &'static str,
    /// Gets each input.
    value: RwSignal<String>,
) -> impl IntoView {
    let on_input = move |event: web_sys::Event| {
        value.set(event_target_value(&event));
        form.discard_preview();
    };

    view! {
        <label class="field">
            <span>{label}</span>
            <input type=kind readonly=move || form.dialog.busy.get() on:input=on_input />
        </label>
    }
}

fn title(errors: &StoredErrors) -> String {
    format!("Run again: status {} of {}", errors.status, errors.rule)
}

/// The text in a field. `None` if the field is empty.
fn text(field: RwSignal<String>) -> Option<String> {
    given(field.get_untracked().trim().to_owned())
}

/// The start of the minute in a field. `None` if the field is empty.
fn minute(field: RwSignal<String>) -> Option<StoreTime> {
    dom::parse_time(&field.get_untracked())
}

impl Form {
    fn new(dialog: Rerunning, poll: Poll) -> Self {
        Self {
            dialog,
            poll,
            from: RwSignal::default(),
            until: RwSignal::default(),
            method: RwSignal::default(),
            path: RwSignal::default(),
            host: RwSignal::default(),
            client: RwSignal::default(),
            location: RwSignal::default(),
            reason: RwSignal::default(),
            change: RwSignal::new(None),
            next: StoredValue::default(),
            sentences: RwSignal::new(Vec::new()),
            requests: StoredValue::default(),
            failure: RwSignal::new(None),
        }
    }

    /// Drops the preview after an input, because it was for other keys.
    fn discard_preview(self) {
        self.change.set(None);
        self.next.set_value(None);
        self.sentences.set(Vec::new());
    }

    /// Asks for a preview, or deletes the keys if a preview has found some.
    fn submit(self) {
        let reason = self.reason.get_untracked();
        let change = self.change.get_untracked().map(|change| Rerun { reason, ..change });
        let errors = self.selection();
        send_once(self.dialog.busy, async move {
            self.failure.try_set(None);
            let result = match change {
                Some(change) => self.rerun(change).await,
                None => self.preview(errors).await,
            };
            // You may have left the page, so each signal may be gone.
            self.failure.try_set(result.err());
        });
    }

    /// Which stored errors the fields select. "Until" includes its whole minute.
    fn selection(self) -> StoredErrors {
        const MINUTE: Duration = Duration::from_mins(1);
        StoredErrors {
            method: text(self.method),
            path: text(self.path),
            host: text(self.host),
            client: text(self.client),
            location: text(self.location),
            from_us: minute(self.from),
            until_us: minute(self.until).map(|start| start.plus(MINUTE - Duration::from_micros(1))),
            after: self.next.get_value(),
            ..self.dialog.errors.get_value()
        }
    }

    /// Shows which keys match `errors`, and remembers them as the change to confirm.
    async fn preview(self, errors: StoredErrors) -> fetch::ApiResult<()> {
        let preview: RerunPreview = fetch::post("/stored-errors/preview", &errors).await?;
        self.sentences.try_set(preview.sentences(date_and_time));
        self.next.try_set_value(preview.next);
        self.requests.try_set_value(preview.requests);
        let change = Rerun { errors, keys: preview.keys, reason: String::new() };
        self.change.try_set(Some(change).filter(|change| !change.keys.is_empty()));
        Ok(())
    }

    /// Deletes the previewed keys, and shows the result.
    async fn rerun(self, change: Rerun) -> fetch::ApiResult<()> {
        // `upload` has a longer timeout than `post`, which a thousand keys may need.
        let result: RerunResult = fetch::upload("/stored-errors/rerun", &change).await?;
        let mut sentences = result.sentences();
        if self.next.try_get_value().flatten().is_some() {
            sentences.push("More keys follow in the next preview.".to_owned());
        }

        self.change.try_set(None);
        // `try_set` hands the value back if the signal was dropped with its form.
        let is_form_open = self.sentences.try_set(sentences).is_none();
        if is_form_open {
            self.poll.refresh();
        }
        Ok(())
    }
}
