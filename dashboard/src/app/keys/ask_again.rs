//! The "Ask again" button: the server asks the upstream service right now whether these keys'
//! requests took effect.

use latchkey_api::questions::{ASK_AGAIN_MAX, AskAgain, AskedKeys};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::fetch;
use crate::app::browser::send_once::send_once;
use crate::app::widgets::live::live;
use crate::logic::actions::barred;

/// The button, and the line that says what it has done.
#[component]
pub(crate) fn AskAgainButton(
    app: App,
    /// Gets the text of that line.
    result: RwSignal<String>,
    /// Names the keys when you click.
    identities: impl Fn() -> Vec<String> + 'static,
) -> impl IntoView {
    let busy = RwSignal::new(false);
    let ask = move |_| {
        let identities = identities();
        send_once(busy, async move {
            let text = match send(&identities).await {
                Ok(asked) => asked.sentences().join(" "),
                Err(failure) => {
                    app.check_session(&failure);
                    failure.title() + ". The service was not asked about every key."
                }
            };
            // The page may be gone by now.
            let _is_gone = result.try_set(text);
            app.acting.done.update(|done| *done += 1);
        });
    };
    let is_barred = move || app.me().is_some_and(|me| barred(&me).is_some());

    view! {
        <button type="button" data-act="ask" disabled=is_barred on:click=ask>"Ask again"</button>
        <p class="faint" role="status" data-asked="">{live(move || result.get())}</p>
    }
}

async fn send(identities: &[String]) -> fetch::ApiResult<AskedKeys> {
    let mut asked = AskedKeys::default();
    for chunk in identities.chunks(ASK_AGAIN_MAX) {
        asked.add(fetch::post("/keys/ask", &AskAgain { identities: chunk.to_vec() }).await?);
    }
    Ok(asked)
}
