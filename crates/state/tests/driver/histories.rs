//! Two servers take turns in random sequences of operations. Their replies and records must match those of an
//! in-memory reference model that uses only `latchkey_core`.
//!
//! Each sequence is a list of steps that refer to keys and executions by number.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use latchkey_core::budget::{Account, AccountId, Budget, Entry, Limits, Posting};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, OperatorEvent, Reply, Seen, Ticket,
};
use latchkey_core::record::counter::Counts;
use latchkey_core::record::{Fence, OnAmbiguous, REST, Record, Terms};
use latchkey_core::time::SECOND;
use latchkey_core::time::{StoreTime, micros};
use latchkey_core::transition;
use latchkey_state::budgets::Accounts;
use latchkey_state::clocks::SILENCE;
use latchkey_state::{Driver, Moment};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};

use crate::support::{
    HELD_TTL, LEASE, TTL, World, candidate, claim, fail, identity, response, subject, terms,
};

/// This many random sequences of this length reach every state transition but the rarest.
const HISTORIES: u32 = 256;
const STEPS: std::ops::Range<usize> = 20..90;
const SERVERS: usize = 2;
const KEYS: u8 = 3;
const EXECUTIONS: u8 = 5;

/// One step of a random test sequence.
#[derive(Clone, Debug)]
enum Step {
    /// Operations in one batch.
    Batch(Vec<(u8, Act)>),
    /// The last batch again, as a network may deliver it.
    Repeat,
    /// Time passes while servers ping the store.
    Pass(Duration),
    /// Time passes while no server reaches the store.
    Outage(Duration),
    Sweep,
    /// Changes to retry budgets: the budget's index, the number of first executions, and the kind of change.
    Post(Vec<(usize, u64, Entry)>),
}

/// An operation on a key in a random test sequence.
#[derive(Clone, Debug)]
enum Act {
    Claim { execution: u8, request: Request, terms: usize, late: bool },
    Renew(u8),
    Complete { execution: u8, small: bool, other: bool },
    Fail { execution: u8, kind: FailKind, answered: bool, retry_after: Duration, status: bool },
    Release { force: bool, view: View },
    Resolve { force: bool, view: View },
    Forget { view: View },
}

/// Which request fingerprints a claim carries.
#[derive(Clone, Copy, Debug)]
enum Request {
    One,
    OneUnderBothSecrets,
    OneUnderTheNewSecret,
    Another,
}

/// Which version of the record an operator saw before acting.
#[derive(Clone, Copy, Debug)]
enum View {
    Right,
    OtherFence,
    OtherRevision,
    /// The record as the operator first saw it, which may be stale.
    First,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => prop::collection::vec((0..KEYS, act()), 1..4).prop_map(Step::Batch),
        1 => Just(Step::Repeat),
        3 => prop_oneof![
            Just(Duration::from_micros(1)),
            Just(SECOND),
            Just(REST),
            Just(LEASE / 2),
            Just(LEASE),
            Just(LEASE + Duration::from_micros(1)),
        ].prop_map(Step::Pass),
        1 => prop_oneof![Just(TTL + Duration::from_micros(1)), Just(HELD_TTL + LEASE)].prop_map(Step::Pass),
        1 => prop_oneof![Just(SILENCE), Just(SILENCE + Duration::from_micros(1)), Just(LEASE + Duration::from_micros(7))]
            .prop_map(Step::Outage),
        1 => Just(Step::Sweep),
        6 => prop::collection::vec((0..accounts().len(), 0..30_u64, entry()), 1..12)
            .prop_map(Step::Post),
    ]
}

fn entry() -> impl Strategy<Value = Entry> {
    prop_oneof![1 => Just(Entry::Deposit), 6 => Just(Entry::Withdraw), 1 => Just(Entry::Refund)]
}

fn act() -> impl Strategy<Value = Act> {
    let execution = || 0..EXECUTIONS;
    let kind =
        prop_oneof![Just(FailKind::NeverSent), Just(FailKind::NotDone), Just(FailKind::Ambiguous)];
    prop_oneof![
        8 => (execution(), request(), 0..6_usize, prop::bool::weighted(0.03))
            .prop_map(|(execution, request, terms, late)| {
                Act::Claim { execution, request, terms, late }
            }),
        3 => execution().prop_map(Act::Renew),
        3 => (execution(), any::<bool>(), prop::bool::weighted(0.1))
            .prop_map(|(execution, small, other)| Act::Complete { execution, small, other }),
        4 => (
            execution(),
            kind,
            prop::bool::weighted(0.8),
            prop_oneof![3 => Just(Duration::ZERO), 1 => Just(3 * SECOND)],
            any::<bool>(),
        )
            .prop_map(|(execution, kind, answered, retry_after, status)| {
                Act::Fail { execution, kind, answered, retry_after, status }
            }),
        2 => (any::<bool>(), view()).prop_map(|(force, view)| Act::Release { force, view }),
        1 => (any::<bool>(), view()).prop_map(|(force, view)| Act::Resolve { force, view }),
        1 => view().prop_map(|view| Act::Forget { view }),
    ]
}

fn request() -> impl Strategy<Value = Request> {
    prop_oneof![
        6 => Just(Request::One),
        3 => Just(Request::OneUnderBothSecrets),
        1 => Just(Request::OneUnderTheNewSecret),
        1 => Just(Request::Another),
    ]
}

fn view() -> impl Strategy<Value = View> {
    prop_oneof![
        5 => Just(View::Right),
        1 => Just(View::OtherFence),
        1 => Just(View::OtherRevision),
        2 => Just(View::First),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_sequences_of_operations_give_the_same_results_as_the_reference_model() {
    let config = Config {
        cases: HISTORIES,
        rng_seed: match std::env::var("PROPTEST_RNG_SEED") {
            Ok(seed) => RngSeed::Fixed(seed.parse().expect("PROPTEST_RNG_SEED is a number")),
            // Every run has the same random sequences, so you can reproduce a failure.
            Err(_) => RngSeed::Fixed(0x1a7c_4ee1),
        },
        failure_persistence: None,
        max_shrink_iters: 400,
        ..Config::default()
    };
    let runtime = tokio::runtime::Handle::current();
    let play = move || {
        let mut runner = TestRunner::new(config);
        runner.run(&prop::collection::vec(step(), STEPS), |history| {
            runtime.block_on(async {
                Play::start().await.run(history).await;
            });
            Ok(())
        })
    };
    // A thread of its own, since a runtime's threads must not block.
    if let Err(failure) = tokio::task::spawn_blocking(play).await.unwrap() {
        panic!("{failure}");
    }
}

/// The reference model: `core` alone, with all records in memory.
#[derive(Default)]
struct Model {
    records: BTreeMap<Identity, Record>,
    accounts: BTreeMap<AccountId, Account>,
    counts: Counts,
    /// Each server's last reading of the store's clock.
    servers: [Moment; SERVERS],
}

impl Model {
    /// Records that the store answered `server` at `now`. A long gap since the previous answer counts as an outage.
    fn heard(&mut self, server: usize, now: StoreTime) -> Moment {
        let last = &mut self.servers[server];
        let resumed_at = if now.since(last.now) > SILENCE { now } else { last.resumed_at };
        *last = Moment { now, resumed_at, is_clock_in_doubt: false };
        *last
    }

    fn apply(&mut self, server: usize, operation: &Operation, now: StoreTime) -> Reply {
        let moment = self.heard(server, now);
        if let Event::Filter { void_after, .. } = operation.event
            && now > void_after
        {
            return Reply::Void;
        }
        let record = self.records.remove(&operation.identity);
        let step = transition::apply(record, &operation.event, &moment.into());
        self.counts.add_all(&step.counts);
        self.records.extend(step.record.map(|record| (operation.identity, record)));
        step.reply
    }

    fn get(&self, identity: Identity, now: StoreTime) -> Option<&Record> {
        self.records.get(&identity).filter(|record| !record.has_expired(now, false))
    }

    fn sweep(&mut self, now: StoreTime) {
        self.records.retain(|_, record| {
            let expired = transition::expired(record, &transition::Env::new(now, StoreTime(0)));
            self.counts.add_all(&expired.unwrap_or_default());
            expired.is_none()
        });
    }
}

/// The state of one random test sequence while it runs.
struct Play {
    world: World,
    servers: [Arc<Driver>; SERVERS],
    /// Each server's accounts of retry budgets.
    accounts: [Accounts; SERVERS],
    model: Model,
    /// The ticket from the last granted claim, by key and execution.
    tickets: BTreeMap<(u8, u8), Ticket>,
    first_seen: BTreeMap<u8, Seen>,
    last: Vec<Operation>,
    /// The server that is asked next.
    turn: usize,
}

impl Play {
    async fn start() -> Self {
        let world = World::start().await;
        let servers = [world.driver(), world.another().await];
        let mut model = Model::default();
        for server in 0..SERVERS {
            model.heard(server, world.now());
        }
        let (tickets, first_seen, last) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        let accounts = servers.each_ref().map(|server| Accounts::new(server.side_data().clone()));
        Self { world, servers, accounts, model, tickets, first_seen, last, turn: 0 }
    }

    async fn run(mut self, history: Vec<Step>) {
        for step in history {
            self.step(step).await;
            self.compare().await;
        }
        let now = self.world.now();
        let open = |(identity, record): (&Identity, &Record)| {
            let is_open = record.unresolved() && !record.has_expired(now, false);
            is_open.then(|| (*identity, record.clone()))
        };
        let expected: Vec<_> = self.model.records.iter().filter_map(open).collect();
        assert_eq!(self.world.listed(2).await, expected);
    }

    async fn step(&mut self, step: Step) {
        match step {
            Step::Batch(acts) => {
                let mut batch = Vec::new();
                let mut claims = Vec::new();
                for (key, act) in acts {
                    let event = self.event(key, act).await;
                    if let Event::Filter { event: FilterEvent::Claim(claim), .. } = &event {
                        claims.push((batch.len(), key, claim.clone()));
                    }
                    batch.push(Operation { identity: identity(key), event });
                }
                let replies = self.apply(&batch).await;
                for (at, key, claim) in claims {
                    if let Reply::Claimed(claimed) = &replies[at] {
                        let ticket = claim.ticket(claimed.clone());
                        self.tickets.insert((key, claim.execution.0[0]), ticket);
                    }
                }
                self.last = batch;
            }
            Step::Repeat => {
                let last = self.last.clone();
                self.apply(&last).await;
            }
            Step::Pass(duration) => {
                let mut left = micros(duration);
                while left > 0 {
                    let part = left.min(micros(SILENCE));
                    self.world.clock.advance(part);
                    for (at, server) in self.servers.iter().enumerate() {
                        self.model.heard(at, server.ping().await.unwrap());
                    }
                    left -= part;
                }
            }
            Step::Outage(duration) => self.world.outage(duration),
            Step::Post(postings) => self.post(postings).await,
            Step::Sweep => {
                let now = self.world.now();
                self.model.sweep(now);
                let swept = self.server().sweep(None, 1000).await.unwrap();
                assert_eq!(swept.next, None);
            }
        }
    }

    /// The next server, in round-robin order.
    fn server(&mut self) -> Arc<Driver> {
        self.turn = (self.turn + 1) % SERVERS;
        Arc::clone(&self.servers[self.turn])
    }

    async fn post(&mut self, postings: Vec<(usize, u64, Entry)>) {
        let posting = |(at, firsts, entry)| {
            let (id, limits): (AccountId, Limits) = accounts().swap_remove(at);
            (id, Posting { limits, firsts, entry })
        };
        let postings: Vec<_> = postings.into_iter().map(posting).collect();
        let (now, accounts) = (self.world.now(), &mut self.model.accounts);
        let post = |(id, posting): &(AccountId, Posting)| {
            Ok(accounts.entry(id.clone()).or_default().post(posting, now))
        };
        let expected: Vec<_> = postings.iter().map(post).collect();
        self.turn = (self.turn + 1) % SERVERS;
        let posted = self.accounts[self.turn].post(postings.clone()).await;
        assert_eq!(posted, expected, "answers to {postings:#?}");
    }

    /// Applies `batch` to a real server and to the in-memory reference model, and compares their replies.
    async fn apply(&mut self, batch: &[Operation]) -> Vec<Reply> {
        if batch.is_empty() {
            return Vec::new();
        }
        let (now, server) = (self.world.now(), self.server());
        let applied = server.apply(batch.to_vec()).await.unwrap();
        let turn = self.turn;
        let replies: Vec<_> =
            batch.iter().map(|operation| self.model.apply(turn, operation, now)).collect();
        let expected: Vec<_> = replies.iter().cloned().map(Ok).collect();
        assert_eq!(applied.results, expected, "answers to {batch:#?}");
        assert_eq!(applied.now, now);
        replies
    }

    /// Compares the store's records and counters with those of the in-memory reference model.
    async fn compare(&mut self) {
        // The first server reads the records, and so learns the store's time.
        self.model.heard(0, self.world.now());
        for key in 0..KEYS {
            let expected = self.model.get(identity(key), self.world.now());
            assert_eq!(self.world.record(key).await.as_ref(), expected, "record {key}");
        }
        assert_eq!(self.world.counts().await, self.model.counts);
    }

    async fn event(&mut self, key: u8, act: Act) -> Event {
        match act {
            Act::Claim { execution, request, terms, late } => {
                let now = self.world.now();
                let void_after = if late { StoreTime(now.0 - 1) } else { now };
                let claim = claim_of(execution, request, terms);
                Event::Filter { void_after, event: FilterEvent::Claim(claim) }
            }
            Act::Renew(execution) => in_time(FilterEvent::Renew(self.ticket(key, execution))),
            Act::Complete { execution, small, other } => {
                let mut ticket = self.ticket(key, execution);
                if other {
                    ticket.candidate = candidate(2, "old");
                }
                let outcome = response(if small { 0 } else { execution });
                in_time(FilterEvent::Complete { ticket, outcome })
            }
            Act::Fail { execution, kind, answered, retry_after, status } => {
                let ticket = self.ticket(key, execution);
                let failed = fail(&ticket, kind);
                in_time(FilterEvent::Fail(Fail {
                    fence: failed.fence.filter(|_| answered),
                    fingerprint: failed.fingerprint.filter(|_| answered),
                    status: failed.status.filter(|_| status),
                    retry_after,
                    ..failed
                }))
            }
            Act::Release { force, view } => {
                self.operator(
                    key,
                    view,
                    OperatorEvent::Release { force, accepts_other_keys: false },
                )
                .await
            }
            Act::Resolve { force, view } => {
                let event = OperatorEvent::Resolve { outcome: response(99), force };
                self.operator(key, view, event).await
            }
            Act::Forget { view } => self.operator(key, view, OperatorEvent::Forget).await,
        }
    }

    async fn operator(&mut self, key: u8, view: View, event: OperatorEvent) -> Event {
        let record = self.model.get(identity(key), self.world.now());
        let right = record.map_or(Seen { fence: Fence(1), revision: 1 }, |record| Seen {
            fence: record.fence,
            revision: record.revision,
        });
        let first = *self.first_seen.entry(key).or_insert(right);
        let seen = match view {
            View::Right => right,
            View::OtherFence => Seen { fence: Fence(right.fence.0 + 1), ..right },
            View::OtherRevision => Seen { revision: right.revision + 1, ..right },
            View::First => first,
        };
        Event::Operator { seen, event }
    }

    /// The ticket of `execution` for `key`. If it never claimed, makes up a ticket, as if the store had lost the
    /// record.
    fn ticket(&self, key: u8, execution: u8) -> Ticket {
        self.tickets.get(&(key, execution)).cloned().unwrap_or_else(|| Ticket {
            execution: crate::support::execution(execution),
            fence: Fence(self.world.now().0 - u64::from(execution)),
            attempt: 2,
            sent: 2,
            candidate: candidate(1, "old"),
            terms: terms(OnAmbiguous::Reexecute),
            subject: subject(),
            gateway: "lost".to_owned(),
        })
    }
}

fn in_time(event: FilterEvent) -> Event {
    Event::Filter { void_after: StoreTime(u64::MAX), event }
}

/// Three retry budgets with widely different limits: one for a whole rule, and two for the same client.
fn accounts() -> Vec<(AccountId, Limits)> {
    let account = |client: Option<&str>, limits: Limits| {
        let id = AccountId {
            namespace: "prod".to_owned(),
            rule: "payments".to_owned(),
            client: client.map(str::to_owned),
            window_s: limits.window_s,
        };
        (id, limits)
    };
    vec![
        account(None, Limits { ratio_permille: 333, min_per_s: 1, window_s: 10 }),
        account(Some("acme"), Limits { ratio_permille: 100, min_per_s: 0, window_s: 1 }),
        account(Some("acme"), Limits { ratio_permille: 1000, min_per_s: 2, window_s: 3600 }),
    ]
}

fn claim_of(execution: u8, request: Request, at: usize) -> Claim {
    let (old, new) = (candidate(1, "old"), candidate(1, "new"));
    let candidates = match request {
        Request::One => vec![old],
        Request::OneUnderBothSecrets => vec![new, old],
        Request::OneUnderTheNewSecret => vec![new],
        Request::Another => vec![candidate(2, "old"), candidate(2, "new")],
    };
    let all = [
        terms(OnAmbiguous::Reexecute),
        Terms { lease: LEASE / 2, ..terms(OnAmbiguous::Reexecute) },
        Terms { attempts_max: 2, ttl: TTL / 2, ..terms(OnAmbiguous::Reexecute) },
        Terms { attempts_max: 4, ..terms(OnAmbiguous::Hold) },
    ];
    let (_, limits) = accounts().swap_remove(0);
    let limited = Budget { rule: Some(limits), client: None };
    let budget = if at < all.len() { Budget::default() } else { limited };
    let waited = at % all.len() == 1;
    Claim { candidates, terms: all[at % all.len()], budget, waited, ..claim(execution) }
}
