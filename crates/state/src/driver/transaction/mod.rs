//! The compare-and-swap loop for one key of a batch: guess its record, decide, swap, and retry
//! after a wrong guess.
//!
//! * The key `order-1` is new. The loop guesses that there is no record, and sends a running
//!   record. The store has none, so it writes. The claim is granted after one round.
//! * The key `order-2` is completed. The loop guesses and sends the same. The store writes nothing,
//!   and returns the record that it has. The loop decides again with that record, and now the reply
//!   is a replay. A replay changes nothing, so the loop needs no second round.
//!
//! The server calls [`Transaction::next_write`] and [`Transaction::take_answer`] in turn, until the
//! transaction is finished. Then [`Transaction::deliver_results`] hands out the replies.
//!
//! A *label* is the user's own name for an operation, such as an order number. A key that had an
//! unknown outcome runs again only after a look at the *other keys* with its label.

mod basis;
mod labels;

use latchkey_core::network::WRITE_LIVES;
use latchkey_core::operation::{Claim, Event, FilterEvent, Reply};
use latchkey_core::record::key_standing::KeyStanding;
use latchkey_core::record::{Record, State};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::Env;
use latchkey_core::transition::swap::{self, Certainty, Next};
use latchkey_core::wire::encode_record;

use self::basis::{Basis, Content};
use self::labels::OtherKeys;
use super::Driver;
use super::decision::{self, BatchOperation, Decision, DecisionInput};
use super::placeholders::ReadValue;
use super::recent::TrackedWrite;
use crate::bookkeeping::{Bookkeeping, SideUpdates};
use crate::clocks::Moment;
use crate::duplicates::Duplicate;
use crate::expiries::Expiry;
use crate::formats::records::{self, VersionedRecord};
use crate::incidents::Incident;
use crate::tables::rounds::busy;
use crate::{Change, Name, Purpose, StoreError, SwapResult, Swapped, Value, Version, Write};

/// The operations of a batch on one key. The key's record is written once for all of them.
pub(super) struct Transaction<'o> {
    pub(super) name: Name,
    /// The batch's operations on this key. Never empty.
    operations: &'o [BatchOperation],
    /// Whether the store has lost data, and the key's claims must take that into account.
    pub(super) has_loss: bool,
    /// Whether the label's other keys are needed, and these keys once they are read.
    other_keys: OtherKeys,
    /// The key's stored value, guessed or confirmed, to which the operations are applied next.
    basis: Basis,
    /// The change that waits for the store's answer. `None` if the record is only read.
    sent: Option<SentChange>,
    /// The store's clock in its last answer.
    store_time: Option<StoreTime>,
    /// The replies from the state machine's latest run on this key. Like the next three fields,
    /// they are valid only if the compare-and-swap succeeds.
    replies: Vec<Reply>,
    /// For each rejected or replayed operation: whether its key's request has taken effect.
    standings: Vec<Option<KeyStanding>>,
    incidents: Vec<Incident>,
    updates: SideUpdates,
    status: Status,
}

enum Status {
    Unfinished,
    /// The compare-and-swap has written or confirmed the key's record, so the replies computed from
    /// it are valid.
    Succeeded,
    /// All operations on the key get this error instead of a reply.
    Failed(StoreError),
}

/// The stored value on which a decision rests.
struct Premise {
    /// The value's version. `None` if the key has no value.
    expected: Option<Version>,
    certainty: Certainty,
    /// When the decision was made, by the store's clock.
    moment: Moment,
    /// Set if the record has expired with an unknown outcome, which the audit log must get.
    expiry: Option<Expiry>,
}

/// What to remember about a write until the store answers.
struct SentChange {
    /// The record's new version.
    version: Version,
    /// Whether the compare-and-swap expects that the key does not exist in the store yet.
    is_new_key: bool,
    /// The record being written, if the key's execution is running.
    running_record: Option<Record>,
    /// The claim or the outcome that this write stores, remembered to detect data loss.
    tracked: Option<TrackedWrite>,
    /// What the audit log needs about the replaced record, if that record has expired with an
    /// unknown outcome.
    replaced_expiry: Option<Expiry>,
}

impl<'o> Transaction<'o> {
    /// Begins the work on `operations`, which must all be on one key, and not empty.
    pub(super) fn new(operations: &'o [BatchOperation], driver: &Driver) -> Self {
        let first = &operations[0].operation;
        let name = Name(first.identity.0);
        Self {
            name,
            operations,
            has_loss: false,
            other_keys: OtherKeys::NotNeeded,
            basis: Basis::guess(name, &first.event, &driver.owned),
            sent: None,
            store_time: None,
            replies: Vec::new(),
            standings: Vec::new(),
            incidents: Vec::new(),
            updates: SideUpdates::default(),
            status: Status::Unfinished,
        }
    }

    /// Starts the compare-and-swap loop from the value that this batch has already read, instead of
    /// guessing it.
    pub(super) fn start_from(&mut self, value: ReadValue) {
        let ReadValue { version, stored, moment } = value;
        self.basis = Basis::Confirmed(Content::of_stored(version, stored), moment);
        self.store_time = Some(moment.now);
    }

    /// Applies the operations to the key's expected record, and returns the next request to the
    /// store. `None` if the work on this key is finished, or [its label's other
    /// keys](Self::needs_other_keys) must be read first.
    pub(super) fn next_write(&mut self, driver: &Driver) -> Option<Write> {
        if self.is_finished() {
            return None;
        }

        // This check expects no record, so the store returns the record if there is one.
        let ask_for_record = Write::check(self.name, None);
        let (content, moment, certainty) = match self.basis.take() {
            Basis::Unknown => return Some(ask_for_record),
            Basis::Assumed(content) => {
                (content, driver.clocks.estimate(&self.name), Certainty::Assumed)
            }
            Basis::Confirmed(content, moment) => (content, moment, Certainty::Confirmed),
        };

        let expiry = content.record().and_then(|record| Expiry::of(self.name, record, moment));
        if expiry.is_some() && certainty == Certainty::Assumed {
            // The cached record may be stale. Read it first, so that a key that has an outcome by
            // now is not reported as expired without one.
            return Some(ask_for_record);
        }

        // Deciding consumes the value, so keep a copy if the decision may have to be repeated.
        let may_need_other_keys = self.other_keys.may_be_needed_for(content.record());
        let may_decide_again = may_need_other_keys && certainty == Certainty::Confirmed;
        let original = may_decide_again.then(|| content.clone());

        let expected = content.version();
        let decision = self.decide(content, moment, driver);
        if self.other_keys.mark_needed_if_required(decision.record.as_ref(), &decision.replies) {
            // Discard this decision, and decide again after reading the label's other keys.
            // There is no copy if the value was only a guess, so read the record first.
            let Some(content) = original else { return Some(ask_for_record) };
            self.basis = Basis::Confirmed(content, moment);
            return None;
        }

        self.carry_out(decision, Premise { expected, certainty, moment, expiry }, driver)
    }

    /// Keeps the replies of `decision`, and returns the request to the store that makes them valid.
    /// `None` if they are valid already.
    fn carry_out(
        &mut self,
        decision: Decision,
        premise: Premise,
        driver: &Driver,
    ) -> Option<Write> {
        let Premise { expected, certainty, moment, expiry } = premise;
        let Decision { record, has_changed, counts, replies, standings, incidents, updates } =
            decision;
        self.replies = replies;
        self.standings = standings;
        self.incidents = incidents;
        self.updates = updates;

        match swap::next(has_changed, certainty, &moment.into()) {
            Next::Write => {
                let is_new_key = expected.is_none();
                let purpose = self.purpose(record.as_ref());
                let change = self.prepare_change(record, is_new_key, expiry, &driver.bookkeeping);
                let void_after = self.void_after(moment);
                Some(Write { name: self.name, expected, change, void_after, counts, purpose })
            }
            // Nothing changes, but the replies rest on a guess that the store must confirm.
            Next::Confirm => {
                self.basis = Basis::Assumed(Content::of_record(expected, record));
                Some(Write::check(self.name, expected))
            }
            // Nothing changes, and the store has confirmed the record, so the replies are final.
            Next::Reply => {
                if self.needs_retry_token()
                    && let Content::Record(unchanged) = Content::of_record(expected, record)
                {
                    // Cache the record: the claim is sent again as soon as the budget grants a
                    // retry token.
                    driver.owned.put(self.name, unchanged);
                }
                self.status = Status::Succeeded;
                None
            }
        }
    }

    /// Computes the key's new record and the replies, supposing that the store has `content`.
    fn decide(&self, content: Content, moment: Moment, driver: &Driver) -> Decision {
        let env = Env {
            // A pointer to ignore, if the key's storage names point to each other in a cycle.
            void_mark: self.operations.iter().find_map(|operation| operation.void_mark),
            other_keys: self.other_keys.verdict(content.record()),
            has_loss: self.has_loss,
            // Whether a rule for unauthenticated senders has too many blocked keys to take more.
            is_full: self.claims().any(|claim| driver.bookkeeping.strangers.is_full(claim)),
            without: driver.without,
            ..moment.into()
        };
        let input = DecisionInput {
            name: self.name,
            operations: self.operations,
            env: &env,
            store_time: self.store_time,
        };

        match content {
            Content::Nothing => input.decide(None, None),
            Content::Record(stored) => input.decide(Some(stored.record), None),
            Content::Placeholder(_, placeholder) => input.decide(None, Some(&placeholder)),
        }
    }

    /// Returns the change that stores `record`, or deletes the key if there is none. Keeps in
    /// `sent` what is needed once the store answers, and tells `bookkeeping` of the write.
    fn prepare_change(
        &mut self,
        record: Option<Record>,
        is_new_key: bool,
        replaced_expiry: Option<Expiry>,
        bookkeeping: &Bookkeeping,
    ) -> Change {
        let version = Version::random();
        let sent = SentChange {
            version,
            is_new_key,
            running_record: None,
            tracked: None,
            replaced_expiry,
        };
        let sent = self.sent.insert(sent);
        let Some(record) = record else { return Change::Delete };

        sent.tracked = TrackedWrite::of(self.name, version, &record, &self.replies);
        if matches!(record.state, State::InProgress { .. }) {
            sent.running_record = Some(record.clone());
        }

        bookkeeping.before_record_is_written(self.name, version, &record, &mut self.updates);
        let kept = records::kept(&record);
        Change::Put(Value { version, bytes: encode_record(record) }, kept)
    }

    /// Why the key's new `record` is written. The write is a claim only if it has nothing else,
    /// because a store that is nearly full refuses a claim.
    fn purpose(&self, record: Option<&Record>) -> Purpose {
        let has_response = self.operations.iter().any(|batched| {
            let event = &batched.operation.event;
            matches!(event, Event::Filter { event: FilterEvent::Complete { .. }, .. })
        });
        let has_only_claims = self.claims().count() == self.operations.len();
        let is_running =
            record.is_some_and(|record| matches!(record.state, State::InProgress { .. }));

        if has_response {
            Purpose::Response
        } else if has_only_claims && self.grants_claim() {
            Purpose::Claim
        } else if is_running {
            Purpose::Renewal
        } else {
            Purpose::Other
        }
    }

    /// The write's deadline: the earliest deadline of its operations, at most [`WRITE_LIVES`]
    /// after the decision.
    fn void_after(&self, decided_at: Moment) -> StoreTime {
        let mut earliest = decided_at.now.plus(WRITE_LIVES);
        for operation in self.operations {
            // An operation that has already missed its deadline is not part of the write.
            if let Some(void_after) = operation.void_after()
                && !operation.is_void(self.store_time)
            {
                earliest = earliest.min(void_after);
            }
        }
        earliest
    }

    /// Takes the store's answer to [`Self::next_write`].
    pub(super) fn take_answer(&mut self, answer: Result<SwapResult, StoreError>, driver: &Driver) {
        let SwapResult { now, result } = match answer {
            Ok(answer) => answer,
            Err(error) => return self.fail(error),
        };
        let moment = driver.clocks.record_reading(&self.name, now);
        self.store_time = Some(now);

        match (result, self.sent.take()) {
            (Swapped::Done, Some(sent)) => self.finish_write(sent, moment, driver),
            (Swapped::Done, None) => {
                // The store has confirmed the guessed value. If there was no guess, it has
                // confirmed that the key is absent.
                let content = match self.basis.take() {
                    Basis::Assumed(content) => content,
                    Basis::Unknown | Basis::Confirmed(..) => Content::Nothing,
                };
                self.basis = Basis::Confirmed(content, moment);
            }
            (Swapped::Changed(value), _) => match Content::read(&self.name, value.as_ref()) {
                Ok(content) => self.basis = Basis::Confirmed(content, moment),
                Err(error) => self.fail(error),
            },
            // The write missed its deadline. Decide again: the store's time now shows which
            // operations came too late.
            (Swapped::Void, _) => self.basis = Basis::Unknown,
        }
    }

    /// Finishes the work on this key after the store has applied the write.
    fn finish_write(&mut self, sent: SentChange, moment: Moment, driver: &Driver) {
        self.status = Status::Succeeded;
        if let Some(tracked) = sent.tracked {
            driver.recent.add(driver.part(&self.name), tracked, moment.now);
        }

        if let Some(record) = sent.running_record {
            for reply in &mut self.replies {
                swap::grant_lease(reply, &record, &moment.into());
            }
            // Cache the record, so that the execution's lease renewal or outcome needs no read.
            driver.owned.put(self.name, VersionedRecord { version: sent.version, record });
        }
    }

    /// Puts each result at its operation's index. If the compare-and-swap succeeded, also reports
    /// incidents and updates the search index.
    pub(super) fn deliver_results(
        self,
        results: &mut [Result<Reply, StoreError>],
        standings: &mut [Option<KeyStanding>],
        incidents: &mut Vec<Incident>,
        bookkeeping: &Bookkeeping,
    ) {
        match &self.status {
            Status::Succeeded => self.deliver_replies(results, standings, incidents, bookkeeping),
            Status::Failed(error) => self.deliver_error(error, results, bookkeeping),
            // Every compare-and-swap attempt failed, because another server had changed the record.
            Status::Unfinished => self.deliver_error(&busy(), results, bookkeeping),
        }
    }

    fn deliver_replies(
        self,
        results: &mut [Result<Reply, StoreError>],
        standings: &mut [Option<KeyStanding>],
        incidents: &mut Vec<Incident>,
        bookkeeping: &Bookkeeping,
    ) {
        for incident in self.incidents {
            incident.log();
            incidents.push(incident);
        }
        bookkeeping.after_replies_are_final(self.updates, self.store_time);

        for (operation, reply) in self.operations.iter().zip(self.replies) {
            results[operation.index] = Ok(reply);
        }
        for (operation, standing) in self.operations.iter().zip(self.standings) {
            standings[operation.index] = standing;
        }
    }

    fn deliver_error(
        &self,
        error: &StoreError,
        results: &mut [Result<Reply, StoreError>],
        bookkeeping: &Bookkeeping,
    ) {
        bookkeeping.after_write_is_unconfirmed(&self.updates);
        for operation in self.operations {
            results[operation.index] = Err(error.clone());
        }
    }

    pub(super) fn fail(&mut self, error: StoreError) {
        self.status = Status::Failed(error);
    }

    pub(super) const fn is_finished(&self) -> bool {
        !matches!(self.status, Status::Unfinished)
    }

    pub(super) const fn store_time(&self) -> Option<StoreTime> {
        self.store_time
    }

    /// What the audit log needs about an expired record. It must be stored before that record is
    /// replaced.
    pub(super) fn replaced_expiry(&self) -> Option<&Expiry> {
        self.sent.as_ref()?.replaced_expiry.as_ref()
    }

    /// The attempts that may have run twice. Empty unless the store has written or confirmed the
    /// record.
    pub(super) fn take_duplicates(&mut self) -> Vec<Duplicate> {
        match self.status {
            Status::Succeeded => std::mem::take(&mut self.updates.duplicates),
            Status::Unfinished | Status::Failed(_) => Vec::new(),
        }
    }

    pub(super) fn claims(&self) -> impl Iterator<Item = &'o Claim> + use<'o> {
        self.operations.iter().filter_map(|batched| match &batched.operation.event {
            Event::Filter { event: FilterEvent::Claim(claim), .. } => Some(claim),
            Event::Filter { .. } | Event::Operator { .. } => None,
        })
    }

    pub(super) fn grants_claim(&self) -> bool {
        decision::grants_claim(&self.replies)
    }

    fn needs_retry_token(&self) -> bool {
        self.replies.iter().any(|reply| matches!(reply, Reply::NeedsRetryToken(_)))
    }

    pub(super) fn replies_to_operator(&self) -> bool {
        self.replies.iter().any(|reply| matches!(reply, Reply::Operator(_)))
    }
}
