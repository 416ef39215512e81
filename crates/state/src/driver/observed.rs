//! Stores the requests that passed in observe mode (not enforced) in their keys' records.
//! [`latchkey_core::transition::observed`] decides what they mean.
//!
//! A *run* is the claim and the result that an enforcing gateway would have sent for such a
//! request. A *forecast* is what enforcing would have answered, and `News` is a new or changed
//! forecast.
//!
//! This runs in the server, after the gateway has answered the client. A key's *storage name* (an
//! `Identity`) is the digest under which the store keeps its record. After a change of the
//! configuration, a key also has previous names.

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Detour, Event, FilterEvent, Operation, Reply, Verdict};
use latchkey_core::record::journal::{CannotTell, ObservedRun};
use latchkey_core::record::placeholder::{PlaceholderKind, Stored};
use latchkey_core::record::{Record, Subject};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::Env;
use latchkey_core::transition::observed::{self, Answer, Forecast, News};

use super::Driver;
use super::locations::NextStep;
use super::placeholders::{KeyUpdate, Replacement};
use crate::Name;
use crate::bookkeeping::SideUpdates;
use crate::labels::LabelNote;
use crate::search::SearchTerms;

/// The result of storing the observe mode requests of one key or order.
#[derive(Default)]
pub(crate) struct AddedRuns {
    pub(crate) news: Vec<News>,
    /// The key's record after the observe mode requests were added.
    pub(crate) record: Option<Record>,
    /// How many payments the record had before the observe mode requests were added.
    pub(crate) payments_before: usize,
}

/// One key's observe mode requests that are not stored yet. `news` has the forecasts that are known
/// without the key's record.
#[derive(Default)]
struct Pending {
    runs: Vec<ObservedRun>,
    news: Vec<News>,
}

impl Driver {
    /// Stores requests that ran in observe mode. Each comes with the storage name under which its
    /// gateway would have claimed the key.
    ///
    /// Returns the forecasts by the name that was used in the end. If a key's write fails, its
    /// forecasts say that the report was lost.
    pub(crate) async fn observe(
        &self,
        runs: Vec<(Identity, ObservedRun)>,
    ) -> BTreeMap<Identity, AddedRuns> {
        let pending = self.group_by_location(runs).await;
        let names = pending.iter().map(|(name, pending)| (*name, (*name, &pending.runs))).collect();

        // Records can change concurrently, so keep only the decision whose compare-and-swap
        // succeeds.
        let mut decided = BTreeMap::new();
        let writing = self.update_keys(&names, |(name, runs), stored, now| {
            let added = self.add_runs(stored, runs, now);
            let record = added.record.clone();
            decided.insert(*name, added);
            record.map(Stored::Record)
        });
        let mut updates = writing.await;

        for (name, Pending { runs, news }) in pending {
            let added = decided.entry(name).or_default();
            if let Some(Ok(update)) = updates.remove(&name) {
                self.update_bookkeeping(name, &update, runs.iter().map(|run| &run.claim.subject));
            } else {
                *added = cannot_tell(&runs, CannotTell::ReportLost);
            }
            added.news.extend(news);
        }
        decided
    }

    /// Groups the observe mode requests in `runs` by the storage name that enforce mode would
    /// claim. If a claim would be redirected to another storage name, uses that name if the server
    /// can compute it.
    async fn group_by_location(
        &self,
        runs: Vec<(Identity, ObservedRun)>,
    ) -> BTreeMap<Identity, Pending> {
        let claims: Vec<_> = runs.iter().map(|(identity, run)| claim_of(*identity, run)).collect();
        // `next_steps` says, by a claim's index, whether it proceeds or is answered at once.
        let mut next_steps = self.find_locations(&claims).await.next_steps;

        let mut pending = BTreeMap::<Identity, Pending>::new();
        for (index, (mut name, mut run)) in runs.into_iter().enumerate() {
            let previous = std::mem::take(&mut run.claim.previous);
            let mut news = None;
            if let Some(Ok(NextStep::Reply { reply, .. })) = next_steps.remove(&index) {
                // Enforce mode would have answered before the claim reached its record.
                if let Some(location) = location_after(&reply, &run.claim.subject, &previous) {
                    name = Identity::of(&location);
                    redirect(&mut run, location);
                } else if let Reply::NotClaimed(verdict) = &*reply {
                    news = Some(reject(&mut run, verdict));
                } else {
                    // Only a gateway can follow this redirect.
                    run.cannot_tell = Some(CannotTell::RuleChanged);
                }
            }

            let pending = pending.entry(name).or_default();
            pending.news.extend(news);
            // If enforce mode would have rejected this observed request, store it only if it may
            // have had an effect.
            if !run.is_rejected || run.fate().may_have_acted() {
                pending.runs.push(run);
            }
        }

        for pending in pending.values_mut() {
            pending.runs.sort_by_key(|run| run.began_at);
        }
        pending
    }

    /// Computes a key's new record and forecasts from the requests in `runs` and from `stored`, the
    /// key's entry in the store. Writes nothing. If the result has no record, the entry must stay
    /// as it is.
    fn add_runs(&self, stored: Option<&Stored>, runs: &[ObservedRun], now: StoreTime) -> AddedRuns {
        let Some(first_run) = runs.first() else { return AddedRuns::default() };
        let env = Env { now, without: self.without, ..self.moment().into() };

        let mut record = match record_to_extend(stored, first_run, &env) {
            Ok(record) => record,
            Err(reason) => return cannot_tell(runs, reason),
        };

        let payments_before = record.as_ref().map_or(0, Record::payments);
        let mut news = Vec::new();
        for run in runs {
            news.extend(observed::note(&mut record, run.clone(), &env));
        }
        AddedRuns { news, record, payments_before }
    }

    /// Updates the search index and the label's list of keys for the written record. Also indexes
    /// the keys and ids of `requests`.
    pub(crate) fn update_bookkeeping<'s>(
        &self,
        Identity(name): Identity,
        update: &KeyUpdate,
        requests: impl Iterator<Item = &'s Subject>,
    ) {
        let Some(Replacement { version, stored: Stored::Record(record) }) = &update.written else {
            return;
        };

        let name = Name(name);
        let mut updates = SideUpdates {
            completed: Some(SearchTerms::with_observed(name, record, requests)),
            ..SideUpdates::default()
        };
        self.bookkeeping.before_record_is_written(name, *version, record, &mut updates);
        self.bookkeeping.after_replies_are_final(updates, Some(update.now));
        if let Some(note) = LabelNote::of(name, record) {
            self.bookkeeping.note_label_later(note);
        }
    }
}

/// The record to which `run` is added. `None` if the key counts as new. Fails if `stored` was
/// written under another configuration.
fn record_to_extend(
    stored: Option<&Stored>,
    run: &ObservedRun,
    env: &Env,
) -> Result<Option<Record>, CannotTell> {
    let subject = &run.claim.subject;
    match stored {
        None => Ok(None),
        Some(Stored::Record(record)) => {
            if record.has_expired(env.now, env.is_clock_in_doubt) {
                return Ok(None);
            }

            // The name of an old record can be a digest that another namespace's gateway has sent.
            let is_own = record.subject.namespace == subject.namespace
                && record.is_order() == subject.is_order();
            if is_own { Ok(Some(record.clone())) } else { Err(CannotTell::RuleChanged) }
        }
        Some(Stored::Mark(placeholder)) => {
            if env.now > placeholder.until {
                return Ok(None);
            }

            // An old placeholder can stand for an observed request.
            let stands_for_record = matches!(placeholder.kind, PlaceholderKind::Observed { .. })
                && placeholder.counts(&subject.namespace, env.now);
            if stands_for_record {
                Ok(placeholder.record_for(&run.claim, run.began_at))
            } else {
                Err(CannotTell::RuleChanged)
            }
        }
    }
}

/// Moves `run` to the storage name of `location`. Drops its response, whose encryption is bound to
/// the storage name that it had before.
fn redirect(run: &mut ObservedRun, location: Subject) {
    run.claim.subject = location;
    if let Ok(outcome) = &mut run.result {
        outcome.text.clear();
    }
}

/// Marks `run` as a request that enforce mode would have rejected, and returns that forecast.
fn reject(run: &mut ObservedRun, verdict: &Verdict) -> News {
    let forecast = Forecast::new(run, Some(Answer::of(verdict)), None);
    run.is_rejected = true;
    News { forecast, replaces: None }
}

/// The claim that a gateway in enforce mode would have sent for `run`.
fn claim_of(identity: Identity, run: &ObservedRun) -> Operation {
    let event = FilterEvent::Claim(run.claim.clone());
    Operation { identity, event: Event::Filter { void_after: run.ended_at, event } }
}

/// The storage name under which a gateway would claim again after `reply`. `None` for another
/// rule's order, because only a gateway can tell whether the request belongs to it. Also `None` if
/// the key has a record from before its rule had `once_per`, because the request must still be
/// added to the order's record.
fn location_after(reply: &Reply, own: &Subject, previous: &[Subject]) -> Option<Subject> {
    let Reply::ClaimAgain(detour) = reply else { return None };
    // A detour is the change that the gateway must make to its claim.
    match detour {
        Detour::Name(index) if !own.is_order() => previous.get(*index).cloned(),
        Detour::OrderName { index, rule, .. } if *rule == own.rule => previous.get(*index).cloned(),
        // The order's storage name is derived from the client. If the claim's credentials are
        // masked, the server has only their digests, and cannot compute that name.
        Detour::Order(order @ Some(_)) if own.mask.is_none() => {
            let mut moved = own.clone();
            moved.move_to(*order);
            Some(moved)
        }
        Detour::Name(_)
        | Detour::OrderName { .. }
        | Detour::Order(_)
        | Detour::Host(_)
        | Detour::InFull
        | Detour::FirstFraming => None,
    }
}

/// The result for `runs` if the server cannot tell what enforce mode would have answered.
fn cannot_tell(runs: &[ObservedRun], reason: CannotTell) -> AddedRuns {
    let mut added = AddedRuns::default();
    for run in runs {
        let forecast = Forecast { cannot_tell: Some(reason), ..Forecast::new(run, None, None) };
        added.news.push(News { forecast, replaces: None });
    }
    added
}
