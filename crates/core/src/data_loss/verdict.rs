//! Whether a store is the one that we expect. `serve`, `init` and the commands all ask here, before
//! they write.
//!
//! The evidence is the store's *stamp*: an entry with the store's id, into which servers write the
//! time every second.

use super::{Loss, SeenStamp, StoreStamp};

/// What there is at a store's address.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// The store's stamp. An empty store has none, and neither has that of an old version.
    pub stamp: Option<StoreStamp>,
    /// Whether a server has ever written to it.
    pub has_data: bool,
}

/// The store that we expect.
#[derive(Clone, Copy, Debug)]
pub struct Expected {
    /// Its id when `latchkey init` prepared it.
    pub id: u64,
    /// The last stamp that we saw in it. That has another id if the store was replaced under a
    /// running server.
    pub seen: Option<SeenStamp>,
}

/// How a store compares with the expected one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The store has all writes that we know of. A fresh copy gets this verdict too, because only
    /// its address differs from the original's.
    Same,
    /// It is missing or empty.
    New,
    /// It lacks writes that we know of.
    Older,
    /// It has never been ours.
    Another,
    /// Its keys have moved to this address.
    Moved(String),
}

/// Compares the store that was `found` with the `expected` one, if any.
///
/// The caller must read `expected` before `found`. A running server writes a newer stamp every
/// second, so the other order could make an intact store look older.
#[must_use]
pub fn judge(found: &Found, expected: Option<&Expected>) -> Verdict {
    let Some(stamp) = &found.stamp else {
        return match (found.has_data, expected) {
            (false, _) => Verdict::New,
            (true, None) => Verdict::Same,
            // The expected store has a stamp, so this data is from before it got one.
            (true, Some(_)) => Verdict::Older,
        };
    };
    if let Some(address) = &stamp.moved_to {
        return Verdict::Moved(address.clone());
    }
    let Some(Expected { id, seen }) = expected else { return Verdict::Same };

    let is_ours = |other: u64| other == *id || seen.is_some_and(|seen| seen.store == other);
    // A store with another id can have taken the place of ours, and recorded that as a loss.
    let reports_our_loss = stamp.loss.as_ref().is_some_and(|loss| is_ours(loss.store));
    if is_ours(stamp.id) && seen.is_none_or(|seen| stamp.lacks(&seen).is_none()) {
        Verdict::Same
    } else if is_ours(stamp.id) || reports_our_loss {
        Verdict::Older
    } else {
        Verdict::Another
    }
}

impl SeenStamp {
    /// Whether this store was first written after `other` was last seen, so that it can be a fresh
    /// start in place of `other`. Two stores that were used side by side belong to different
    /// installations.
    #[must_use]
    pub const fn began_after(&self, other: &Self) -> bool {
        self.born_us > other.at_us
    }
}

impl Found {
    /// The loss that a server would record at its start, or else the one that nobody has
    /// acknowledged.
    #[must_use]
    pub fn loss(&self, expected: Option<&Expected>) -> Option<Loss> {
        let stamp = self.stamp.as_ref()?;
        let unrecorded = expected.and_then(|expected| stamp.unrecorded_loss(&expected.seen?, None));
        unrecorded.or_else(|| stamp.open_loss().cloned())
    }

    /// Whether this store has all that `other` had when that was read.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        let Some(stamp) = &other.stamp else { return false };
        judge(self, Some(&Expected { id: stamp.id, seen: Some(stamp.as_seen()) })) == Verdict::Same
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Another, Moved, New, Older, Same};
    use super::*;
    use crate::data_loss::{Cause, Loss};
    use crate::time::StoreTime;

    fn written(id: u64, times: &[u64]) -> StoreStamp {
        let mut stamp = StoreStamp::new(id, StoreTime(1));
        for time in times {
            stamp.advance(StoreTime(*time));
        }
        stamp
    }

    #[test]
    fn a_store_is_the_same_new_older_another_or_moved() {
        let with = |stamp| Found { stamp: Some(stamp), has_data: true };
        let marked = StoreStamp { moved_to: Some("there".into()), ..written(7, &[20]) };
        let moved = || Moved("there".into());
        let loss = Some(Loss::new(7, Cause::Other, StoreTime(1), StoreTime(20)));
        let foreign_loss = Some(Loss::new(5, Cause::Other, StoreTime(1), StoreTime(20)));
        let having_seen = |id| Some(Expected { id: 7, seen: Some(written(id, &[20]).as_seen()) });
        let columns = [None, Some(Expected { id: 7, seen: None }), having_seen(7), having_seen(8)];
        for (name, found, verdicts) in [
            ("empty", Found::default(), [New, New, New, New]),
            ("no stamp", Found { stamp: None, has_data: true }, [Same, Older, Older, Older]),
            ("as seen", with(written(7, &[10, 20])), [Same, Same, Same, Older]),
            ("used since", with(written(7, &[20, 30])), [Same, Same, Same, Older]),
            ("old dump", with(written(7, &[10])), [Same, Same, Older, Older]),
            ("old dump in use", with(written(7, &[10, 30])), [Same, Same, Older, Older]),
            ("other id", with(written(8, &[20])), [Same, Another, Another, Same]),
            (
                "successor",
                with(StoreStamp { loss, ..written(9, &[]) }),
                [Same, Older, Older, Older],
            ),
            (
                "a stranger's successor",
                with(StoreStamp { loss: foreign_loss, ..written(9, &[]) }),
                [Same, Another, Another, Another],
            ),
            ("moved", with(marked), [moved(), moved(), moved(), moved()]),
        ] {
            assert_eq!(
                columns.map(|expected| judge(&found, expected.as_ref())),
                verdicts,
                "{name}"
            );
        }
    }
}
