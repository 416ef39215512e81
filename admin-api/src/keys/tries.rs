//! The tries of an order: how operators see them, and which of them a key belongs to. Under
//! `once_per`, one record stands for an order, and each key sent for it is a try: a declined card
//! and the card that then pays are two tries.

use latchkey_api::keys::orders::OrderTry;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{CompletedBy, Record, Sealed, State, Subject};
use latchkey_core::time::StoreTime;
use latchkey_state::Moment;

use super::headline;

/// The tries of an order, oldest first. Empty if the record is a plain key.
pub(super) fn shown(record: &Record, moment: Moment) -> Vec<OrderTry> {
    if !record.is_order() {
        return Vec::new();
    }

    // The record has its current try last, but that can be an old try whose key has run again.
    let mut tries: Vec<_> = record.tries().collect();
    tries.sort_by_key(|tried| tried.created_at);

    let mut shown = Vec::with_capacity(tries.len());
    for (tried, number) in tries.into_iter().zip(1..) {
        shown.push(OrderTry {
            number,
            created_at_us: tried.created_at,
            upstream_key: tried.upstream_key().to_owned(),
            // A fence identifies an attempt, and rises with each. Show the try's highest.
            fence: tried.attempts.iter().map(|attempt| attempt.fence).fold(tried.fence, Ord::max).0,
            headline: headline::of_try(tried, moment).into(),
            standing: tried
                .try_standing()
                .unless_lost(tried, moment.now, moment.resumed_at)
                .name()
                .to_owned(),
            status: tried.last_status(),
            is_reopened: tried.is_reopened(),
            is_pending: tried.is_pending(),
            is_observed: tried.is_observed(),
            is_current: std::ptr::eq(tried, record),
        });
    }
    shown
}

/// When the key was first used, or the oldest try of the order began.
pub(super) fn first_used_at(record: &Record) -> StoreTime {
    record.tries().map(|tried| tried.created_at).min().unwrap_or(record.created_at)
}

/// The latest try whose request reached the service with the key `upstream_key`. Tries without a
/// client's key can share one.
pub(super) fn record_of_try<'r>(record: &'r Record, upstream_key: &str) -> Option<&'r Record> {
    // In observe mode the service got the client's own key, whose case counts. The case of a key
    // that Latchkey has derived does not.
    record.tries().rfind(|tried| {
        tried.upstream_key() == upstream_key
            || tried.candidate.upstream_key.eq_ignore_ascii_case(upstream_key)
    })
}

/// Whether the client has sent `key` for this try, or for this key's record. A completed record no
/// longer has its key. Its identity is a digest of the key, so this compares identities.
pub(super) fn has_clients_key(identity: Identity, tried: &Record, key: &str) -> bool {
    let name = if tried.is_order() { tried.try_key() } else { Some(identity) };
    let subject = Subject { key: key.to_owned(), ..tried.subject.clone() };
    name.is_some() && Identity::of_key(&subject) == name
}

/// The result that the key's retries get, and who recorded it.
///
/// An order whose result is unclear is held for an operator, to block its other keys. The retries
/// of its current try still get that result, so this reads the try's own state.
pub(super) fn stored_result(record: &Record) -> Option<(&Sealed, CompletedBy)> {
    let State::Completed { outcome, by } = record.own_state() else { return None };
    Some((outcome, *by))
}
