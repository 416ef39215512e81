//! Operations on records.

use latchkey_core::budget::Budget;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Detour, Event, FailKind, FilterEvent, Operation, Reply, Timing, Verdict,
};
use latchkey_core::record::counter::Counts;
use latchkey_core::record::mark::{Mark, Stored};
use latchkey_core::record::{Record, State, Subject};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::names::Home;
use latchkey_core::transition::swap::{self, Evidence, Next};
use latchkey_core::transition::{self, Env, Step};
use latchkey_core::wire::encode_record;
use tracing::warn;

use super::index::Names;
use super::labels::{Expect, LabelNote};
use super::recent::Written;
use super::stored::{kept, read};
use super::{
    Applied, Driver, Expiry, Incident, IncidentKind, Moment, ROUNDS_MAX, WRITE_LIVES_US, busy,
};
use crate::{Change, Collection, Name, StoreError, SwapResult, Swapped, Value, Version, Write};

/// What the driver knows about a record.
enum Basis {
    /// Nothing is known.
    Unknown,
    /// A guess, which the next swap checks.
    Assumed(Option<(Version, Record)>),
    /// The store returned it during this request, at this moment.
    Confirmed(Option<(Version, Record)>, Moment),
}

/// The operations of a batch on one record, which is written once for all of them.
struct Turn<'o> {
    name: Name,
    operations: &'o [(usize, Operation)],
    basis: Basis,
    /// What was sent: the new version, and the record if it is a running execution's. `None` after a
    /// check.
    sent: Option<(Version, Option<Record>)>,
    /// The claim or the outcome in what was sent.
    written: Option<Written>,
    /// The undecided record that the next write replaces, because it has expired.
    expiry: Option<Expiry>,
    has_loss: bool,
    /// What the store returned instead of a record.
    mark: Option<(Version, Mark)>,
    void_mark: Option<Identity>,
    /// The store's clock in its last answer.
    clock: Option<StoreTime>,
    replies: Vec<Reply>,
    incidents: Vec<Incident>,
    /// The names of a key that has just been completed.
    names: Option<Names>,
    /// The names of a replayed key that may be missing from the index.
    replayed_names: Option<Names>,
    /// What the history of the key's label has to learn.
    label_note: Option<LabelNote>,
    /// Set when the replies are final, or an error replaces them.
    ended: Option<Result<(), StoreError>>,
}

// === impl Driver ===

impl Driver {
    /// Applies `operations` and answers in their order. Each stands alone: some may fail. Operations
    /// on one record are applied in the order given.
    ///
    /// # Errors
    /// If none of them has a result.
    pub async fn apply(&self, operations: Vec<Operation>) -> Result<Applied, StoreError> {
        if operations.is_empty() {
            let now = self.ping().await?;
            return Ok(Applied { now, results: Vec::new(), incidents: Vec::new() });
        }
        let (homes, located_at) = self.locate(&operations).await;
        let mut results = vec![Err(busy()); operations.len()];
        let mut operations: Vec<_> = operations.into_iter().enumerate().collect();
        operations.retain(|(at, _)| {
            results[*at] = match homes.get(at) {
                None | Some(Ok(Home::Here(_))) => return true,
                Some(Ok(Home::Previous(name))) => Ok(Reply::ClaimAgain(Detour::Name(*name))),
                Some(Err(error)) => Err(error.clone()),
            };
            false
        });
        // Stable: operations on one record stay in their order.
        operations.sort_by_key(|(_, operation)| operation.identity);
        let same = |a: &(usize, Operation), b: &(usize, Operation)| a.1.identity == b.1.identity;
        let void_mark =
            |(at, _): &(usize, _)| if let Ok(Home::Here(it)) = homes.get(at)? { *it } else { None };
        let turn = |ops| Turn { void_mark: <[_]>::iter(ops).find_map(void_mark), ..self.turn(ops) };
        let mut turns: Vec<_> = operations.chunk_by(same).map(turn).collect();
        self.heed_losses(&mut turns).await;
        self.take_turns(&mut turns).await;
        self.note_labels(&mut turns).await;
        let now = turns.iter().filter_map(|turn| turn.clock).min().or(located_at);
        let mut incidents = Vec::new();
        for turn in turns {
            let ended = turn.ended.unwrap_or_else(|| Err(busy()));
            if ended.is_ok() {
                incidents.extend(turn.incidents.into_iter().inspect(log));
                if let Some(names) = turn.names {
                    self.index.add(names);
                } else if let Some((names, now)) = turn.replayed_names.zip(turn.clock) {
                    self.index.add_replayed(names, now);
                }
            }
            let mut replies = turn.replies.into_iter();
            for (at, _) in turn.operations {
                results[*at] = ended.clone().and_then(|()| replies.next().ok_or_else(busy));
            }
        }
        match now {
            Some(now) => Ok(Applied { now, results, incidents }),
            None => Err(results.into_iter().find_map(Result::err).unwrap_or_else(busy)),
        }
    }

    async fn take_turns(&self, turns: &mut [Turn<'_>]) {
        for _ in 0..ROUNDS_MAX {
            let mut open: Vec<_> = turns.iter_mut().filter(|turn| turn.ended.is_none()).collect();
            let mut writes = Vec::with_capacity(open.len());
            open.retain_mut(|turn| {
                turn.write(self).is_some_and(|write| {
                    writes.push(write);
                    true
                })
            });
            let expiries: Vec<_> = open.iter().filter_map(|turn| turn.expiry.clone()).collect();
            if !expiries.is_empty()
                && let Err(error) = Box::pin(self.note_expiries(&expiries)).await
            {
                // An undecided record must not go without its note. The other keys go on.
                for turn in open.extract_if(.., |turn| turn.expiry.is_some()) {
                    writes.retain(|write| write.name != turn.name);
                    turn.ended = Some(Err(error.clone()));
                }
            }
            if writes.is_empty() {
                break;
            }
            let answers = self.store.swap(Collection::Records, writes).await;
            for (turn, answer) in open.into_iter().zip(answers) {
                if answer.as_ref().is_err_and(StoreError::is_temporary) {
                    self.proven.doubt();
                }
                turn.answered(answer, self);
            }
        }
    }

    /// A claim is granted only after the history of its label has its key. An operator waits for the
    /// history too, because a change can extend the key's life. Other notes are written in the background.
    async fn note_labels(&self, turns: &mut [Turn<'_>]) {
        let (mut waiting, mut notes) = (Vec::new(), Vec::new());
        for turn in turns {
            let Some(note) = turn.label_note.take() else { continue };
            if turn.ended != Some(Ok(())) {
                continue;
            }
            let is_by_operator = turn.replies.iter().any(|it| matches!(it, Reply::Operator(_)));
            if turn.grants_claim() || is_by_operator {
                waiting.push(turn);
                notes.push(note);
            } else {
                self.label_notes.add(note);
            }
        }
        if notes.is_empty() {
            return;
        }
        let results = Box::pin(self.write_label_notes(&notes, Expect::NewLabel)).await;
        for ((turn, note), result) in waiting.into_iter().zip(notes).zip(results) {
            match result {
                Ok(()) => {}
                // The gateway repeats its claim, as after any lost reply.
                Err(error) if turn.grants_claim() => turn.ended = Some(Err(error)),
                Err(_) => self.label_notes.add(note),
            }
        }
    }

    /// Looks at the store for the claims that must not run after a loss. A store can be emptied at any
    /// time, so the last regular look is not enough.
    async fn heed_losses(&self, turns: &mut [Turn<'_>]) {
        let heeding = turns.iter().filter(|turn| turn.heeding_namespace().is_some());
        let mut parts: Vec<_> = heeding.map(|turn| self.part(&turn.name)).collect();
        if parts.is_empty() {
            return;
        }
        // Gateways report on the first part.
        parts.insert(0, 0);
        parts.dedup();
        let stamps = Box::pin(self.inspect(&parts, false)).await;
        let loss = self.last_loss();
        for turn in turns {
            let Some(namespace) = turn.heeding_namespace() else { continue };
            let place = parts.partition_point(|part| *part < self.part(&turn.name));
            turn.ended = stamps[place].as_ref().err().cloned().map(Err);
            turn.has_loss = loss.as_ref().is_some_and(|loss| loss.affects(namespace));
        }
    }

    fn turn<'o>(&self, operations: &'o [(usize, Operation)]) -> Turn<'o> {
        let (_, Operation { identity: Identity(identity), event }) = &operations[0];
        let name = Name(*identity);
        let owner = match event {
            Event::Filter { event: FilterEvent::Claim(claim), .. }
                if claim.budget == Budget::default() =>
            {
                return Turn::new(
                    name,
                    operations,
                    Basis::Assumed(self.owned.take_retryable(&name)),
                );
            }
            Event::Filter { event: FilterEvent::Claim(_), .. } => None,
            Event::Filter { event: FilterEvent::Renew(ticket), .. }
            | Event::Filter { event: FilterEvent::Complete { ticket, .. }, .. } => {
                Some(ticket.execution)
            }
            Event::Filter { event: FilterEvent::Fail(fail), .. } => Some(fail.execution),
            Event::Operator { .. } => return Turn::new(name, operations, Basis::Unknown),
        };
        let basis = match owner.map(|execution| self.owned.take(&name, execution)) {
            // Most claims are of new keys.
            None => Basis::Assumed(None),
            Some(Some(known)) => Basis::Assumed(Some(known)),
            Some(None) => Basis::Unknown,
        };
        Turn::new(name, operations, basis)
    }

    /// One record, or `None` if it does not exist or its retention is over.
    ///
    /// # Errors
    /// If the store cannot be reached, or the record is unreadable.
    pub async fn get(&self, identity: Identity) -> Result<Option<Record>, StoreError> {
        let name = Name(identity.0);
        let (moment, result) =
            self.side_data().ask(Collection::Records, Write::read(name, None)).await?;
        let Swapped::Changed(Some(value)) = result else { return Ok(None) };
        let record = read(&name, &value)?.record();
        Ok(record.filter(|record| !record.has_expired(moment.now, moment.is_clock_in_doubt)))
    }

    /// The listed records without a final outcome: up to `limit` after `after`, by identity, and where the
    /// next page begins. Unreadable ones are left out. All stuck and running keys are listed. For those that
    /// wait for a retry, you need [`Self::open_records`].
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn open(
        &self,
        after: Option<Identity>,
        limit: usize,
    ) -> Result<(Vec<(Identity, Record)>, Option<Identity>), StoreError> {
        let after = after.map(|Identity(after)| Name(after));
        let listed = self.store.list(Collection::Records, after, limit).await?;
        let next = listed.last().filter(|_| listed.len() == limit);
        let next = next.map(|(Name(last), _)| Identity(*last));
        let moment = self.moment();
        let record = |(name, value): (Name, Value)| {
            let record = read(&name, &value).ok()?.record()?;
            let is_open =
                record.unresolved() && !record.has_expired(moment.now, moment.is_clock_in_doubt);
            is_open.then_some((Identity(name.0), record))
        };
        Ok((listed.into_iter().filter_map(record).collect(), next))
    }
}

// === impl Turn ===

impl<'o> Turn<'o> {
    fn new(name: Name, operations: &'o [(usize, Operation)], basis: Basis) -> Self {
        let (sent, clock, replies, incidents, ended) = (None, None, Vec::new(), Vec::new(), None);
        Self {
            name,
            operations,
            basis,
            sent,
            written: None,
            expiry: None,
            has_loss: false,
            mark: None,
            void_mark: None,
            clock,
            replies,
            incidents,
            names: None,
            replayed_names: None,
            label_note: None,
            ended,
        }
    }

    fn grants_claim(&self) -> bool {
        self.replies.iter().any(|reply| matches!(reply, Reply::Claimed(_)))
    }

    /// The key's namespace, if one of its claims heeds losses.
    fn heeding_namespace(&self) -> Option<&'o str> {
        self.operations.iter().find_map(|(_, operation)| match &operation.event {
            Event::Filter { event: FilterEvent::Claim(claim), .. } if claim.heeds_loss => {
                Some(&*claim.subject.namespace)
            }
            Event::Filter { .. } | Event::Operator { .. } => None,
        })
    }

    /// The next request to the store. `None` if the replies are final.
    fn write(&mut self, driver: &Driver) -> Option<Write> {
        self.expiry = None;
        let (known, moment, evidence) = match std::mem::replace(&mut self.basis, Basis::Unknown) {
            Basis::Unknown => return Some(Write::check(self.name, None)),
            Basis::Assumed(known) => (known, driver.clocks.estimate(&self.name), Evidence::Assumed),
            Basis::Confirmed(known, moment) => (known, moment, Evidence::Confirmed),
        };
        let (expected, record) = known.unzip();
        let expected = expected.or(self.mark.as_ref().map(|(version, _)| *version));
        let expiry = record.as_ref().and_then(|record| Expiry::of(self.name, record, moment));
        if expiry.is_some() && evidence == Evidence::Assumed {
            // Another server may have decided the key since this one saw it.
            return Some(Write::check(self.name, None));
        }
        let (record, changed, counts) = self.decide(record, moment);
        match swap::next(changed, evidence, &moment.into()) {
            Next::Write => {
                self.expiry = expiry;
                let change = self.change(record, driver);
                let void_after = self.void_after().min(moment.now.plus(WRITE_LIVES_US));
                Some(Write { name: self.name, expected, change, void_after, counts })
            }
            Next::Confirm => {
                self.basis = Basis::Assumed(expected.zip(record));
                Some(Write::check(self.name, expected))
            }
            Next::Reply => {
                let is_unpaid = self.replies.iter().any(|it| matches!(it, Reply::Unpaid(_)));
                if let Some((version, record)) = expected.zip(record).filter(|_| is_unpaid) {
                    driver.owned.put(self.name, version, record);
                }
                self.ended = Some(Ok(()));
                None
            }
        }
    }

    /// The change that stores `record`. Remembers what [`Self::done`] needs.
    fn change(&mut self, record: Option<Record>, driver: &Driver) -> Change {
        let version = Version::random();
        self.written =
            record.as_ref().and_then(|it| Written::of(self.name, version, it, &self.replies));
        let (owned, change) = match record {
            Some(record) => {
                let kept = kept(&record);
                driver.leftovers.note_record(self.name, version, &record);
                self.names.take_if(|_| !driver.leftovers.may_index(self.name, &record));
                // Its owner will renew it or end it.
                let owned =
                    matches!(record.state, State::InProgress { .. }).then(|| record.clone());
                (owned, Change::Put(Value { version, bytes: encode_record(record) }, kept))
            }
            None => (None, Change::Delete),
        };
        self.sent = Some((version, owned));
        change
    }

    /// Applies the operations to `record`, one after the other.
    fn decide(
        &mut self,
        mut record: Option<Record>,
        moment: Moment,
    ) -> (Option<Record>, bool, Counts) {
        let (mut changed, mut counts) = (false, Counts::default());
        let env = Env { has_loss: self.has_loss, void_mark: self.void_mark, ..moment.into() };
        self.replies.clear();
        self.incidents.clear();
        let news = |record: &Record| (record.fence, record.revision, record.kept_until);
        let news_before = record.as_ref().map(news);
        // A completed record no longer has its key.
        let mut key = record.as_ref().map(|it| it.subject.key.clone()).unwrap_or_default();
        for (_, operation) in self.operations {
            if self.is_void(operation) {
                self.replies.push(Reply::Void);
                continue;
            }
            let step = match &self.mark {
                Some((_, mark)) if !changed => {
                    transition::apply_marked(mark, &operation.event, &env)
                }
                Some(_) | None => transition::apply(record, &operation.event, &env),
            };
            self.incidents.extend(incidents(operation, &step));
            if let Some(subject) = subject(operation).filter(|_| key.is_empty()) {
                key.clone_from(&subject.key);
            }
            record = step.record;
            changed |= step.changed;
            counts.add_all(&step.counts);
            self.replies.push(step.reply);
        }
        // A renewal is no news. A repeated claim may be: its first try can have failed to write the note.
        let has_news = |it: &&Record| Some(news(it)) != news_before || self.grants_claim();
        self.label_note =
            record.as_ref().filter(has_news).and_then(|it| LabelNote::of(self.name, it));
        let completed = record.as_ref().filter(|it| changed && !it.unresolved());
        self.names = completed.map(|record| Names::of(self.name, record, &key));
        // Releases without the index wrote no trail either, so today's replays skip this.
        let is_replay = |reply: &Reply| matches!(reply, Reply::Refused(Verdict::Completed(_)));
        let replayed =
            record.as_ref().filter(|it| it.trail.is_none() && self.replies.iter().any(is_replay));
        self.replayed_names = replayed.map(|record| Names::of(self.name, record, &key));
        (record, changed, counts)
    }

    fn answered(&mut self, answer: Result<SwapResult, StoreError>, driver: &Driver) {
        let SwapResult { now, result } = match answer {
            Ok(answer) => answer,
            Err(error) => return self.ended = Some(Err(error)),
        };
        let moment = driver.clocks.heard(&self.name, now);
        self.clock = Some(now);
        let sent = self.sent.take();
        self.mark = None;
        match result {
            Swapped::Done => match (sent, std::mem::replace(&mut self.basis, Basis::Unknown)) {
                (Some((version, record)), _) => self.done(version, record, moment, driver),
                (None, Basis::Assumed(known)) => self.basis = Basis::Confirmed(known, moment),
                (None, Basis::Unknown | Basis::Confirmed(..)) => {
                    self.basis = Basis::Confirmed(None, moment)
                }
            },
            Swapped::Changed(None) => self.basis = Basis::Confirmed(None, moment),
            Swapped::Changed(Some(value)) => match read(&self.name, &value) {
                Ok(Stored::Mark(mark)) => {
                    self.mark = Some((value.version, mark));
                    self.basis = Basis::Confirmed(None, moment);
                }
                Ok(Stored::Record(record)) => {
                    self.basis = Basis::Confirmed(Some((value.version, record)), moment)
                }
                Err(error) => self.ended = Some(Err(error)),
            },
            Swapped::Void => self.basis = Basis::Unknown,
        }
    }

    /// The store has written the record.
    fn done(&mut self, version: Version, owned: Option<Record>, moment: Moment, driver: &Driver) {
        self.ended = Some(Ok(()));
        if let Some(written) = self.written {
            driver.recent.add(driver.part(&self.name), written, moment.now);
        }
        let Some(record) = owned else { return };
        for reply in &mut self.replies {
            swap::grant_lease(reply, &record, &moment.into());
        }
        driver.owned.put(self.name, version, record);
    }

    /// Whether the operation came too late, by the clock of the store.
    fn is_void(&self, operation: &Operation) -> bool {
        match &operation.event {
            Event::Filter { void_after, .. } => self.clock.is_some_and(|now| now > *void_after),
            Event::Operator { .. } => false,
        }
    }

    /// When the first of the operations becomes void.
    fn void_after(&self) -> StoreTime {
        let void_after = |(_, operation): &(usize, Operation)| match &operation.event {
            Event::Filter { void_after, .. } if !self.is_void(operation) => Some(*void_after),
            Event::Filter { .. } | Event::Operator { .. } => None,
        };
        self.operations.iter().filter_map(void_after).min().unwrap_or(StoreTime(u64::MAX))
    }
}

/// The key of a claim or an outcome.
fn subject(operation: &Operation) -> Option<&Subject> {
    let Event::Filter { event, .. } = &operation.event else { return None };
    match event {
        FilterEvent::Claim(claim) => Some(&claim.subject),
        FilterEvent::Complete { ticket, .. } => Some(&ticket.subject),
        FilterEvent::Renew(_) | FilterEvent::Fail(_) => None,
    }
}

/// With the request's id, by which operators find it in the logs of gateway and service.
fn log(Incident { rule, request_id, kind, .. }: &Incident) {
    match kind {
        IncidentKind::UnknownResult => warn!(rule, request_id, "a request has an unknown outcome"),
        IncidentKind::SuspectedDuplicate => warn!(rule, request_id, "a request may run twice"),
    }
}

/// What went wrong with the request, if anything.
fn incidents(operation: &Operation, step: &Step) -> impl Iterator<Item = Incident> {
    let failed = match &operation.event {
        // A late answer follows a timeout, which was the incident.
        Event::Filter { event: FilterEvent::Fail(fail), .. } => {
            fail.kind == FailKind::Ambiguous && fail.timing != Timing::Late
        }
        Event::Filter { .. } | Event::Operator { .. } => false,
    };
    // The next claim finds a lost lease.
    let state = step.record.as_ref().map(|record| &record.state);
    let held = step.counts.holds > 0 && matches!(state, Some(State::Held { lost_lease: true, .. }));
    let lost = step.counts.take_overs > 0 || held;
    let kinds = [
        (step.changed && (failed || lost), IncidentKind::UnknownResult),
        (step.counts.suspected_duplicates > 0, IncidentKind::SuspectedDuplicate),
    ];
    let subject = step.record.as_ref().map(|record| &record.subject);
    let incident = |(happened, kind): (bool, IncidentKind)| {
        let Subject { namespace, rule, client, request_id, label, .. } =
            subject.filter(|_| happened)?.clone();
        Some(Incident {
            identity: operation.identity,
            namespace,
            rule,
            client,
            request_id,
            label,
            kind,
        })
    };
    kinds.map(incident).into_iter().flatten()
}
