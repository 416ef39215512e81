//! The card on a key's page with the response that is stored for retries.
//!
//! The response is encrypted with the client's idempotency key, so the operator has to enter that
//! key, except for an order. Each view is in the audit log.

use latchkey_api::keys::{
    HeaderLine, KeyDetail, OpenResponse, OpenedResponse, StoredBody, StoredResponse,
};
use leptos::prelude::*;

use super::Page;
use crate::app::App;
use crate::app::browser::fetch;
use crate::app::browser::send_once::send_once;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::{FailureAlert, Loading};
use crate::logic::failure::Failure;
use crate::logic::time;

/// How far the request to decrypt the response has got.
#[derive(Clone)]
enum Content {
    Closed,
    Opening,
    Open(OpenedResponse),
    Failed(Failure),
}

/// What the card depends on. It is redrawn when this changes.
#[derive(Clone, PartialEq)]
struct Card {
    stored: StoredResponse,
    is_order: bool,
    /// Rises with each attempt. So an order's next try redraws the card, which hides the opened
    /// response of the try before.
    fence: u64,
}

impl Card {
    fn of(detail: &KeyDetail) -> Option<Self> {
        let key = &detail.summary;
        Some(Self { stored: detail.response.clone()?, is_order: key.is_order, fence: key.fence })
    }
}

/// The response, if there is one.
#[component]
pub(super) fn ResponseCard(page: Page, identity: String) -> impl IntoView {
    let card = Memo::new(move |_| page.detail.with(|detail| Card::of(detail.as_ref()?)));

    live(move || {
        let Card { stored, is_order, .. } = card.get()?;
        let origin = origin(page, &stored);
        Some(view! {
            <section id="response" class="card" aria-labelledby="response-title">
                <h2 id="response-title">"Stored response"</h2>
                <p><strong class="response-status">{stored.status}</strong>" "{origin}</p>
                <ResponseContent app=page.app identity=identity.clone() needs_key=!is_order />
            </section>
        })
    })
}

/// Where the response came from. `by_operator` is also set if the server recorded the service's
/// answer to its question "Did this request take effect?".
fn origin(page: Page, stored: &StoredResponse) -> &'static str {
    let was_asked = page
        .detail
        .with_untracked(|detail| detail.as_ref().is_some_and(|key| key.questions.is_some()));
    match (stored.by_operator, was_asked) {
        (true, true) => "from the service's answer or an operator. The timeline says which.",
        (true, false) => "entered by an operator.",
        (false, _) => "from the service.",
    }
}

/// The form that opens the response, and then its headers and body.
#[component]
fn ResponseContent(
    app: App,
    identity: String,
    /// Whether you have to enter the client's key.
    needs_key: bool,
) -> impl IntoView {
    let shown = RwSignal::new(Content::Closed);
    let busy = RwSignal::new(false);
    let open = Callback::new(move |key: String| {
        let path = format!("/keys/{identity}/response");
        send_once(busy, async move {
            shown.set(Content::Opening);
            let opened = fetch::post::<OpenedResponse>(&path, &OpenResponse { key }).await;
            shown.set(match opened {
                Ok(opened) => Content::Open(opened),
                Err(failure) => {
                    app.check_session(&failure);
                    Content::Failed(failure)
                }
            });
        });
    });

    live(move || match shown.get() {
        Content::Closed => view! { <OpenForm app open needs_key /> }.into_any(),
        Content::Opening => view! { <Loading /> }.into_any(),
        Content::Open(opened) => opened_response(&opened),
        Content::Failed(failure) => {
            view! { <FailureAlert failure /><OpenForm app open needs_key /> }.into_any()
        }
    })
}

#[component]
fn OpenForm(
    app: App,
    /// Gets the client's key.
    open: Callback<String>,
    needs_key: bool,
) -> impl IntoView {
    let key = RwSignal::new(String::new());
    let may_view = move || app.me().is_some_and(|me| me.may_see_bodies);
    let why = move || match (may_view(), needs_key) {
        (true, true) => {
            "It is encrypted with the client's key. The audit log records that you viewed it."
        }
        (true, false) => "The audit log records that you viewed it.",
        (false, _) => "You don't have access to stored responses.",
    };

    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        open.run(key.get_untracked().trim().to_owned());
    };
    let field = needs_key.then(|| {
        view! {
            <label class="field wide">
                <span>"The client's key"</span>
                <input
                    type="text"
                    name="client-key"
                    autocomplete="off"
                    spellcheck="false"
                    aria-describedby="why-key"
                    disabled=move || !may_view()
                    bind:value=key
                />
            </label>
        }
    });

    view! {
        <form class="action" on:submit=on_submit>
            {field}
            <button
                type="submit"
                disabled=move || !may_view() || (needs_key && key.with(|key| key.trim().is_empty()))
            >
                "Show response"
            </button>
            <p class="faint" id="why-key">{live(why)}</p>
        </form>
    }
}

fn opened_response(opened: &OpenedResponse) -> AnyView {
    let body = match &opened.body {
        Some(body) => self::body(body),
        None => view! {
            <p class="faint">
                "No response to replay: it was too large or streamed, or an operator entered none. \
                 Retries get 409."
            </p>
        }
        .into_any(),
    };
    view! { {(!opened.headers.is_empty()).then(|| headers(&opened.headers))} {body} }.into_any()
}

fn headers(lines: &[HeaderLine]) -> AnyView {
    let rows = lines.iter().map(|line| {
        view! {
            <tr>
                <th scope="row"><code>{line.name.clone()}</code></th>
                <td><code>{line.value.clone()}</code></td>
            </tr>
        }
    });
    let rows = rows.collect_view();
    view! {
        <div class="table-scroll" role="region" aria-label="Response headers" tabindex="0">
            <table class="headers"><tbody>{rows}</tbody></table>
        </div>
    }
    .into_any()
}

fn body(body: &StoredBody) -> AnyView {
    let kind = body.content_type.clone().unwrap_or_else(|| "no content type".to_owned());
    let size = time::size(body.bytes);
    let part = if body.truncated { " (truncated)" } else { "" };
    let text = match &body.text {
        Some(text) => view! { <pre tabindex="0">{text.clone()}</pre> }.into_any(),
        None => {
            view! { <p class="faint">"Binary and compressed bodies can't be shown."</p> }.into_any()
        }
    };
    view! { <p class="faint">{kind}", "{size}{part}</p>{text} }.into_any()
}
