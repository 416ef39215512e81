//! Under which name a key has its record, if the key has several names.
//!
//! A key's name is its [`Identity`]. When a rule changes how it names clients, the key `order-7` has
//! the name `old` at gateways with the old configuration, and the name `new` at the others. Those
//! also know `old`, as a *previous* name. If each name got a record, the payment would run twice.
//!
//! So a claim with previous names takes two steps before its transition:
//!
//! 1. [`reserve`] writes the mark "moved to `new`" under `old`, if `old` is free. A gateway that knows
//!    only `old` then finds either the record or this mark, and does not run the request.
//! 2. [`locate`] looks at what all names have now, and chooses the name for the record.

use crate::bounds::EXECUTE_TIMEOUT_MAX_MS;
use crate::key::identity::Identity;
use crate::record::mark::{Mark, MarkKind, Stored};
use crate::record::{REST_US, State};
use crate::time::StoreTime;

/// The longest execution. A pointer under a previous name must outlast its record, whose retention begins when the
/// execution ends.
const EXECUTION_US: u64 = EXECUTE_TIMEOUT_MAX_MS as u64 * 1_000;

/// How long unauthenticated claims rely on the pointer under a key's previous name without refreshing it. So a server
/// may delete a pointer that is unchanged for [`STRANGERS_MARK_REST_US`] and has no record: no claim is in flight.
const STRANGERS_SPARE_US: u64 = 1_000_000;

/// How long the pointer under an unauthenticated key's previous name must be unchanged before a server deletes it. A
/// claim's deadline passes sooner. See [`reserve_for_stranger`].
pub const STRANGERS_MARK_REST_US: u64 = STRANGERS_SPARE_US + REST_US;

/// One name of a key, and what the store has under that name.
#[derive(Clone, Copy, Debug)]
pub struct NameInStore<'a> {
    /// The name.
    pub name: Identity,
    /// The record or the placeholder. `None` if the name is free.
    pub stored: Option<&'a Stored>,
}

/// Under which of a key's names, current or previous, a claim finds or creates the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Home {
    /// Under the claim's own name.
    Here {
        /// The claim ignores a stored pointer to this name. See [`Env::void_mark`](super::Env::void_mark).
        void_mark: Option<Identity>,
    },
    /// Under the name with this index in the claim's `previous`. The gateway has to claim again there.
    Previous(usize),
}

/// The pointer to write under a previous name. `found` is what that name holds, and `home` is the claim's own name.
///
/// `None` if the previous name stays as it is: the name is in use, or its pointer lasts long enough.
#[must_use]
pub fn reserve(
    found: Option<&Stored>,
    home: Identity,
    ttl_us: u64,
    now: StoreTime,
) -> Option<Mark> {
    let needed_until = now.plus(ttl_us).plus(EXECUTION_US);
    let target = match found {
        None => home,
        // The pointer keeps its target, because the record may be there already.
        Some(Stored::Mark(Mark { kind: MarkKind::Moved(target), until }))
            if *until < needed_until =>
        {
            *target
        }
        Some(Stored::Mark(Mark { kind: kind @ MarkKind::Order { .. }, until }))
            if *until < needed_until =>
        {
            return Some(Mark { until: needed_until.plus(EXECUTION_US), kind: kind.clone() });
        }
        Some(Stored::Mark(_) | Stored::Record(_)) => return None,
    };
    // The pointer lasts longer than needed, so that most retries write nothing.
    Some(Mark { until: needed_until.plus(EXECUTION_US), kind: MarkKind::Moved(target) })
}

/// [Reserves](reserve) a previous name of an unauthenticated key, which may be dropped early. Nearly every claim writes
/// the pointer again, which keeps a server from deleting it just before the claim creates its record.
#[must_use]
pub fn reserve_for_stranger(
    found: Option<&Stored>,
    home: Identity,
    ttl_us: u64,
    now: StoreTime,
) -> Option<Mark> {
    let until = now.plus(ttl_us).plus(EXECUTION_US).plus(STRANGERS_SPARE_US);
    reserve(found, home, ttl_us, now).map(|mark| Mark { until, ..mark })
}

/// Chooses the name under which a claim belongs. `names` has the claim's own name first, and then
/// its previous names.
///
/// The first of these rules that applies decides:
///
/// 1. **A name is in use**: it has a record, or the mark of an observed request. That name wins. If
///    several names are in use, `Usage` says which one wins.
/// 2. **The marks form a cycle**: from every name, they lead to the same two names, which point at each
///    other. The lower of these two names wins, and a claim there ignores the mark.
/// 3. Otherwise the claim stays under **its own name**. If that name has a mark, the transition
///    follows the mark or rejects the claim.
///
/// Rules 1 and 2 do not depend on the order of the names, so all gateways choose the same name.
///
/// # Example
///
/// A claim has the own name `new` and the previous name `old`, and `new` is the lower one.
///
/// | under `new` | under `old` | what has happened | rule | result |
/// |---|---|---|---|---|
/// | nothing | moved to `new` | The key is new, and this claim has reserved `old`. | 3 | `Here` |
/// | a record | moved to `new` | This claim is a retry. | 1 | `Here` |
/// | nothing | a record | An old gateway got the request first. | 1 | `Previous(0)` |
/// | moved to `old` | moved to `new` | A gateway that prefers `old` has reserved `new` at the same time. | 2 | `Here`, ignoring the mark to `old` |
///
/// In the last row, the other gateway gets `Previous(0)`, and claims under `new` too. There, only
/// one of the two claims is granted.
#[must_use]
pub fn locate(names: &[NameInStore<'_>]) -> Home {
    let Some(winner) = name_in_use(names).or_else(|| winner_of_common_cycle(names)) else {
        return Home::Here { void_mark: None };
    };
    // Two requests that differ only in their keys name the same order. Then the claim's own name is preferred.
    let place = names.iter().position(|entry| entry.name == winner);
    if let Some(index) = place.and_then(|place| place.checked_sub(1)) {
        return Home::Previous(index);
    }
    // The claim's own name has won. It points to another name only if the pointers form a cycle.
    Home::Here { void_mark: follow_mark(names, winner) }
}

/// Rule 1: the name under which the key has had a request. Of two names with the same `Usage`, the lower name wins.
fn name_in_use(names: &[NameInStore<'_>]) -> Option<Identity> {
    let mut best: Option<(Usage, Identity)> = None;
    for entry in names {
        let Some(usage) = entry.stored.and_then(Usage::of) else { continue };
        let candidate = (usage, entry.name);
        if best.is_none_or(|best| candidate < best) {
            best = Some(candidate);
        }
    }
    let (_usage, name) = best?;
    Some(name)
}

/// Rule 2: if the pointers under all the key's names lead into one cycle, the lower name of that cycle. `None` if one
/// name leads elsewhere, because the record may be there.
fn winner_of_common_cycle(names: &[NameInStore<'_>]) -> Option<Identity> {
    let (own, previous_names) = names.split_first()?;
    let winner = winner_of_cycle_from(names, own.name)?;
    for previous in previous_names {
        if winner_of_cycle_from(names, previous.name) != Some(winner) {
            return None;
        }
    }
    Some(winner)
}

/// Follows the stored pointers from the name `start`. If they lead to two names that point at each other, returns the
/// lower name. `None` if the pointers end, leave `names`, or form a longer cycle.
fn winner_of_cycle_from(names: &[NameInStore<'_>], start: Identity) -> Option<Identity> {
    // A walk with as many steps as there are names has visited a name twice. So it ends in a cycle.
    let mut in_cycle = start;
    for _ in 0..names.len() {
        in_cycle = follow_mark(names, in_cycle)?;
    }
    let partner = follow_mark(names, in_cycle)?;
    let partner_points_back = follow_mark(names, partner) == Some(in_cycle);
    partner_points_back.then_some(in_cycle.min(partner))
}

/// The target of the pointer that is stored under `name`. `None` if `name` has no pointer, or is not in `names`.
fn follow_mark(names: &[NameInStore<'_>], name: Identity) -> Option<Identity> {
    let entry = names.iter().find(|entry| entry.name == name)?;
    match entry.stored? {
        Stored::Mark(Mark { kind: MarkKind::Moved(target), .. }) => Some(*target),
        Stored::Mark(_) | Stored::Record(_) => None,
    }
}

/// How far the request under one of a key's names has come. **The order of the variants decides**: an earlier one wins.
///
/// Several names are in use if an operator added `previous` only after both names had got requests.
/// If `old` is completed and `new` waits for a retry, the retry must get the replay from `old`. So a
/// usage that lets no request run comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Usage {
    Completed,
    ObservedWithResult,
    Held,
    /// An execution is running, or the client is on its way through the key's redirects.
    UnderWay,
    ObservedWithoutResult,
    WaitingForRetry,
}

impl Usage {
    /// `None` for a placeholder that only points to another name.
    fn of(stored: &Stored) -> Option<Self> {
        match stored {
            Stored::Mark(mark) => match mark.kind {
                MarkKind::Moved(_) | MarkKind::Order { .. } => None,
                MarkKind::Observed { status: Some(_), .. } => Some(Self::ObservedWithResult),
                MarkKind::Observed { status: None, .. } => Some(Self::ObservedWithoutResult),
            },
            // A declined order lets the next request run.
            Stored::Record(order) if order.is_order() && order.frees_order() => {
                Some(Self::WaitingForRetry)
            }
            Stored::Record(record) => Some(match record.state {
                State::Completed { .. } => Self::Completed,
                State::Held { .. } => Self::Held,
                State::InProgress { .. } => Self::UnderWay,
                State::Retryable { .. } if !record.hops().is_empty() => Self::UnderWay,
                State::Retryable { .. } => Self::WaitingForRetry,
            }),
        }
    }
}
