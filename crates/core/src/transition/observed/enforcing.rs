//! After a rule switches from only observing requests to enforcing, retries find records that
//! observe mode wrote, which have no response to replay. This file adapts those records, and the
//! replies that come from them.
//!
//! A *transition* applies one operation, such as a claim, to a record. An order's record has one
//! *try* for each key that has tried to pay it.

use crate::operation::{Claim, Event, FilterEvent, Reply, Verdict};
use crate::record::attempts::Fate;
use crate::record::journal::Journal;
use crate::record::{CompletedBy, ExecutionId, OnAmbiguous, Record, State};
use crate::time::StoreTime;
use crate::transition::order::rearrange;

/// What is taken out of a record before a transition, and put back only if the transition changes
/// nothing. Any change makes it stale.
pub(in crate::transition) struct SetAside {
    /// The record as it was stored, if a claim has seen it in another form.
    original: Option<Box<Record>>,
    /// The record's list of its latest requests in observe mode.
    journal: Option<Box<Journal>>,
}

impl SetAside {
    /// Takes the journal out of `record`. For a claim, also adapts a record from observe mode,
    /// which can make it `None`.
    pub(in crate::transition) fn take(record: &mut Option<Record>, event: &Event) -> Self {
        let mut original = None;
        if let Event::Filter { event: FilterEvent::Claim(claim), .. } = event
            && record.iter().flat_map(Record::tries).any(Record::is_observed)
        {
            original = record.clone().map(Box::new);
            *record = record.take().and_then(|record| as_found_by(record, claim));
        }
        Self { original, journal: record.as_mut().and_then(|record| record.journal.take()) }
    }

    /// Undoes [`Self::take`].
    pub(in crate::transition) fn put_back(self, record: &mut Option<Record>) {
        if let Some(original) = self.original {
            *record = Some(*original);
        } else if let Some(record) = record {
            record.journal = self.journal;
        }
    }
}

/// Turns a replay without a stored response into `Verdict::Observed`.
///
/// An outcome can lack its response: the request ran in observe mode, its pending payment has
/// failed, or its order had no room for the response. The client then learns only the status.
pub(in crate::transition) fn replay_only_stored_responses(reply: &mut Reply) {
    if let Reply::NotClaimed(verdict) | Reply::Fenced(verdict) = reply
        && let Verdict::Completed(outcome) = verdict
        && outcome.text.is_empty()
    {
        *verdict = Verdict::Observed { status: outcome.status };
    }
}

/// Prepares a `record` from observe mode for an enforced `claim`. `None` if nothing in it applies
/// to that claim.
pub(super) fn as_found_by(mut record: Record, claim: &Claim) -> Option<Record> {
    let namespace = &claim.subject.namespace;
    if !record.is_order() {
        if record.unresolved() {
            record.subject.key.clone_from(&claim.subject.key);
        }
        prepare(&mut record, claim);
        // Ignore a request from observe mode that had no effect, or came from another namespace.
        return record.counts_in(namespace).then_some(record);
    }

    record.journal = None;
    rearrange(Some(record), |tries| {
        tries.retain(|tried| tried.try_counts_in(namespace));
        for tried in tries.iter_mut().filter(|tried| tried.is_observed()) {
            doubt_if_outcomes_changed(tried, claim);
            prepare(tried, claim);
        }
    })
}

/// Fills in from `claim` what an old record lacks, and counts the observed attempt.
fn prepare(observed: &mut Record, claim: &Claim) {
    observed.complete_old_fingerprint(claim);
    // Count the observe-mode attempt only now that the rule enforces. With `attempts_max` 1, the
    // key would otherwise have run out of attempts in observe mode.
    if observed.is_only_observed() && observed.may_have_succeeded() {
        // `sent` is the count that `attempts_max` limits.
        observed.sent = 1;
    }
}

/// Makes a success from observe mode unknown if the rule's `outcomes` have changed since. The old
/// rule may have been wrong, and taken a decline for a success.
fn doubt_if_outcomes_changed(tried: &mut Record, claim: &Claim) {
    let State::Completed { outcome, by: CompletedBy::Execution(ExecutionId::OBSERVED) } =
        &tried.state
    else {
        return;
    };

    let stored_checksum = tried.terms.outcomes;
    let claimed_checksum = claim.terms.outcomes;
    // A checksum of 0 is unknown.
    let are_both_known = stored_checksum != 0 && claimed_checksum != 0;
    let has_changed = are_both_known && stored_checksum != claimed_checksum;
    if !has_changed || !outcome.is_success() {
        return;
    }

    tried.state = State::Retryable {
        last_status: Some(outcome.status),
        not_before: StoreTime(0),
        unknown: true,
        released: false,
    };
    tried.attempts.set_fate(Fate::Unknown, |attempt| attempt.fate == Fate::Succeeded);
    tried.terms.on_ambiguous = OnAmbiguous::Hold;
}
