//! Finds the storage name under which a claim may run, if its key has several.
//!
//! After a change of the configuration, the key `order-1` has the name `new`, and the previous name
//! `old`. Gateways with the old configuration only know `old`. So a claim first tries to write a
//! pointer under `old` that leads to `new`:
//!
//! * If `old` is free, it gets the pointer, and the claim runs under `new`. An old gateway finds
//!   it, and does not run the request again.
//! * If `old` has a record, it keeps the record, and the gateway is told to claim `old` instead.
//!
//! [`latchkey_core::transition::names`] decides both cases, and this file does the I/O. The same
//! request to the store also serves [`order::names`], which points an idempotency key to the order
//! that it claims.
//!
//! This runs in the server, before it applies a batch. The types call such a pointer a
//! `Placeholder`, or `Stored::Mark`. A *detour* tells the gateway how to change its claim.

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Event, FilterEvent, Operation, Reply, Verdict};
use latchkey_core::record::Subject;
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::record::placeholder::{Placeholder, PlaceholderKind, Stored};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::names::{
    Location, NameInStore, locate, reserve, reserve_for_stranger,
};
use latchkey_core::transition::order::{self, names::Obstacle};

use super::Driver;
use super::decision::BatchOperation;
use super::placeholders::{KeyUpdate, ReadValue};
use crate::tables::rounds::busy;
use crate::{Name, StoreError};

/// For each claim of a batch whose key has several storage names: the storage name that the claim
/// must use.
#[derive(Default)]
pub(super) struct Locations {
    /// Whether each claim proceeds or is answered at once, by its index in the batch. Only for
    /// claims whose key has several storage names.
    pub(super) next_steps: BTreeMap<usize, Result<NextStep, StoreError>>,
    /// The earliest time that the store reported. `None` if the store was not called, or did not
    /// respond.
    pub(super) store_time: Option<StoreTime>,
    /// The stored values that were read while locating the claims' records. The batch need not read
    /// them again.
    pub(super) values: BTreeMap<Identity, ReadValue>,
}

/// Whether a claim proceeds or is answered at once, if its key has several storage names.
pub(super) enum NextStep {
    /// The claim proceeds under the storage name that the gateway sent. It ignores a pointer to
    /// `void_mark`, to break a cycle: see
    /// [`Env::void_mark`](latchkey_core::transition::Env::void_mark).
    Proceed { void_mark: Option<Identity> },
    /// The claim is not applied. The gateway gets this reply, and perhaps whether the key's request
    /// took effect.
    Reply { reply: Box<Reply>, standing: Option<KeyStanding> },
}

impl NextStep {
    fn reply(reply: Reply) -> Self {
        Self::Reply { reply: Box::new(reply), standing: None }
    }
}

/// A claim that must be looked up under several storage names, because the configuration has
/// changed, or because it has both an order and a key.
#[derive(Clone, Copy)]
struct RenamedClaim<'a> {
    index: usize,
    /// The storage name under which the gateway asks to claim the key.
    own_name: Identity,
    claim: &'a Claim,
}

/// The role that one of a key's storage names has in a claim. It decides whether a pointer is
/// written there.
enum NameUse<'a> {
    /// The storage name under which the gateway asks to claim the key. It is only read.
    Own,
    /// The key's storage name under an earlier configuration, in `namespace`. A pointer to the
    /// storage name being claimed is written there.
    Previous { renamed: RenamedClaim<'a>, namespace: &'a str },
    /// A storage name of the idempotency key in `namespace`. A pointer to the claim's order is
    /// written there.
    KeyOfOrder { claim: &'a Claim, namespace: &'a str },
}

/// For each storage name: what the store had under it, and the pointer that was written, if any.
type KeyUpdates = BTreeMap<Identity, Result<KeyUpdate, StoreError>>;

impl Driver {
    /// Finds the storage name under which each claim in `operations` must run, and writes
    /// forwarding pointers under its key's other storage names. Does not call the store if no key
    /// has other names.
    pub(super) async fn find_locations(&self, operations: &[Operation]) -> Locations {
        let claims = renamed_claims(operations);
        if claims.is_empty() {
            return Locations::default();
        }

        let names = names_of(&claims);
        let updates = self
            .update_keys(&names, |name_use, stored, now| {
                self.placeholder_for(name_use, stored, now).map(Stored::Mark)
            })
            .await;
        self.report_new_placeholders(&names, &updates);

        let mut next_steps = BTreeMap::new();
        for renamed in claims {
            next_steps.insert(renamed.index, self.next_step(renamed.claim, &updates).await);
        }
        let store_time = updates.values().flatten().map(|update| update.now).min();

        let mut values = BTreeMap::new();
        for (name, update) in updates {
            if let Ok(update) = update
                && let Some(value) = update.into_unchanged()
            {
                values.insert(name, value);
            }
        }

        Locations { next_steps, store_time, values }
    }

    /// The forwarding pointer to write under a storage name that holds `stored`. `None` writes
    /// nothing.
    fn placeholder_for(
        &self,
        name_use: &NameUse<'_>,
        stored: Option<&Stored>,
        now: StoreTime,
    ) -> Option<Placeholder> {
        match name_use {
            NameUse::Own => None,
            NameUse::KeyOfOrder { claim, .. }
            | NameUse::Previous { renamed: RenamedClaim { claim, .. }, .. }
                if claim.only_looks =>
            {
                None
            }
            NameUse::KeyOfOrder { claim, namespace } => {
                let stored = self.unless_expired(stored, namespace, now);
                order::names::reserve(stored, claim, now)
            }
            NameUse::Previous { renamed, namespace } => {
                let stored = self.unless_expired(stored, namespace, now);
                let terms = &renamed.claim.terms;
                let may_be_unauthenticated = terms.strangers.is_some();
                if may_be_unauthenticated {
                    reserve_for_stranger(stored, renamed.own_name, terms.ttl, now)
                } else {
                    reserve(stored, renamed.own_name, terms.ttl, now)
                }
            }
        }
    }

    /// Tells the bookkeeping about each pointer that was written under a previous name, so that it
    /// can evict those of unauthenticated senders.
    fn report_new_placeholders(
        &self,
        names: &BTreeMap<Identity, NameUse<'_>>,
        updates: &KeyUpdates,
    ) {
        for (identity, name_use) in names {
            if let NameUse::Previous { renamed, .. } = name_use
                && let Some(Ok(update)) = updates.get(identity)
                && let Some(written) = &update.written
                && let Stored::Mark(placeholder) = &written.stored
                && let PlaceholderKind::Moved(moved_to) = placeholder.kind
            {
                self.bookkeeping.after_placeholder_is_written(
                    renamed.claim,
                    Name(identity.0),
                    written.version,
                    moved_to,
                    update.now,
                );
            }
        }
    }

    /// Lets `core` choose which of its key's storage names `claim` must use, by what the store has
    /// under each one.
    async fn next_step(&self, claim: &Claim, updates: &KeyUpdates) -> Result<NextStep, StoreError> {
        let mut records = Vec::new();
        let mut keys = Vec::new();
        // The current name comes first, and then the previous ones. Under an order, the record and
        // the idempotency key have different names.
        for subject in claim.subjects() {
            records.push(self.name_in_store(Identity::of(subject), subject, updates)?);
            if let Some(key) = Identity::of_key(subject) {
                keys.push(self.name_in_store(key, subject, updates)?);
            }
        }

        if let Some(obstacle) = order::names::obstacle(claim, &keys, &records) {
            return self.reply_to_obstacle(obstacle, &keys).await;
        }

        Ok(match locate(&records) {
            Location::Here { void_mark } => NextStep::Proceed { void_mark },
            Location::Previous(index) => {
                // `index` counts only the previous names, but `records` begins with the current
                // one.
                let stored = records.get(index + 1).and_then(|previous| previous.stored);
                NextStep::reply(Reply::ClaimAgain(order::names::detour_to(index, stored)))
            }
        })
    }

    /// The reply to a claim for an order that cannot run as it was sent. `keys` are the storage
    /// names of its idempotency key.
    async fn reply_to_obstacle(
        &self,
        obstacle: Obstacle,
        keys: &[NameInStore<'_>],
    ) -> Result<NextStep, StoreError> {
        Ok(match obstacle {
            Obstacle::Detour(detour) => NextStep::reply(Reply::ClaimAgain(detour)),
            Obstacle::UnknownName => NextStep::reply(Reply::NotClaimed(Verdict::RuleChanged)),
            Obstacle::OtherOrder(identity) => {
                // The key belongs to another order. Tell the client whether it has paid that one.
                let other_order = Box::pin(self.get(identity)).await?;
                let standing = other_order.and_then(|other| {
                    keys.iter().find_map(|key| order::standing_of_key(&other, key.name))
                });
                let mismatch = Verdict::Mismatch(vec!["order".to_owned()]);
                NextStep::Reply { reply: Box::new(Reply::NotClaimed(mismatch)), standing }
            }
        })
    }

    /// What the store now has under `name`, as far as it counts for `subject`. Fails if the lookup
    /// of that name has failed.
    fn name_in_store<'m>(
        &self,
        name: Identity,
        subject: &Subject,
        updates: &'m KeyUpdates,
    ) -> Result<NameInStore<'m>, StoreError> {
        let result = updates.get(&name).ok_or_else(busy)?;
        let update = result.as_ref().map_err(Clone::clone)?;
        let stored = self.unless_expired(update.current(), &subject.namespace, update.now);
        Ok(NameInStore { name, stored })
    }

    /// `None` if `stored` has expired, or is a placeholder that observe mode wrote for another
    /// namespace.
    fn unless_expired<'s>(
        &self,
        stored: Option<&'s Stored>,
        namespace: &str,
        now: StoreTime,
    ) -> Option<&'s Stored> {
        // Read `is_clock_in_doubt` on every call: any answer of the store can reveal a clock jump.
        stored.filter(|stored| stored.counts(namespace, now, self.moment().is_clock_in_doubt))
    }
}

/// The claims among `operations` whose key has several storage names.
fn renamed_claims(operations: &[Operation]) -> Vec<RenamedClaim<'_>> {
    let mut claims = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        let Event::Filter { event: FilterEvent::Claim(claim), .. } = &operation.event else {
            continue;
        };
        let has_order_and_key = claim.subject.is_order() && !claim.subject.key.is_empty();
        if !claim.previous.is_empty() || has_order_and_key {
            claims.push(RenamedClaim { index, own_name: operation.identity, claim });
        }
    }
    claims
}

/// All storage names that `claims` must look up. If a name is current for one claim, and from an
/// earlier configuration for another, it counts as `NameUse::Previous`.
fn names_of<'a>(claims: &[RenamedClaim<'a>]) -> BTreeMap<Identity, NameUse<'a>> {
    let mut names = BTreeMap::new();
    for renamed in claims {
        names.entry(renamed.own_name).or_insert(NameUse::Own);
        add_previous_names(&mut names, *renamed);
        add_keys_of_order(&mut names, renamed.claim);
    }
    names
}

fn add_previous_names<'a>(names: &mut BTreeMap<Identity, NameUse<'a>>, renamed: RenamedClaim<'a>) {
    for previous in &renamed.claim.previous {
        let name = Identity::of(previous);
        // Never write a pointer to itself. An order's previous and current storage names are equal
        // if only the idempotency key differs.
        if name != renamed.own_name {
            names.insert(name, NameUse::Previous { renamed, namespace: &previous.namespace });
        }
    }
}

/// If `claim` is for an order, adds the storage names of its idempotency key.
fn add_keys_of_order<'a>(names: &mut BTreeMap<Identity, NameUse<'a>>, claim: &'a Claim) {
    for subject in claim.subjects().filter(|subject| subject.is_order()) {
        let Some(key) = Identity::of_key(subject) else { continue };

        // If a batch uses one key for two orders, the key points to the first claim's order.
        let name_use = names.entry(key).or_insert(NameUse::Own);
        if matches!(name_use, NameUse::Own) {
            *name_use = NameUse::KeyOfOrder { claim, namespace: &subject.namespace };
        }
    }
}

/// Fills in `results` for the claims whose record is under another storage name, or whose lookup
/// failed. Returns the other operations.
pub(super) fn redirect_claims(
    operations: Vec<Operation>,
    locations: &Locations,
    results: &mut [Result<Reply, StoreError>],
    standings: &mut [Option<KeyStanding>],
) -> Vec<BatchOperation> {
    let mut remaining = Vec::with_capacity(operations.len());
    for (index, operation) in operations.into_iter().enumerate() {
        match locations.next_steps.get(&index) {
            None => remaining.push(BatchOperation { index, operation, void_mark: None }),
            Some(&Ok(NextStep::Proceed { void_mark })) => {
                remaining.push(BatchOperation { index, operation, void_mark });
            }
            Some(Ok(NextStep::Reply { reply, standing })) => {
                results[index] = Ok(Reply::clone(reply));
                standings[index] = *standing;
            }
            Some(Err(error)) => results[index] = Err(error.clone()),
        }
    }
    remaining
}
