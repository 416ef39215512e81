//! What operators can do to a key in each state, and what follows.
//!
//! The dashboard and the command line show it. The server's tests compare it with what really
//! happens.

use super::summary::{KeyState, KeySummary};

use crate::Named as _;
use crate::Open;

/// What a first operator must know under `second_person`.
pub(super) const ONLY_PROPOSAL: &str =
    "Your change is only a proposal, until another operator approves it.";

/// What an operator does to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyAction {
    /// Lets the next retry run.
    Release,
    /// Records the result.
    Resolve,
    /// Deletes the key.
    Delete,
}

/// The effect of an action on a key in a given state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The action does this.
    Does(&'static str),
    /// The action does this, but only with `force`.
    DoesByForce(&'static str),
    /// The action is not possible, for this reason.
    Impossible(&'static str),
}

const RETRY_RUNS: &str = "The client's next retry is sent to the service. First make sure that the \
    service has not processed the request. If it has, record the result instead.";

/// The warning before a decision about a key whose late answer may still come.
pub const STILL_LISTENING: &str = "The service may still be working, even if its records show \
    nothing yet. The gateway listens for its late response, which decides the key without you. If \
    you decide now, the operation may run twice, or get the wrong result.";

const RELEASES_ORDER: &str =
    "A release frees the whole order: the next request runs, also with another key.";

const NEEDS_SAME_CREDENTIAL: &str = "Only a retry with the first request's credential runs. With a \
    renewed token, it gets 422. To let that retry run, delete the key after the release: \
    `latchkey keys delete KEY --if-retryable`.";

const RESOLVES_ORDER: &str = "A success closes the whole order. A failure, such as 402, frees it: \
    a request with another key then runs.";

const DELETES_ORDER: &str = "This deletes the whole order with all its tries. The next request for \
    it runs, with any key. If a payment has failed after its answer, reopen the order instead.";

const FORGETS_LABEL: &str = "If another key with this label succeeds after you have deleted this \
    one, the retry still runs. So delete the key only when its client is about to retry.";

const NO_RETRY_RUNS: &str = "No retry is sent to the service. A retry hears how the request ended, \
    and gets a replay only if you enter a response.";

impl KeyAction {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Release, Self::Resolve, Self::Delete];

    /// The last part of the API's path.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Release => "release",
            Self::Resolve => "resolve",
            Self::Delete => "forget",
        }
    }

    /// The effect on a key in `state`.
    #[must_use]
    pub fn effect(self, state: impl Into<Open<KeyState>>) -> Effect {
        let Some(state) = state.into().known() else {
            return Effect::Impossible(
                "This key has a state of a newer version. Use that version to change it.",
            );
        };
        match (self, state) {
            (Self::Release, KeyState::InProgress) => Effect::DoesByForce(
                "The running request continues, and the client's next retry is sent to the \
                 service too. The operation may run twice. Do this only if you know that the \
                 gateway is gone.",
            ),
            (Self::Release, KeyState::Lost | KeyState::Held) => Effect::Does(RETRY_RUNS),
            (Self::Release, KeyState::Exhausted | KeyState::Retryable) => {
                Effect::Does("The client's next retry runs, and the attempt counter is reset.")
            }
            (Self::Release, KeyState::Completed) => Effect::Impossible(
                "This key has its final result. To let the request run again, delete the key.",
            ),
            (Self::Resolve, KeyState::InProgress) => Effect::DoesByForce(
                "No retry is sent to the service. The running request changes your result \
                 only if you enter a failure and it succeeds.",
            ),
            (Self::Resolve, KeyState::Lost | KeyState::Held) => Effect::Does(NO_RETRY_RUNS),
            (Self::Resolve, KeyState::Exhausted | KeyState::Retryable) => Effect::Does(
                "Warning: these requests may never have run. If you record a success, clients take \
                 them as done, and no retry runs. Check with your service first.",
            ),
            (Self::Resolve, KeyState::Completed) => {
                Effect::Impossible("This key has its final result.")
            }
            (Self::Delete, KeyState::Completed) => Effect::Does(
                "Deletes the stored response. The next request with this key runs again, even if \
                 it is a late retry.",
            ),
            (Self::Delete, KeyState::Retryable | KeyState::Exhausted) => {
                Effect::Does("Deletes the key. The next request with it counts as new.")
            }
            (Self::Delete, KeyState::InProgress | KeyState::Lost | KeyState::Held) => {
                Effect::Impossible("This key has no final result yet. Release or resolve it first.")
            }
        }
    }

    /// What else you should know before you do this to `key`.
    #[must_use]
    pub fn note(self, key: &KeySummary) -> Option<&'static str> {
        match (self, self.effect(key.state)) {
            (_, Effect::Impossible(_)) => None,
            (Self::Resolve, _) => key.is_order.then_some(RESOLVES_ORDER),
            (Self::Release, _) if key.is_order => Some(RELEASES_ORDER),
            (Self::Release, _) => key.release_note(),
            (Self::Delete, _) if key.is_order => Some(DELETES_ORDER),
            (Self::Delete, _) => {
                let checks_label = key.state == KeyState::Retryable && !key.label.is_empty();
                checks_label.then_some(FORGETS_LABEL)
            }
        }
    }

    /// The warning that a release does not help a client whose token has expired meanwhile.
    fn credential_note(self, key: &KeySummary) -> Option<&'static str> {
        let is_possible = !matches!(self.effect(key.state), Effect::Impossible(_));
        // Any request may take a released order.
        let stays_with_request = key.compares_credential && !key.is_order;
        (self == Self::Release && is_possible && stays_with_request)
            .then_some(NEEDS_SAME_CREDENTIAL)
    }

    /// What this action does under `second_person`, and to the proposal that waits for `key`.
    fn proposal_note(self, key: &KeySummary) -> Option<String> {
        if matches!(self.effect(key.state), Effect::Impossible(_)) {
            return None;
        }
        if key.proposal_id.as_ref()?.is_empty() {
            return Some(ONLY_PROPOSAL.to_owned());
        }

        let effect = if key.proposed_change?.action.name() == self.name() {
            "The same change by another operator approves that, and takes effect at once. A \
             different one replaces it."
        } else {
            "Your change replaces that proposal."
        };
        Some(format!("{}. {effect}", key.proposal_text()?))
    }

    /// Each note about `keys` once, with the number of keys that it is about.
    #[must_use]
    pub fn notes(self, keys: &[KeySummary]) -> Vec<(String, usize)> {
        let mut notes: Vec<(String, usize)> = Vec::new();
        let of_each_key = keys.iter().flat_map(|key| {
            let [note, credential] =
                [self.note(key), self.credential_note(key)].map(|note| note.map(str::to_owned));
            [self.proposal_note(key), note, credential]
        });
        for note in of_each_key.flatten() {
            match notes.iter_mut().find(|(known, _)| *known == note) {
                Some((_, count)) => *count += 1,
                None => notes.push((note, 1)),
            }
        }
        notes
    }

    /// Whether it may record a success for an operation that never ran.
    #[must_use]
    pub const fn may_record_unpaid(self, state: KeyState) -> bool {
        matches!((self, state), (Self::Resolve, KeyState::Retryable | KeyState::Exhausted))
    }

    /// Whether the operation may run twice afterwards.
    #[must_use]
    pub const fn may_run_twice(self, state: KeyState) -> bool {
        matches!(
            (self, state),
            (Self::Release, KeyState::InProgress | KeyState::Lost | KeyState::Held)
                | (Self::Delete, KeyState::Completed)
        )
    }
}
