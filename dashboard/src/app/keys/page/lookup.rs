//! What a person can look up in their own records, to find out whether a key's request went through.

use latchkey_api::keys::KeyDetail;
use latchkey_api::keys::lookup::UPSTREAM_KEY_LABEL;
use latchkey_api::text::in_reading_order;
use leptos::prelude::*;

use super::facts::{fact, text};
use super::{Page, copyable};
use crate::app::widgets::times::date_and_time;
use crate::logic::words;

/// The request, and then the keys that the service got with it. Those come last, because a service
/// that knows nothing about Latchkey may not record them.
pub(super) fn lookup(page: Page, detail: &KeyDetail) -> AnyView {
    let key = &detail.summary;

    let request =
        (!key.request.is_empty()).then(|| fact("Request", text(&in_reading_order(&key.request))));
    let host = (!key.host.is_empty()).then(|| fact("Host", text(&in_reading_order(&key.host))));
    let label =
        (!key.label.is_empty()).then(|| fact("Label", copyable(page, "the label", &key.label)));
    let request_id = (!key.request_id.is_empty())
        .then(|| fact("Request ID", copyable(page, "the request ID", &key.request_id)));

    let headers = key.sent_keys.iter().map(|sent| {
        view! {
            <p class="sent-key">
                <span class="faint">{sent.header.clone()}</span>
                {copyable(page, "the key that your service got", &sent.value)}
            </p>
        }
    });
    let sent_keys = (!key.sent_keys.is_empty())
        .then(|| fact(UPSTREAM_KEY_LABEL, headers.collect_view().into_any()));

    view! {
        <dl class="facts" id="lookup">
            {request}
            {host}
            {label}
            {fact("Client", text(words::client(&key.client)))}
            {fact("Last attempt", text(&date_and_time(key.attempt_at_us)))}
            {request_id}
            {sent_keys}
        </dl>
    }
    .into_any()
}
