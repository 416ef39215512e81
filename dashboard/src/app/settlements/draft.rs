//! The state of the form that decides stuck keys from a payment provider's export: the chosen file,
//! the operator's choices, and the API requests that preview and start the changes.

use latchkey_api::problem::WRONG_ENCODING;
use latchkey_api::settlements::{
    FILE_BYTES_MAX, PreviewSettlement, SettleChoices, Settlement, SettlementPreview,
    StartSettlement,
};
use latchkey_api::time::StoreTime;
use leptos::prelude::*;
use wasm_bindgen::{JsCast as _, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::HtmlInputElement;

use crate::app::App;
use crate::app::browser::poll::Poll;
use crate::app::browser::send_once::send_once;
use crate::app::browser::{dom, fetch};
use crate::app::keys::actions::Supplied;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::{FailureAlert, Notice};
use crate::logic::failure::Failure;
use crate::logic::settlements::{Step, derived_file_name};
use crate::logic::words::Tone;

/// The HTTP status that is recorded for paid keys, unless the operator enters another.
const DEFAULT_STATUS: &str = "201";

/// The file, and what you have said about it.
#[derive(Clone, Copy)]
pub(super) struct Draft {
    pub(super) app: App,
    poll: Poll,
    pub(super) step: RwSignal<Step>,
    pub(super) file: StoredValue<ChosenFile>,
    pub(super) choices: RwSignal<SettleChoices>,
    /// The status and the response to record for paid keys.
    pub(super) supplied: Supplied,
    pub(super) reason: RwSignal<String>,
    /// The last preview that succeeded.
    preview: RwSignal<Option<SettlementPreview>>,
    /// The request for a preview that is under way, if any. There is only one: the server makes one
    /// preview at a time, so more requests would only delay the last one.
    previewing: StoredValue<Option<Previewing>>,
    pub(super) busy: RwSignal<bool>,
    error: RwSignal<Option<DraftError>>,
    /// The id of the settlement that you have just started, until its card is in view.
    pub(super) started: RwSignal<Option<String>>,
}

/// A file from your computer.
#[derive(Clone, Default)]
pub(super) struct ChosenFile {
    name: String,
    base64: String,
    /// When it was last saved, in µs on the browser's clock.
    pub(super) saved_at: StoreTime,
}

/// Whether the preview that is under way is still wanted.
#[derive(Clone, Copy, PartialEq)]
enum Previewing {
    /// It is for what the fields have now.
    Current,
    /// The fields have changed, so another has to follow.
    Outdated,
    /// It is of an earlier file.
    Unwanted,
}

#[derive(Clone)]
enum DraftError {
    File(&'static str),
    Preview(Failure),
    Start(Failure),
}

impl Draft {
    pub(super) fn new(app: App, poll: Poll) -> Self {
        Self {
            app,
            poll,
            step: RwSignal::new(Step::File),
            file: StoredValue::default(),
            choices: RwSignal::default(),
            supplied: Supplied::new(DEFAULT_STATUS),
            reason: RwSignal::default(),
            preview: RwSignal::new(None),
            previewing: StoredValue::new(None),
            busy: RwSignal::new(false),
            error: RwSignal::new(None),
            started: RwSignal::new(None),
        }
    }

    /// A part of the last preview. Fields that depend on it are only redrawn if that part changes.
    pub(super) fn of_preview<T: Default + PartialEq + Send + Sync + 'static>(
        self,
        part: fn(&SettlementPreview) -> T,
    ) -> Memo<T> {
        Memo::new(move |_| {
            self.preview.with(|preview| preview.as_ref().map(part).unwrap_or_default())
        })
    }

    /// The preview, unless the server has rejected what the fields have now.
    pub(super) fn current(self) -> Option<SettlementPreview> {
        let is_rejected = self.error.with(|error| matches!(error, Some(DraftError::Preview(_))));
        let preview = self.preview.get();
        if is_rejected { None } else { preview }
    }

    /// Whether the server has rejected the preview because of the file's encoding.
    pub(super) fn needs_encoding(self) -> bool {
        self.error.with(|error| {
            let Some(DraftError::Preview(Failure::Problem(problem))) = error else { return false };
            problem.subcode.as_deref() == Some(WRONG_ENCODING)
        })
    }

    pub(super) fn heading(self) -> String {
        let name = || self.file.with_value(|file| file.name.clone());
        match self.step.get() {
            Step::File => "Your provider's export".to_owned(),
            Step::Meaning => format!("How to read {}", name()),
            Step::Confirm => format!("What {} will change", name()),
        }
    }

    pub(super) fn go_to(self, step: Step) {
        self.step.set(step);
        dom::focus("settle-step");
    }

    /// Reads the file that you have chosen, and asks for its first preview.
    pub(super) fn open(self, event: &web_sys::Event) {
        let input = event_target::<HtmlInputElement>(event);
        let Some(file) = input.files().and_then(|files| files.get(0)) else { return };

        if self.previewing.get_value().is_some() {
            self.previewing.set_value(Some(Previewing::Unwanted));
        }
        self.busy.set(false);
        self.error.set(None);
        self.preview.set(None);
        self.choices.set(SettleChoices::default());
        // The response to record can name columns of the earlier file. The first preview would then
        // fail, before the step with that field is reachable.
        self.supplied.reset(DEFAULT_STATUS);

        if file.size() > FILE_BYTES_MAX as f64 {
            return self.error.set(Some(DraftError::File("It is larger than 8 MiB. Split it.")));
        }

        leptos::task::spawn_local(async move {
            let Ok(base64) = read_as_base64(&file).await else {
                let why = "The browser cannot read it. Choose it again.";
                return self.error.set(Some(DraftError::File(why)));
            };

            let saved_at = StoreTime((file.last_modified() * 1e3) as u64);
            let chosen = ChosenFile { name: file.name(), base64, saved_at };
            // `try_set_value` hands the value back if the page is gone.
            let is_page_open = self.file.try_set_value(chosen).is_none();
            if is_page_open {
                self.refresh_preview();
            }
        });
    }

    /// Asks for the preview of what is in the fields.
    pub(super) fn refresh_preview(self) {
        self.request_preview(false);
    }

    /// Saves the whole table as a file. The page shows the same preview, so you confirm what you
    /// saved.
    pub(super) fn download_table(self) {
        self.request_preview(true);
    }

    /// Uploads the file with the choices, and shows the preview. `with_csv` also downloads the
    /// whole table. If a preview is under way, another follows it, without a download.
    fn request_preview(self, with_csv: bool) {
        self.busy.set(true);
        if self.previewing.get_value().is_some() {
            return self.previewing.set_value(Some(Previewing::Outdated));
        }

        let (status, response) = self.supplied.result();
        let choices =
            SettleChoices { status: Some(status), response, ..self.choices.get_untracked() };
        let ChosenFile { name, base64, .. } = self.file.get_value();
        let body = PreviewSettlement { file: base64, choices, with_csv };

        self.previewing.set_value(Some(Previewing::Current));
        leptos::task::spawn_local(async move {
            let response = fetch::upload::<SettlementPreview>("/settlements/preview", &body).await;
            match self.previewing.try_update_value(Option::take).flatten() {
                Some(Previewing::Current) => self.busy.set(false),
                Some(Previewing::Outdated) => return self.refresh_preview(),
                // `None`: the page is gone.
                Some(Previewing::Unwanted) | None => return,
            }

            match response {
                Ok(preview) => self.show_preview(preview, &name),
                Err(failure) => {
                    self.error.set(Some(DraftError::Preview(failure.clone())));
                    self.app.check_session(&failure);
                }
            }
        });
    }

    /// Shows the `preview` of the file `name`, and saves its table if it has one. A file's first
    /// preview leads on to step 2.
    fn show_preview(self, mut preview: SettlementPreview, name: &str) {
        self.error.set(None);
        if let Some(csv) = preview.csv.take() {
            dom::save_file(&derived_file_name(name, "preview"), &csv);
        }

        let is_first = self.preview.with_untracked(Option::is_none);
        self.app.announce(preview.summary.join(" "));
        self.choices.set(preview.choices.clone());
        self.preview.set(Some(preview));
        if is_first {
            self.go_to(Step::Meaning);
        }
    }

    /// Starts the server's job that makes the changes of the last preview, and returns to step 1.
    pub(super) fn start(self) {
        let Some(SettlementPreview { choices, seen, .. }) = self.preview.get_untracked() else {
            return;
        };
        let ChosenFile { name, base64, .. } = self.file.get_value();

        let reason = self.reason.get_untracked();
        send_once(self.busy, async move {
            let body = StartSettlement { name, file: base64, choices, seen, reason };
            let response = fetch::upload::<Settlement>("/settlements", &body).await;
            // If the response was lost, the list shows whether it has started.
            self.poll.refresh();

            match response {
                Ok(settlement) => {
                    self.started.set(Some(settlement.id));
                    self.reset_after_start();
                }
                Err(failure) => {
                    self.app.check_session(&failure);
                    self.error.set(Some(DraftError::Start(failure)));
                }
            }
        });
    }

    fn reset_after_start(self) {
        self.error.set(None);
        self.preview.set(None);
        self.choices.set(SettleChoices::default());
        self.reason.set(String::new());
        self.step.set(Step::File);

        self.app.announce("Started. You can close this page.");
        // Otherwise the browser would not report the same file again.
        if let Some(input) = document().get_element_by_id("settle-file") {
            input.unchecked_into::<HtmlInputElement>().set_value("");
        }
    }
}

async fn read_as_base64(file: &web_sys::File) -> Result<String, JsValue> {
    let buffer = JsFuture::from(file.array_buffer()).await?;
    let bytes = js_sys::Uint8Array::new(&buffer).to_vec();
    window().btoa(&bytes.into_iter().map(char::from).collect::<String>())
}

/// What went wrong with the file or the last request.
#[component]
pub(super) fn Problem(
    draft: Draft,
    /// The problem is shown only while you are at this step.
    step: Step,
) -> impl IntoView {
    live(move || {
        let error = draft.error.get()?;
        if draft.step.get() != step {
            return None;
        }

        Some(match error {
            DraftError::File(detail) => view! {
                <div role="alert"><Notice tone=Tone::Bad title="Invalid file" detail /></div>
            }
            .into_any(),
            DraftError::Preview(failure) | DraftError::Start(failure) => {
                view! { <FailureAlert failure /> }.into_any()
            }
        })
    })
}
