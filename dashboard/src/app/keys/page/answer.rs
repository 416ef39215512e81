//! The top of a key's page: one word (the headline) that answers "Was it paid?", and how the key got there.

use latchkey_api::keys::actions::STILL_LISTENING;
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::{KeyDetail, KeyState};
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::parts;
use crate::app::widgets::parts::live;
use crate::logic::keys::headline;
use crate::logic::{time, words};

/// The headline, what it means, and its cause.
pub(super) fn answer(page: Page, detail: &KeyDetail) -> AnyView {
    let key = &detail.summary;
    // The cause below says that the gateway was lost.
    let is_only_lost = key.state == KeyState::Lost && !key.asking && key.proposed_by.is_none();
    let badge =
        if is_only_lost { parts::headline_badge(key.headline) } else { parts::key_badge(key) };
    let next_step = headline::next_step(key, &detail.on_ambiguous)
        .map(|text| view! { " "<span id="next-step">{text}</span> });
    let is_reopened = detail.tries.iter().any(|tried| tried.is_current && tried.is_reopened);
    let why = match key.last_status {
        _ if is_reopened => {
            Some("Its payment has failed after its answer, so the order was reopened.".to_owned())
        }
        Some(status) if key.state == KeyState::Completed => {
            Some(format!("Its result has status {status}."))
        }
        _ => key.why(),
    };
    let why = why.map(|why| {
        view! { <p class="why">{why}" "<span class="faint">{parts::ago(page.app, key.changed_at_us)}</span></p> }
    });
    let frees_itself = key.frees_itself_at_us.map(|at_us| {
        let text = move || {
            time::left(at_us, page.app.store_now()).map_or_else(
                || "The session is free again.".to_owned(),
                |left| format!("Frees itself in {left}."),
            )
        };
        view! { <p id="frees-itself">{live(text)}</p> }
    });
    let reused = (detail.mismatches > 0 && !key.is_order).then(|| {
        view! { <p class="why">"The client also sent different requests with this key. They were rejected, and did not run."</p> }
    });
    let duplicate = key.suspected_duplicate.then(|| {
        view! { <p class="why"><strong>"The request may have run twice: compare with the service."</strong></p> }
    });
    view! {
        <div class="state-line">
            <h2>"Was it paid?"</h2>{badge}
            <p>{key.headline_meaning()}{next_step}</p>
        </div>
        {why}{frees_itself}{listening(page, detail)}{duplicate}{reused}
    }
    .into_any()
}

/// That a late answer may still decide the key.
fn listening(page: Page, detail: &KeyDetail) -> Option<AnyView> {
    let until_us = detail.summary.listening_until_us?;
    let is_doubt = detail.doubts.all().iter().any(|doubt| doubt.kind == DoubtKind::StillWorking);
    let text = move || {
        if is_doubt {
            // The doubt has the wait.
            return "The gateway listens for the service's late answer, which decides the key without you.".to_owned();
        }
        format!(
            "{STILL_LISTENING} {}",
            time::wait(until_us, page.app.store_now()).unwrap_or_default()
        )
    };
    Some(view! { <p id="listening">{live(text)}</p> }.into_any())
}

/// Whose request it was, and how many others for its order were stopped.
pub(super) fn request(_: Page, detail: &KeyDetail) -> AnyView {
    let key = &detail.summary;
    view! {
        {detail.stopped_requests().map(|text| view! { <p id="stopped">{text}</p> })}
        <p class="request">
            <strong>{key.request.clone()}</strong>" "
            {words::client(&key.client).to_owned()}" \u{b7} "{key.rule.clone()}" \u{b7} "{key.gateway.clone()}
        </p>
    }
    .into_any()
}
