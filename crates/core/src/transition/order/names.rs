//! Ties an idempotency key to one order under `once_per`, and checks that tie before a claim.
//!
//! Before a key claims an order, a pointer to that order is stored under the key. So the key cannot
//! pay a second order, and a gateway without `once_per` does not run it again. The pointer costs
//! one round trip. A crash after that write leaves nothing that blocks the order.
//!
//! | stored under the key | the request names | the request |
//! |---|---|---|
//! | a pointer to this order | this order | claims the order |
//! | a pointer to another order | an order | is rejected |
//! | a pointer to an order | none, since `once_per` was switched off | claims that order |
//! | a record, from before `once_per` was switched on | an order | claims that record |
//!
//! A *name* is the digest under which the store has a record or a pointer (a *placeholder*). A key
//! or an order has several names if its rule has changed. A *detour* tells the gateway how to
//! change its claim: `Order(Some(_))` means "claim this order", and `Order(None)` means "claim the
//! key's own record".

use crate::key::identity::Identity;
use crate::operation::{Claim, Detour};
use crate::record::State;
use crate::record::order::OrderDigest;
use crate::record::placeholder::{Placeholder, PlaceholderKind, Stored};
use crate::time::StoreTime;
use crate::transition::names::{self, NameInStore};

/// Why a claim cannot use the record that it asks for, as when its key belongs to another order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The gateway has to change its claim, and send it again.
    Detour(Detour),
    /// The key already belongs to another order, which has this storage name.
    OtherOrder(Identity),
    /// The pointer stored for the key leads to a storage name that the gateway's rule does not
    /// know.
    UnknownName,
}

/// The pointer to store under the claim's key, which ties the key to its order. `found` is what is
/// stored there now. `None` if no write is needed.
#[must_use]
pub fn reserve(found: Option<&Stored>, claim: &Claim, now: StoreTime) -> Option<Placeholder> {
    let digest = claim.subject.order()?;
    let identity = Identity::of(&claim.subject);
    let kind = match found {
        None => PlaceholderKind::Order { digest, identity },
        Some(Stored::Mark(placeholder)) => placeholder.kind.clone(),
        Some(Stored::Record(_)) => return None,
    };

    let retention = claim.terms.ttl.max(claim.terms.held_ttl);
    let until = names::reserve(found, identity, retention, now)?.until;
    Some(Placeholder { until, kind })
}

/// Why `claim` may not use the record that it asks for, as when its key belongs to another order.
/// `keys` is what the store has under the key's current and previous names, and `records` is the
/// same for the record's names.
#[must_use]
pub fn obstacle(
    claim: &Claim,
    keys: &[NameInStore<'_>],
    records: &[NameInStore<'_>],
) -> Option<Obstacle> {
    if !claim.subject.is_order() {
        return detour_to_order(keys);
    }

    // A key with its own record is sent to that record. The exception is a key that would run again
    // there, while the order may be paid or knows the key: then the order decides.
    let mut orders = records.iter().filter_map(|order| order.stored);
    let is_order_in_the_way = orders.any(|order| is_in_the_way(order, keys));
    for own_record in own_records(keys) {
        let order_decides = would_run(own_record, claim) && is_order_in_the_way;
        if !order_decides {
            return Some(Obstacle::Detour(Detour::Order(None)));
        }
    }

    stray_pointer(claim, keys, records)
}

/// For a request that names no order: follows the key's pointer to one, unless the key has its own
/// record.
fn detour_to_order(keys: &[NameInStore<'_>]) -> Option<Obstacle> {
    let digest = placeholders(keys).find_map(order_of)?;
    if own_records(keys).next().is_some() {
        return None;
    }
    Some(Obstacle::Detour(Detour::Order(Some(digest))))
}

/// Finds a pointer under the key that leads to an order or a name that `claim` does not know.
fn stray_pointer(
    claim: &Claim,
    keys: &[NameInStore<'_>],
    records: &[NameInStore<'_>],
) -> Option<Obstacle> {
    for kind in placeholders(keys) {
        match kind {
            PlaceholderKind::Order { digest, identity } => {
                let is_named = claim.subjects().any(|subject| subject.order() == Some(*digest));
                if !is_named {
                    return Some(Obstacle::OtherOrder(*identity));
                }
            }
            PlaceholderKind::Moved(target) => {
                let is_known = keys.iter().chain(records).any(|known| known.name == *target);
                if !is_known {
                    return Some(Obstacle::UnknownName);
                }
            }
            PlaceholderKind::Observed { .. } => {}
        }
    }
    None
}

/// What requests have left under the key's own names.
fn own_records<'a>(keys: &'a [NameInStore<'a>]) -> impl Iterator<Item = &'a Stored> {
    keys.iter().filter_map(|key| key.stored).filter(|stored| is_in_use(stored))
}

fn placeholders<'a>(keys: &'a [NameInStore<'a>]) -> impl Iterator<Item = &'a PlaceholderKind> {
    keys.iter().filter_map(|key| placeholder_kind(key.stored?))
}

/// Whether `order` may be paid or being paid, or has a try of the key with the names `keys`.
fn is_in_the_way(order: &Stored, keys: &[NameInStore<'_>]) -> bool {
    let Stored::Record(order) = order else { return is_in_use(order) };
    order.tries().any(|tried| {
        !tried.frees_order() || keys.iter().any(|key| tried.try_key() == Some(key.name))
    })
}

/// Whether `claim` could start another attempt on what is `stored` under its key.
fn would_run(stored: &Stored, claim: &Claim) -> bool {
    match stored {
        Stored::Record(record) => matches!(record.state, State::Retryable { .. }),
        Stored::Mark(placeholder) => {
            matches!(placeholder.kind, PlaceholderKind::Observed { status: None, .. })
                && !claim.terms.on_ambiguous.holds()
        }
    }
}

/// Tells the gateway to claim again under a previous rule's name for the record, the one at
/// `index`. `stored` is what the store has under that name.
#[must_use]
pub fn detour_to(index: usize, stored: Option<&Stored>) -> Detour {
    match stored {
        Some(Stored::Record(order)) if order.is_order() => Detour::OrderName {
            index,
            rule: order.subject.rule.clone(),
            request: order.subject.request.clone(),
        },
        Some(_) | None => Detour::Name(index),
    }
}

/// Whether a request has used this name: it has more than a pointer.
const fn is_in_use(stored: &Stored) -> bool {
    matches!(
        stored,
        Stored::Record(_)
            | Stored::Mark(Placeholder { kind: PlaceholderKind::Observed { .. }, .. })
    )
}

const fn placeholder_kind(stored: &Stored) -> Option<&PlaceholderKind> {
    if let Stored::Mark(placeholder) = stored { Some(&placeholder.kind) } else { None }
}

const fn order_of(kind: &PlaceholderKind) -> Option<OrderDigest> {
    if let PlaceholderKind::Order { digest, .. } = kind { Some(*digest) } else { None }
}
