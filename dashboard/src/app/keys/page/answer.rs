//! The top of a key's page: one word (the headline) that answers "Did it go through?", and how the
//! key got there.

use latchkey_api::keys::actions::STILL_LISTENING;
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::{KeyDetail, KeyState};
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::badges::{HeadlineBadge, KeyBadge};
use crate::app::widgets::live::live;
use crate::app::widgets::times::Ago;
use crate::logic::actions::needs_decision;
use crate::logic::keys::headline;
use crate::logic::time;

/// The headline, what it means, and its cause.
pub(super) fn answer(page: Page, detail: &KeyDetail) -> AnyView {
    let key = &detail.summary;

    // Omit the badge's second line if it would only say "Gateway lost", as the cause below does.
    let is_only_lost = key.state == KeyState::Lost && !key.asking && key.proposed_by.is_none();
    let badge = if is_only_lost {
        view! { <HeadlineBadge headline=key.headline /> }.into_any()
    } else {
        view! { <KeyBadge key /> }.into_any()
    };
    let next_step = headline::next_step(key, &detail.on_ambiguous)
        .map(|text| view! { " "<span id="next-step">{text}</span> });

    // The page asks "Did it go through?" for such a key, so the meaning would repeat the headline.
    // An order's meaning also says what happens to its other keys.
    let is_asked = key.is_plain() && key.state.known().is_some_and(needs_decision);
    let meaning = key.headline_meaning().filter(|_| !is_asked);
    let has_sentence = meaning.is_some() || next_step.is_some();

    let cause = cause(detail).map(|cause| {
        view! {
            <p class="why">
                {cause}" "<span class="faint"><Ago app=page.app at=key.changed_at_us /></span>
            </p>
        }
    });
    let duplicate = key.suspected_duplicate.then(|| {
        view! {
            <p class="why">
                <strong>"The request may have run twice: compare with your service."</strong>
            </p>
        }
    });
    let reused = (detail.mismatches > 0 && !key.is_order).then(|| {
        let parts = detail.differences.join(", ");
        let what = (!parts.is_empty()).then(|| format!(" What differed in the last one: {parts}."));
        view! {
            <p class="why">
                "The client also sent different requests with this key. They were rejected, and \
                 did not run."
                {what}
            </p>
        }
    });

    view! {
        <div class="state-line">
            {badge}
            {has_sentence.then(|| view! { <p>{meaning}{next_step}</p> })}
        </div>
        {cause}
        {frees_itself(page, detail)}
        {listening(page, detail)}
        {duplicate}
        {reused}
    }
    .into_any()
}

/// How the key got its headline.
fn cause(detail: &KeyDetail) -> Option<String> {
    let is_reopened = detail.tries.iter().any(|tried| tried.is_current && tried.is_reopened);
    if is_reopened {
        return Some(
            "Its payment has failed after its answer, so the order was reopened.".to_owned(),
        );
    }

    let key = &detail.summary;
    match key.last_status {
        Some(status) if key.state == KeyState::Completed => {
            Some(format!("Its result has status {status}."))
        }
        _ => key.why(),
    }
}

/// For a session, which runs one request at a time: a countdown until its next request can run, if
/// nobody has seen the last one end.
fn frees_itself(page: Page, detail: &KeyDetail) -> Option<AnyView> {
    let at = detail.summary.frees_itself_at_us?;
    let text = move || match time::left(at, page.app.store_now()) {
        Some(left) => format!("Frees itself in {left}."),
        None => "The session is free again.".to_owned(),
    };

    Some(view! { <p id="frees-itself">{live(text)}</p> }.into_any())
}

/// Says that the request has timed out, but its gateway still listens for the service's late
/// answer, which would decide the key. Nothing if no gateway listens.
fn listening(page: Page, detail: &KeyDetail) -> Option<AnyView> {
    let until = detail.summary.listening_until_us?;
    let is_doubt = detail.doubts.all().iter().any(|doubt| doubt.kind == DoubtKind::StillWorking);
    let text = move || {
        if is_doubt {
            // The page's warning "still working" (a doubt) already says how long to wait.
            return "The gateway listens for the service's late response, which decides the key \
                    without you."
                .to_owned();
        }
        format!("{STILL_LISTENING} {}", time::wait(until, page.app.store_now()).unwrap_or_default())
    };

    Some(view! { <p id="listening">{live(text)}</p> }.into_any())
}

/// Why retries got 409 if the cause does not say so, and how many requests for an order were
/// stopped.
pub(super) fn rejections(_: Page, detail: &KeyDetail) -> AnyView {
    let has_cause = detail.summary.why().is_some();
    let why_rejected = detail.why_rejected().filter(|_| !has_cause);

    view! {
        {why_rejected.map(|text| view! { <p class="why" id="why-rejected">{text}</p> })}
        {detail.stopped_requests().map(|text| view! { <p class="why" id="stopped">{text}</p> })}
    }
    .into_any()
}
