//! The part of a key's page where an operator decides: how to check whether the request took effect, and the buttons
//! that record its result, let a retry run, or delete the key.

use latchkey_api::access::LinkTemplate;
use latchkey_api::keys::MISSING_CONDITION;
use latchkey_api::keys::actions::{Effect, KeyAction};
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::{Headline, KeyDetail, KeySummary};
use leptos::prelude::*;

use super::super::{actions, ask_again, doubts};
use super::{Page, proposal};
use crate::app::widgets::confirm::{Question, RequestBody};
use crate::app::widgets::parts;
use crate::app::widgets::parts::live;
use crate::logic::actions::{barred, button, hindrance, is_offered, needs_decision};
use crate::logic::keys::remedies::remedies;
use crate::logic::keys::{headline, tool_links};
use crate::logic::words::Tone;

/// How to find out, and what to do then.
pub(super) fn decision(it: Page, detail: &KeyDetail) -> AnyView {
    let key = &detail.summary;
    let question = if key.frees_itself_at_us.is_some() {
        Some("To find out, search your service's log for this request:")
    } else if key.state.known().is_some_and(needs_decision) {
        Some("Did it go through? Search your provider for this key:")
    } else if headline::known(key.headline) == Headline::Pending {
        Some("To find out, search your provider for this key:")
    } else {
        None
    };
    let question = question.map(|text| view! { <p id="decision-title">{text}</p> });
    let identity = key.identity.clone();
    let ask = key.has_ask_address.then(|| {
        let button = ask_again::button(it.app, it.asked, move || vec![identity.clone()]);
        view! { <div class="action">{button}</div> }
    });
    let left_to_you = detail.not_asking_because.clone().map(|reason| {
        let notice = parts::notice(Tone::Warn, "Left to a person".to_owned(), reason, None);
        view! { <div id="not-asking">{notice}</div> }.into_any()
    });
    let missing_condition = detail.missing_condition.clone().map(|condition| {
        view! { <div id="missing-condition"><p>{MISSING_CONDITION}</p><pre>{condition}</pre></div> }.into_any()
    });
    view! {
        {doubts_notice(it, detail)}
        {detail.proposal.as_ref().map(|waiting| proposal::notice(it, detail, waiting))}
        <div>{question}{upstream(it, key)}</div>
        <div class="actions" role="group" aria-label="Actions">
            {action_button(it, KeyAction::Resolve, key)}{action_button(it, KeyAction::Release, key)}{ask}{reopen_button(it, detail)}
        </div>
        {left_to_you}
        {missing_condition}
    }
    .into_any()
}

/// What speaks against any decision.
fn doubts_notice(it: Page, detail: &KeyDetail) -> Option<AnyView> {
    // A released key is decided. Only news about its order's other keys still matter.
    let mut all = if detail.summary.released {
        detail.doubts.release.iter().collect()
    } else {
        detail.doubts.all()
    };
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
    let facts = view! { {doubts::of_key(it.app, &detail.summary, all)}{remedies} }.into_any();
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
    let sent =
        key.sent_keys.iter().map(|sent| (sent.header.clone(), "the upstream key", &sent.value));
    let request = key
        .sent_keys
        .is_empty()
        .then(|| ("Request ID".to_owned(), "the request ID", &key.request_id));
    let names = sent
        .chain(request)
        .map(|(name, what, value)| view! { {name}" "{super::copied(it, what, value)} });
    view! { <p class="links">{names.collect_view()}{links.collect_view()}</p> }.into_any()
}

/// Deleting can make a payment run twice, so its button is among the details.
pub(super) fn delete_button(page: Page, detail: &KeyDetail) -> AnyView {
    action_button(page, KeyAction::Delete, &detail.summary)
}

fn action_button(it: Page, action: KeyAction, key: &KeySummary) -> AnyView {
    if key.frees_itself_at_us.is_some() || !is_offered(action, key) {
        return ().into_any();
    }
    let state = key.state;
    let why = Memo::new(move |_| it.app.me().and_then(|me| hindrance(action, state, &me)));
    let id = format!("why-{}", action.name());
    let described = id.clone();
    let says = move || match (why.get(), action.effect(state)) {
        (Some(why), _) => why,
        (None, Effect::Does(text) | Effect::DoesByForce(text) | Effect::Impossible(text)) => {
            text.to_owned()
        }
    };
    view! {
        <div class="action">
            <button type="button" data-act=action.name() aria-describedby=described
                disabled=move || why.get().is_some() on:click=move |_| ask(it, action)>
                {state.text(|state| button(action, state))}
            </button>
            <p class="faint" id=id>{live(says)}</p>
        </div>
    }
    .into_any()
}

/// Reopens an order whose payment has failed. It must not look like the next step.
fn reopen_button(it: Page, detail: &KeyDetail) -> Option<AnyView> {
    let failed = headline::paying_try(&detail.tries).filter(|_| detail.proposal.is_none())?.clone();
    let question = Question {
        action: "Reopen",
        title: format!("Reopen order {}", detail.summary.name()),
        consequence: "The payment then counts as declined, and a request with a new key can pay the order.",
        path: "/orders/reopen".to_owned(),
        body: RequestBody::Reopen { identity: detail.summary.identity.clone(), failed },
    };
    it.app.me().filter(|me| barred(me).is_none())?;
    let button = view! {
        <div class="action" id="reopen">
            {it.confirming.button("small quiet", question)}
            <p class="faint">"Only if the payment has failed after its answer. The customer can then pay again."</p>
        </div>
    };
    Some(button.into_any())
}

/// Opens the dialog, or says why you can't do it.
pub(super) fn ask(it: Page, action: KeyAction) {
    let (Some(detail), Some(me)) = (it.detail.get_untracked(), untrack(|| it.app.me())) else {
        return;
    };
    match hindrance(action, detail.summary.state, &me) {
        Some(why) => it.app.say(why),
        None if !is_offered(action, &detail.summary) => it.app.say("This key is released already."),
        None => it.app.acting.ask_about(action, &detail),
    }
}
