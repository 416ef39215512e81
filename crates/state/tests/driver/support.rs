//! A driver over a store with a manual clock, and helpers for the tests.

use std::sync::Arc;
use std::time::Duration;

use latchkey_core::budget::Budget;
use latchkey_core::fingerprint::{Candidate, Fingerprint, PartDigests};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, OperatorEvent, OperatorReply, Reply,
    Seen, Ticket, Timing, Verdict,
};
use latchkey_core::record::counter::Counts;
use latchkey_core::record::{ExecutionId, FinalKind, OnAmbiguous, REST, Record, Subject, Terms};
use latchkey_core::seal::Sealed;
use latchkey_core::time::{StoreTime, micros};
use latchkey_state::clocks::SILENCE;
use latchkey_state::faulty::{Fault, Faulty};
use latchkey_state::{Driver, StoreClock, StoreError};

pub(crate) const LEASE: Duration = Duration::from_secs(10);
pub(crate) const TTL: Duration = Duration::from_secs(60);
pub(crate) const HELD_TTL: Duration = Duration::from_secs(90);

/// Clocks start in 2027, so that times have a realistic number of digits.
pub(crate) const START: StoreTime = StoreTime(1_800_000_000_000_000);

/// A test fixture: a fault-injecting store, the `Driver` that applies operations to it, and a manual clock.
pub(crate) struct World {
    pub(crate) store: Arc<Faulty>,
    pub(crate) clock: StoreClock,
    driver: Arc<Driver>,
}

impl World {
    pub(crate) async fn start() -> Self {
        let clock = StoreClock::manual(START);
        let (store, driver) = Faulty::empty(&clock).await;
        store.fail_all(Fault::Yields);
        Self { store, clock, driver }
    }

    pub(crate) fn driver(&self) -> Arc<Driver> {
        Arc::clone(&self.driver)
    }

    /// Another server on the same store, which has just started.
    pub(crate) async fn another(&self) -> Arc<Driver> {
        let driver = Arc::new(Driver::new(self.store.clone(), self.clock.clone()));
        driver.ping().await.unwrap();
        driver
    }

    pub(crate) fn now(&self) -> StoreTime {
        self.clock.now()
    }

    /// Advances the clock by `duration` while the server pings the store.
    pub(crate) async fn pass(&self, duration: Duration) {
        let mut left = duration;
        while left > Duration::ZERO {
            let step = left.min(SILENCE);
            self.clock.advance(micros(step));
            self.driver.ping().await.unwrap();
            left -= step;
        }
    }

    /// Lets `duration` pass while no server uses the store.
    pub(crate) fn outage(&self, duration: Duration) {
        self.clock.advance(micros(duration));
    }

    pub(crate) async fn attempt(&self, key: u8, event: Event) -> Result<Reply, StoreError> {
        let operation = Operation { identity: identity(key), event };
        let mut results = self.driver.apply(vec![operation]).await?.results;
        assert_eq!(results.len(), 1);
        results.remove(0)
    }

    pub(crate) async fn filter(&self, key: u8, event: FilterEvent) -> Reply {
        self.attempt(key, in_time(event)).await.unwrap()
    }

    pub(crate) async fn claim(&self, key: u8, execution: u8) -> Reply {
        self.claim_as(key, claim(execution)).await
    }

    pub(crate) async fn claim_as(&self, key: u8, claim: Claim) -> Reply {
        self.filter(key, FilterEvent::Claim(claim)).await
    }

    /// Claims `key`, which must be granted, and returns the execution's ticket.
    pub(crate) async fn win(&self, key: u8, execution: u8) -> Ticket {
        self.win_as(key, claim(execution)).await
    }

    pub(crate) async fn win_as(&self, key: u8, claim: Claim) -> Ticket {
        let reply = self.claim_as(key, claim.clone()).await;
        let Reply::Claimed(claimed) = reply else { panic!("not claimed: {reply:?}") };
        claim.ticket(claimed)
    }

    pub(crate) async fn renew(&self, key: u8, ticket: &Ticket) -> Reply {
        self.filter(key, FilterEvent::Renew(ticket.clone())).await
    }

    pub(crate) async fn complete(&self, key: u8, ticket: &Ticket, outcome: Sealed) -> Reply {
        self.filter(key, FilterEvent::Complete { ticket: ticket.clone(), outcome }).await
    }

    pub(crate) async fn fail(&self, key: u8, ticket: &Ticket, kind: FailKind) -> Reply {
        self.filter(key, FilterEvent::Fail(fail(ticket, kind))).await
    }

    pub(crate) async fn record(&self, key: u8) -> Option<Record> {
        self.driver.get(identity(key)).await.unwrap()
    }

    /// Advances the clock past the waiting period in which operators cannot delete a record that has just changed.
    pub(crate) async fn rest(&self) {
        self.pass(REST).await;
    }

    /// The record's current fencing token and revision, as an operator would see them. The key must exist.
    pub(crate) async fn seen(&self, key: u8) -> Seen {
        let record = self.record(key).await.expect("a record");
        Seen { fence: record.fence, revision: record.revision }
    }

    /// Applies the event of an operator who has seen the current record.
    pub(crate) async fn operate(&self, key: u8, event: OperatorEvent) -> OperatorReply {
        let seen = self.seen(key).await;
        self.operate_seeing(key, seen, event).await
    }

    pub(crate) async fn operate_seeing(
        &self,
        key: u8,
        seen: Seen,
        event: OperatorEvent,
    ) -> OperatorReply {
        let reply = self.attempt(key, Event::Operator { seen, event }).await.unwrap();
        let Reply::Operator(reply) = reply else { panic!("not to an operator: {reply:?}") };
        reply
    }

    pub(crate) async fn counts(&self) -> Counts {
        self.driver.counts().await.unwrap()
    }

    /// The keys without a final outcome that the store lists, read in pages of `limit`.
    pub(crate) async fn listed(&self, limit: usize) -> Vec<(Identity, Record)> {
        let (mut listed, mut after) = (Vec::new(), None);
        loop {
            let (records, next) = self.driver.open(after, limit).await.unwrap();
            assert!(records.len() <= limit);
            listed.extend(records);
            after = next;
            if after.is_none() {
                return listed;
            }
        }
    }
}

// === What operations are made of ===

/// The identity of test key `key`. All test keys share a shard, so in every store one check for lost writes
/// covers them all.
pub(crate) fn identity(key: u8) -> Identity {
    let mut bytes = [0x7a; 32];
    bytes[31] = key;
    Identity(bytes)
}

/// The identity of test key number `key`. Different numbers are spread over all shards.
pub(crate) fn scattered(key: u8) -> Identity {
    let mut bytes = [key; 32];
    bytes[0] = key.wrapping_mul(37);
    Identity(bytes)
}

pub(crate) fn execution(n: u8) -> ExecutionId {
    // Avoid an id of all zeros, which stands for a request in observe mode.
    let mut id = [n.max(1); 16];
    id[0] = n;
    ExecutionId(id)
}

/// The fingerprint and upstream key of test request number `request`, under `secret`.
pub(crate) fn candidate(request: u8, secret: &str) -> Candidate {
    let mut digest = [request; 32];
    digest[0] = secret.len() as u8;
    let fingerprint = Fingerprint { version: 1, secret: secret.to_owned(), digest };
    Candidate {
        fingerprint,
        upstream_key: format!("derived-{secret}"),
        recipe: 0,
        parts: PartDigests::default(),
    }
}

pub(crate) fn terms(on_ambiguous: OnAmbiguous) -> Terms {
    Terms {
        on_ambiguous,
        attempts_max: 3,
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

pub(crate) fn subject() -> Subject {
    Subject {
        host: String::new(),
        namespace: "prod".to_owned(),
        rule: "payments".to_owned(),
        client: "acme, \"Ünïcode\"\n".to_owned(),
        key: "8e03978e 40d5-43dd".to_owned(),
        request: "POST /payments".to_owned(),
        request_id: "4f961c32".to_owned(),
        label: String::new(),
        scope: Some([5; 32]),
        ..Subject::default()
    }
}

/// A claim of test request 1, whose rule runs it again after an unknown outcome.
pub(crate) fn claim(execution: u8) -> Claim {
    claim_under(execution, OnAmbiguous::Reexecute)
}

pub(crate) fn claim_under(n: u8, on_ambiguous: OnAmbiguous) -> Claim {
    Claim {
        execution: execution(n),
        candidates: vec![candidate(1, "2026-12")],
        terms: terms(on_ambiguous),
        subject: subject(),
        gateway: format!("gateway {n}"),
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

/// The claim of another request with the same key.
pub(crate) fn mismatched(execution: u8) -> Claim {
    Claim { candidates: vec![candidate(2, "2026-12")], ..claim(execution) }
}

pub(crate) fn fail(ticket: &Ticket, kind: FailKind) -> Fail {
    Fail {
        execution: ticket.execution,
        fence: Some(ticket.fence),
        fingerprint: Some(ticket.candidate.fingerprint.clone()),
        kind,
        status: Some(503),
        retry_after: Duration::ZERO,
        subject: ticket.subject.clone(),
        timing: Timing::InTime,
    }
}

/// An outcome with every byte value in it. Outcomes with different `n` differ.
pub(crate) fn response(n: u8) -> Sealed {
    let text = [n].into_iter().chain(0..=255).collect();
    Sealed {
        status: 201,
        kind: FinalKind::of(201, None),
        version: 1,
        secret: "2026-12".to_owned(),
        salt: [n; 16],
        text,
        ..Sealed::default()
    }
}

/// `event`, without a deadline.
pub(crate) fn in_time(event: FilterEvent) -> Event {
    Event::Filter { void_after: StoreTime(u64::MAX), event }
}

pub(crate) fn claiming(key: Identity, claim: Claim) -> Operation {
    Operation { identity: key, event: in_time(FilterEvent::Claim(claim)) }
}

pub(crate) fn completing(key: Identity, ticket: &Ticket, outcome: Sealed) -> Operation {
    let event = in_time(FilterEvent::Complete { ticket: ticket.clone(), outcome });
    Operation { identity: key, event }
}

pub(crate) fn in_progress(age: Duration, lease_left: Duration) -> Verdict {
    Verdict::InProgress { age, lease_left }
}
