//! The rarely needed details on a key's page, such as its rule, gateway, attempts and expiry.

use latchkey_api::keys::{KeyDetail, KeyState, KeySummary};
use latchkey_api::time::StoreTime;
use leptos::prelude::*;

use super::expiry::KeepButton;
use super::{Page, copyable};
use crate::app::widgets::times::{Ago, date_and_time};
use crate::logic::time;

/// The details.
pub(super) fn facts(page: Page, detail: &KeyDetail) -> AnyView {
    let app = page.app;
    let key = &detail.summary;

    let client_key = (!key.key.is_empty())
        .then(|| fact("Client's key", copyable(page, "the client's key", &key.key)));
    let status = key.last_status.map(|status| fact("Last status", text(&status.to_string())));
    let on_unknown = match detail.on_ambiguous.as_str() {
        "hold" => "hold for an operator",
        "ask" => "ask the service",
        "reexecute" => "run again on retry",
        other => other,
    };

    view! {
        <dl class="facts">
            {client_key}
            {fact("Rule", text(&key.rule))}
            {fact("Gateway", text(&key.gateway))}
            {fact("Attempts", text(&format!("{} of {}", key.sent, key.attempts_max)))}
            {status}
            {lease(page, key).map(|lease| fact("Until its gateway counts as lost", lease))}
            {fact("First seen", view! { <Ago app at=key.created_at_us /> }.into_any())}
            {fact("Last change", view! { <Ago app at=key.changed_at_us /> }.into_any())}
            {fact("Expires", expiry(page, key))}
            {fact("If the outcome is unknown", text(on_unknown))}
            {fact("Namespace", text(&key.namespace))}
            {fact("Identity", copyable(page, "the identity", &key.identity))}
            {fact("Fingerprint", text(&format!("{}\u{2026}", detail.fingerprint_prefix)))}
            {fact("Fence, revision", text(&format!("{}, {}", key.fence, key.revision)))}
        </dl>
    }
    .into_any()
}

/// The time left of a running key's lease. Its gateway has to renew the lease by then, or counts as
/// lost.
fn lease(page: Page, key: &KeySummary) -> Option<AnyView> {
    if key.state != KeyState::InProgress {
        return None;
    }

    // `Page::show` has replaced the time left with the lease's end.
    let ends_at = StoreTime(key.lease_left_us?);
    let left = move || match time::left(ends_at, page.app.store_now()) {
        Some(left) => format!("{left} left"),
        None => "expired".to_owned(),
    };
    Some(view! { <span class="lease">{left}</span> }.into_any())
}

fn expiry(page: Page, key: &KeySummary) -> AnyView {
    let at = key.expires_at_us;
    let expires = move || match time::left(at, page.app.store_now()) {
        Some(left) => format!("in {left} ({})", date_and_time(at)),
        None => "now".to_owned(),
    };
    let keep = key.stuck.then(|| view! { <KeepButton page class="small" /> });

    view! { <span>{expires}</span>{keep} }.into_any()
}

/// One row of a list of facts.
pub(super) fn fact(name: &'static str, value: AnyView) -> AnyView {
    view! { <div><dt>{name}</dt><dd>{value}</dd></div> }.into_any()
}

pub(super) fn text(text: &str) -> AnyView {
    view! { <span>{text.to_owned()}</span> }.into_any()
}
