//! The search dialog. It finds a key by any of its names, such as the client's key or an order number.

use latchkey_api::keys::list::{FindKeys, FoundKeys};
use latchkey_api::text::in_reading_order;
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::fetch;
use crate::app::browser::location::href;
use crate::app::widgets::parts::live;
use crate::app::widgets::{dialog, icons, parts};
use crate::logic::failure::Failure;
use crate::logic::route::Route;
use crate::logic::words::{self, Tone};

/// The dialog.
pub(crate) fn find(app: App) -> AnyView {
    let busy = RwSignal::new(false);
    let wrong = RwSignal::new(None::<Failure>);
    let found = RwSignal::new(None::<FoundKeys>);
    let text = RwSignal::new(String::new());
    on_opening(app, move || {
        wrong.set(None);
        found.set(None);
    });
    let search = move || {
        busy.set(true);
        wrong.set(None);
        let text = text.get_untracked().trim().to_owned();
        leptos::task::spawn_local(async move {
            let body = FindKeys { text: text.clone(), client: None, namespace: None };
            let answer = fetch::post::<FoundKeys>("/keys/find", &body).await;
            busy.set(false);
            // You may have closed the dialog.
            if !app.finding.get_untracked() {
                return;
            }
            match answer {
                Ok(all) => match all.keys.as_slice() {
                    // The page is about the current try, so the list first says that you named another one.
                    [key] if !key.is_earlier_try => {
                        app.found_by.set((key.identity.clone(), text));
                        app.finding.set(false);
                        app.go(&Route::Key(key.identity.clone()), "");
                    }
                    _ => found.set(Some(all)),
                },
                Err(failure) => {
                    app.note(&failure);
                    wrong.set(Some(failure));
                }
            }
        });
    };
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        search();
    };
    // The sample's Pay page links to its key like this. A fragment reaches no server's log.
    if let Some(name) = location().hash().unwrap_or_default().strip_prefix("#find=") {
        text.set(name.to_owned());
        app.finding.set(true);
        search();
    }
    let results = move || found.with(|found| found.as_ref().map(listed));
    let content = move || {
        view! {
            <form on:submit=submit>
                <label class="field wide">
                    <span>"Your order number, the client's key, an event's ID, the upstream key or a request id"</span>
                    <input type="text" name="find" autocomplete="off" spellcheck="false"
                        placeholder="order-7012" data-focus="" bind:value=text />
                </label>
                {live(move || wrong.get().map(|failure| parts::failed(&failure)))}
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
    };
    dialog::dialog(app.finding, busy, || "Find a key".to_owned(), content)
}

/// Clears old results when the dialog opens.
fn on_opening(app: App, clear: impl Fn() + 'static) {
    Effect::new(move |_| {
        if app.finding.get() {
            clear();
        }
    });
}

fn listed(FoundKeys { keys, more, .. }: &FoundKeys) -> AnyView {
    let more = more.then_some("There are more keys than a search looks at. Type a whole name.");
    if keys.is_empty() {
        let detail = more
            .unwrap_or("Completed keys need a whole name. Order numbers need a rule with a label. Rejected requests are in the client's report.");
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
    view! {
        <p role="status">{words::keys(keys.len())}" found"{more.map(|more| format!(". {more}"))}</p>
        <ul class="found">{rows.collect_view()}</ul>
    }
    .into_any()
}
