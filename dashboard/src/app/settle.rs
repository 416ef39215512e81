//! Settling stuck keys from a file. The server reads the file and writes the preview.

mod choices;
mod list;

use latchkey_api::settle::{
    FILE_BYTES_MAX, PreviewSettlement, SettleChoices, Settlement, SettlementList,
    SettlementPreview, StartSettlement,
};
use leptos::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::HtmlInputElement;

use super::act::Supplied;
use super::parts::{self, live};
use super::poll::Poll;
use super::{App, dom, fetch, fields, page, status};
use crate::logic::actions::barred;
use crate::logic::failure::Failure;
use crate::logic::words::{self, Tone};

/// The file that you are about to settle.
#[derive(Clone, Copy)]
struct Draft {
    app: App,
    poll: Poll,
    /// Its name, and its content in Base64.
    file: StoredValue<(String, String)>,
    choices: RwSignal<SettleChoices>,
    supplied: Supplied,
    reason: RwSignal<String>,
    /// The last one that succeeded.
    preview: RwSignal<Option<SettlementPreview>>,
    /// The server makes one preview at a time, so more requests would only delay the last one.
    previewing: StoredValue<Option<Previewing>>,
    busy: RwSignal<bool>,
    wrong: RwSignal<Option<Wrong>>,
}

/// A preview that is under way.
#[derive(Clone, Copy, PartialEq)]
enum Previewing {
    Current,
    /// The fields have changed, so another has to follow.
    Outdated,
    /// It is of an earlier file.
    Unwanted,
}

#[derive(Clone)]
enum Wrong {
    File(&'static str),
    Preview(Failure),
    Start(Failure),
}

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let (poll, data) = page::load(app, || (), |()| fetch::get::<SettlementList>("/settlements"));
    let it = Draft {
        app,
        poll,
        file: StoredValue::default(),
        choices: RwSignal::default(),
        supplied: Supplied::new("201"),
        reason: RwSignal::default(),
        preview: RwSignal::new(None),
        previewing: StoredValue::new(None),
        busy: RwSignal::new(false),
        wrong: RwSignal::new(None),
    };
    fields::keep(app, it.reason, "latchkey-settle-reason");
    let why = app.me().and_then(|me| barred(&me));
    let has_file = Memo::new(move |_| it.preview.with(Option::is_some));
    let wrong = move || {
        it.wrong.get().map(|wrong| match wrong {
            Wrong::File(why) => {
                let notice =
                    parts::notice(Tone::Bad, "Invalid file".to_owned(), why.to_owned(), None);
                view! { <div role="alert">{notice}</div> }.into_any()
            }
            Wrong::Preview(failure) | Wrong::Start(failure) => parts::failed(&failure),
        })
    };
    view! {
        {status::top(app, poll, "Settle from file")}
        <p class="lead">
            "Your provider's export says which stuck orders were paid. Latchkey records a response \
             for those, and releases the unpaid ones. Nothing changes until you confirm."
        </p>
        <div class="card settle">
            <label class="field">
                <span>"Provider's file: CSV, xlsx, xls or ods"</span>
                <input type="file" id="settle-file" disabled=why.is_some() on:change=move |event| it.open(&event) />
            </label>
            {why.map(|why| view! { <p class="faint">{why}</p> })}
            {live(move || has_file.get().then(|| choices::fields(it)))}
            {live(wrong)}
            {live(move || has_file.get().then(|| it.confirmation()))}
        </div>
        {page::content(poll, parts::failed, move || list::list(app, poll, data))}
    }
    .into_any()
}

impl Draft {
    fn open(self, event: &web_sys::Event) {
        let input = event_target::<HtmlInputElement>(event);
        let Some(file) = input.files().and_then(|files| files.get(0)) else { return };
        self.previewing.update_value(|it| *it = it.and(Some(Previewing::Unwanted)));
        self.preview.set(None);
        self.choices.set(SettleChoices::default());
        if file.size() > FILE_BYTES_MAX as f64 {
            return self.wrong.set(Some(Wrong::File("It is larger than 8 MiB. Split it.")));
        }
        leptos::task::spawn_local(async move {
            let base64 = JsFuture::from(file.array_buffer()).await.and_then(|buffer| {
                let bytes = js_sys::Uint8Array::new(&buffer).to_vec();
                window().btoa(&bytes.into_iter().map(char::from).collect::<String>())
            });
            let Ok(base64) = base64 else {
                return self
                    .wrong
                    .set(Some(Wrong::File("The browser cannot read it. Choose it again.")));
            };
            // The page may be gone.
            if self.file.try_set_value((file.name(), base64)).is_none() {
                self.ask();
            }
        });
    }

    /// Asks for the preview of what is in the fields.
    fn ask(self) {
        if self.previewing.get_value().is_some() {
            return self.previewing.set_value(Some(Previewing::Outdated));
        }
        let (status, response) = self.supplied.result();
        let choices =
            SettleChoices { status: Some(status), response, ..self.choices.get_untracked() };
        let body = PreviewSettlement { file: self.file.get_value().1, choices, with_csv: false };
        self.previewing.set_value(Some(Previewing::Current));
        self.busy.set(true);
        leptos::task::spawn_local(async move {
            let answer = fetch::upload::<SettlementPreview>("/settlements/preview", &body).await;
            match self.previewing.try_update_value(Option::take).flatten() {
                Some(Previewing::Current) => self.busy.set(false),
                Some(Previewing::Outdated) => return self.ask(),
                Some(Previewing::Unwanted) | None => return,
            }
            self.wrong.set(answer.as_ref().err().cloned().map(Wrong::Preview));
            match answer {
                Ok(preview) => {
                    self.app.say(preview.summary.join(" "));
                    self.choices.set(preview.choices.clone());
                    self.preview.set(Some(preview));
                }
                Err(failure) => self.app.note(&failure),
            }
        });
    }

    /// The preview, unless it is not of what the fields have now.
    fn current(self) -> Option<SettlementPreview> {
        let is_wrong = self.wrong.with(|it| matches!(it, Some(Wrong::Preview(_))));
        self.preview.get().filter(|_| !is_wrong)
    }

    fn confirmation(self) -> AnyView {
        let items =
            |texts: Vec<String>| texts.into_iter().map(|it| view! { <li>{it}</li> }).collect_view();
        let preview = move || {
            self.current().map(|it| {
                let sample = it
                    .sample
                    .map(|text| view! { <p>"The first paid key gets:"</p><pre>{text}</pre> });
                view! {
                    <h2>"Preview"</h2>
                    <ul id="settle-summary">{items(it.summary)}</ul>
                    <ul class="faint">{items(it.notes)}</ul>
                    {sample}
                }
            })
        };
        let changes = Memo::new(move |_| self.current().map_or(0, |it| it.changes));
        let is_off = move || {
            self.busy.get() || changes.get() == 0 || self.reason.with(|it| it.trim().is_empty())
        };
        let submit = move |event: web_sys::SubmitEvent| {
            event.prevent_default();
            if !untrack(is_off) {
                self.start();
            }
        };
        view! {
            <form on:submit=submit aria-busy=move || self.busy.get().to_string()>
                {live(preview)}
                {fields::reason(self.reason, "settle-reasons", &["The provider's export of "])}
                <div class="buttons start">
                    <button type="submit" class="primary" disabled=is_off>
                        {live(move || format!("Settle {}", words::keys(changes.get())))}
                    </button>
                </div>
            </form>
        }
        .into_any()
    }

    fn start(self) {
        let Some(SettlementPreview { choices, seen, .. }) = self.preview.get_untracked() else {
            return;
        };
        let ((name, file), reason) = (self.file.get_value(), self.reason.get_untracked());
        self.busy.set(true);
        leptos::task::spawn_local(async move {
            let body = StartSettlement { name, file, choices, seen, reason };
            let answer = fetch::upload::<Settlement>("/settlements", &body).await;
            self.busy.set(false);
            // If the response was lost, the list shows whether it has started.
            self.poll.ask_now();
            if let Err(failure) = answer {
                self.app.note(&failure);
                return self.wrong.set(Some(Wrong::Start(failure)));
            }
            self.wrong.set(None);
            self.preview.set(None);
            self.reason.set(String::new());
            self.app.say("Started. You can close this page.");
            // Otherwise the browser would not report the same file again.
            if let Some(input) = document().get_element_by_id("settle-file") {
                wasm_bindgen::JsCast::unchecked_into::<HtmlInputElement>(input).set_value("");
            }
            dom::focus("settlements");
        });
    }
}
