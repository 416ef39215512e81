//! Shows what a release, resolve or delete will do to the selected keys, before the operator confirms the dialog.

use latchkey_api::Named as _;
use latchkey_api::keys::actions::{Effect, KeyAction, STILL_LISTENING};
use latchkey_api::keys::{KeyState, KeySummary};
use leptos::prelude::*;

use crate::app::widgets::parts;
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
    let states = KeyState::all().filter_map(|state| {
        let keys: Vec<_> = keys.iter().filter(|key| key.state == state).collect();
        (!keys.is_empty()).then(|| group(action, state, &keys))
    });
    let states = states.collect_view();
    let intro = (keys.len() > 1).then(|| {
        view! {
            <p class="faint">
                "Keys that have a doubt, or changed since you selected them, are skipped."
            </p>
        }
    });
    let listening = keys.iter().filter(|key| key.listening_until_us.is_some()).count();
    // The dialog of a single key has this warning among its doubts.
    let listening = (listening > 0 && keys.len() > 1).then(|| {
        view! { <section class="risky" id="timed-out"><p>{words::keys(listening)}" timed out. "{STILL_LISTENING}</p></section> }
    });
    let waiting = keys
        .iter()
        .filter(|key| key.may_run_until_us.is_some() && key.listening_until_us.is_none())
        .count();
    let waiting = (waiting > 0 && keys.len() > 1 && action == KeyAction::Release).then(|| {
        let text = format!(
            "The service may still be working on {}. That doubt ends within five minutes.",
            words::keys(waiting)
        );
        view! { <section class="risky" id="still-working"><p>{text}</p></section> }
    });
    let mut notes = Vec::new();
    for (note, count) in action.notes(keys) {
        let about = (keys.len() > 1).then(|| format!("{}: ", words::keys(count)));
        notes.push(view! { <p data-note="">{about}{note}</p> });
    }
    view! { {intro}<div class="preview" role="region" tabindex="0" aria-label="What will happen">{listening}{waiting}{states}</div>{notes} }
        .into_any()
}

fn group(action: KeyAction, state: KeyState, keys: &[&KeySummary]) -> AnyView {
    let (class, text) = match action.effect(state) {
        Effect::Does(text) if action.may_record_unpaid(state) => ("risky", text),
        Effect::Does(text) => ("fits", text),
        Effect::DoesByForce(text) => ("forced", text),
        Effect::Impossible(text) => ("unfit", text),
    };
    let badge = match keys {
        [key] => parts::key_badge(key),
        [key, ..] if keys.iter().all(|key| key.asking) => parts::key_badge(key),
        _ => parts::state_badge(state),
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
            <span class="faint">{key.request.clone()}" \u{b7} "{words::client(&key.client).to_owned()}</span>
        </li>
    }
    .into_any()
}

/// The choice to include running keys, which is off at first.
pub(super) fn force(action: KeyAction, running: usize, force: RwSignal<bool>) -> AnyView {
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
    .into_any()
}
