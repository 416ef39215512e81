//! Tracks which doubts an operator has ticked in the dialog that changes one key. A doubt is the
//! server's warning that the change may be unsafe, for example because the service may still be
//! working.
//!
//! The API overrides doubts by their kind, but a person overrides each fact. So a decision is only
//! sent when every doubt against it is ticked.

use latchkey_api::keys::doubts;
use latchkey_api::keys::doubts::{Doubt, DoubtKind, KeyDoubts};

/// What speaks against decisions about one key, and what you accept.
///
/// In all methods, `status` is the status that you are about to record. Without one, the decision
/// is a release or a delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
    /// The doubts that the key had when it was loaded.
    pub loaded: KeyDoubts,
    late: Vec<LateDoubt>,
    ticked: Vec<Doubt>,
}

/// A doubt that the server named only when you sent a decision.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LateDoubt {
    status: Option<u16>,
    doubt: Doubt,
}

impl Overrides {
    /// The doubts of a key, with none of them ticked.
    #[must_use]
    pub fn new(loaded: KeyDoubts) -> Self {
        Self { loaded, ..Self::default() }
    }

    /// The doubts against the decision.
    #[must_use]
    pub fn against(&self, status: Option<u16>) -> Vec<Doubt> {
        let mut doubts = self.loaded.against(status).to_vec();
        for late in &self.late {
            if late.status == status && !doubts.contains(&late.doubt) {
                doubts.push(late.doubt.clone());
            }
        }
        doubts
    }

    /// Adds the doubts that the server names now.
    pub fn add_late(&mut self, status: Option<u16>, doubts: &[Doubt]) {
        for doubt in doubts {
            self.late.push(LateDoubt { status, doubt: doubt.clone() });
        }
    }

    /// Drops the doubts that the server has named later, because all are about to be loaded again.
    pub fn forget_late(&mut self) {
        self.late.clear();
    }

    /// Whether you have ticked `doubt`.
    #[must_use]
    pub fn is_ticked(&self, doubt: &Doubt) -> bool {
        self.ticked.contains(doubt)
    }

    /// Ticks `doubt`, or takes its tick away.
    pub fn set_ticked(&mut self, doubt: &Doubt, is_ticked: bool) {
        self.ticked.retain(|ticked| ticked != doubt);
        if is_ticked {
            self.ticked.push(doubt.clone());
        }
    }

    /// What to send as `despite`. `None` while a doubt against the decision is not ticked.
    #[must_use]
    pub fn despite(&self, status: Option<u16>) -> Option<Vec<DoubtKind>> {
        let against = self.against(status);
        against.iter().all(|doubt| self.is_ticked(doubt)).then(|| doubts::kinds(&against))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paid_at(time: &str) -> Doubt {
        let fact = format!("Order 1001 was paid with another key at {time}.");
        Doubt { kind: DoubtKind::OtherKeySucceeded.into(), fact, other_key: None }
    }

    #[test]
    fn a_tick_does_not_cover_a_later_doubt_of_the_same_kind() {
        let loaded = KeyDoubts { release: vec![paid_at("14:02")], ..KeyDoubts::default() };
        let mut overrides = Overrides::new(loaded);
        assert_eq!(overrides.despite(None), None);
        overrides.set_ticked(&paid_at("14:02"), true);
        assert_eq!(overrides.despite(None), Some(vec![DoubtKind::OtherKeySucceeded]));

        overrides.add_late(None, &[paid_at("14:02"), paid_at("14:30")]);
        assert_eq!(overrides.against(None).len(), 2);
        assert_eq!(overrides.despite(None), None);
    }

    #[test]
    fn a_tick_for_one_decision_overrides_nothing_in_another() {
        let loaded = KeyDoubts { success: vec![paid_at("14:02")], ..KeyDoubts::default() };
        let mut overrides = Overrides::new(loaded);
        overrides.set_ticked(&paid_at("14:02"), true);
        assert_eq!(overrides.despite(Some(402)), Some(Vec::new()));
    }
}
