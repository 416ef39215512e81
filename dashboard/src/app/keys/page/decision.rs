//! What happened, how to check it, and what you can do.

use latchkey_api::access::LinkTemplate;
use latchkey_api::keys::actions::{Effect, KeyAction, STILL_LISTENING};
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::{KeyDetail, KeyState, KeySummary};
use leptos::prelude::*;

use super::super::{actions, ask_again, doubts};
use super::{Page, proposal};
use crate::app::browser::location::href;
use crate::app::widgets::parts;
use crate::app::widgets::parts::live;
use crate::logic::actions::{button, hindrance, needs_decision};
use crate::logic::keys::remedies::remedies;
use crate::logic::keys::{questions, tool_links};
use crate::logic::route::Route;
use crate::logic::words::{self, Tone};

/// What happened to the request.
pub(super) fn evidence(it: Page, detail: &KeyDetail) -> AnyView {
    let key = &detail.summary;
    let ago = parts::ago(it.app, key.changed_at_us);
    let done = key.last_status.filter(|_| key.state == KeyState::Completed);
    let done = done.map(|status| format!("Finished with status {status},"));
    let why = key.why().or(done).map(|why| view! { <p class="why">{why}" "{ago}</p> });
    let reused = (detail.mismatches > 0).then(|| {
        view! { <p class="why">"The client also sent different requests with this key. They were rejected, and did not run."</p> }
    });
    let duplicate = key.suspected_duplicate.then(|| {
        view! { <p class="why">"The request may have run twice: compare with the service."</p> }
    });
    let is_doubt = detail.doubts.all().iter().any(|doubt| doubt.kind == DoubtKind::StillWorking);
    let listening = key.listening_until_us.map(|until| {
        let text = if is_doubt {
            "The gateway listens for the service's late answer, which decides the key without you."
        } else {
            STILL_LISTENING
        };
        view! { <p id="listening">{text}" Wait until "{parts::utc(until)}"."</p> }
    });
    view! {
        <div class="state-line">
            {parts::key_badge(key)}
            <p>{questions::meaning(key)}</p>
        </div>
        {why}{listening}{duplicate}{reused}
        <p class="request">
            <strong>{key.request.clone()}</strong>" "
            {words::client(&key.client).to_owned()}" \u{b7} "{key.rule.clone()}" \u{b7} "{key.gateway.clone()}
        </p>
    }
    .into_any()
}

/// How to find out, and what to do then.
pub(super) fn decision(it: Page, detail: &KeyDetail) -> AnyView {
    let key = &detail.summary;
    let question = key.state.known().is_some_and(needs_decision).then(|| {
        view! { <h2 id="decision-title">"Did it go through?"</h2><p>"Search the provider for the key that the gateway sent:"</p> }
    });
    let possible = |action: &KeyAction| !matches!(action.effect(key.state), Effect::Impossible(_));
    let all_actions = [KeyAction::Resolve, KeyAction::Release, KeyAction::Delete];
    let buttons =
        all_actions.into_iter().filter(possible).map(|action| action_button(it, action, key));
    let is_question_planned = detail.questions.as_ref().is_some_and(|it| it.next_at_us.is_some());
    let retries = match (key.state.known(), detail.on_ambiguous.as_str()) {
        _ if key.asking || is_question_planned => "Latchkey goes on asking the service.",
        (Some(KeyState::Lost), "reexecute") => "The client's next retry is sent to the service.",
        _ => "Retries stay blocked. Nothing is sent to the service.",
    };
    let later = key.state.known().is_some_and(needs_decision).then(|| {
        view! {
            <div class="action">
                <a class="button" href=href(&Route::InFlight, "")>"Not sure, decide later"</a>
                <p class="faint">{retries}</p>
            </div>
        }
    });
    let identity = key.identity.clone();
    let ask = key.has_ask_address.then(|| {
        let button = ask_again::button(it.app, it.asked, move || vec![identity.clone()]);
        view! { <div class="action">{button}</div> }
    });
    let left_to_you = detail.not_asking_because.clone().map(|reason| {
        let notice = parts::notice(Tone::Warn, "Left to a person".to_owned(), reason, None);
        view! { <div id="not-asking">{notice}</div> }.into_any()
    });
    view! {
        {left_to_you}
        {doubts_notice(it, detail)}
        {detail.proposal.as_ref().map(|waiting| proposal::notice(it, detail, waiting))}
        {question}
        {upstream(it, key)}
        <div class="actions" role="group" aria-label="Actions">{buttons.collect_view()}{ask}{later}</div>
    }
    .into_any()
}

/// What speaks against any decision.
fn doubts_notice(it: Page, detail: &KeyDetail) -> Option<AnyView> {
    let mut all = detail.doubts.all();
    // Every paid order has this doubt, so only the dialog that deletes the order shows it.
    all.retain(|doubt| doubt.kind != DoubtKind::OrderPaid);
    if all.is_empty() {
        return None;
    }
    let title = "Check this before you decide".to_owned();
    let take = move |remedy| {
        if let Some(detail) = it.detail.get_untracked() {
            it.app.acting.take_remedy(remedy, &detail);
        }
    };
    let remedies = detail.summary.state.known().map(|state| remedies(&all, state));
    let remedies = actions::remedy_buttons(it.app, remedies.unwrap_or_default(), take);
    let facts = view! { {doubts::list(all)}{remedies} }.into_any();
    let notice = parts::notice(Tone::Warn, title, String::new(), Some(facts));
    Some(view! { <div id="doubts">{notice}</div> }.into_any())
}

/// The key that the service knows, and links to where it can be searched.
fn upstream(it: Page, key: &KeySummary) -> AnyView {
    let links = it.app.me().map(|me| me.links).unwrap_or_default();
    let of_rule = |link: &&LinkTemplate| link.rule.as_ref().is_none_or(|rule| *rule == key.rule);
    let links = links.iter().filter(of_rule).map(|link| {
        let address = tool_links::address(link, key);
        view! { <a class="button small" href=address target="_blank" rel="noreferrer noopener">{link.name.clone()}</a> }
    });
    view! {
        <p class="links">
            "Idempotency-Key "{super::copied(it, "the upstream key", &key.upstream_key)}{links.collect_view()}
        </p>
    }
    .into_any()
}

fn action_button(it: Page, action: KeyAction, key: &KeySummary) -> AnyView {
    let state = key.state;
    let why = Memo::new(move |_| it.app.me().and_then(|me| hindrance(action, state, &me)));
    let id = format!("why-{}", action.name());
    // Deleting can make a payment run twice, and is the only thing that a completed key offers.
    let (described, is_rare) = (id.clone(), action == KeyAction::Delete);
    let note = action.note(key).map(|note| view! { <p class="faint" data-note="">{note}</p> });
    let says = move || match (why.get(), action.effect(state)) {
        (Some(why), _) => why,
        (None, Effect::Does(text) | Effect::DoesByForce(text) | Effect::Impossible(text)) => {
            text.to_owned()
        }
    };
    view! {
        <div class="action">
            <button type="button" class:small=is_rare class:quiet=is_rare data-act=action.name() aria-describedby=described
                disabled=move || why.get().is_some() on:click=move |_| ask(it, action)>
                {state.text(|state| button(action, state))}
            </button>
            <p class="faint" id=id>{live(says)}</p>
            {note}
        </div>
    }
    .into_any()
}

/// Opens the dialog, or says why you can't do it.
pub(super) fn ask(it: Page, action: KeyAction) {
    let (Some(detail), Some(me)) = (it.detail.get_untracked(), untrack(|| it.app.me())) else {
        return;
    };
    match hindrance(action, detail.summary.state, &me) {
        Some(why) => it.app.say(why),
        None => it.app.acting.ask_about(action, &detail),
    }
}
