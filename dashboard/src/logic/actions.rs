//! The texts of the buttons that change keys, and the reasons why an operator can't use such a
//! button.

use latchkey_api::Open;
use latchkey_api::access::{Me, Role};
use latchkey_api::csv::csv_line;
use latchkey_api::keys::actions::{Effect, KeyAction};
use latchkey_api::keys::operations::Operated;
use latchkey_api::keys::{KeyState, KeySummary};
use latchkey_api::time::StoreTime;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::words;

/// What the dialog does to its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Task {
    /// Releases, resolves or deletes them.
    Decide(KeyAction),
    /// Keeps them longer, and decides nothing.
    Keep,
}

impl Task {
    /// The task with its object, such as `Release 3 keys`. Without an object, only the task.
    #[must_use]
    pub fn phrase(self, object: Option<&str>) -> String {
        match (self, object) {
            (Self::Decide(action), Some(object)) => format!("{} {object}", label(action)),
            (Self::Decide(action), None) => label(action).to_owned(),
            (Self::Keep, Some(object)) => format!("Keep {object} longer"),
            (Self::Keep, None) => "Keep longer".to_owned(),
        }
    }

    /// The keys of a `selection` that the dialog sends. `force` includes running keys.
    ///
    /// A release leaves out the keys whose wait lasts beyond `waits_ended_by`. If their wait
    /// ended unseen, the server would release more keys than the button has named. It also leaves
    /// out those that [`stand_apart`].
    #[must_use]
    pub fn keys_to_send(
        self,
        selection: &[KeySummary],
        force: bool,
        waits_ended_by: StoreTime,
    ) -> Vec<&KeySummary> {
        if self != Self::Decide(KeyAction::Release) {
            return selection.iter().collect();
        }

        let is_ready = |key: &&KeySummary| {
            has_waited(key, waits_ended_by) && (force || key.state != KeyState::InProgress)
        };
        let are_some_apart = stand_apart(selection) > 0;
        let others = selection.iter().filter(|key| !(are_some_apart && key.earlier_unknown));
        others.filter(is_ready).collect()
    }

    /// The button that sends `count` keys of a selection. It says "up to" for a decision, because
    /// only the server knows which keys have a doubt.
    #[must_use]
    pub fn selection_button(self, count: usize) -> String {
        let keys = words::keys(count);
        match self {
            _ if count == 0 => self.phrase(None),
            Self::Decide(_) => self.phrase(Some(&format!("up to {keys}"))),
            Self::Keep => self.phrase(Some(&keys)),
        }
    }
}

/// Whether the time for which the service may still work on `key` is over at the time `at`.
#[must_use]
pub fn has_waited(key: &KeySummary, at: StoreTime) -> bool {
    key.may_run_until_us.is_none_or(|until| until <= at)
}

/// How many keys of a `selection` have an earlier attempt that may have gone through, while the
/// others have none. What an operator knows about an incident says nothing about those attempts, so
/// such keys are released only among themselves.
#[must_use]
pub fn stand_apart(selection: &[KeySummary]) -> usize {
    let count = selection.iter().filter(|key| key.earlier_unknown).count();
    if count == selection.len() { 0 } else { count }
}

/// The name of an action.
#[must_use]
pub const fn label(action: KeyAction) -> &'static str {
    match action {
        KeyAction::Release => "Release",
        KeyAction::Resolve => "Resolve",
        KeyAction::Delete => "Delete",
    }
}

/// The button of an action. For keys that need a decision it answers "Did it go through?".
#[must_use]
pub const fn button(action: KeyAction, state: KeyState) -> &'static str {
    match (action, needs_decision(state)) {
        (KeyAction::Resolve, true) => "Yes, record the result\u{2026}",
        (KeyAction::Release, true) => "No, let the client retry\u{2026}",
        (KeyAction::Release, false) => "Release\u{2026}",
        (KeyAction::Resolve, false) => "Resolve\u{2026}",
        (KeyAction::Delete, _) => "Delete\u{2026}",
    }
}

/// Whether pages offer `action` for `key`. A second release would change nothing.
#[must_use]
pub fn is_offered(action: KeyAction, key: &KeySummary) -> bool {
    let is_possible = !matches!(action.effect(key.state), Effect::Impossible(_));
    is_possible && !(action == KeyAction::Release && key.released)
}

/// Whether the service may have processed the request, and retries wait for you.
#[must_use]
pub const fn needs_decision(state: KeyState) -> bool {
    matches!(state, KeyState::Held | KeyState::Lost)
}

/// Whether `action` may make an operation run twice. Its button is red then.
#[must_use]
pub fn may_run_twice(action: KeyAction, keys: &[KeySummary]) -> bool {
    keys.iter().any(|key| key.state.known().is_none_or(|state| action.may_run_twice(state)))
}

/// A `data:` URL that holds `results` as a CSV file, for a download link.
#[must_use]
pub fn results_file(results: &[Operated]) -> String {
    let mut text = "\u{feff}name,result,detail,identity\r\n".to_owned();
    for result in results {
        let cells = [result.shown_name(), result.outcome.name(), &result.detail, &result.identity];
        text.extend([&csv_line(&cells, ','), "\r\n"]);
    }
    format!("data:text/csv;charset=utf-8,{}", utf8_percent_encode(&text, NON_ALPHANUMERIC))
}

/// Why `me` can't change anything, if so.
#[must_use]
pub fn barred(me: &Me) -> Option<String> {
    if me.read_only {
        return Some("Read-only mode. Changes are disabled.".to_owned());
    }
    match me.role {
        Role::Operator => None,
        Role::Viewer => Some("You have view-only access.".to_owned()),
    }
}

/// Why `me` can't do `action` to any key, if so.
#[must_use]
pub fn barred_from(action: KeyAction, me: &Me) -> Option<String> {
    let lacks_secret = me.cannot_resolve_because.clone().filter(|_| action == KeyAction::Resolve);
    barred(me).or(lacks_secret)
}

/// Why `me` can't do `action` to a key in this state, if so.
#[must_use]
pub fn hindrance(action: KeyAction, state: impl Into<Open<KeyState>>, me: &Me) -> Option<String> {
    match action.effect(state) {
        Effect::Impossible(why) => Some(why.to_owned()),
        Effect::Does(_) | Effect::DoesByForce(_) => barred_from(action, me),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logic::gateways::tests::key;

    fn me(role: Role, read_only: bool) -> Me {
        Me {
            namespaces: Vec::new(),
            actor: "anna".to_owned(),
            role,
            may_see_bodies: false,
            read_only,
            cannot_resolve_because: None,
            environment: String::new(),
            version: String::new(),
            links: Vec::new(),
        }
    }

    #[test]
    fn a_release_neither_sends_nor_promises_the_keys_that_must_wait() {
        let selection = [
            key("ready", KeyState::Held),
            KeySummary { may_run_until_us: Some(StoreTime(7)), ..key("timed-out", KeyState::Held) },
            key("running", KeyState::InProgress),
        ];
        let sent = |task: Task, force| -> Vec<_> {
            task.keys_to_send(&selection, force, StoreTime(6))
                .iter()
                .map(|key| key.identity.clone())
                .collect()
        };

        let release = Task::Decide(KeyAction::Release);
        assert_eq!(sent(release, false), ["ready"]);
        assert_eq!(sent(release, true), ["ready", "running"]);
        assert_eq!(sent(Task::Keep, false).len(), 3);
        assert_eq!(
            release.keys_to_send(&selection, false, StoreTime(7)),
            [&selection[0], &selection[1]]
        );
        assert_eq!(release.selection_button(163), "Release up to 163 keys");
    }

    #[test]
    fn keys_with_an_earlier_unknown_attempt_are_released_only_among_themselves() {
        let twice = KeySummary { earlier_unknown: true, ..key("twice", KeyState::Held) };
        let release = Task::Decide(KeyAction::Release);

        let mixed = [twice.clone(), key("once", KeyState::Held)];
        assert_eq!(release.keys_to_send(&mixed, true, StoreTime(0)), [&mixed[1]]);
        assert_eq!(release.keys_to_send(&[twice.clone(), twice], false, StoreTime(0)).len(), 2);
    }

    #[test]
    fn the_state_is_named_before_the_role() {
        let viewer = me(Role::Viewer, false);
        let why = hindrance(KeyAction::Delete, KeyState::Held, &viewer).unwrap();
        assert!(why.contains("no final result"), "{why}");
        let why = hindrance(KeyAction::Release, KeyState::Held, &viewer).unwrap();
        assert!(why.contains("view-only"), "{why}");
        let operator = me(Role::Operator, false);
        assert_eq!(hindrance(KeyAction::Release, KeyState::Held, &operator), None);
        let read_only = me(Role::Operator, true);
        assert!(hindrance(KeyAction::Release, KeyState::Held, &read_only).is_some());
    }
}
