//! The doubts against a decision about one key. You override each with a tick.

use latchkey_api::keys::doubts::Doubt;
use leptos::prelude::*;

use super::super::doubts::other_key_link;
use super::Acting;
use crate::app::widgets::parts::live;

/// The doubts against what is in the fields, if there are any.
pub(super) fn fields(acting: Acting) -> AnyView {
    // A tick must not redraw the box that has the focus.
    let doubts = Memo::new(move |_| acting.overrides.with(|it| it.against(acting.status())));
    let refusal = move || {
        acting.has_met_new_doubt.get().then(|| view! {
            <p role="alert" class="notice-title">"Nothing was changed, because there is a new doubt."</p>
        })
    };
    live(move || {
        let doubts = doubts.get();
        if doubts.is_empty() {
            return None;
        }
        let boxes = doubts.into_iter().map(|doubt| tick_box(acting, doubt)).collect_view();
        Some(view! {
            <div id="overrides" class="overrides warn" role="group" aria-labelledby="overrides-title" tabindex="-1">
                {live(refusal)}
                <p id="overrides-title">
                    <strong>"This speaks against it. "</strong>
                    "To go on anyway, tick each fact that you have checked. The audit log records that."
                </p>
                {boxes}
            </div>
        })
    })
}

fn tick_box(acting: Acting, doubt: Doubt) -> AnyView {
    let kind: &str = doubt.kind.into();
    let (fact, link) = (doubt.fact.clone(), other_key_link(&doubt));
    let is_ticked = acting.overrides.with_untracked(|it| it.is_ticked(&doubt));
    let unseen_by = acting.proposal.get_untracked().filter(|it| !it.despite.contains(&doubt.kind));
    let unseen = unseen_by.map(|proposal| {
        let text = format!(
            "{} did not override this doubt. If you do, another operator has to approve your change.",
            proposal.actor
        );
        view! { <small>{text}</small> }
    });
    let toggle = move |event| {
        acting.overrides.update(|it| it.set_ticked(&doubt, event_target_checked(&event)));
    };
    view! {
        <div>
            <label class="check">
                <input type="checkbox" name="despite" value=kind prop:checked=is_ticked on:change=toggle />
                <span>{fact}{unseen}</span>
            </label>
            {link}
        </div>
    }
    .into_any()
}
