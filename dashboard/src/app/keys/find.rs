//! The search dialog. It finds a key by any of its names, such as the client's key or an order
//! number.

use latchkey_api::keys::KeySummary;
use latchkey_api::keys::list::{FindKeys, FoundKeys};
use latchkey_api::text::in_reading_order;
use leptos::prelude::*;

use crate::app::browser::fetch;
use crate::app::browser::location::href;
use crate::app::widgets::badges::{Badge, KeyBadge};
use crate::app::widgets::dialog::Dialog;
use crate::app::widgets::icons;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::{Empty, FailureAlert};
use crate::app::{App, SearchHit, client_reports};
use crate::logic::route::Route;
use crate::logic::words;
use crate::logic::words::Tone;

/// What a search has found, and the text that it was for.
#[derive(Clone)]
struct Searched {
    found: FoundKeys,
    text: String,
}

/// The dialog.
#[component]
pub(crate) fn SearchDialog(app: App) -> impl IntoView {
    // The Pay page of the example shop links to its key with `#find=NAME`, which opens this dialog.
    // It uses a fragment, because a fragment reaches no server's log.
    let fragment = location().hash().unwrap_or_default();
    let linked = fragment.split_once("#find=").map(|(_, name)| name.to_owned());
    app.search_open.set(linked.is_some());
    let linked = StoredValue::new(linked);

    view! {
        <Dialog open=app.search_open title="Search">
            <SearchForm app linked=linked.try_update_value(Option::take).flatten() />
        </Dialog>
    }
}

/// Each opening has a new form, which is empty unless a link has named a key.
#[component]
fn SearchForm(
    app: App,
    /// The name from a link, which is searched at once.
    linked: Option<String>,
) -> impl IntoView {
    let busy = RwSignal::new(false);
    let response = RwSignal::new(None::<fetch::ApiResult<Searched>>);
    let text = RwSignal::new(String::new());

    if let Some(name) = linked {
        text.set(name);
        search(app, &text.get_untracked(), busy, response);
    }

    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        search(app, &text.get_untracked(), busy, response);
    };
    let is_disabled = move || busy.get() || text.with(|text| text.trim().is_empty());
    let shown_response = move || {
        response.get().map(|response| match response {
            Ok(Searched { found, text }) => results(&found, &text),
            Err(failure) => view! { <FailureAlert failure /> }.into_any(),
        })
    };

    view! {
        <form on:submit=on_submit>
            <label class="field wide">
                <span>
                    "A label, a key, a client's name, or the ID of a request or an event"
                </span>
                <input
                    type="text"
                    name="find"
                    autocomplete="off"
                    spellcheck="false"
                    data-focus=""
                    bind:value=text
                />
            </label>
            {live(shown_response)}
            <div class="buttons">
                <button type="button" on:click=move |_| app.search_open.set(false)>"Cancel"</button>
                <button type="submit" class="primary" disabled=is_disabled>"Find"</button>
            </div>
        </form>
    }
}

/// Searches for `text`. Opens the page of a single exact match, and otherwise sets `response`.
fn search(
    app: App,
    text: &str,
    busy: RwSignal<bool>,
    response: RwSignal<Option<fetch::ApiResult<Searched>>>,
) {
    busy.set(true);
    let text = text.trim().to_owned();
    leptos::task::spawn_local(async move {
        let body = FindKeys { text: text.clone(), client: None, namespace: None };
        let result = fetch::post::<FoundKeys>("/keys/find", &body).await;
        // `try_set` hands the value back if the signal was dropped with its dialog.
        let is_dialog_closed = busy.try_set(false).is_some();
        if is_dialog_closed {
            return;
        }

        match result {
            Ok(found) => match key_to_open(&found) {
                Some(identity) => open_key(app, identity, text),
                None => response.set(Some(Ok(Searched { found, text }))),
            },
            Err(failure) => {
                app.check_session(&failure);
                response.set(Some(Err(failure)));
            }
        }
    });
}

/// The identity of the key whose page opens at once. `None` if the list of results is needed: there
/// is not exactly one key, or the text is not its whole name.
fn key_to_open(found: &FoundKeys) -> Option<String> {
    let [key] = found.keys.as_slice() else { return None };

    // A key's page shows its current request. If the text names an earlier try of the order, or a
    // client too, the list has to say so first.
    let is_unambiguous = found.exact && !key.is_earlier_try && found.client.is_none();
    is_unambiguous.then(|| key.identity.clone())
}

fn open_key(app: App, identity: String, text: String) {
    app.found_by.set(SearchHit { identity: identity.clone(), text });
    app.search_open.set(false);
    app.go(&Route::Key(identity), "");
}

fn results(found: &FoundKeys, text: &str) -> AnyView {
    let FoundKeys { keys, more, client, .. } = found;
    let more = more.then_some("There are more keys than a search looks at. Type a whole name.");
    let report = client.as_ref().map(|client| {
        let text = format!("Report of the client {}", words::client(client));
        view! { <p id="found-client"><a href=client_reports::address(client)>{text}</a></p> }
    });
    if keys.is_empty() && report.is_none() {
        let detail = more.unwrap_or(
            "Completed keys need a whole name. Your own references need a rule with a label.",
        );
        return view! {
            <div role="status"><Empty icon=icons::SEARCH title="No keys found" detail /></div>
        }
        .into_any();
    }

    let number = words::keys(keys.len());
    let more = more.unwrap_or_default();
    let summary = if found.is_rejected_request {
        "That request was rejected, and did not run. This is the state of its key:".to_owned()
    } else if found.exact || client.is_some() {
        format!("{number} found. {more}")
    } else {
        let text = in_reading_order(text);
        format!("No exact match for \"{text}\". It is part of the name of {number}. {more}")
    };

    view! {
        {report}
        <p role="status">{summary}</p>
        <ul class="found">{keys.iter().map(row).collect_view()}</ul>
    }
    .into_any()
}

fn row(key: &KeySummary) -> AnyView {
    let link = href(&Route::Key(key.identity.clone()), "");
    let badge = if key.is_earlier_try {
        view! { <Badge text="Earlier try of this order" tone=Tone::Calm icon=icons::AGAIN /> }
            .into_any()
    } else {
        view! { <KeyBadge key /> }.into_any()
    };
    let status = key.last_status.map(|status| format!("Status {status} \u{b7} "));

    view! {
        <li data-identity=key.identity.clone()>
            <a href=link>{in_reading_order(key.name())}</a>
            {badge}
            <span class="faint">
                {status}
                {key.request.clone()}" \u{b7} "{words::client(&key.client).to_owned()}
            </span>
        </li>
    }
    .into_any()
}
