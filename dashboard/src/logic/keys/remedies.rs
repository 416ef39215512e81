//! Suggests what an operator can do about each doubt: the server's warning that a decision about a
//! key may be unsafe.
//!
//! The page's "Did it go through?" can mislead: the true answer "No" lets a retry run, which pays
//! twice if another key with the same label (such as an order number) has paid. So each doubt
//! offers the action that is safe.

use latchkey_api::keys::KeyState;
use latchkey_api::keys::doubts::{Doubt, DoubtKind};

/// The status that is recorded for a request that must never run. If another key has paid, the
/// client is told that the outcome is unknown, so that it does not pay with yet another key.
const NEVER_RUN_STATUS: u16 = 409;

/// An action that a doubt suggests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Resolve the key as failed.
    NeverRun,
    /// Resolve the key as paid.
    RecordSuccess,
    /// Load the doubts again, because this one passes.
    CheckAgain,
}

impl Remedy {
    /// Its button.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::NeverRun => "No, and never run it\u{2026}",
            Self::RecordSuccess => "Record the service's result\u{2026}",
            Self::CheckAgain => "Check again",
        }
    }

    /// The status with which it resolves the key, if it does.
    #[must_use]
    pub const fn status(self) -> Option<u16> {
        match self {
            Self::NeverRun => Some(NEVER_RUN_STATUS),
            Self::RecordSuccess => Some(200),
            Self::CheckAgain => None,
        }
    }
}

/// The remedies for the `doubts` about a key in this `state`, each once.
#[must_use]
pub fn remedies(doubts: &[&Doubt], state: KeyState) -> Vec<Remedy> {
    let is_said_done = doubts.iter().any(|doubt| doubt.kind == DoubtKind::ServiceSaidDone);

    let mut remedies = Vec::new();
    for doubt in doubts {
        let Some(kind) = doubt.kind.known() else { continue };
        let remedy = match kind {
            DoubtKind::ServiceSaidDone => Remedy::RecordSuccess,
            // This request has run, whatever other keys have done.
            DoubtKind::OtherKeySucceeded | DoubtKind::OtherKeyOpen if is_said_done => continue,
            DoubtKind::OtherKeySucceeded | DoubtKind::OtherKeyOpen => Remedy::NeverRun,
            DoubtKind::StillWorking | DoubtKind::CannotCheck => Remedy::CheckAgain,
            // The dialog's "Cancel" keeps the order, and a settlement's page asks for what its file
            // lacks.
            DoubtKind::OrderPaid | DoubtKind::LineFitsOtherKey | DoubtKind::OldEvidence => continue,
        };

        // A remedy with a status resolves the key, which a completed key does not allow.
        let is_possible = remedy.status().is_none() || state != KeyState::Completed;
        if is_possible && !remedies.contains(&remedy) {
            remedies.push(remedy);
        }
    }
    remedies
}

#[cfg(test)]
mod tests {
    use latchkey_api::success::is_success;

    use super::*;

    fn of(kinds: &[DoubtKind], state: KeyState) -> Vec<Remedy> {
        let doubt =
            |kind: &DoubtKind| Doubt { kind: (*kind).into(), fact: String::new(), other_key: None };
        let doubts: Vec<_> = kinds.iter().map(doubt).collect();
        remedies(&Vec::from_iter(&doubts), state)
    }

    #[test]
    fn a_key_of_a_paid_order_is_failed_unless_its_service_has_called_it_done() {
        use DoubtKind::{OtherKeyOpen, OtherKeySucceeded, ServiceSaidDone};
        assert_eq!(of(&[OtherKeySucceeded, OtherKeyOpen], KeyState::Held), [Remedy::NeverRun]);
        assert_eq!(Remedy::NeverRun.status().map(is_success), Some(false));
        assert_eq!(
            of(&[OtherKeySucceeded, ServiceSaidDone], KeyState::Held),
            [Remedy::RecordSuccess]
        );
        assert_eq!(of(&[OtherKeySucceeded], KeyState::Completed), []);
    }
}
