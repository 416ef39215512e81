//! Lets `core` compute one key's new record and replies from a batch's operations on it. Nothing
//! here asks the store.
//!
//! The server calls this for each try to write the key. `core` is the crate with the state machine
//! of a key. A *label* is the user's own name for an operation, such as an order number. Under a
//! rule with `once_per`, one record stands for an *order*, which several keys may try to pay.

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Event, FilterEvent, Operation, Reply, Verdict};
use latchkey_core::record::counter::Counts;
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::record::placeholder::Placeholder;
use latchkey_core::record::{Fence, Record};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::duplicates::{Cause, Finding, release_of};
use latchkey_core::transition::session::Entry;
use latchkey_core::transition::{self, Env, Step};

use crate::Name;
use crate::bookkeeping::SideUpdates;
use crate::duplicates::Duplicate;
use crate::incidents::Incident;
use crate::labels::LabelNote;
use crate::search::SearchTerms;

/// An operation on a key, with its context in the batch, such as its index.
pub(super) struct BatchOperation {
    /// The index of the operation in the batch, and of its result.
    pub(super) index: usize,
    pub(super) operation: Operation,
    /// The target of a forwarding pointer that this claim ignores. Almost always `None`.
    ///
    /// After a change of the configuration, a key can have an old and a new name in the store, and
    /// one name then points to the other. If both point to each other, no claim could ever run. So
    /// the claim under one name ignores the pointer to the other: see [`Env::void_mark`].
    pub(super) void_mark: Option<Identity>,
}

impl BatchOperation {
    pub(super) const fn identity(&self) -> Identity {
        self.operation.identity
    }

    /// The deadline that the gateway has set. An operator's operation has no deadline.
    pub(super) const fn void_after(&self) -> Option<StoreTime> {
        match &self.operation.event {
            Event::Filter { void_after, .. } => Some(*void_after),
            Event::Operator { .. } => None,
        }
    }

    /// Whether the operation is *void*: it has missed its deadline, and must have no effect. Only
    /// the clock in an answer of the store decides that.
    pub(super) fn is_void(&self, store_time: Option<StoreTime>) -> bool {
        match (store_time, self.void_after()) {
            (Some(now), Some(void_after)) => now > void_after,
            (None, _) | (_, None) => false,
        }
    }
}

/// The state machine's input for one key: a batch's operations on that key, and context such as the
/// time.
pub(super) struct DecisionInput<'a> {
    pub(super) name: Name,
    pub(super) operations: &'a [BatchOperation],
    pub(super) env: &'a Env,
    /// The store's clock in its last answer for this key, if it has answered.
    pub(super) store_time: Option<StoreTime>,
}

/// The state machine's result for the operations on one key. It is valid only once the store has
/// written or confirmed the record.
pub(super) struct Decision {
    /// The record after all operations. `None` if the key has none.
    pub(super) record: Option<Record>,
    /// Whether `record` differs from the stored one, and so must be written.
    pub(super) has_changed: bool,
    /// What to add to the store's event counters together with the write.
    pub(super) counts: Counts,
    /// One reply for each operation.
    pub(super) replies: Vec<Reply>,
    /// For each rejected or replayed operation: where its key stands, such as running, succeeded or
    /// declined.
    pub(super) standings: Vec<Option<KeyStanding>>,
    /// The unknown outcomes and suspected duplicates that the operations have revealed.
    pub(super) incidents: Vec<Incident>,
    /// What to write besides the record, such as search terms.
    pub(super) updates: SideUpdates,
}

impl DecisionInput<'_> {
    /// Applies the operations one after the other. For their key, the store has `record`, or
    /// `placeholder`, which points to a record stored elsewhere, or neither.
    pub(super) fn decide(
        &self,
        record: Option<Record>,
        placeholder: Option<&Placeholder>,
    ) -> Decision {
        let progress_before = record.as_ref().map(Progress::of);
        // A completed record no longer has the client's key, but the search index needs it.
        let stored_key = record.as_ref().map(|record| record.subject.key.clone());

        let mut decision = Decision::unchanged(record, self.operations.len());
        for batch_operation in self.operations {
            if batch_operation.is_void(self.store_time) {
                decision.replies.push(Reply::Void);
                decision.standings.push(None);
            } else {
                decision.apply(&batch_operation.operation, placeholder, self.env);
            }
        }

        self.plan_bookkeeping(&mut decision, progress_before, stored_key.as_deref());
        decision
    }

    /// Sets three independent fields of `decision.updates`, each only if it is needed:
    ///
    /// * `label` updates the list of keys that share this key's label.
    /// * `completed` adds a key that has just ended to the search index.
    /// * `replayed` repairs the search index, which may lack a key that ended earlier.
    ///
    /// `progress_before` and `stored_key`, the client's key, come from the record as it was before
    /// the operations.
    fn plan_bookkeeping(
        &self,
        decision: &mut Decision,
        progress_before: Option<Progress>,
        stored_key: Option<&str>,
    ) {
        let Decision { record: Some(record), has_changed, replies, updates, .. } = decision else {
            return;
        };
        // Skip a `one_at_a_time` session: it has no label, and is gone before anybody searches for
        // it.
        if record.subject.is_session() {
            return;
        }

        // A lease renewal does not update the label's list of keys. A repeated claim or outcome
        // report does, even if the record is unchanged: the original may have failed to update that
        // list.
        let has_progressed = *has_changed && progress_before != Some(Progress::of(record));
        if has_progressed || grants_claim(replies) || replies.contains(&Reply::Reported) {
            updates.label = LabelNote::of(self.name, record);
        }

        // Index a record once it is resolved. Also index an order when another key tries to pay it:
        // operators search by any of its keys, and the previous key may have ended without a
        // result. An order has one *try* for each key.
        let follows_other_try = begins_attempt(replies) && record.tries().count() > 1;
        if *has_changed && (!record.unresolved() || follows_other_try) {
            updates.completed = Some(self.search_terms(record, stored_key));
        }

        if replies.iter().any(is_replay) {
            updates.replayed = self.terms_that_index_may_lack(record, stored_key);
        }
    }

    /// The search terms of a replayed `record` that are worth indexing again, if any.
    fn terms_that_index_may_lack(
        &self,
        record: &Record,
        stored_key: Option<&str>,
    ) -> Option<SearchTerms> {
        // A record without the `trail` field may be from a version without the search index, which
        // did not write that field either. Always index an order: if a crash lost its index entry,
        // its service could never find it to allow another payment.
        if record.trail.is_none() || record.is_order() {
            Some(self.search_terms(record, stored_key))
        } else {
            // Index a stored error by rule and status: an older server or a crash may have left
            // that out.
            SearchTerms::of_stored_error(self.name, record)
        }
    }

    fn search_terms(&self, record: &Record, stored_key: Option<&str>) -> SearchTerms {
        SearchTerms::of(self.name, record, self.clients_key(stored_key))
    }

    /// The key as the client has sent it. Empty if neither the stored record nor an operation has
    /// it.
    fn clients_key<'k>(&'k self, stored_key: Option<&'k str>) -> &'k str {
        if let Some(key) = stored_key
            && !key.is_empty()
        {
            return key;
        }

        for batch_operation in self.operations {
            let Event::Filter { event, .. } = &batch_operation.operation.event else { continue };
            let key = match event {
                FilterEvent::Claim(claim) => &claim.subject.key,
                FilterEvent::Complete { ticket, .. } => &ticket.subject.key,
                FilterEvent::Renew(_) | FilterEvent::Fail(_) | FilterEvent::Unstored(_) => continue,
            };
            if !key.is_empty() && !batch_operation.is_void(self.store_time) {
                return key;
            }
        }
        ""
    }
}

impl Decision {
    /// The decision before the first of `operation_count` operations is applied.
    fn unchanged(record: Option<Record>, operation_count: usize) -> Self {
        Self {
            record,
            has_changed: false,
            counts: Counts::default(),
            replies: Vec::with_capacity(operation_count),
            standings: Vec::with_capacity(operation_count),
            incidents: Vec::new(),
            updates: SideUpdates::default(),
        }
    }

    /// Lets `core` apply one operation, and collects its reply, incidents and duplicates.
    fn apply(&mut self, operation: &Operation, placeholder: Option<&Placeholder>, env: &Env) {
        let event = &operation.event;
        let record = self.record.take();
        let before = record.as_ref().map(|record| BeforeStep::of(record, event, env));

        let step = match placeholder {
            // The key holds a forwarding pointer only until the first change, which replaces it
            // with a record.
            Some(placeholder) if !self.has_changed => {
                transition::apply_to_placeholder(placeholder, event, env)
            }
            Some(_) | None => transition::apply(record, event, env),
        };

        self.incidents.extend(Incident::all_in_step(operation, &step));
        self.collect_duplicates(operation, before.unwrap_or_default(), &step, env);

        self.standings.push(transition::standing_after(event, &step));
        self.record = step.record;
        self.has_changed |= step.changed;
        self.counts.add_all(&step.counts);
        self.replies.push(step.reply);
    }

    /// Collects what `step` adds to the operators' list of duplicates, or withdraws from it.
    fn collect_duplicates(
        &mut self,
        operation: &Operation,
        before: BeforeStep,
        step: &Step,
        env: &Env,
    ) {
        let Some(record) = &step.record else { return };
        let BeforeStep { release, session_entry } = before;
        let duplicates = &mut self.updates.duplicates;

        // A `Finding` is a reason to list this key's attempt.
        if let Some(finding) = Finding::in_step(&operation.event, release, step, env.now) {
            duplicates.push(Duplicate::new(operation.identity, record, finding));
        }

        for entry in Entry::changes(session_entry, &operation.event, step, env) {
            duplicates.push(Duplicate::in_session(operation.identity, record, entry));
        }
    }
}

/// What the operators' list of duplicates needs from a record before a transition consumes it.
#[derive(Default)]
struct BeforeStep {
    /// Set if an operator or the service has allowed the key's next retry.
    release: Option<Cause>,
    /// A session (`one_at_a_time`) lists its requests whose outcome is unknown. This is the list's
    /// entry that the event may change or withdraw.
    session_entry: Option<Entry>,
}

impl BeforeStep {
    fn of(record: &Record, event: &Event, env: &Env) -> Self {
        Self { release: release_of(record), session_entry: Entry::before(event, record, env) }
    }
}

/// The fields of a record whose change must update its label's list of keys.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Progress {
    /// The fencing token, which rises with each attempt.
    fence: Fence,
    revision: u64,
    kept_until: StoreTime,
}

impl Progress {
    const fn of(record: &Record) -> Self {
        Self { fence: record.fence, revision: record.revision, kept_until: record.kept_until }
    }
}

pub(super) fn grants_claim(replies: &[Reply]) -> bool {
    replies.iter().any(|reply| matches!(reply, Reply::Claimed(_)))
}

/// Whether one of `replies` grants a new attempt, instead of repeating an earlier grant for a
/// resent claim.
pub(super) fn begins_attempt(replies: &[Reply]) -> bool {
    replies.iter().any(|reply| matches!(reply, Reply::Claimed(claimed) if !claimed.repeated))
}

const fn is_replay(reply: &Reply) -> bool {
    matches!(reply, Reply::NotClaimed(Verdict::Completed(_) | Verdict::OrderCompleted { .. }))
}
