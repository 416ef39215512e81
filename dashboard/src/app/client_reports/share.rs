//! The form that creates a link to a client's report, and shows that link.

use latchkey_api::client_reports::{ReportLink, ReportLinkInfo, ReportQuery, ShareReport};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::poll::Poll;
use crate::app::browser::send_once::send_once;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::copy::ShellLine;
use crate::app::widgets::fields::ReasonField;
use crate::app::widgets::live::live;
use crate::app::widgets::notices::FailureAlert;
use crate::app::widgets::times::date_and_time;

/// A new link, and the report that it shows.
#[derive(Clone)]
struct Created {
    link: ReportLink,
    query: ReportQuery,
}

/// The form, and its result.
#[component]
pub(super) fn ShareForm(
    app: App,
    /// Refreshed after a link was created.
    poll: Poll,
    query: Memo<ReportQuery>,
    /// The active links to this report. `None` until the first response.
    links: Memo<Option<Vec<ReportLinkInfo>>>,
    /// Whether the client has sent any request. Otherwise its name is probably misspelt.
    has_requests: Memo<bool>,
) -> impl IntoView {
    let reason = RwSignal::new(String::new());
    let busy = RwSignal::new(false);
    let created = RwSignal::new(None);
    let last_failure = RwSignal::new(None);
    hide_when_revoked(created, links);

    let on_submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let query = query.get_untracked();
        let ReportQuery { client, namespace, language } = query.clone();
        let body = ShareReport { client, namespace, language, reason: reason.get_untracked() };

        send_once(busy, async move {
            let response = fetch::post::<ReportLink>("/report/links", &body).await;
            let is_page_gone = busy.is_disposed();
            if is_page_gone {
                return;
            }

            match response {
                Ok(link) => {
                    created.set(Some(Created { link, query }));
                    last_failure.set(None);
                    reason.set(String::new());
                }
                Err(failure) => last_failure.set(Some(failure)),
            }
            poll.refresh();
            // The form can be the last thing in the window, and the focus scrolls.
            request_animation_frame(|| dom::focus("link-result"));
        });
    };

    let new_link = move || {
        let created = created.get()?;
        if created.query == query.get() {
            return Some(view! { <NewLink app link=created.link /> }.into_any());
        }
        let text =
            "Your last link shows another language or namespace. Create a link for this one.";
        Some(view! { <p class="faint" role="status">{text}</p> }.into_any())
    };
    let is_report_empty = move || links.with(Option::is_some) && !has_requests.get();

    view! {
        <form class="acknowledge" on:submit=on_submit>
            <ReasonField
                reason
                list_id="link-reasons"
                suggestions=&["For the client's developer, ticket "]
            />
            <button type="submit" disabled=move || !has_requests.get()>"Create link"</button>
        </form>
        <div id="link-result" tabindex="-1">
            <p class="faint" hidden=move || !is_report_empty()>
                "A report without requests cannot be shared."
            </p>
            {live(move || last_failure.get().map(|failure| view! { <FailureAlert failure /> }))}
            {live(new_link)}
        </div>
    }
}

/// Hides the `created` link once it is revoked, so that nobody sends it. Revoked means that it was
/// in `links` and no longer is: a new link is also missing there until the next poll.
fn hide_when_revoked(created: RwSignal<Option<Created>>, links: Memo<Option<Vec<ReportLinkInfo>>>) {
    let listed_id = StoredValue::new(None::<String>);
    Effect::new(move |_| {
        let listed_before = listed_id.get_value();
        listed_id.set_value(None);
        let Some(Created { link: ReportLink { id, .. }, .. }) = created.get() else { return };

        let is_listed = links.get().unwrap_or_default().iter().any(|link| link.id == id);
        if is_listed {
            listed_id.set_value(Some(id));
        } else if listed_before == Some(id) {
            created.set(None);
        }
    });
}

#[component]
fn NewLink(app: App, link: ReportLink) -> impl IntoView {
    view! {
        <div role="status" id="link">
            <ShellLine app label="Link" text=dom::root() + &link.path />
            <p class="faint">
                "It needs no account, but its reader must be able to reach this server. It ends on "
                {date_and_time(link.expires_at_us)}"."
            </p>
        </div>
    }
}
