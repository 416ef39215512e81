//! The search dialog. It finds a key by any of its names, such as the client's key or an order number.

use latchkey_api::keys::list::{FindKeys, FoundKeys};
use latchkey_api::text::in_reading_order;
use leptos::prelude::*;

use crate::app::browser::fetch;
use crate::app::browser::location::href;
use crate::app::widgets::parts::live;
use crate::app::widgets::{dialog, icons, parts};
use crate::app::{App, client_reports};
use crate::logic::route::Route;
use crate::logic::words::{self, Tone};

/// The dialog.
pub(crate) fn find(app: App) -> AnyView {
    // The sample's Pay page links to its key like this. A fragment reaches no server's log.
    let fragment = location().hash().unwrap_or_default();
    let linked = fragment.split_once("#find=").map(|(_, name)| name.to_owned());
    app.finding.set(linked.is_some());
    let linked = StoredValue::new(linked);
    let content = move || form(app, linked.try_update_value(Option::take).flatten());
    dialog::dialog(app.finding, RwSignal::new(false), || "Search".to_owned(), content)
}

/// Each opening has a new form, which is empty unless a link has named a key.
fn form(app: App, linked: Option<String>) -> AnyView {
    let busy = RwSignal::new(false);
    let answer = RwSignal::new(None::<fetch::ApiResult<(FoundKeys, String)>>);
    let text = RwSignal::new(String::new());
    let search = move || {
        busy.set(true);
        let text = text.get_untracked().trim().to_owned();
        leptos::task::spawn_local(async move {
            let body = FindKeys { text: text.clone(), client: None, namespace: None };
            let result = fetch::post::<FoundKeys>("/keys/find", &body).await;
            // You may have closed the dialog.
            if busy.try_set(false).is_some() {
                return;
            }
            // A key's page is about its current try, so the list first says that you named another request.
            if let Ok(found @ FoundKeys { keys, client: None, .. }) = &result
                && let [key] = keys.as_slice()
                && !key.is_earlier_try
                && !is_rejected_request(found, &text)
            {
                app.found_by.set((key.identity.clone(), text));
                app.finding.set(false);
                app.go(&Route::Key(key.identity.clone()), "");
            } else {
                answer.set(Some(
                    result.map(|found| (found, text)).inspect_err(|failure| app.note(failure)),
                ));
            }
        });
    };
    if let Some(name) = linked {
        text.set(name);
        search();
    }
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        search();
    };
    let results = move || Some(answer.get()?.as_ref().map_or_else(parts::failed, listed));
    view! {
        <form on:submit=submit>
            <label class="field wide">
                <span>"An order's number, a key, a client's name, or the ID of a request or an event"</span>
                <input type="text" name="find" autocomplete="off" spellcheck="false" data-focus="" bind:value=text />
            </label>
            {live(results)}
            <div class="buttons">
                <button type="button" on:click=move |_| app.finding.set(false)>"Cancel"</button>
                <button type="submit" class="primary"
                    disabled=move || busy.get() || text.with(|text| text.trim().is_empty())>
                    "Find"
                </button>
            </div>
        </form>
    }
    .into_any()
}

/// Whether `text` names neither the keys that were found, nor their client.
fn is_rejected_request(found: &FoundKeys, text: &str) -> bool {
    let mut names = found.keys.iter().flat_map(|key| [&key.label, &key.key, &key.client]);
    let is_named = names.any(|name| name.to_ascii_lowercase().contains(&text.to_ascii_lowercase()));
    !is_named && !found.exact && found.client.is_none()
}

fn listed((found, text): &(FoundKeys, String)) -> AnyView {
    let FoundKeys { keys, more, client, .. } = found;
    let more = more.then_some("There are more keys than a search looks at. Type a whole name.");
    let report = client.as_ref().map(|client| {
        let link = parts::link(
            client_reports::address(client),
            &format!("Report of the client {}", words::client(client)),
        );
        view! { <p id="found-client">{link}</p> }
    });
    if keys.is_empty() && report.is_none() {
        let detail = more
            .unwrap_or("Completed keys need a whole name. Order numbers need a rule with a label.");
        return view! { <div role="status">{parts::empty(icons::SEARCH, "No keys found", detail, None)}</div> }
            .into_any();
    }
    let rows = keys.iter().map(|key| {
        let link = href(&Route::Key(key.identity.clone()), "");
        let badge = if key.is_earlier_try {
            parts::badge("Earlier try of this order", Tone::Calm, icons::AGAIN)
        } else {
            parts::key_badge(key)
        };
        view! {
            <li data-identity=key.identity.clone()>
                <a href=link>{in_reading_order(key.name())}</a>{badge}
                <span class="faint">{key.last_status.map(|it| format!("Status {it} \u{b7} "))}{key.request.clone()}" \u{b7} "{words::client(&key.client).to_owned()}</span>
            </li>
        }
    });
    let summary = if is_rejected_request(found, text) {
        "That request was rejected, and did not run. This is the state of its key:".to_owned()
    } else {
        format!("{} found. {}", words::keys(keys.len()), more.unwrap_or_default())
    };
    view! {
        {report}
        <p role="status">{summary}</p>
        <ul class="found">{rows.collect_view()}</ul>
    }
    .into_any()
}
