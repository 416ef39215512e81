//! Marks under the names of keys, and claims with several names.

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Event, FilterEvent, Operation};
use latchkey_core::record::counter::Counter;
use latchkey_core::record::mark::{Mark, MarkKind, Stored};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::names::{Home, locate, reserve, reserve_for_stranger};
use latchkey_core::wire::encode_mark;

use super::{Driver, Expiry, Moment, ROUNDS_MAX, WRITE_LIVES_US, busy, stored};
use crate::{
    Change, Collection, Kept, Name, StoreError, SwapResult, Swapped, Value, Version, Write,
};

/// What a name held, and the mark that it holds now instead.
#[derive(Clone, Debug, Default)]
pub(crate) struct Marked {
    pub(crate) before: Option<Stored>,
    after: Option<Stored>,
    /// The version of the new mark.
    version: Option<Version>,
    now: StoreTime,
    /// The undecided record that the mark replaces, because it has expired.
    expiry: Option<Expiry>,
}

impl Driver {
    /// Writes the marks that `decide` asks for. That takes one round trip if a name is free, or stays.
    pub(crate) async fn mark<T: Sync>(
        &self,
        names: &BTreeMap<Identity, T>,
        decide: impl Fn(&T, Option<&Stored>, StoreTime) -> Option<Mark>,
    ) -> BTreeMap<Identity, Result<Marked, StoreError>> {
        let next = |identity: Identity, expected, before: Option<Stored>, now: StoreTime| {
            let mut write = Write::check(Name(identity.0), expected);
            let mut mark = decide(&names[&identity], before.as_ref(), now);
            let mut expiry = None;
            if let Some(Stored::Record(record)) = &before
                && now > record.expires_at()
            {
                let moment = Moment { now, ..self.moment() };
                mark.take_if(|_| !record.has_expired(now, moment.is_clock_in_doubt));
                expiry = Expiry::of(write.name, record, moment).filter(|_| mark.is_some());
                write.counts.add(Counter::ExpiredUnresolved, expiry.is_some().into());
            }
            let mut version = None;
            if let Some(mark) = &mark {
                let value = Value::new(encode_mark(mark.clone()));
                version = Some(value.version);
                write.change = Change::Put(value, Kept::Until(mark.until));
                write.void_after = now.plus(WRITE_LIVES_US);
            }
            (
                (identity, Marked { before, after: mark.map(Stored::Mark), version, now, expiry }),
                write,
            )
        };
        let first = |it: &Identity| next(*it, None, None, self.clocks.estimate(&Name(it.0)).now);
        let mut open: Vec<_> = names.keys().map(first).collect();
        let mut ended = BTreeMap::new();
        for _ in 0..ROUNDS_MAX {
            let (asked, writes): (Vec<_>, Vec<_>) = open.drain(..).unzip();
            if writes.is_empty() {
                break;
            }
            let expiries: Vec<_> =
                asked.iter().filter_map(|(_, marked)| marked.expiry.clone()).collect();
            if !expiries.is_empty()
                && let Err(error) = Box::pin(self.note_expiries(&expiries)).await
            {
                ended.extend(asked.into_iter().map(|(identity, _)| (identity, Err(error.clone()))));
                break;
            }
            let answers = self.store.swap(Collection::Records, writes).await;
            for ((identity, marked), answer) in asked.into_iter().zip(answers) {
                let name = Name(identity.0);
                let result = answer.and_then(|SwapResult { now, result }| {
                    self.clocks.heard(&name, now);
                    let (expected, found) = match result {
                        Swapped::Done => return Ok(Marked { now, ..marked }),
                        Swapped::Changed(Some(it)) => {
                            (Some(it.version), Some(stored::read(&name, &it)?))
                        }
                        Swapped::Changed(None) | Swapped::Void => (None, None),
                    };
                    let ((_, marked), write) = next(identity, expected, found, now);
                    if expected.is_some() && marked.after.is_none() {
                        return Ok(marked);
                    }
                    open.push(((identity, marked), write));
                    Err(busy())
                });
                ended.insert(identity, result);
            }
        }
        ended
    }

    /// Where the claims with previous names belong, by their places in `operations`, and the store's clock.
    pub(super) async fn locate(
        &self,
        operations: &[Operation],
    ) -> (BTreeMap<usize, Result<Home, StoreError>>, Option<StoreTime>) {
        let claims = operations
            .iter()
            .enumerate()
            .filter_map(|(at, it)| Some((at, it.identity, renamed(it)?)));
        let (claims, mut names) = (claims.collect::<Vec<_>>(), BTreeMap::new());
        for (_, home, claim) in &claims {
            names.entry(*home).or_insert(None);
            for it in &claim.previous {
                names.insert(Identity::of(it), Some((*home, *claim, it.namespace.clone())));
            }
        }
        // The answers of the store can bring a jump to light.
        let is_clock_in_doubt = || self.moment().is_clock_in_doubt;
        let marking = self.mark(&names, |reserved, found, now| {
            let (home, claim, namespace) = reserved.as_ref()?;
            let found = found.filter(|it| it.counts(namespace, now, is_clock_in_doubt()));
            match claim.terms.strangers {
                Some(_) => reserve_for_stranger(found, *home, claim.terms.ttl_us, now),
                None => reserve(found, *home, claim.terms.ttl_us, now),
            }
        });
        let marked = marking.await;
        for (identity, reserved) in &names {
            if let Some((_, claim, _)) = reserved
                && let Some(Ok(Marked { after, version: Some(version), now, .. })) =
                    marked.get(identity)
                && let Some(Stored::Mark(Mark { kind: MarkKind::Moved(to), .. })) = after
            {
                self.leftovers.note_mark(claim, Name(identity.0), *version, *to, *now);
            }
        }
        let home = |claim: &Claim| {
            let mut found = Vec::new();
            for subject in [&claim.subject].into_iter().chain(&claim.previous) {
                let name = Identity::of(subject);
                let it = marked.get(&name).ok_or_else(busy)?.as_ref().map_err(Clone::clone)?;
                let stored = it.after.as_ref().or(it.before.as_ref());
                found.push((
                    name,
                    stored.filter(|stored| {
                        stored.counts(&subject.namespace, it.now, is_clock_in_doubt())
                    }),
                ));
            }
            Ok(locate(&found))
        };
        let homes = claims.into_iter().map(|(at, _, claim)| (at, home(claim))).collect();
        (homes, marked.values().flatten().map(|it| it.now).min())
    }
}

fn renamed(operation: &Operation) -> Option<&Claim> {
    let Event::Filter { event: FilterEvent::Claim(claim), .. } = &operation.event else {
        return None;
    };
    Some(claim).filter(|it| !it.previous.is_empty())
}
