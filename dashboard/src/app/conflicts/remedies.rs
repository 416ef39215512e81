//! What to do about each error. The texts are in the page, because not every build has the manual.

use latchkey_api::results::{RequestResult, label, remedy};
use leptos::prelude::*;

use crate::app::widgets::text::with_code;

/// Why a request arrives while its key is still running: each usual cause, and its remedy.
const CONFLICT: [(&str, &str); 3] = [
    (
        "The client's timeout is too short",
        "Its retry arrives while the first request is still running. Raise the timeout, make the \
         client obey Retry-After, or let the rule wait longer for the first response: on_conflict.wait.",
    ),
    (
        "Two workers process the same job",
        "A queue delivered it twice, or a user clicked a button twice. Both requests have the same \
         key, and both get the right response. Fix the cause if it happens often.",
    ),
    (
        "The service is slow",
        "More requests overlap than usual. Check the age of the oldest key in flight.",
    ),
];

/// Why a key is reused for a different request: each usual cause, and its remedy.
const MISMATCH: [(&str, &str); 4] = [
    (
        "One key is used for different requests",
        "The key is a constant, a customer number, or a counter that was reset. Use a new key for \
         each operation, and the same key for its retries.",
    ),
    (
        "The body changes between retries",
        "It contains a new timestamp or random value. Make the client resend the same bytes. If \
         only the order of JSON members differs, set fingerprint.body: json. To ignore query \
         parameters, use fingerprint.query_exclude. For fields of the body, use \
         fingerprint.body_exclude.",
    ),
    (
        "The multipart boundary changes",
        "Most clients generate a new boundary per attempt, so the body differs. Resend the bytes \
         of the first attempt, or add multipart to fingerprint.normalize.",
    ),
    (
        "Two clients share their keys",
        "The rule sees them as one client. Identify clients by their credentials.",
    ),
];

/// The id of the element with the remedy for `code`.
pub(super) fn anchor(code: &str) -> String {
    format!("remedy-{code}")
}

/// The remedies for `codes`. Nothing if there are none.
pub(super) fn card(codes: &[String]) -> Option<AnyView> {
    if codes.is_empty() {
        return None;
    }

    let entries = codes.iter().map(|code| {
        view! {
            <div id=anchor(code)>
                <dt title=code.clone()>{label(code)}</dt>
                <dd>{with_code(remedy(code))}{usual_causes(code)}</dd>
            </div>
        }
    });
    let card = view! {
        <section class="card">
            <h2>"What to do"</h2>
            <dl class="causes">{entries.collect_view()}</dl>
        </section>
    };
    Some(card.into_any())
}

fn usual_causes(code: &str) -> Option<AnyView> {
    let with_causes = [
        (RequestResult::RequestInProgress, &CONFLICT[..]),
        (RequestResult::KeyReused, &MISMATCH[..]),
    ];
    let (_, causes) = with_causes.into_iter().find(|(result, _)| result.name() == code)?;

    let rows = causes
        .iter()
        .map(|(cause, remedy)| view! { <p><strong>{*cause}". "</strong>{*remedy}</p> });
    Some(
        view! { <details><summary>"Usual causes"</summary>{rows.collect_view()}</details> }
            .into_any(),
    )
}
