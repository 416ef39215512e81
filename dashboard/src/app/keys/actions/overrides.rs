//! Checkboxes in the dialog that changes one key. Each shows a doubt: the server's warning that the
//! change may be unsafe. The operator must tick each doubt to override it.

use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use leptos::prelude::*;

use crate::app::App;
use crate::app::keys::doubts::other_key_link;
use crate::app::widgets::live::live;
use crate::app::widgets::times::with_local_times;
use crate::logic::actions::{barred, barred_from};
use crate::logic::keys::remedies::{Remedy, remedies};

/// A checkbox for each doubt against the change that the form describes, and buttons for the safe
/// alternatives (remedies). Nothing if there is no doubt.
#[component]
pub(super) fn OverrideFields(app: App) -> impl IntoView {
    let acting = app.acting;
    // A tick must not redraw the box that has the focus.
    let doubts =
        Memo::new(move |_| acting.overrides.with(|overrides| overrides.against(acting.status())));
    let refusal = move || {
        acting.has_met_new_doubt.get().then(|| {
            view! {
                <p role="alert" class="notice-title">
                    "Nothing was changed, because there is a new warning."
                </p>
            }
        })
    };

    live(move || {
        let doubts = doubts.get();
        if doubts.is_empty() {
            return None;
        }

        let state = acting.keys.with_untracked(|keys| keys.first().map(|key| key.state))?;
        let remedies = remedies(&Vec::from_iter(&doubts), state.known()?);
        let on_choose = move |remedy| acting.switch_to_remedy(remedy);
        let boxes = doubts.into_iter().map(|doubt| tick_box(app, doubt)).collect_view();
        Some(view! {
            <div
                id="overrides"
                class="overrides warn"
                role="group"
                aria-labelledby="overrides-title"
                tabindex="-1"
            >
                {live(refusal)}
                <p id="overrides-title">
                    <strong>"This speaks against it. "</strong>
                    "To go on anyway, tick each fact that you have checked. The audit log records \
                     that."
                </p>
                {boxes}
                <RemedyButtons app remedies on_choose />
            </div>
        })
    })
}

/// A button for each of `remedies`.
#[component]
pub(crate) fn RemedyButtons(
    app: App,
    remedies: Vec<Remedy>,
    /// Gets the remedy that you clicked.
    on_choose: impl Fn(Remedy) + Copy + 'static,
) -> impl IntoView {
    let button = |remedy: Remedy| {
        let is_barred = move || {
            app.me().is_some_and(|me| match remedy.status() {
                Some(_) => barred_from(KeyAction::Resolve, &me).is_some(),
                None => barred(&me).is_some(),
            })
        };
        view! {
            <button type="button" disabled=is_barred on:click=move |_| on_choose(remedy)>
                {remedy.label()}
            </button>
        }
    };
    view! { <p class="remedies">{remedies.into_iter().map(button).collect_view()}</p> }
}

/// The checkbox that overrides `doubt`.
fn tick_box(app: App, doubt: Doubt) -> AnyView {
    let acting = app.acting;
    let kind = doubt.kind.name();
    let choice = (doubt.kind == DoubtKind::StillWorking).then_some("Go ahead without waiting. ");
    let fact = with_local_times(&doubt.fact);
    let link = other_key_link(&doubt);
    let is_ticked = acting.overrides.with_untracked(|overrides| overrides.is_ticked(&doubt));
    let unseen = approval_note(app, &doubt);

    let toggle = move |event| {
        acting
            .overrides
            .update(|overrides| overrides.set_ticked(&doubt, event_target_checked(&event)));
    };

    view! {
        <div>
            <label class="check">
                <input
                    type="checkbox"
                    name="despite"
                    value=kind
                    prop:checked=is_ticked
                    on:change=toggle
                />
                <span>{choice}{fact}{unseen}</span>
            </label>
            {link}
        </div>
    }
    .into_any()
}

/// If you are approving another operator's proposal, and its author did not override `doubt`, then
/// your override needs an approval of its own. This note says so.
fn approval_note(app: App, doubt: &Doubt) -> Option<AnyView> {
    let proposal = app.acting.proposal.get_untracked()?;
    let author_overrode = proposal.despite.iter().any(|kind| doubt.kind == *kind);
    if author_overrode {
        return None;
    }

    let text = format!(
        "{} did not override this warning. If you do, another operator has to approve your change.",
        proposal.actor
    );
    Some(view! { <small>{text}</small> }.into_any())
}
