//! What 409 and 422 mean, and what usually causes them.

use leptos::prelude::*;

const CONFLICT: [(&str, &str); 3] = [
    (
        "The client's timeout is too short",
        "Its retry arrives while the first request is still running. Raise the timeout, make the \
         client obey Retry-After, or let the rule wait for the first response: on_conflict.wait.",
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

const MISMATCH: [(&str, &str); 4] = [
    (
        "One key is used for different requests",
        "The key is a constant, a customer number, or a counter that was reset. Use a new key for \
         each operation, and the same key for its retries.",
    ),
    (
        "The body changes between retries",
        "It contains a new timestamp or random value. Make the client resend the same bytes. If only \
         the order of JSON members differs, set fingerprint.body: json. To ignore query parameters, \
         use fingerprint.query_exclude. For fields of the body, use fingerprint.body_exclude.",
    ),
    (
        "The multipart boundary changes",
        "Most clients generate a new boundary per attempt, so the body differs. Resend the bytes of \
         the first attempt, or add multipart to fingerprint.normalize.",
    ),
    (
        "Two clients share their keys",
        "The rule sees them as one client. Identify clients by their credentials.",
    ),
];

/// The causes of both.
pub(super) fn causes() -> AnyView {
    view! {
        <div class="columns">
            {card("409: a request with this key is still running", "The request was not sent to the service. The client retries after Retry-After and gets the response of the first request.", &CONFLICT)}
            {card("422: this key was used for a different request", "The request was not sent to the service, and retries will fail too. The original request gets its result. A new key runs again, so check first whether the original went through.", &MISMATCH)}
        </div>
    }
    .into_any()
}

fn card(
    title: &'static str,
    what: &'static str,
    causes: &[(&'static str, &'static str)],
) -> AnyView {
    let rows = causes
        .iter()
        .map(|(cause, remedy)| view! { <div><dt>{*cause}</dt><dd>{*remedy}</dd></div> });
    view! {
        <section class="card">
            <h2>{title}</h2><p>{what}</p><h3>"Usual causes"</h3><dl class="causes">{rows.collect_view()}</dl>
        </section>
    }
    .into_any()
}
