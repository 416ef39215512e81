//! Where a key's record is stored, if the key has several storage names.
//!
//! A key's storage name is its [`Identity`]. When a rule changes how it names clients, the key
//! `order-7` has the name `old` at gateways with the old configuration, and the name `new` at the
//! others. Those also know `old`, as a *previous* name. If each name got a record, the payment
//! would run twice.
//!
//! So a claim with previous names takes two steps before its transition:
//!
//! 1. [`reserve`] writes the pointer "moved to `new`" under `old`, if `old` is free. A gateway that
//!    knows only `old` then finds either the record or this pointer, and does not run the request.
//! 2. [`locate`] looks at what all names have now, and chooses the name for the record.
//!
//! In the code, such a pointer is a *placeholder* (`Stored::Mark`). Other placeholders point to a
//! key's order, or note that an older version has let the request pass in observe mode. A
//! *stranger* is a sender without authentication.
//!
//! If several clients become one, they share the keys and orders that are stored from then on. If
//! Bob sends Alice's old key, his request runs, and her retry then gets his response, or 422 if the
//! requests differ. If Alice retries first, Bob gets 503 until her key expires.

use std::time::Duration;

use crate::bounds::EXECUTE_TIMEOUT_MAX_MS;
use crate::key::identity::Identity;
use crate::record::placeholder::{Placeholder, PlaceholderKind, Stored};
use crate::record::{REST, State};
use crate::time::StoreTime;

/// The longest that an execution can take. A key's "moved to" pointer must outlast the key's
/// record, whose retention begins when the execution ends.
const EXECUTION: Duration = Duration::from_millis(EXECUTE_TIMEOUT_MAX_MS as u64);

/// How long unauthenticated claims rely on a key's "moved to" pointer in the store without
/// refreshing it. So a server may delete a pointer that is unchanged for
/// [`STRANGERS_PLACEHOLDER_REST`] and leads to no record: no claim is in flight.
const UNAUTHENTICATED_MARGIN: Duration = Duration::from_secs(1);

/// How long an unauthenticated key's "moved to" pointer must be unchanged before a server deletes
/// it. Any claim that relies on the pointer times out sooner. See [`reserve_for_stranger`].
pub const STRANGERS_PLACEHOLDER_REST: Duration = UNAUTHENTICATED_MARGIN.saturating_add(REST);

/// One of the storage names that a key's record may have, and what is stored under that name.
#[derive(Clone, Copy, Debug)]
pub struct NameInStore<'a> {
    /// The digest under which the store keeps a record or a placeholder.
    pub name: Identity,
    /// The stored record or placeholder. `None` if the store has neither.
    pub stored: Option<&'a Stored>,
}

/// Under which of a key's names in the store, current or previous, a claim finds or creates the
/// record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location {
    /// The record belongs under the name in the store that the claim asked for.
    Here {
        /// If the store has a "moved to" pointer with this target, the claim ignores the pointer.
        /// See [`Env::void_mark`](super::Env::void_mark).
        void_mark: Option<Identity>,
    },
    /// The record belongs under the key's former name in the store, at this index of the claim's
    /// `previous`. The gateway has to claim again under that name.
    Previous(usize),
}

/// The "moved to" pointer to write under a key's previous name in the store. `found` is the value
/// under that name, and `location` is the key's current name.
///
/// `None` if no write is needed: the previous name is in use, or its pointer lasts long enough.
#[must_use]
pub fn reserve(
    found: Option<&Stored>,
    location: Identity,
    ttl: Duration,
    now: StoreTime,
) -> Option<Placeholder> {
    let needed_until = now.plus(ttl).plus(EXECUTION);
    let kind = match found {
        None => PlaceholderKind::Moved(location),
        Some(Stored::Mark(pointer)) if pointer.until < needed_until => match pointer.kind {
            // Extend the pointer but keep its target, where the key's record may already be stored.
            PlaceholderKind::Moved(_) | PlaceholderKind::Order { .. } => pointer.kind.clone(),
            PlaceholderKind::Observed { .. } => return None,
        },
        Some(Stored::Mark(_) | Stored::Record(_)) => return None,
    };

    // Let the pointer to the key's record expire later than needed, so that most retries need not
    // rewrite it.
    Some(Placeholder { until: needed_until.plus(EXECUTION), kind })
}

/// [Reserves](reserve) a previous name in the store for an unauthenticated key, which may be
/// evicted early. Nearly every claim rewrites the "moved to" pointer, so that no server deletes the
/// pointer just before the claim creates its record.
#[must_use]
pub fn reserve_for_stranger(
    found: Option<&Stored>,
    location: Identity,
    ttl: Duration,
    now: StoreTime,
) -> Option<Placeholder> {
    let until = now.plus(ttl).plus(EXECUTION).plus(UNAUTHENTICATED_MARGIN);
    reserve(found, location, ttl, now).map(|placeholder| Placeholder { until, ..placeholder })
}

/// Chooses the name in the store for a claim's record. `names` has the claim's own name first, and
/// then its previous names.
///
/// The first of these rules that applies decides:
///
/// 1. **A name is in use**: it has a record, or the placeholder of an observed request. That name
///    wins. If several names are in use, `Usage` says which one wins.
/// 2. **"Moved to" pointers form a cycle**: all names lead to the same two names, which point at
///    each other. The lower of these two names wins, and a claim there ignores the pointer.
/// 3. Otherwise the claim stays under **its own name**. If that name has a pointer, the transition
///    follows the pointer or rejects the claim.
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
/// | moved to `old` | moved to `new` | A gateway that prefers `old` has reserved `new` at the same time. | 2 | `Here`, ignoring the pointer to `old` |
///
/// In the last row, the other gateway gets `Previous(0)`, and claims under `new` too. There, only
/// one of the two claims is granted.
#[must_use]
pub fn locate(names: &[NameInStore<'_>]) -> Location {
    let Some(winner) = name_in_use(names).or_else(|| winner_of_common_cycle(names)) else {
        return Location::Here { void_mark: None };
    };

    // An order's name in the store can occur twice, since it does not depend on the key. Prefer the
    // first match, which is the name that the claim asked for.
    if let Some(index) = names.iter().position(|entry| entry.name == winner)
        && index > 0
    {
        return Location::Previous(index - 1);
    }

    // The record belongs under the name that the claim asked for. A "moved to" pointer there is
    // part of a cycle.
    Location::Here { void_mark: follow_placeholder(names, winner) }
}

/// Rule 1 of [`locate`]: the name in the store under which the key has had a request. If two names
/// have the same `Usage`, the one that sorts first wins.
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

/// Rule 2 of [`locate`]: if the "moved to" pointers under all of a key's names lead into one cycle,
/// returns the cycle's name that sorts first. `None` if a pointer leads elsewhere, because the
/// record may be there.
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

/// Follows the "moved to" pointers from the storage name `start`. If they lead to two names that
/// point at each other, returns the lower name. `None` if the pointers end, leave `names`, or form
/// a longer cycle.
fn winner_of_cycle_from(names: &[NameInStore<'_>], start: Identity) -> Option<Identity> {
    // Following as many "moved to" pointers as the key has names visits one name twice, and so ends
    // in a cycle.
    let mut in_cycle = start;
    for _ in 0..names.len() {
        in_cycle = follow_placeholder(names, in_cycle)?;
    }
    let partner = follow_placeholder(names, in_cycle)?;
    let partner_points_back = follow_placeholder(names, partner) == Some(in_cycle);
    partner_points_back.then_some(in_cycle.min(partner))
}

/// The target of the pointer that is stored under `name`. `None` if `name` has no pointer, or is
/// not in `names`.
fn follow_placeholder(names: &[NameInStore<'_>], name: Identity) -> Option<Identity> {
    let entry = names.iter().find(|entry| entry.name == name)?;
    match entry.stored? {
        Stored::Mark(Placeholder { kind: PlaceholderKind::Moved(target), .. }) => Some(*target),
        Stored::Mark(_) | Stored::Record(_) => None,
    }
}

/// The state of the request under one of a key's names in the store. **The order of the variants
/// matters**: a claim uses the name with the earliest variant.
///
/// Several names are in use if an operator added `previous` to the rule only after both names had
/// got requests. If `old` is completed and `new` waits for a retry, the retry must get the replay
/// from `old`. So a state that lets no request run comes first.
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
    /// The state of the request in `stored`. `None` for a placeholder that only points to another
    /// record.
    fn of(stored: &Stored) -> Option<Self> {
        match stored {
            Stored::Mark(placeholder) => match placeholder.kind {
                PlaceholderKind::Moved(_) | PlaceholderKind::Order { .. } => None,
                PlaceholderKind::Observed { status: Some(_), .. } => Some(Self::ObservedWithResult),
                PlaceholderKind::Observed { status: None, .. } => Some(Self::ObservedWithoutResult),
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
