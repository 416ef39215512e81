//! The part of a key's page where an operator decides: how to check whether the request took
//! effect, and the buttons that record its result, let a retry run, or delete the key.

use latchkey_api::keys::actions::{Effect, KeyAction};
use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use latchkey_api::keys::lookup::{HOW_TO_SEARCH, TRY_A_SUCCESS};
use latchkey_api::keys::operations::Selected;
use latchkey_api::keys::{Headline, KeyDetail, KeySummary, MISSING_CONDITION};
use leptos::prelude::*;

use super::{Page, proposal};
use crate::app::keys::actions::RemedyButtons;
use crate::app::keys::ask_again::AskAgainButton;
use crate::app::keys::doubts;
use crate::app::widgets::confirm::{ConfirmButton, Question, RequestBody};
use crate::app::widgets::live::live;
use crate::app::widgets::notices::Notice;
use crate::app::widgets::text::with_code;
use crate::app::widgets::times::date_and_time;
use crate::logic::actions::{button, hindrance, is_offered, needs_decision};
use crate::logic::keys::remedies::remedies;
use crate::logic::keys::{headline, tool_links};
use crate::logic::words::Tone;

/// Warnings, where to look the request up, and the buttons that decide the key.
pub(super) fn decision(page: Page, detail: &KeyDetail) -> AnyView {
    let key = &detail.summary;
    let proposal = detail.proposal.as_ref().map(|waiting| proposal::notice(page, detail, waiting));
    let links = search_links(page, key);
    let links = (!links.is_empty()).then(|| view! { <p class="links">{links}</p> });

    view! {
        {doubts_notice(page, detail)}
        {proposal}
        {search_prompt(key)}
        {links}
        <div class="actions" role="group" aria-label="Actions">
            {action_button(page, KeyAction::Resolve, key)}
            {action_button(page, KeyAction::Release, key)}
            {ask_again_button(page, key)}
            {reopen_button(page, detail)}
        </div>
        {not_asking_notice(detail)}
        {missing_condition(detail)}
        {label_advice(key)}
    }
    .into_any()
}

/// Whether an operator has to find out what happened to the request. Only the record of a session
/// (`one_at_a_time`) frees itself, after a wait.
fn is_left_to_operator(key: &KeySummary) -> bool {
    key.frees_itself_at_us.is_none() && (key.stuck || key.state.known().is_some_and(needs_decision))
}

/// Where to look the request up. Nothing if its outcome needs no checking.
fn search_prompt(key: &KeySummary) -> Option<AnyView> {
    if is_left_to_operator(key) {
        let warning = key.earlier_attempt_warning(date_and_time);
        let warning =
            warning.map(|text| view! { <p id="earlier-attempt"><strong>{text}</strong></p> });
        let prompt = view! {
            <div>
                <p id="decision-title">"Did it go through? Search your service's records."</p>
                {warning}
                <p id="how-to-search">{HOW_TO_SEARCH}</p>
                <p id="try-a-success">{TRY_A_SUCCESS}</p>
            </div>
        };
        return Some(prompt.into_any());
    }

    let is_unclear =
        key.frees_itself_at_us.is_some() || headline::known(key.headline) == Headline::Pending;
    is_unclear.then(|| {
        view! { <p id="decision-title">"To find out, search your service's records."</p> }
            .into_any()
    })
}

/// How to make the next search easier, if the key has no label.
fn label_advice(key: &KeySummary) -> Option<AnyView> {
    let text = key.label_advice().filter(|_| is_left_to_operator(key))?;
    Some(view! { <p id="label-advice" class="faint">{with_code(text)}</p> }.into_any())
}

/// The server can ask a service whether a request took effect. This says why it does not for this
/// key, although asking is set up.
fn not_asking_notice(detail: &KeyDetail) -> Option<AnyView> {
    let reason = detail.not_asking_because.clone()?;
    let notice = view! {
        <div id="not-asking"><Notice tone=Tone::Warn title="Left to a person" detail=reason /></div>
    };
    Some(notice.into_any())
}

/// The entry to add to the rule's `outcomes`, if a condition there would have matched the response
/// except for the host in its `Location`.
fn missing_condition(detail: &KeyDetail) -> Option<AnyView> {
    let condition = detail.missing_condition.clone()?;
    let hint = view! {
        <div id="missing-condition"><p>{MISSING_CONDITION}</p><pre>{condition}</pre></div>
    };
    Some(hint.into_any())
}

/// The key's doubts (the server's warnings that a decision may be unsafe), with buttons for the
/// safe alternatives (remedies). Nothing if there are none.
fn doubts_notice(page: Page, detail: &KeyDetail) -> Option<AnyView> {
    let key = &detail.summary;
    let shown = doubts_to_show(detail);
    if shown.is_empty() {
        return None;
    }

    let remedies = match key.state.known() {
        Some(state) => remedies(&shown, state),
        None => Vec::new(),
    };
    let on_choose = move |remedy| {
        if let Some(detail) = page.detail.get_untracked() {
            page.app.acting.take_remedy(remedy, &detail);
        }
    };
    let facts = doubts::of_key(page.app, key, shown);

    let notice = view! {
        <div id="doubts">
            <Notice tone=Tone::Warn title="Check this before you decide">
                {facts}
                <RemedyButtons app=page.app remedies on_choose />
            </Notice>
        </div>
    };
    Some(notice.into_any())
}

fn doubts_to_show(detail: &KeyDetail) -> Vec<&Doubt> {
    // A released key is decided. Only news about its order's other keys still matter.
    let mut doubts = if detail.summary.released {
        detail.doubts.release.iter().collect()
    } else {
        detail.doubts.all()
    };

    // Every paid order has this doubt, so only the dialog that deletes the order shows it.
    doubts.retain(|doubt| doubt.kind != DoubtKind::OrderPaid);
    doubts
}

/// Links to the tools in which the key can be searched.
fn search_links(page: Page, key: &KeySummary) -> Vec<AnyView> {
    let templates = page.app.me().map(|me| me.links).unwrap_or_default();

    let mut links = Vec::new();
    for template in templates {
        let is_for_other_rule = template.rule.as_ref().is_some_and(|rule| *rule != key.rule);
        if is_for_other_rule {
            continue;
        }

        let address = tool_links::address(&template, key);
        let link = view! {
            <a class="button small" href=address target="_blank" rel="noreferrer noopener">
                {template.name}
            </a>
        };
        links.push(link.into_any());
    }
    links
}

/// Deleting can make a request run twice, so its button is among the details.
pub(super) fn delete_button(page: Page, detail: &KeyDetail) -> AnyView {
    action_button(page, KeyAction::Delete, &detail.summary)
}

/// The button for `action`, with what it does or why you cannot use it.
fn action_button(page: Page, action: KeyAction, key: &KeySummary) -> AnyView {
    if key.frees_itself_at_us.is_some() || !is_offered(action, key) {
        return ().into_any();
    }

    let state = key.state;
    let why_disabled = Memo::new(move |_| hindrance(action, state, &page.app.me()?));
    let explanation = move || {
        let (Effect::Does(effect) | Effect::DoesByForce(effect) | Effect::Impossible(effect)) =
            action.effect(state);
        why_disabled.get().unwrap_or_else(|| effect.to_owned())
    };
    let explanation_id = format!("why-{}", action.name());
    let described_by = explanation_id.clone();

    view! {
        <div class="action">
            <button
                type="button"
                data-act=action.name()
                aria-describedby=described_by
                disabled=move || why_disabled.get().is_some()
                on:click=move |_| open_dialog(page, action)
            >
                {state.text(|state| button(action, state))}
            </button>
            <p class="faint" id=explanation_id>{live(explanation)}</p>
        </div>
    }
    .into_any()
}

/// The button that asks the service now whether the request took effect, if it can be asked.
fn ask_again_button(page: Page, key: &KeySummary) -> Option<AnyView> {
    if !key.has_ask_address {
        return None;
    }

    let identity = key.identity.clone();
    let identities = move || vec![identity.clone()];
    let button = view! {
        <div class="action"><AskAgainButton app=page.app result=page.asked identities /></div>
    };
    Some(button.into_any())
}

/// The button that lets an order be paid again, if its payment looked successful or pending and
/// failed later. That is rare, so the button is small and quiet.
fn reopen_button(page: Page, detail: &KeyDetail) -> Option<AnyView> {
    let failed = headline::paying_try(&detail.tries)?.clone();
    if detail.proposal.is_some() || !page.app.may_change() {
        return None;
    }

    let question = Question {
        action: "Reopen",
        title: format!("Reopen order {}", detail.summary.name()),
        consequence: "The payment then counts as declined, and a request with a new key can pay \
                      the order.",
        path: "/orders/reopen".to_owned(),
        body: RequestBody::Reopen { order: Selected::of(&detail.summary), failed },
    };

    let button = view! {
        <div class="action" id="reopen">
            <ConfirmButton confirming=page.confirming class="small quiet" question />
            <p class="faint">
                "Only if the payment has failed after its answer. The customer can then pay again."
            </p>
        </div>
    };
    Some(button.into_any())
}

/// Opens the dialog, or says why you can't do it.
pub(super) fn open_dialog(page: Page, action: KeyAction) {
    let app = page.app;
    let Some(detail) = page.detail.get_untracked() else { return };
    let Some(me) = untrack(|| app.me()) else { return };

    if let Some(why) = hindrance(action, detail.summary.state, &me) {
        app.alert(why, "");
    } else if !is_offered(action, &detail.summary) {
        app.alert("This key is released already.", "");
    } else {
        app.acting.ask_about(action, &detail);
    }
}
