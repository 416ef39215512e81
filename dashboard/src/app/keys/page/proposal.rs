//! The notice on a key's page about a proposal: one operator's change that waits for a second
//! operator's approval.

use latchkey_api::keys::operations::{Proposal, Selected};
use latchkey_api::keys::orders::OrderTry;
use latchkey_api::keys::{KeyDetail, orders};
use leptos::prelude::*;

use super::Page;
use crate::app::keys::actions;
use crate::app::widgets::confirm::{ConfirmButton, Question, RequestBody};
use crate::app::widgets::notices::Notice;
use crate::logic::words::Tone;

/// The proposal. Its author can withdraw it, and another operator can approve or decline it.
pub(super) fn notice(page: Page, detail: &KeyDetail, proposal: &Proposal) -> AnyView {
    let is_author = page.app.me().is_some_and(|me| me.actor == proposal.actor);
    let may_approve = !is_author && page.app.may_change();
    let approve = approve_button(page, detail, proposal, may_approve);

    let (action, endpoint) =
        if is_author { ("Withdraw", "withdraw") } else { ("Decline", "decline") };
    let withdraw_or_decline = Question {
        action,
        title: format!("{action} the proposal of {}", proposal.actor),
        consequence: "The proposal ends, and nobody can approve it. The key stays as it is.",
        path: format!("/keys/{}/proposal/{endpoint}", detail.summary.identity),
        body: RequestBody::Proposal { id: proposal.id.clone() },
    };

    let response = actions::proposed_response(proposal);
    view! {
        <div id="proposal">
            <Notice tone=Tone::Busy title="Needs approval" detail=proposal.sentence()>
                {response}
                <div class="buttons start">
                    {approve}
                    <ConfirmButton confirming=page.confirming question=withdraw_or_decline />
                </div>
            </Notice>
        </div>
    }
    .into_any()
}

/// The button that approves the proposal. It opens the dialog that changes keys, except for a
/// proposal to reopen an order, which only needs a confirmation.
///
/// Such a proposal has an `upstream_key`. That names the order's *try* (one of the keys that were
/// sent for it) whose payment has failed.
fn approve_button(
    page: Page,
    detail: &KeyDetail,
    proposal: &Proposal,
    may_approve: bool,
) -> AnyView {
    if may_approve
        && let Some(upstream_key) = &proposal.upstream_key
        && let Some(failed) = orders::with_upstream_key(&detail.tries, upstream_key)
    {
        let question = reopening(detail, failed);
        return view! { <ConfirmButton confirming=page.confirming class="primary" question /> }
            .into_any();
    }

    let detail = detail.clone();
    let proposal = proposal.clone();
    let approve = move |_| page.app.acting.approve(&detail, proposal.clone());
    view! {
        <button type="button" class="primary" id="approve" disabled=!may_approve on:click=approve>
            "Approve\u{2026}"
        </button>
    }
    .into_any()
}

/// The confirmation that makes the `failed` try count as declined, so that its order can be paid
/// again.
fn reopening(detail: &KeyDetail, failed: &OrderTry) -> Question {
    Question {
        action: "Approve",
        title: format!("Approve that order {} is reopened", detail.summary.name()),
        consequence: "The try counts as declined, so the order can be paid again. First make sure \
                      that its payment has failed.",
        path: "/orders/reopen".to_owned(),
        body: RequestBody::Reopen { order: Selected::of(&detail.summary), failed: failed.clone() },
    }
}
