//! The rarely needed details on a key's page, such as its client, gateway, attempts and expiry.

use latchkey_api::keys::{KeyDetail, KeyState};
use leptos::prelude::*;

use super::{Page, copied, expiry};
use crate::app::widgets::parts;
use crate::logic::{time, words};

/// The details.
pub(super) fn facts(it: Page, detail: &KeyDetail) -> AnyView {
    let (app, key) = (it.app, &detail.summary);
    let attempts = format!("{} of {}", key.sent, key.attempts_max);
    let lease = key.lease_left_us.filter(|_| key.state == KeyState::InProgress).map(|ends| {
        let left = move || match time::left(ends, app.store_now()) {
            Some(left) => format!("{left} left"),
            None => "expired".to_owned(),
        };
        fact(
            "Until its gateway counts as lost",
            view! { <span class="lease">{left}</span> }.into_any(),
        )
    });
    let status = key.last_status.map(|status| fact("Last status", text(&status.to_string())));
    let ends = detail.summary.expires_at_us;
    let expires = move || match time::left(ends, app.store_now()) {
        Some(left) => format!("in {left} ({})", parts::date_and_time(ends)),
        None => "now".to_owned(),
    };
    let keep = if key.stuck { expiry::keep_button(it, "small") } else { None };
    let unknown = match detail.on_ambiguous.as_str() {
        "hold" => "hold for an operator",
        "ask" => "ask the service",
        "reexecute" => "run again on retry",
        other => other,
    };
    view! {
        <dl class="facts">
            {(!key.label.is_empty()).then(|| fact("Label", copied(it, "the label", &key.label)))}
            {(!key.key.is_empty()).then(|| fact("Client's key", copied(it, "the client's key", &key.key)))}
            {fact("Request ID", copied(it, "the request ID", &key.request_id))}
            {fact("Client", text(words::client(&key.client)))}
            {fact("Rule", text(&key.rule))}
            {fact("Gateway", text(&key.gateway))}
            {fact("Attempts", text(&attempts))}
            {status}
            {lease}
            {fact("First seen", parts::ago(app, key.created_at_us))}
            {fact("Last change", parts::ago(app, key.changed_at_us))}
            {fact("Expires", view! { <span>{expires}</span>{keep} }.into_any())}
            {fact("If the outcome is unknown", text(unknown))}
            {fact("Namespace", text(&key.namespace))}
            {fact("Identity", copied(it, "the identity", &key.identity))}
            {fact("Fingerprint", text(&format!("{}\u{2026}", detail.fingerprint_prefix)))}
            {fact("Fence, revision", text(&format!("{}, {}", key.fence, key.revision)))}
        </dl>
    }
    .into_any()
}

fn fact(name: &'static str, value: AnyView) -> AnyView {
    view! { <div><dt>{name}</dt><dd>{value}</dd></div> }.into_any()
}

fn text(text: &str) -> AnyView {
    view! { <span>{text.to_owned()}</span> }.into_any()
}
