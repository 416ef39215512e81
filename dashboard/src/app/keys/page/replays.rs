//! What retries get from a finished key, and how often they got it.

use latchkey_api::keys::KeyDetail;
use latchkey_api::text::many;
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::times::Ago;

/// How often the key was replayed and when last, and whether it has a response to replay.
pub(super) fn replays(page: Page, detail: &KeyDetail) -> AnyView {
    let status_only = detail.is_status_only().then(|| {
        view! {
            <p class="why" id="status-only">
                "There is no response to replay. Retries get only the status, usually in a 409."
            </p>
        }
    });

    let last = detail.last_replayed_at_us.map(|at| view! { ", last "<Ago app=page.app at /> });
    let count = count(detail).map(|count| {
        view! {
            <p class="why" id="replays">
                {count}{last}
                ". The count is approximate, and includes retries that got only the status."
            </p>
        }
    });

    view! { {status_only}{count} }.into_any()
}

fn count(detail: &KeyDetail) -> Option<String> {
    let replays = detail.replays_to_show()?;
    Some(if replays == 0 {
        "No replay counted".to_owned()
    } else if detail.is_status_only() {
        format!("Its status was returned {}", many(replays, "time"))
    } else {
        format!("Replayed {}", many(replays, "time"))
    })
}
