//! Shows what a release, resolve or delete will do to the selected keys, before the operator
//! confirms the dialog.

use latchkey_api::Named as _;
use latchkey_api::keys::actions::{Effect, KeyAction, STILL_LISTENING};
use latchkey_api::keys::requests::{on_host, requests_of};
use latchkey_api::keys::stuck_groups::{StuckGroup, stuck_groups};
use latchkey_api::keys::{KeyState, KeySummary};
use leptos::prelude::*;

use crate::app::App;
use crate::app::keys::groups::{GroupNotes, title};
use crate::app::widgets::badges::{KeyBadge, StateBadge};
use crate::app::widgets::live::live;
use crate::app::widgets::notices::Notice;
use crate::app::widgets::requests::request_list;
use crate::logic::actions::{Task, label, stand_apart};
use crate::logic::keys::groups::origin;
use crate::logic::words::Tone;
use crate::logic::{time, words};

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
                "Keys that have a warning, or changed since you selected them, are skipped."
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
        {is_selection.then(|| request_list(&requests_of(keys)))}
        {intro}
        <div class="preview" role="region" tabindex="0" aria-label="What will happen">
            {timed_out_warning(keys)}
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

/// The groups of the selected keys, with a warning if there are several.
#[component]
pub(super) fn SelectedGroups(app: App) -> impl IntoView {
    let all = app.acting.keys.with_untracked(|keys| stuck_groups(keys));
    if all.is_empty() {
        return None;
    }

    let warning = (all.len() > 1).then(|| {
        let title = format!("These keys are in {} groups", time::count(all.len() as u64));
        let detail = "They may have got stuck for different reasons. Check each group.";
        view! { <Notice tone=Tone::Warn title detail /> }
    });
    let row = |group: &StuckGroup| {
        view! {
            <li>
                <div>
                    <strong>{title(app, group)}</strong>
                    <GroupNotes app group=group.clone() origin=origin(group, &all) />
                </div>
            </li>
        }
    };

    Some(view! {
        <div id="selected-groups">
            {warning}
            <ul class="groups" tabindex="0" aria-label="Groups of stuck keys">
                {all.iter().map(row).collect_view()}
            </ul>
        </div>
    })
}

/// Says how many keys the change leaves out, and why.
#[component]
pub(super) fn LeftOut(
    app: App,
    /// How many of the selected keys a submit sends.
    to_send: Memo<usize>,
) -> impl IntoView {
    let selected = app.acting.keys.with_untracked(Vec::len);
    let is_release = app.acting.task.get_untracked() == Task::Decide(KeyAction::Release);
    let apart =
        if is_release { app.acting.keys.with_untracked(|keys| stand_apart(keys)) } else { 0 };

    let earlier_unknown = (apart > 0).then(|| {
        let title = format!("This release leaves out {}", words::keys(apart));
        let detail = "An earlier attempt of these keys may have gone through. Check them, and \
                      release their group on its own.";
        view! { <div id="earlier-unknown"><Notice tone=Tone::Warn title detail /></div> }
    });
    let waiting = move || {
        let count = selected.checked_sub(to_send.get() + apart).filter(|count| *count > 0)?;
        let title =
            format!("{} of {} must still wait", time::count(count as u64), words::keys(selected));
        let detail = "This release leaves out keys on which your service may still be working.";
        Some(view! { <div id="still-working"><Notice tone=Tone::Warn title detail /></div> })
    };
    let beyond = move || {
        let count = Some(app.acting.beyond_selection.get()).filter(|count| *count > 0)?;
        let title = format!("This group has {}", words::many(count as u64, "more key"));
        let detail = format!(
            "One selection takes {}. Release the group again for the rest.",
            words::keys(selected)
        );
        Some(view! { <div id="beyond-selection"><Notice tone=Tone::Warn title detail /></div> })
    };

    view! { {earlier_unknown}{live(waiting)}{live(beyond)} }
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
                {on_host(&key.request, &key.host)}
                " \u{b7} "{words::client(&key.client).to_owned()}
                {key.proposal_text().map(|text| format!(" \u{b7} {text}"))}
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
