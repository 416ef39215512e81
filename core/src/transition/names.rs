//! A key with several names has its record under one of them.
//!
//! A claim first [`reserve`]s its other names, and then [`locate`]s the record by what all names hold.
//! So a gateway that knows any one name finds either the record or a mark.

use crate::bounds::EXECUTE_TIMEOUT_MAX_MS;
use crate::key::identity::Identity;
use crate::record::State;
use crate::record::mark::{Mark, MarkKind, Stored};
use crate::time::StoreTime;

/// Retention begins when the execution ends.
const EXECUTION_US: u64 = EXECUTE_TIMEOUT_MAX_MS as u64 * 1_000;

/// How long claims of strangers rely on a mark without writing it again. So a server may delete a mark
/// that has stayed the same for [`STRANGERS_MARK_REST_US`] and has no record: no claim is under way.
const STRANGERS_SPARE_US: u64 = 1_000_000;

/// See [`reserve_for_stranger`]. A claim is void before it has rested.
pub const STRANGERS_MARK_REST_US: u64 = STRANGERS_SPARE_US + super::REST_US;

/// Where a claim belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Home {
    /// Under its first name, with this [`Env::void_mark`](super::Env::void_mark).
    Here(Option<Identity>),
    /// Under the previous name with this index.
    Previous(usize),
}

/// What to write under another name of the key at `home`, which holds `found`.
#[must_use]
pub fn reserve(
    found: Option<&Stored>,
    home: Identity,
    ttl_us: u64,
    now: StoreTime,
) -> Option<Mark> {
    let needed = now.plus(ttl_us).plus(EXECUTION_US);
    let to = match found {
        None => home,
        Some(Stored::Mark(Mark { kind: MarkKind::Moved(to), until })) if *until < needed => *to,
        Some(_) => return None,
    };
    // Longer than needed, so that most retries write nothing.
    Some(Mark { until: needed.plus(EXECUTION_US), kind: MarkKind::Moved(to) })
}

/// Like [`reserve`], for a key that may be dropped early. Nearly every claim writes the mark again,
/// which keeps a server from deleting it just before the claim creates its record.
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

/// Chooses among a claim's names, its own first. All orders of the names lead to the same record.
#[must_use]
pub fn locate(names: &[(Identity, Option<&Stored>)]) -> Home {
    let used = names.iter().filter_map(|(name, found)| Some((rank((*found)?)?, *name))).min();
    let moved = |from: Identity| match names.iter().find(|(name, _)| *name == from)?.1? {
        Stored::Mark(Mark { kind: MarkKind::Moved(to), .. }) => Some(*to),
        Stored::Mark(_) | Stored::Record(_) => None,
    };
    // Gateways that prefer different names can mark each other's. Then the lower name counts.
    let tie = |(name, _): &(Identity, _)| {
        let one = names.iter().try_fold(*name, |name, _| moved(name))?;
        moved(one).filter(|other| moved(*other) == Some(one)).map(|other| other.min(one))
    };
    let tied =
        names.first().and_then(tie).filter(|it| names.iter().all(|name| tie(name) == Some(*it)));
    let home = used.map(|(_, name)| name).or(tied);
    let previous = names.iter().skip(1).position(|(name, _)| Some(*name) == home);
    previous.map_or_else(|| Home::Here(home.and_then(moved)), Home::Previous)
}

/// Several names are in use if `previous` came late. The one that lets no request run comes first.
fn rank(found: &Stored) -> Option<u8> {
    Some(match found {
        Stored::Mark(Mark { kind: MarkKind::Moved(_), .. }) => return None,
        Stored::Mark(Mark { kind: MarkKind::Observed { status: Some(_), .. }, .. }) => 1,
        Stored::Mark(_) => 4,
        Stored::Record(record) => match record.state {
            State::Completed { .. } => 0,
            State::Held { .. } => 2,
            State::InProgress { .. } => 3,
            State::Retryable { .. } if !record.hops().is_empty() => 3,
            State::Retryable { .. } => 5,
        },
    })
}
