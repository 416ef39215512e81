use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use latchkey_core::budget::{Budget, Denied, Scope};
use latchkey_core::fingerprint::{Candidate, Fingerprint, PartDigests};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claim, Claimed, Event, Fail, FailKind, FilterEvent, Operation, Reply, Ticket, Timing, Verdict,
};
use latchkey_core::record::{ExecutionId, Fence, FinalKind, OnAmbiguous, Subject, Terms};
use latchkey_core::seal::Sealed;

use super::*;
use crate::faulty::{Fault, Faulty};
use crate::tables::Sweep;
use crate::{Collection, Driver, Store, StoreClock};

/// When the test clock starts, in Unix seconds. It is on a minute boundary.
const START: u64 = 1_800_000_000;
const LEASE: Duration = Duration::from_secs(15);

/// A driver over a faulty store, at the time [`START`].
struct World {
    clock: StoreClock,
    store: Arc<Faulty>,
    driver: Arc<Driver>,
}

impl World {
    async fn start() -> Self {
        let clock = StoreClock::manual(StoreTime(START * 1_000_000));
        let (store, driver) = Faulty::empty(&clock).await;
        Self { clock, store, driver }
    }

    async fn rows(&self, width: Width) -> Vec<Row> {
        read(&self.driver, width, 0, u64::MAX).await.unwrap()
    }

    /// The start of each time bucket, in s after [`START`], and the sum of its counts.
    async fn sums(&self, width: Width) -> Vec<(u64, u64)> {
        let mut sums = BTreeMap::new();
        for row in self.rows(width).await {
            *sums.entry(row.start_s - START).or_default() += row.n;
        }
        sums.into_iter().collect()
    }
}

fn operation(event: FilterEvent) -> Operation {
    let event = Event::Filter { void_after: StoreTime(u64::MAX), event };
    Operation { identity: Identity([1; 32]), event }
}

fn subject(rule: &str, client: &str) -> Subject {
    let (rule, client) = (rule.to_owned(), client.to_owned());
    Subject { namespace: "test".into(), rule, client, key: "k".into(), ..Subject::default() }
}

fn terms() -> Terms {
    Terms {
        on_ambiguous: OnAmbiguous::Hold,
        attempts_max: 3,
        lease: LEASE,
        ttl: Duration::from_mins(1),
        held_ttl: Duration::from_mins(1),
        strangers: None,
        derives_key: None,
        second_person: false,
        label_repeats: false,
        outcomes: 0,
    }
}

fn candidate() -> Candidate {
    let fingerprint = Fingerprint { version: 1, secret: "a".into(), digest: [1; 32] };
    Candidate {
        fingerprint,
        upstream_key: "derived".into(),
        recipe: 0,
        parts: PartDigests::default(),
    }
}

fn claim(rule: &str, client: &str) -> Operation {
    operation(FilterEvent::Claim(Claim {
        execution: ExecutionId([1; 16]),
        candidates: vec![candidate()],
        terms: terms(),
        subject: subject(rule, client),
        gateway: "edge-1".into(),
        budget: Budget::default(),
        waited: false,
        age: Duration::ZERO,
        heeds_loss: false,
        has_default_loss: false,
        only_looks: false,
        deliveries: Vec::new(),
        is_brief: false,
        previous: Vec::new(),
    }))
}

fn ticket(rule: &str, client: &str) -> Ticket {
    Ticket {
        execution: ExecutionId([1; 16]),
        fence: Fence(1),
        attempt: 1,
        sent: 1,
        candidate: candidate(),
        terms: terms(),
        subject: subject(rule, client),
        gateway: "edge-1".into(),
    }
}

fn outcome() -> Sealed {
    Sealed { status: 201, kind: FinalKind::of(201, None), ..Sealed::default() }
}

fn complete(rule: &str, client: &str) -> Operation {
    operation(FilterEvent::Complete { ticket: ticket(rule, client), outcome: outcome() })
}

fn fail() -> Operation {
    operation(FilterEvent::Fail(Fail {
        execution: ExecutionId([1; 16]),
        fence: None,
        fingerprint: None,
        kind: FailKind::NeverSent,
        status: None,
        retry_after: Duration::ZERO,
        subject: subject("payments", "acme"),
        timing: Timing::InTime,
    }))
}

fn claimed(attempt: u32, repeated: bool) -> Reply {
    let (candidate, terms) = (candidate(), terms());
    Reply::Claimed(Claimed {
        fence: Fence(1),
        attempt,
        sent: attempt,
        earlier_may_have_succeeded: false,
        may_meet_open_call: false,
        earlier_may_have_acted: false,
        repeated,
        lease_left: LEASE - Duration::from_micros(1),
        candidate,
        terms,
    })
}

fn note(operation: &Operation, reply: &Reply) -> Note {
    Note::new(CountedOperation::of(operation), reply)
}

/// Counts one replayed request for each of `clients` at `at_s`.
fn replay(statistics: &Statistics, at_s: u64, clients: &[(&str, &str)]) {
    let replayed = Reply::NotClaimed(Verdict::Completed(outcome()));
    let notes: Vec<_> =
        clients.iter().map(|(rule, client)| note(&claim(rule, client), &replayed)).collect();
    statistics.note(StoreTime(at_s * 1_000_000 + 1), Duration::ZERO, &notes);
}

#[test]
fn each_reply_to_an_operation_counts_under_at_most_one_statistic() {
    let refused = |verdict| Reply::NotClaimed(verdict);
    let denied = Denied { quota: 1, after: Duration::from_micros(1) };
    let over = Verdict::OverBudget { scope: Scope::Rule, denied, window_s: 10 };
    let claims = [
        (claimed(1, false), Some(Statistic::FirstExecutions)),
        (claimed(2, false), Some(Statistic::ReExecutions)),
        (claimed(1, true), None),
        (refused(Verdict::Completed(outcome())), Some(Statistic::Replays)),
        (
            refused(Verdict::InProgress {
                age: Duration::from_micros(1),
                lease_left: Duration::from_micros(1),
            }),
            Some(Statistic::Conflicts),
        ),
        (refused(Verdict::Mismatch(Vec::new())), Some(Statistic::Mismatches)),
        (
            refused(Verdict::RetryLater { after: Duration::from_micros(1) }),
            Some(Statistic::RetryLater),
        ),
        (refused(Verdict::Held { last_status: None }), Some(Statistic::Held)),
        (
            refused(Verdict::Asking { last_status: None, has_open_call: false }),
            Some(Statistic::Asking),
        ),
        (refused(Verdict::Exhausted { last_status: None }), Some(Statistic::Exhausted)),
        (refused(over), Some(Statistic::OverBudget)),
        (refused(Verdict::Spent), None),
        (Reply::Void, None),
    ];
    let fenced = Reply::Fenced(Verdict::Mismatch(Vec::new()));
    for (reply, what) in claims {
        assert_eq!(note(&claim("r", "c"), &reply).what, what, "{reply:?}");
    }
    for (reply, done, failed) in [
        (Reply::Reported, Some(Statistic::Completions), Some(Statistic::Failures)),
        (fenced.clone(), Some(Statistic::Fenced), Some(Statistic::Fenced)),
        (Reply::Gone, None, None),
        (Reply::Void, None, None),
    ] {
        assert_eq!(note(&complete("r", "c"), &reply).what, done, "{reply:?}");
        assert_eq!(note(&fail(), &reply).what, failed, "{reply:?}");
    }
    let renewal = operation(FilterEvent::Renew(ticket("r", "c")));
    assert_eq!(note(&renewal, &fenced).what, None, "its completion will count");
}

#[test]
fn a_reply_not_sent_to_the_gateway_is_counted_in_statistics_only_if_it_grants_a_claim() {
    let again = |reply| note(&claim("r", "c"), &reply).unanswered().what;
    assert_eq!(again(claimed(1, false)), Some(Statistic::FirstExecutions));
    assert_eq!(again(Reply::NotClaimed(Verdict::Completed(outcome()))), None);
}

#[tokio::test]
async fn a_batch_is_counted_by_rule_client_and_latency() {
    let (statistics, world) = (Statistics::default(), World::start().await);
    let notes = [
        note(&claim("r", "a"), &claimed(1, false)),
        note(&claim("r", "a"), &Reply::NotClaimed(Verdict::Mismatch(Vec::new()))),
        note(&complete("r", "b"), &Reply::Reported),
        note(&fail(), &Reply::Reported),
        note(
            &operation(FilterEvent::Renew(ticket("r", "a"))),
            &Reply::Renewed { lease_left: Duration::from_micros(1) },
        ),
    ];
    statistics.note(StoreTime(START * 1_000_000), Duration::from_millis(3), &notes);
    statistics.flush(&world.driver).await.unwrap();
    statistics.flush(&world.driver).await.unwrap();
    let rows = world.rows(Width::TenSeconds).await;
    let found: Vec<_> = rows.iter().map(|it| (&*it.rule, &*it.client, it.what, it.n)).collect();
    assert_eq!(
        found,
        [
            ("payments", "acme", Statistic::Failures, 1),
            ("r", "a", Statistic::FirstExecutions, 1),
            ("r", "a", Statistic::Mismatches, 1),
            ("r", "a", Statistic::ClaimTime(2), 2),
            ("r", "b", Statistic::Completions, 1),
            ("r", "b", Statistic::CompleteTime(2), 1),
        ]
    );
    assert_eq!(world.store.puts.load(Ordering::SeqCst), 1, "nothing new is not written again");
}

#[tokio::test]
async fn counts_of_several_servers_add_up_and_repeated_flushes_do_not_count_twice() {
    let world = World::start().await;
    let servers = [Statistics::default(), Statistics::default()];
    for at_s in [START, START + 9, START + 10, START + 61] {
        for server in &servers {
            replay(server, at_s, &[("r", "c")]);
            server.flush(&world.driver).await.unwrap();
        }
    }
    // Each claim counts twice: as a replay, and in a latency bucket.
    assert_eq!(world.sums(Width::TenSeconds).await, [(0, 8), (10, 4), (60, 4)]);
    assert_eq!(world.sums(Width::Minute).await, [(0, 12), (60, 4)]);
    let between = read(&world.driver, Width::TenSeconds, START + 1, START + 11).await.unwrap();
    assert!(between.iter().all(|row| row.start_s == START + 10), "{between:?}");
}

#[tokio::test]
async fn time_buckets_of_statistics_are_readable_until_they_expire_and_are_then_deleted() {
    let (statistics, world) = (Statistics::default(), World::start().await);
    for minute in 0..2 {
        replay(&statistics, START + 60 * minute, &[("r", "c")]);
    }
    statistics.flush(&world.driver).await.unwrap();
    let number = async |width| world.sums(width).await.len();
    world.clock.advance((60 * 60 + 10) * 1_000_000);
    assert_eq!((number(Width::TenSeconds).await, number(Width::Minute).await), (1, 2));
    Sweep::new(world.driver.side_data()).run().await.unwrap();
    world.clock.advance(23 * 60 * 60 * 1_000_000);
    assert_eq!(number(Width::Minute).await, 2);
    world.clock.advance(60 * 1_000_000);
    Sweep::new(world.driver.side_data()).run().await.unwrap();
    let left = world.store.list(Collection::Statistics, None, 10).await.unwrap();
    assert_eq!((number(Width::Minute).await, left.len()), (1, 1));
}

#[tokio::test]
async fn clients_over_the_limit_are_counted_in_an_overflow_row() {
    let (statistics, world) = (Statistics::default(), World::start().await);
    for nth in 0..2 * PAIRS_MAX {
        replay(&statistics, START, &[("r", &format!("c{nth:04}")), (&format!("s{nth:04}"), "c")]);
        if nth % 100 == 0 {
            statistics.flush(&world.driver).await.unwrap();
        }
    }
    replay(&statistics, START + 59, &[("r", "c0000"), ("r", "new")]);
    replay(&statistics, START + 60, &[("r", "new")]);
    statistics.flush(&world.driver).await.unwrap();
    let mut rows = world.rows(Width::Minute).await;
    let next = rows.iter().any(|row| row.start_s > START && row.client == "new");
    assert!(next, "the next minute has room");
    rows.retain(|row| row.what == Statistic::Replays && row.start_s == START);
    assert_eq!(rows.len(), PAIRS_MAX);
    let n =
        |rule, client| rows.iter().find(|it| (&*it.rule, &*it.client) == (rule, client)).unwrap().n;
    assert_eq!(n("r", "c0000"), 2, "who is known stays known");
    assert!(n("r", OTHERS) > 700 && n(NO_RULE, OTHERS) > 700);
    assert_eq!(rows.iter().map(|row| row.n).sum::<u64>(), 4 * PAIRS_MAX as u64 + 2);
}

#[tokio::test]
async fn failed_writes_of_statistics_are_retried_and_only_the_latest_minutes_stay_in_memory() {
    let (statistics, world) = (Statistics::default(), World::start().await);
    world.store.fail_all(Fault::IsDown);
    for minute in 0..20 {
        replay(&statistics, START + 60 * minute, &[("r", "c")]);
        statistics.flush(&world.driver).await.unwrap_err();
    }
    world.store.recover();
    statistics.flush(&world.driver).await.unwrap();
    let found: Vec<_> = world.sums(Width::Minute).await.iter().map(|(at, _)| at / 60).collect();
    assert_eq!(found, (20 - SPANS_MAX as u64..20).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn a_slow_flush_does_not_overwrite_the_totals_of_a_later_one() {
    let (world, statistics) = (World::start().await, Statistics::default());
    world.store.fail_all(Fault::IsSlow);
    world.store.fail(1, 1);
    let count_and_flush = async || {
        statistics.add(START, ["test", "payments", "acme"], Statistic::Observed, 1);
        statistics.flush(&world.driver).await.unwrap();
    };
    futures_util::future::join(count_and_flush(), count_and_flush()).await;
    assert_eq!(world.sums(Width::Minute).await, [(0, 2)]);
}
