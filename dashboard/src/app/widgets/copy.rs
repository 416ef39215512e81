//! Buttons that copy to the clipboard, and the shell commands that pages offer to copy.

use leptos::prelude::*;

use super::icons;
use super::icons::Icon;
use super::live::live;
use crate::app::App;
use crate::app::browser::dom;

/// How long a button says "Copied" or "Not copied".
const RESULT_SHOWN_MS: i32 = 1_600;

/// A button that copies a text, and says so.
#[component]
pub(crate) fn CopyButton(
    app: App,
    /// The button's text.
    label: &'static str,
    /// Names the copied text for screen readers, such as "the report".
    what: &'static str,
    /// Read on each click.
    #[prop(into)]
    text: TextProp,
) -> impl IntoView {
    let copied = RwSignal::new(None::<bool>);
    let on_click = move |_| {
        let text = text.get();
        leptos::task::spawn_local(async move {
            let done = dom::copy(&text).await;
            app.announce(if done { format!("Copied: {what}") } else { "Could not copy".into() });
            copied.set(Some(done));

            dom::sleep(RESULT_SHOWN_MS).await;
            copied.set(None);
        });
    };
    let caption = move || match copied.get() {
        None => label,
        Some(true) => "Copied",
        Some(false) => "Not copied",
    };

    view! {
        <button
            type="button"
            class="quiet small"
            aria-label=format!("{label}: {what}")
            on:click=on_click
        >
            <Icon paths=icons::COPY />
            <span>{live(caption)}</span>
        </button>
    }
}

/// The commands that do what a page does.
#[component]
pub(crate) fn ShellCommands(
    app: App,
    /// The `latchkey` command.
    #[prop(into)]
    cli: TextProp,
    /// The same with `curl`.
    #[prop(into)]
    curl: TextProp,
    /// Shown between the title and the commands.
    #[prop(optional)]
    children: Option<Children>,
) -> impl IntoView {
    view! {
        <details class="shell">
            <summary><Icon paths=icons::COPY />"Copy as CLI or curl"</summary>
            {children.map(|children| children())}
            <ShellLine app label="latchkey" text=cli />
            <ShellLine app label="curl" text=curl />
        </details>
    }
}

/// A line of a shell, to be copied.
#[component]
pub(crate) fn ShellLine(
    app: App,
    /// Shown before the line.
    label: &'static str,
    #[prop(into)] text: TextProp,
) -> impl IntoView {
    let shown = text.clone();
    view! {
        <div class="shell-line">
            <span class="shell-name">{label}</span>
            <code tabindex="0">{live(move || shown.get().into_owned())}</code>
            <CopyButton app label="Copy" what=label text />
        </div>
    }
}
