//! A store with one record, and short helpers for its operations.

use std::time::Duration;

use crate::budget::Budget;
use crate::fingerprint::{Candidate, Fingerprint, PartDigests};
use crate::operation::{
    Claim, Claimed, Event, Fail, FailKind, FilterEvent, OperatorEvent, OperatorReply, Reply, Seen,
    Ticket, Timing, Verdict,
};
use crate::record::counter::Counts;
use crate::record::key_standing::Standing;
use crate::record::order::OrderDigest;
use crate::record::session::SessionRequest;
use crate::record::{
    ExecutionId, Fence, FinalKind, OnAmbiguous, REST, Record, Sealed, Subject, SubjectKind, Terms,
};
use crate::time::StoreTime;
use crate::transition;
use crate::transition::{Env, Step};

pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const LEASE: Duration = Duration::from_secs(15);
pub(super) const TTL: Duration = Duration::from_hours(1);
pub(super) const HELD_TTL: Duration = Duration::from_hours(24);
/// The store's clock when a test begins: a moment in 2026.
pub(super) const START: StoreTime = StoreTime::from_unix_s(1_790_000_000);

pub(super) const REEXECUTE: OnAmbiguous = OnAmbiguous::Reexecute;
pub(super) const ASK: OnAmbiguous = OnAmbiguous::Ask;
pub(super) const HOLD: OnAmbiguous = OnAmbiguous::Hold;

/// A store with one record. Its clock moves a microsecond with every operation, and by
/// [`Store::pass`].
#[derive(Clone, Debug)]
pub(super) struct Store {
    pub(super) record: Option<Record>,
    pub(super) env: Env,
    /// The sum of the counter increments of all operations so far.
    pub(super) counts: Counts,
    /// Whether the last operation changed the record.
    pub(super) changed: bool,
}

pub(super) fn execution(number: u8) -> ExecutionId {
    // Avoid an id of all zeros, which stands for a request that passed in observe mode.
    let mut id = [number.max(1); 16];
    id[0] = number;
    ExecutionId(id)
}

/// The fingerprint and upstream key of one of several requests.
pub(super) fn candidate(request: u8) -> Candidate {
    let fingerprint =
        Fingerprint { version: 1, secret: "2026-12".to_owned(), digest: [request; 32] };
    Candidate {
        fingerprint,
        upstream_key: "derived".to_owned(),
        recipe: 0,
        parts: PartDigests::default(),
    }
}

pub(super) fn terms(on_ambiguous: OnAmbiguous) -> Terms {
    Terms {
        on_ambiguous,
        attempts_max: 5,
        lease: LEASE,
        ttl: TTL,
        held_ttl: HELD_TTL,
        strangers: None,
        derives_key: None,
        second_person: false,
        label_repeats: false,
        outcomes: 0,
    }
}

pub(super) fn subject() -> Subject {
    Subject {
        namespace: "prod".to_owned(),
        rule: "payments".to_owned(),
        client: "acme".to_owned(),
        key: "k1".to_owned(),
        request: "POST /payments".to_owned(),
        ..Subject::default()
    }
}

/// A response that identifies the execution `number` that produced it.
pub(super) fn outcome(number: u8) -> Sealed {
    let (version, secret) = (1, "2026-12".to_owned());
    Sealed {
        status: 201,
        kind: FinalKind::of(201, None),
        version,
        secret,
        salt: [number; 16],
        text: vec![number],
        ..Sealed::default()
    }
}

/// Claim of request 1 by execution `number`.
pub(super) fn claim(number: u8, on_ambiguous: OnAmbiguous) -> Claim {
    Claim {
        execution: execution(number),
        candidates: vec![candidate(1)],
        terms: terms(on_ambiguous),
        subject: subject(),
        gateway: format!("gateway-{number}"),
        budget: Budget::default(),
        waited: false,
        age: Duration::ZERO,
        heeds_loss: false,
        has_default_loss: false,
        only_looks: false,
        deliveries: Vec::new(),
        is_brief: false,
        previous: Vec::new(),
    }
}

/// Execution `number` claims an order, with this `key` and `card`. An empty `key` means a request without a key.
pub(super) fn order_claim(number: u8, key: &str, card: u8, on_ambiguous: OnAmbiguous) -> Claim {
    let kind = SubjectKind::order(OrderDigest::new(None, &[b"1001".to_vec()]));
    Claim {
        subject: Subject { kind, key: key.to_owned(), ..subject() },
        candidates: vec![Candidate { upstream_key: format!("derived-{key}"), ..candidate(card) }],
        deliveries: vec![[card; 32]],
        ..claim(number, on_ambiguous)
    }
}

/// Execution `number` claims a session, with this `card`.
pub(super) fn session_claim(number: u8, card: u8, request: SessionRequest) -> Claim {
    let subject = Subject { kind: SubjectKind::Session(request), ..subject() };
    Claim { subject, candidates: vec![candidate(card)], ..claim(number, HOLD) }
}

/// The details of the granted claim that execution `number` sends with each later report.
pub(super) fn ticket(number: u8, claimed: &Claimed) -> Ticket {
    Ticket {
        execution: execution(number),
        fence: claimed.fence,
        attempt: claimed.attempt,
        sent: claimed.sent,
        candidate: claimed.candidate.clone(),
        terms: claimed.terms,
        subject: subject(),
        gateway: format!("gateway-{number}"),
    }
}

/// The failure report of an execution whose claim was granted.
pub(super) fn failure(ticket: &Ticket, kind: FailKind) -> Fail {
    Fail {
        execution: ticket.execution,
        fence: Some(ticket.fence),
        fingerprint: Some(ticket.candidate.fingerprint.clone()),
        kind,
        status: None,
        retry_after: Duration::ZERO,
        subject: subject(),
        timing: Timing::InTime,
    }
}

/// The "never sent" report of an execution that got no reply to its claim.
pub(super) fn unheard(number: u8) -> Fail {
    Fail {
        execution: execution(number),
        fence: None,
        fingerprint: None,
        kind: FailKind::NeverSent,
        status: None,
        retry_after: Duration::ZERO,
        subject: subject(),
        timing: Timing::InTime,
    }
}

pub(super) const fn release(force: bool) -> OperatorEvent {
    OperatorEvent::Release { force, accepts_other_keys: false }
}

// === impl Store ===

impl Store {
    pub(super) fn new() -> Self {
        let env = Env::new(START, StoreTime(0));
        Self { record: None, env, counts: Counts::default(), changed: false }
    }

    /// Advances the store's clock by `duration`.
    pub(super) fn pass(&mut self, duration: Duration) {
        self.env.now = self.env.now.plus(duration);
    }

    /// The store is down for `duration`, and then records when the outage ended.
    pub(super) fn outage(&mut self, duration: Duration) {
        self.pass(duration);
        self.env.resumed_at = self.env.now;
    }

    /// Simulates data loss: the store drops its record.
    pub(super) fn lose(&mut self) {
        self.record = None;
    }

    pub(super) fn apply(&mut self, event: &Event) -> Reply {
        self.pass(Duration::from_micros(1));
        let before = self.record.clone();
        let Step { record, changed, reply, counts } =
            transition::apply(self.record.take(), event, &self.env);
        assert_eq!(changed, record != before, "a step says whether it changed the record");
        self.record = record;
        self.counts.add_all(&counts);
        self.changed = changed;
        reply
    }

    pub(super) fn filter(&mut self, event: FilterEvent) -> Reply {
        self.apply(&Event::Filter { void_after: StoreTime(u64::MAX), event })
    }

    pub(super) fn claim(&mut self, claim: Claim) -> Reply {
        self.filter(FilterEvent::Claim(claim))
    }

    /// Claims the key for execution `number`. Panics unless the claim is granted.
    pub(super) fn claimed(&mut self, number: u8, on_ambiguous: OnAmbiguous) -> Ticket {
        let claimed = granted(self.claim(claim(number, on_ambiguous)));
        ticket(number, &claimed)
    }

    pub(super) fn renew(&mut self, ticket: &Ticket) -> Reply {
        self.filter(FilterEvent::Renew(ticket.clone()))
    }

    /// The execution reports a 201 response that is tagged with its number.
    pub(super) fn complete(&mut self, ticket: &Ticket) -> Reply {
        let outcome = outcome(ticket.execution.0[0]);
        self.filter(FilterEvent::Complete { ticket: ticket.clone(), outcome })
    }

    pub(super) fn fail(&mut self, ticket: &Ticket, kind: FailKind) -> Reply {
        self.filter(FilterEvent::Fail(failure(ticket, kind)))
    }

    /// The execution reports a final response with `status`.
    pub(super) fn answer(&mut self, ticket: &Ticket, status: u16) -> Reply {
        let outcome =
            Sealed { status, kind: FinalKind::of(status, None), ..outcome(ticket.execution.0[0]) };
        self.filter(FilterEvent::Complete { ticket: ticket.clone(), outcome })
    }

    /// The execution reports an unknown outcome.
    pub(super) fn unknown(
        &mut self,
        ticket: &Ticket,
        timing: Timing,
        status: Option<u16>,
    ) -> Reply {
        self.filter(FilterEvent::Fail(Fail {
            timing,
            status,
            ..failure(ticket, FailKind::Ambiguous)
        }))
    }

    pub(super) fn seen(&self) -> Seen {
        let record = self.record.as_ref().expect("there is a record to look at");
        Seen { fence: record.fence, revision: record.revision }
    }

    pub(super) fn operator(&mut self, seen: Seen, event: OperatorEvent) -> OperatorReply {
        match self.apply(&Event::Operator { seen, event }) {
            Reply::Operator(reply) => reply,
            other @ (Reply::Claimed(_)
            | Reply::NotClaimed(_)
            | Reply::Renewed { .. }
            | Reply::Reported
            | Reply::Fenced(_)
            | Reply::Gone
            | Reply::NeedsRetryToken(_)
            | Reply::Suspended
            | Reply::Full
            | Reply::ClaimAgain(_)
            | Reply::Void) => panic!("an operator was answered {other:?}"),
        }
    }

    /// An operator releases the key, with an up-to-date view of its record.
    pub(super) fn release(&mut self, force: bool) -> OperatorReply {
        self.operator(self.seen(), release(force))
    }

    pub(super) fn resolve(&mut self, force: bool) -> OperatorReply {
        self.operator(self.seen(), OperatorEvent::Resolve { outcome: outcome(99), force })
    }

    pub(super) fn resolve_as_failed(&mut self) -> OperatorReply {
        self.resolve_with(402)
    }

    pub(super) fn resolve_with(&mut self, status: u16) -> OperatorReply {
        let outcome = Sealed { status, kind: FinalKind::of(status, None), ..outcome(99) };
        self.operator(self.seen(), OperatorEvent::Resolve { outcome, force: false })
    }

    /// Asked whether the request took effect, the service answers "not done".
    pub(super) fn close(&mut self) -> OperatorReply {
        self.operator(self.seen(), OperatorEvent::Close)
    }

    /// Asked whether the attempt of `ticket` took effect, the service answers "done".
    pub(super) fn note_done(&mut self, ticket: &Ticket) -> OperatorReply {
        let (execution, fence) = (ticket.execution, ticket.fence);
        let event = OperatorEvent::NoteDone {
            execution,
            status: 200,
            kind: FinalKind::Succeeded,
            is_order_paid_twice: false,
        };
        self.operator(Seen { fence, revision: 0 }, event)
    }

    pub(super) fn standing(&self) -> Standing {
        Standing::of(self.the_record())
    }

    /// An operator waits until the record is old enough to be deleted, and deletes it.
    pub(super) fn forget(&mut self) -> OperatorReply {
        self.pass(REST);
        self.operator(self.seen(), OperatorEvent::Forget)
    }

    /// The name of the record's state.
    pub(super) fn state(&self) -> &'static str {
        use crate::record::State;
        match self.record.as_ref().map(|record| &record.state) {
            None => "absent",
            Some(State::InProgress { .. }) => "in progress",
            Some(State::Completed { .. }) => "completed",
            Some(State::Retryable { .. }) => "retryable",
            Some(State::Held { .. }) => "held",
        }
    }

    pub(super) fn the_record(&self) -> &Record {
        self.record.as_ref().expect("there is a record")
    }

    pub(super) fn owner(&self) -> (ExecutionId, Fence) {
        let record = self.the_record();
        (record.execution, record.fence)
    }
}

/// Returns the granted claim in `reply`. Panics on any other reply.
#[track_caller]
pub(super) fn granted(reply: Reply) -> Claimed {
    match reply {
        Reply::Claimed(claimed) => claimed,
        other @ (Reply::NotClaimed(_)
        | Reply::Renewed { .. }
        | Reply::Reported
        | Reply::Fenced(_)
        | Reply::Gone
        | Reply::NeedsRetryToken(_)
        | Reply::Suspended
        | Reply::Full
        | Reply::ClaimAgain(_)
        | Reply::Void
        | Reply::Operator(_)) => panic!("the claim was answered {other:?}"),
    }
}

pub(super) fn replay(number: u8) -> Verdict {
    Verdict::Completed(outcome(number))
}

// === stores whose key execution 1 has claimed, one for each state ===

/// A key that is in progress, with a live lease.
pub(super) fn live(on_ambiguous: OnAmbiguous) -> (Store, Ticket) {
    let mut store = Store::new();
    let ticket = store.claimed(1, on_ambiguous);
    (store, ticket)
}

/// A key that is in progress, and whose lease has expired.
pub(super) fn lost(on_ambiguous: OnAmbiguous) -> (Store, Ticket) {
    let (mut store, ticket) = live(on_ambiguous);
    store.pass(LEASE);
    (store, ticket)
}

pub(super) fn completed() -> (Store, Ticket) {
    let (mut store, ticket) = live(REEXECUTE);
    assert_eq!(store.complete(&ticket), Reply::Reported);
    (store, ticket)
}

/// A key that is retryable, because the upstream said that it did nothing.
pub(super) fn retryable(on_ambiguous: OnAmbiguous) -> (Store, Ticket) {
    let (mut store, ticket) = live(on_ambiguous);
    assert_eq!(store.fail(&ticket, FailKind::NotDone), Reply::Reported);
    (store, ticket)
}

/// A key that is held for an operator, because its execution reported an unknown outcome.
pub(super) fn held() -> (Store, Ticket) {
    let (mut store, ticket) = live(HOLD);
    assert_eq!(store.fail(&ticket, FailKind::Ambiguous), Reply::Reported);
    (store, ticket)
}

/// A key that is held for an operator, because execution 2 found that the lease of execution 1 had expired.
pub(super) fn held_by_lost_lease() -> (Store, Ticket) {
    let (mut store, ticket) = lost(HOLD);
    let held = Verdict::Held { last_status: None };
    assert_eq!(store.claim(claim(2, HOLD)), Reply::NotClaimed(held));
    (store, ticket)
}
