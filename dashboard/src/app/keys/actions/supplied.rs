//! Form fields for resolving a key by hand: the HTTP status, and optionally the response that retries will get.

use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::SuppliedResponse;
use leptos::prelude::*;

/// What is in the fields.
#[derive(Clone, Copy)]
pub(crate) struct Supplied {
    status: RwSignal<String>,
    /// Whether there is a response to replay.
    replays: RwSignal<bool>,
    kind: RwSignal<String>,
    body: RwSignal<String>,
}

// === impl Supplied ===

impl Supplied {
    pub(crate) fn new(status: &str) -> Self {
        let (replays, kind, body) = Default::default();
        let it = Self { status: RwSignal::default(), replays, kind, body };
        it.reset(status);
        it
    }

    pub(crate) fn reset(self, status: &str) {
        self.status.set(status.to_owned());
        self.replays.set(false);
        self.kind.set("application/json".to_owned());
        self.body.set(String::new());
    }

    /// The status, if it is valid.
    pub(super) fn number(self) -> Option<u16> {
        self.status.with(|text| text.trim().parse().ok()).filter(|it| (200..600).contains(it))
    }

    /// Whether the fields can be sent. Clients fail to parse an empty body that has a content type.
    pub(super) fn fits(self, action: KeyAction) -> bool {
        let is_blank = |field: RwSignal<String>| field.with(|text| text.trim().is_empty());
        let is_complete = !self.replays.get() || is_blank(self.kind) || !is_blank(self.body);
        action != KeyAction::Resolve || is_complete && self.number().is_some()
    }

    /// The status, and the response if there is one.
    pub(crate) fn result(self) -> (u16, Option<SuppliedResponse>) {
        let kind = self.kind.get_untracked().trim().to_owned();
        let header = |value| HeaderLine { name: "content-type".to_owned(), value };
        let response = self.replays.get_untracked().then(|| SuppliedResponse {
            headers: Some(kind).filter(|kind| !kind.is_empty()).map(header).into_iter().collect(),
            body: self.body.get_untracked(),
        });
        // The server rejects an invalid status.
        (self.status.get_untracked().trim().parse().unwrap_or(0), response)
    }
}

/// The fields.
pub(crate) fn fields(it: Supplied, title: &'static str) -> AnyView {
    let choice = move |replays: bool, text: &'static str| {
        view! {
            <label class="check">
                <input type="radio" name="replays" value=replays.to_string()
                    prop:checked=move || it.replays.get() == replays
                    on:change=move |_| it.replays.set(replays) />
                <span>{text}</span>
            </label>
        }
    };
    let body = move || {
        it.replays.get().then(|| {
            view! {
                <label class="field wide">
                    <span>"Content type"</span>
                    <input type="text" autocomplete="off" bind:value=it.kind />
                </label>
                <label class="field wide">
                    <span>"Body. To replay an empty one, clear the content type"</span>
                    <textarea rows="4" spellcheck="false" bind:value=it.body></textarea>
                </label>
            }
        })
    };
    view! {
        <fieldset>
            <legend>{title}</legend>
            <label class="field">
                <span>"Status, such as 200 for paid or 402 for declined"</span>
                <input type="number" name="status" min="200" max="599" required
                    bind:value=it.status />
            </label>
            {choice(false, "Retries get 409, which says that the request has ended with this status. Webhooks get the status itself.")}
            {choice(true, "Retries get this status, and a body that you enter.")}
            {body}
        </fieldset>
    }
    .into_any()
}
