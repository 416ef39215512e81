//! The stored response. It is encrypted with the client's key, so people have to enter that. Each view
//! is in the audit log.

use latchkey_api::keys::{HeaderLine, OpenResponse, OpenedResponse, StoredBody, StoredResponse};
use leptos::prelude::*;

use super::Page;
use crate::app::App;
use crate::app::browser::fetch;
use crate::app::widgets::parts;
use crate::app::widgets::parts::live;
use crate::logic::failure::Failure;
use crate::logic::time;

/// What is known of its content.
#[derive(Clone)]
enum Content {
    Closed,
    Opening,
    Open(OpenedResponse),
    Failed(Failure),
}

/// The response, if there is one.
pub(super) fn response(it: Page, identity: String) -> AnyView {
    let stored =
        Memo::new(move |_| it.detail.with(|it| it.as_ref().and_then(|it| it.response.clone())));
    let was_asked = move || {
        it.detail
            .with_untracked(|detail| detail.as_ref().is_some_and(|key| key.questions.is_some()))
    };
    let drawn = move || stored.get().map(|stored| filled(it.app, &identity, &stored, was_asked()));
    live(drawn)
}

fn filled(app: App, identity: &str, stored: &StoredResponse, was_asked: bool) -> AnyView {
    let from = match (stored.by_operator, was_asked) {
        (true, true) => "from the service's answer or an operator. The timeline says which.",
        (true, false) => "entered by an operator.",
        (false, _) => "from the service.",
    };
    view! {
        <section id="response" class="card" aria-labelledby="response-title">
            <h2 id="response-title">"Stored response"</h2>
            <p><strong class="response-status">{stored.status}</strong>" "{from}</p>
            {content(app, identity.to_owned())}
        </section>
    }
    .into_any()
}

fn content(app: App, identity: String) -> AnyView {
    let shown = RwSignal::new(Content::Closed);
    let open = Callback::new(move |key: String| {
        let path = format!("/keys/{identity}/response");
        shown.set(Content::Opening);
        leptos::task::spawn_local(async move {
            let opened = fetch::post::<OpenedResponse>(&path, &OpenResponse { key }).await;
            shown.set(match opened {
                Ok(opened) => Content::Open(opened),
                Err(failure) => {
                    app.note(&failure);
                    Content::Failed(failure)
                }
            });
        });
    });
    let drawn = move || match shown.get() {
        Content::Closed => form(app, open),
        Content::Opening => parts::waiting(),
        Content::Open(opened) => opened_response(&opened),
        Content::Failed(failure) => {
            view! { {parts::failed(&failure)} {form(app, open)} }.into_any()
        }
    };
    live(drawn)
}

fn form(app: App, open: Callback<String>) -> AnyView {
    let key = RwSignal::new(String::new());
    let may = move || app.me().is_some_and(|me| me.may_see_bodies);
    let why = move || {
        if may() {
            "It is encrypted with the client's key. The audit log records that you viewed it."
        } else {
            "You don't have access to stored responses."
        }
    };
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        open.run(key.get_untracked().trim().to_owned());
    };
    view! {
        <form class="action" on:submit=submit>
            <label class="field wide">
                <span>"The client's key"</span>
                <input type="text" name="client-key" autocomplete="off" spellcheck="false"
                    aria-describedby="why-key" disabled=move || !may() bind:value=key />
            </label>
            <button type="submit"
                disabled=move || !may() || key.with(|key| key.trim().is_empty())>
                "Show response"
            </button>
            <p class="faint" id="why-key">{live(why)}</p>
        </form>
    }
    .into_any()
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
        view! { <tr><th scope="row"><code>{line.name.clone()}</code></th><td><code>{line.value.clone()}</code></td></tr> }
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
