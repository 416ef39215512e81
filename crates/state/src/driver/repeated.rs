//! After a loss of data, finds the requests that ran again because the store had lost their keys.
//!
//! A *claim* lets one *execution* of a key's request run upstream. The *suspects* are the claims
//! that this server granted before the loss. If a suspect's key now has a record of another
//! execution, and no trace of the suspect, the request has run twice.

use latchkey_core::data_loss::{Trace, suspect};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::duplicates::{Cause, Finding};
use latchkey_core::wire::encode_record;

use super::Driver;
use super::recent::{CheckResult, TrackedWrite};
use crate::duplicates::Duplicate;
use crate::formats::records::{self, VersionedRecord};
use crate::incidents::{Incident, IncidentKind};
use crate::{Change, SwapResult, Swapped, Value, Write};

/// How many executions are checked at once for a second run after a data loss.
const SEARCH_STEP: usize = 256;

/// A claim that the store has lost, and the record of the execution that ran after it.
struct Repetition {
    claim: TrackedWrite,
    record: Record,
}

impl Driver {
    /// Looks for some of the executions that the store may have lost. For each whose key has run
    /// again, through any server, it flags the record in the store and adds an entry to the list of
    /// duplicates. It also counts, logs and returns them.
    pub async fn find_repeated(&self) -> Vec<Incident> {
        let suspects = self.recent.take_suspects(SEARCH_STEP, self.moment().now);
        let mut for_later = Vec::new();
        let claims = one_claim_per_key(suspects, &mut for_later);
        let (repetitions, writes) = self.read_repetitions(claims, &mut for_later).await;

        // Flag their records, and report a repetition only once its flag is stored.
        let mut incidents = Vec::new();
        let mut duplicates = Vec::new();
        let answers = self.swap_records(writes).await;
        for (repetition, answer) in repetitions.into_iter().zip(answers) {
            if matches!(answer, Ok(SwapResult { result: Swapped::Done, .. })) {
                incidents.push(repetition.log_incident());
                duplicates.push(repetition.to_duplicate(self.moment().now));
            } else {
                for_later.push(repetition.claim);
            }
        }

        self.recent.requeue_suspects(for_later);
        self.bookkeeping.duplicates.note(duplicates).await;
        incidents
    }

    /// Reads the keys of `claims`. Returns the claims whose requests have run again, and for each
    /// the write that flags its record. Adds those that need another look to `for_later`.
    async fn read_repetitions(
        &self,
        claims: Vec<TrackedWrite>,
        for_later: &mut Vec<TrackedWrite>,
    ) -> (Vec<Repetition>, Vec<Write>) {
        let reads = claims.iter().map(TrackedWrite::check).collect();
        let answers = self.swap_records(reads).await;

        let mut repetitions = Vec::new();
        let mut writes = Vec::new();
        for (claim, answer) in claims.into_iter().zip(answers) {
            match answer.map(|answer| claim.check_result(answer)) {
                Ok(CheckResult { trace: Trace::Kept, .. }) => {}
                Ok(CheckResult { trace: Trace::Repeated, changed_record: Some(mut stored) }) => {
                    writes.push(self.flag_as_duplicate(&claim, &mut stored));
                    repetitions.push(Repetition { claim, record: stored.record });
                }
                // The record is missing, or the read has failed. Check again later: the key's retry
                // may still come, or the store may answer next time.
                Ok(_) | Err(_) => for_later.push(claim),
            }
        }

        (repetitions, writes)
    }

    /// Flags the `stored` record as a suspected duplicate of `claim`, which ran earlier and which
    /// the store lost. Returns the write that stores the flagged record.
    fn flag_as_duplicate(&self, claim: &TrackedWrite, stored: &mut VersionedRecord) -> Write {
        let record = &mut stored.record;
        // `suspect` adds the lost execution to the record, and returns the counters to raise.
        let counts = suspect(record, claim.execution, claim.fence);
        let change = Change::Put(Value::new(encode_record(record.clone())), records::kept(record));
        let now = self.clocks.estimate(&claim.name).now;
        Write { counts, ..Write::decided_at(now, claim.name, Some(stored.version), change) }
    }
}

/// Keeps one claim of each key, and adds the others to `for_later`. One request to the store must
/// not name a key twice.
fn one_claim_per_key(
    mut suspects: Vec<TrackedWrite>,
    for_later: &mut Vec<TrackedWrite>,
) -> Vec<TrackedWrite> {
    suspects.sort_by_key(|claim| claim.name);

    let mut claims: Vec<TrackedWrite> = Vec::new();
    for claim in suspects {
        if claims.last().is_some_and(|last| last.name == claim.name) {
            for_later.push(claim);
        } else {
            claims.push(claim);
        }
    }

    claims
}

impl Repetition {
    fn to_duplicate(&self, now: StoreTime) -> Duplicate {
        let finding = Finding::of_latest_attempt(&self.record, Cause::DataLoss, now);
        Duplicate::new(Identity(self.claim.name.0), &self.record, finding)
    }

    fn log_incident(&self) -> Incident {
        let name = self.claim.name;
        let subject = &self.record.subject;
        tracing::error!(
            identity = ?name,
            rule = subject.rule,
            client = subject.client,
            request_id = subject.request_id,
            upstream_key = self.record.candidate.upstream_key,
            "a request ran again, because the store had lost its key"
        );
        Incident::new(Identity(name.0), subject, IncidentKind::SuspectedDuplicate)
    }
}
