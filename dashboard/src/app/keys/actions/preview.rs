//! Shows what a release, resolve or delete will do to the selected keys, before the operator
//! confirms the dialog.

use latchkey_api::Named as _;
use latchkey_api::keys::actions::{Effect, KeyAction, STILL_LISTENING};
use latchkey_api::keys::{KeyState, KeySummary};
use leptos::prelude::*;

use crate::app::widgets::badges::{KeyBadge, StateBadge};
use crate::logic::actions::label;
use crate::logic::words;

/// More keys than this are shown as numbers by state.
const SHOWN_MAX: usize = 20;

/// How many of `keys` are running.
pub(super) fn running(keys: &[KeySummary]) -> usize {
    keys.iter().filter(|key| key.state == KeyState::InProgress).count()
}

/// The keys by state, with what `action` would do to them.
pub(super) fn preview(action: KeyAction, keys: &[KeySummary]) -> AnyView {
    let is_selection = keys.len() > 1;
    let intro = is_selection.then(|| {
        view! {
            <p class="faint">
                "Keys that have a doubt, or changed since you selected them, are skipped."
            </p>
        }
    });

    let mut states = Vec::new();
    for state in KeyState::all() {
        let in_state: Vec<_> = keys.iter().filter(|key| key.state == state).collect();
        if !in_state.is_empty() {
            states.push(group(action, state, &in_state));
        }
    }

    let mut notes = Vec::new();
    for (note, count) in action.notes(keys) {
        let about = is_selection.then(|| format!("{}: ", words::keys(count)));
        notes.push(view! { <p data-note="">{about}{note}</p> });
    }

    view! {
        {intro}
        <div class="preview" role="region" tabindex="0" aria-label="What will happen">
            {timed_out_warning(keys)}
            {still_working_warning(action, keys)}
            {states}
        </div>
        {notes}
    }
    .into_any()
}

/// Warns of selected keys whose request timed out, and whose gateway still listens for the
/// service's late answer.
fn timed_out_warning(keys: &[KeySummary]) -> Option<AnyView> {
    let count = keys.iter().filter(|key| key.listening_until_us.is_some()).count();
    // The dialog of a single key has this warning among its doubts.
    if count == 0 || keys.len() == 1 {
        return None;
    }

    let warning = view! {
        <section class="risky" id="timed-out">
            <p>{words::keys(count)}" timed out. "{STILL_LISTENING}</p>
        </section>
    };
    Some(warning.into_any())
}

/// Warns before a release of selected keys whose request may still run in the service, although no
/// gateway listens for its answer.
fn still_working_warning(action: KeyAction, keys: &[KeySummary]) -> Option<AnyView> {
    let count = keys
        .iter()
        .filter(|key| key.may_run_until_us.is_some() && key.listening_until_us.is_none())
        .count();
    if count == 0 || keys.len() == 1 || action != KeyAction::Release {
        return None;
    }

    let text = format!(
        "The service may still be working on {}. That doubt ends within five minutes.",
        words::keys(count)
    );
    Some(view! { <section class="risky" id="still-working"><p>{text}</p></section> }.into_any())
}

/// What `action` does to the `keys` that are in `state`.
fn group(action: KeyAction, state: KeyState, keys: &[&KeySummary]) -> AnyView {
    let (class, text) = match action.effect(state) {
        Effect::Does(text) if action.may_record_unpaid(state) => ("risky", text),
        Effect::Does(text) => ("fits", text),
        Effect::DoesByForce(text) => ("forced", text),
        Effect::Impossible(text) => ("unfit", text),
    };
    // A key's own badge says more than its state. It fits a group if all of its keys are `asking`:
    // they wait for the service to say whether their request took effect.
    let badge = match keys {
        [key] => view! { <KeyBadge key /> }.into_any(),
        [key, ..] if keys.iter().all(|key| key.asking) => view! { <KeyBadge key /> }.into_any(),
        _ => view! { <StateBadge state /> }.into_any(),
    };
    let number = (keys.len() > 1).then(|| words::keys(keys.len()));
    let rows = (keys.len() <= SHOWN_MAX).then(|| keys.iter().map(|key| row(key)).collect_view());

    view! {
        <section class=class data-state=state.name()>
            <p class="preview-key">{badge}{number}</p>
            <p>{text}</p>
            <ul>{rows}</ul>
        </section>
    }
    .into_any()
}

fn row(key: &KeySummary) -> AnyView {
    view! {
        <li data-identity=key.identity.clone()>
            <strong>{key.name().to_owned()}</strong>" "
            <span class="faint">
                {key.request.clone()}" \u{b7} "{words::client(&key.client).to_owned()}
            </span>
        </li>
    }
    .into_any()
}

/// The choice to include running keys, which is off at first.
#[component]
pub(super) fn ForceCheckbox(
    action: KeyAction,
    /// How many of the keys are running.
    running: usize,
    /// Bound to the checkbox.
    force: RwSignal<bool>,
) -> impl IntoView {
    let are = if running == 1 { "is" } else { "are" };
    let risk = match action {
        KeyAction::Release => "may cause duplicate requests",
        KeyAction::Resolve | KeyAction::Delete => "rejects the result of the running request",
    };
    let text =
        format!("{} {} that {are} still running ({risk})", label(action), words::keys(running));

    view! {
        <label class="check">
            <input type="checkbox" name="force" bind:checked=force />
            <span>{text}<small>"Running keys are skipped otherwise."</small></span>
        </label>
    }
}
