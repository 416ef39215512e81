//! Notices, alerts about failed requests, and placeholders for content that is empty or loading.

use leptos::prelude::*;

use super::icons;
use super::icons::Icon;
use super::text::with_code;
use crate::logic::failure::Failure;
use crate::logic::words::Tone;

/// A message in a coloured box.
#[component]
pub(crate) fn Notice(
    /// Chooses the colour and the icon.
    tone: Tone,
    #[prop(into)] title: String,
    /// The paragraph below the title.
    #[prop(optional, into)]
    detail: String,
    /// Shown below `detail`.
    #[prop(optional)]
    children: Option<Children>,
) -> impl IntoView {
    view! {
        <div class=format!("notice {}", tone.class())>
            <Icon paths=icons::of_tone(tone) />
            <div>
                <p class="notice-title">{title}</p>
                <p>{with_code(&detail)}</p>
                {children.map(|children| children())}
            </div>
        </div>
    }
}

/// Names the filter of a page, with a link to the address that shows `all`.
pub(crate) fn showing(name: String, all: String) -> AnyView {
    view! { <p id="shown">"Showing "<strong>{name}</strong>". "<a href=all>"Show all"</a></p> }
        .into_any()
}

/// A failure, with the request's id.
#[component]
pub(crate) fn FailureAlert(failure: Failure) -> impl IntoView {
    alert(&failure, failure.title(), failure.detail())
}

/// Why a change failed, or that it may have been made all the same.
#[component]
pub(crate) fn ChangeFailureAlert(failure: Failure) -> impl IntoView {
    if !failure.leaves_change_unknown() {
        return alert(&failure, failure.title(), failure.detail());
    }

    let detail = "The server did not confirm the change, and may have made it. Close this dialog \
                  and reload the page before you try again.";
    alert(&failure, format!("Result unknown. {}", failure.title()), detail.to_owned())
}

fn alert(failure: &Failure, title: String, detail: String) -> AnyView {
    let request = failure.request().map(|request| {
        view! {
            <p class="faint">"Request ID in the server's log: "<code>{request.to_owned()}</code></p>
        }
        .into_any()
    });
    let tone = if failure.may_pass() { Tone::Warn } else { Tone::Bad };

    view! { <div role="alert"><Notice tone title detail>{request}</Notice></div> }.into_any()
}

/// An empty state, with the reason.
#[component]
pub(crate) fn Empty(
    /// One of [`icons`].
    icon: &'static str,
    title: &'static str,
    /// The paragraph below the title.
    #[prop(optional)]
    detail: &'static str,
    /// Shown below `detail`, such as a button that clears the filters.
    #[prop(optional)]
    children: Option<Children>,
) -> impl IntoView {
    view! {
        <div class="empty">
            <Icon paths=icon />
            <p class="empty-title">{title}</p>
            <p>{with_code(detail)}</p>
            {children.map(|children| children())}
        </div>
    }
}

/// Grey lines while the page is loading.
#[component]
pub(crate) fn Loading() -> impl IntoView {
    view! {
        <div class="waiting" role="status">
            <span class="hidden">"Loading"</span>
            <div aria-hidden="true"></div>
            <div aria-hidden="true"></div>
            <div aria-hidden="true"></div>
        </div>
    }
}
