//! Form fields for resolving a key by hand: the HTTP status, and optionally the response that
//! retries will get.

use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::SuppliedResponse;
use leptos::prelude::*;

use crate::app::widgets::fields::whole_number;
use crate::app::widgets::live::live;

/// What is in the fields.
#[derive(Clone, Copy, Default)]
pub(crate) struct Supplied {
    status: RwSignal<String>,
    /// Whether there is a response to replay.
    replays: RwSignal<bool>,
    /// Where a redirect leads.
    location: RwSignal<String>,
    content_type: RwSignal<String>,
    body: RwSignal<String>,
}

// === impl Supplied ===

impl Supplied {
    pub(crate) fn new(status: &str) -> Self {
        let supplied = Self::default();
        supplied.reset(status);
        supplied
    }

    pub(crate) fn reset(self, status: &str) {
        self.status.set(status.to_owned());
        self.replays.set(false);
        self.location.set(String::new());
        self.content_type.set("application/json".to_owned());
        self.body.set(String::new());
    }

    /// The status, if it is valid.
    pub(super) fn number(self) -> Option<u16> {
        self.status.with(|text| whole_number(text)).filter(|status| (200..600).contains(status))
    }

    fn is_redirect(self) -> bool {
        self.number().is_some_and(|status| (300..400).contains(&status))
    }

    /// Whether the fields can be sent. Clients fail to parse an empty body that has a content type.
    pub(super) fn fits(self, action: KeyAction) -> bool {
        let lacks_body = self.replays.get() && !is_blank(self.content_type) && is_blank(self.body);
        if action != KeyAction::Resolve {
            return true;
        }
        !lacks_body && self.number().is_some()
    }

    /// The status, and the response if there is one.
    pub(crate) fn result(self) -> (u16, Option<SuppliedResponse>) {
        // The server rejects an invalid status.
        let status = whole_number(&self.status.get_untracked()).unwrap_or(0);
        if !self.replays.get_untracked() {
            return (status, None);
        }

        let mut headers = Vec::new();
        let content_type = self.content_type.get_untracked().trim().to_owned();
        if !content_type.is_empty() {
            headers.push(HeaderLine { name: "content-type".to_owned(), value: content_type });
        }
        let location = self.location.get_untracked().trim().to_owned();
        if untrack(|| self.is_redirect()) && !location.is_empty() {
            headers.push(HeaderLine { name: "location".to_owned(), value: location });
        }

        (status, Some(SuppliedResponse { headers, body: self.body.get_untracked() }))
    }
}

fn is_blank(field: RwSignal<String>) -> bool {
    field.with(|text| text.trim().is_empty())
}

/// The status to record, and the response that retries get.
#[component]
pub(crate) fn ResultFields(
    /// Bound to the fields.
    supplied: Supplied,
    /// The legend of the `fieldset`.
    title: &'static str,
) -> impl IntoView {
    let choice = move |replays: bool, text: &'static str| {
        view! {
            <label class="check">
                <input
                    type="radio"
                    name="replays"
                    value=replays.to_string()
                    prop:checked=move || supplied.replays.get() == replays
                    on:change=move |_| supplied.replays.set(replays)
                />
                <span>{text}</span>
            </label>
        }
    };
    let without_body = "Retries get 409, which says that the request has ended with this status. \
                        Webhooks get the status itself.";
    let location = move || {
        supplied.is_redirect().then(|| {
            view! {
                <label class="field wide">
                    <span>"Location, such as /orders/17"</span>
                    <input
                        type="text"
                        name="location"
                        autocomplete="off"
                        bind:value=supplied.location
                    />
                </label>
            }
        })
    };
    let body = move || {
        supplied.replays.get().then(|| {
            view! {
                {live(location)}
                <label class="field wide">
                    <span>"Content type"</span>
                    <input type="text" autocomplete="off" bind:value=supplied.content_type />
                </label>
                <label class="field wide">
                    <span>"Body. To replay an empty one, clear the content type"</span>
                    <textarea rows="4" spellcheck="false" bind:value=supplied.body></textarea>
                </label>
            }
        })
    };

    view! {
        <fieldset>
            <legend>{title}</legend>
            <label class="field">
                <span>"Status, such as 200 for a success or 422 for a failure"</span>
                <input
                    type="number"
                    name="status"
                    min="200"
                    max="599"
                    required
                    bind:value=supplied.status
                />
            </label>
            {choice(false, without_body)}
            {choice(true, "Retries get this status, and a body that you enter.")}
            {body}
        </fieldset>
    }
}
