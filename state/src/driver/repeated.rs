//! After a loss of data, finds the requests that ran again because the store had lost their keys.

use latchkey_core::data_loss::{Trace, suspect};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::duplicates::{Cause, Finding};
use latchkey_core::wire::encode_record;

use super::Driver;
use super::recent::{Fate, Written};
use crate::formats::records::{self, VersionedRecord};
use crate::incidents::duplicates::Duplicate;
use crate::incidents::{Incident, IncidentKind};
use crate::{Change, SwapResult, Swapped, Value, Write};

/// How many executions are checked at once for a second run after a data loss.
const SEARCH_STEP: usize = 256;

/// A claim that the store has lost, and the record of the execution that ran after it.
struct Repetition {
    claim: Written,
    record: Record,
}

impl Driver {
    /// Looks for some of the executions that the store may have lost. Counts, logs and returns those
    /// whose key has run again, through any server.
    pub async fn find_repeated(&self) -> Vec<Incident> {
        let mut wanted = self.recent.take_wanted(SEARCH_STEP, self.moment().now);
        wanted.sort_by_key(|claim| claim.name);
        let mut claims: Vec<Written> = Vec::new();
        let mut for_later = Vec::new();
        for claim in wanted {
            // One request to the store must not name a key twice.
            if claims.last().is_some_and(|last| last.name == claim.name) {
                for_later.push(claim);
            } else {
                claims.push(claim);
            }
        }

        let mut repetitions = Vec::new();
        let mut writes = Vec::new();
        let answers = self.swap_records(claims.iter().map(Written::check).collect()).await;
        for (claim, answer) in claims.into_iter().zip(answers) {
            match answer.map(|answer| claim.fate(answer)) {
                Ok(Fate { trace: Trace::Kept, .. }) => {}
                Ok(Fate { trace: Trace::Repeated, changed_record: Some(mut found) }) => {
                    writes.push(self.note_suspicion(&claim, &mut found));
                    repetitions.push(Repetition { claim, record: found.record });
                }
                // Check again later: the key's retry may still come, or the store may answer next time.
                Ok(_) | Err(_) => for_later.push(claim),
            }
        }

        let mut incidents = Vec::new();
        let mut duplicates = Vec::new();
        for (repetition, answer) in repetitions.into_iter().zip(self.swap_records(writes).await) {
            if matches!(answer, Ok(SwapResult { result: Swapped::Done, .. })) {
                incidents.push(repetition.report());
                duplicates.push(repetition.entry(self.moment().now));
            } else {
                for_later.push(repetition.claim);
            }
        }
        self.recent.want_again(for_later);
        self.bookkeeping.duplicates.note(duplicates).await;
        incidents
    }

    /// Flags the `found` record as a suspected duplicate of `claim`, which ran earlier and which the store lost.
    /// Returns the write that stores the flagged record.
    fn note_suspicion(&self, claim: &Written, found: &mut VersionedRecord) -> Write {
        let record = &mut found.record;
        let counts = suspect(record, claim.execution, claim.fence);
        let change = Change::Put(Value::new(encode_record(record.clone())), records::kept(record));
        let now = self.clocks.estimate(&claim.name).now;
        Write { counts, ..Write::decided_at(now, claim.name, Some(found.version), change) }
    }
}

impl Repetition {
    fn entry(&self, now: StoreTime) -> Duplicate {
        let finding = Finding::of_latest_attempt(&self.record, Cause::DataLoss, now);
        Duplicate::new(Identity(self.claim.name.0), &self.record, finding)
    }

    fn report(&self) -> Incident {
        let name = self.claim.name;
        let subject = &self.record.subject;
        tracing::error!(
            identity = ?name,
            rule = subject.rule,
            client = subject.client,
            request_id = subject.request_id,
            upstream_key = self.record.candidate.derived_key,
            "a request ran again, because the store had lost its key"
        );
        Incident::new(Identity(name.0), subject, IncidentKind::SuspectedDuplicate)
    }
}
