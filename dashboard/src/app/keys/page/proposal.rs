//! The notice on a key's page about a proposal: one operator's change that waits for a second operator's approval.

use latchkey_api::keys::KeyDetail;
use latchkey_api::keys::operations::Proposal;
use latchkey_api::keys::orders::{self, OrderTry};
use leptos::prelude::*;

use super::Page;
use crate::app::keys::actions;
use crate::app::widgets::confirm::{Question, RequestBody};
use crate::app::widgets::parts;
use crate::logic::actions::barred;
use crate::logic::words::Tone;

/// The proposal. Its author can withdraw it, and another operator can approve or decline it.
pub(super) fn notice(page: Page, detail: &KeyDetail, proposal: &Proposal) -> AnyView {
    let me = page.app.me();
    let is_author = me.as_ref().is_some_and(|me| me.actor == proposal.actor);
    let may_approve = !is_author && me.is_some_and(|me| barred(&me).is_none());
    let (action, path_end) =
        if is_author { ("Withdraw", "withdraw") } else { ("Decline", "decline") };
    let end = Question {
        action,
        title: format!("{action} the proposal of {}", proposal.actor),
        consequence: "The proposal ends, and nobody can approve it. The key stays as it is.",
        path: format!("/keys/{}/proposal/{path_end}", detail.summary.identity),
        body: RequestBody::Proposal { id: proposal.id.clone() },
    };
    let failed = proposal
        .upstream_key
        .as_ref()
        .and_then(|key| orders::with_upstream_key(&detail.tries, key));
    let approve = match failed {
        Some(failed) if may_approve => page.confirming.button("primary", reopening(detail, failed)),
        _ => {
            let (detail, proposal) = (detail.clone(), proposal.clone());
            let approve = move |_| page.app.acting.approve(&detail, proposal.clone());
            view! { <button type="button" class="primary" id="approve" disabled=!may_approve on:click=approve>"Approve\u{2026}"</button> }
                .into_any()
        }
    };
    let more = view! {
        {actions::proposed_response(proposal)}
        <div class="buttons start">
            {approve}
            {page.confirming.button("", end)}
        </div>
    };
    let title = "Needs approval".to_owned();
    let notice = parts::notice(Tone::Busy, title, proposal.sentence(), Some(more.into_any()));
    view! { <div id="proposal">{notice}</div> }.into_any()
}

fn reopening(detail: &KeyDetail, failed: &OrderTry) -> Question {
    let (identity, failed) = (detail.summary.identity.clone(), failed.clone());
    Question {
        action: "Approve",
        title: format!("Approve that order {} is reopened", detail.summary.name()),
        consequence: "The try counts as declined, so the order can be paid again. First make sure that its payment has failed.",
        path: "/orders/reopen".to_owned(),
        body: RequestBody::Reopen { identity, failed },
    }
}
