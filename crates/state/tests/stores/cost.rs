//! How many round trips to the store a request takes. `tests/cost/` counts the same for the filter.

#[expect(dead_code, reason = "the tests of the driver use the rest")]
#[path = "../driver/support.rs"]
mod requests;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use latchkey_core::config::Config;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claim, Event, FailKind, FilterEvent, Operation, OperatorEvent, Reply, Seen, Ticket, Verdict,
};
use latchkey_core::record::counter::Counts;
use latchkey_core::record::order::OrderDigest;
use latchkey_core::record::{FinalKind, OnAmbiguous, Subject, SubjectKind, Terms};
use latchkey_core::seal::Sealed;
use latchkey_core::time::StoreTime;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{
    Addition, Answers, Collection, Driver, Name, Store, StoreClock, StoreError, SwapResult, Value,
    Write,
};

use self::requests::{
    claim_under, claiming, completing, execution, fail, in_time, response, subject,
};
use crate::support::Fixture;
use crate::support::postgres::Postgres;
use crate::support::redis::Redis;
use crate::support::sqlite::Sqlite;

const KEPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/cost/store.txt");

/// Counts sequential requests to the store. Concurrent requests count as one round trip.
#[derive(Debug)]
struct Counted {
    store: Arc<dyn Store>,
    round_trips: AtomicU64,
}

#[async_trait]
impl Store for Counted {
    async fn swap(
        &self,
        of: Collection,
        writes: Vec<Write>,
    ) -> Vec<Result<SwapResult, StoreError>> {
        self.swap_and_add(of, writes, &[]).await.results
    }

    async fn swap_and_add(&self, of: Collection, writes: Vec<Write>, new: &[Addition]) -> Answers {
        let before = self.round_trips.load(Ordering::SeqCst);
        // On a slow machine, a write would miss its deadline and be sent again.
        let without_deadline = |write| Write { void_after: StoreTime(u64::MAX), ..write };
        let writes = writes.into_iter().map(without_deadline).collect();
        // Yield, so that concurrent requests start before this request ends, however fast the store is.
        tokio::task::yield_now().await;
        let answers = self.store.swap_and_add(of, writes, new).await;
        self.round_trips.fetch_max(before + 1, Ordering::SeqCst);
        answers
    }

    async fn list(
        &self,
        _: Collection,
        _: Option<Name>,
        _: usize,
    ) -> Result<Vec<(Name, Value)>, StoreError> {
        unreachable!("no request lists entries")
    }

    async fn counts(&self) -> Result<Counts, StoreError> {
        unreachable!("no request reads the counts")
    }
}

/// How a request ends in these scenarios.
#[derive(Clone, Copy)]
enum End {
    Paid,
    Declined,
    /// The service has done nothing, so the request may run again.
    Failed,
    /// The request's outcome is unknown, and an operator releases the key.
    Released,
    /// The request gets a stored response, and does not run.
    Replayed,
}

/// A request's name in `tests/cost/store.txt`, the number of its key, and how the request ends.
type Step = (&'static str, u8, End);

/// The scenarios: a rule's name, its extra JSON fields, and the requests that are sent for one order.
const PATHS: [(&str, &str, &[Step]); 3] = [
    (
        "plain",
        "",
        &[("first", 1, End::Failed), ("retry", 1, End::Paid), ("replay", 1, End::Replayed)],
    ),
    (
        "label",
        r#""label": "body:order","#,
        &[
            ("first", 1, End::Failed),
            ("retry", 1, End::Declined),
            ("second key", 2, End::Paid),
            ("replay", 2, End::Replayed),
        ],
    ),
    (
        "once_per",
        r#""once_per": "body:order","#,
        &[
            ("first card", 1, End::Declined),
            ("second card", 2, End::Released),
            ("card after a release", 3, End::Declined),
            ("fourth card", 4, End::Failed),
            ("retry", 4, End::Paid),
            ("replay", 4, End::Replayed),
        ],
    ),
];

fn claim(rule: &str, order: u8, key: u8, step: usize, at_once: u8) -> (Identity, Claim) {
    let name = format!("{rule} {at_once} {order}");
    let digest = [[order, at_once]; 16].concat().try_into().unwrap();
    let subject = Subject {
        key: format!("{name} {key}"),
        label: if rule == "plain" { String::new() } else { name },
        kind: if rule == "once_per" {
            SubjectKind::order(OrderDigest(digest))
        } else {
            SubjectKind::Key
        },
        ..subject()
    };
    let usual = claim_under(1, OnAmbiguous::Hold);
    let execution = execution(step as u8 + 1);
    // Use long leases, so that none expires on a slow machine.
    let terms =
        Terms { lease: Duration::from_mins(10), ttl: Duration::from_hours(1), ..usual.terms };
    (
        Identity::of(&subject),
        Claim { subject, execution, terms, deliveries: vec![[key; 32]], ..usual },
    )
}

async fn apply(driver: &Driver, operations: Vec<Operation>) -> Vec<Reply> {
    driver.apply(operations).await.unwrap().results.into_iter().map(Result::unwrap).collect()
}

fn report(identity: Identity, ticket: &Ticket, end: End) -> Operation {
    let declined = Sealed { status: 402, kind: FinalKind::of(402, None), ..response(1) };
    let failing =
        |kind| Operation { identity, event: in_time(FilterEvent::Fail(fail(ticket, kind))) };
    match end {
        End::Paid => completing(identity, ticket, response(1)),
        End::Declined => completing(identity, ticket, declined),
        End::Failed => failing(FailKind::NotDone),
        End::Released => failing(FailKind::Ambiguous),
        End::Replayed => panic!("a replay has run"),
    }
}

async fn release(driver: &Driver, identities: impl Iterator<Item = Identity>) {
    let mut releases = Vec::new();
    for identity in identities {
        let record = driver.get(identity).await.unwrap().unwrap();
        let seen = Seen { fence: record.fence, revision: record.revision };
        let event = OperatorEvent::Release { force: true, accepts_other_keys: false };
        releases.push(Operation { identity, event: Event::Operator { seen, event } });
    }
    apply(driver, releases).await;
}

/// Counts round trips to `store`. Returns the lines for `tests/cost/store.txt`, and for each rule the most round
/// trips that a claim took.
async fn count(store: Arc<dyn Store>) -> (String, BTreeMap<&'static str, u64>) {
    let store = Arc::new(Counted { store, round_trips: AtomicU64::new(0) });
    let so_far = || store.round_trips.load(Ordering::SeqCst);
    let (mut lines, mut most) = (String::new(), BTreeMap::new());
    for (rule, _, steps) in PATHS {
        for at_once in [1, 64] {
            for (step, (name, key, end)) in steps.iter().enumerate() {
                // Each request gets a new server with empty caches.
                let driver = Driver::new(store.clone(), StoreClock::system());
                driver.ping().await.unwrap();
                let claims: Vec<_> =
                    (0..at_once).map(|it| claim(rule, it, *key, step, at_once)).collect();
                let began = so_far();
                let operations =
                    claims.iter().map(|(identity, it)| claiming(*identity, it.clone()));
                let replies = apply(&driver, operations.collect()).await;
                let to_claim = so_far() - began;
                let mut reports = Vec::new();
                for ((identity, claim), reply) in claims.iter().zip(replies) {
                    if let Reply::Claimed(claimed) = reply {
                        reports.push(report(*identity, &claim.ticket(claimed), *end));
                    } else {
                        let is_replay = matches!(reply, Reply::NotClaimed(Verdict::Completed(_)));
                        assert!(
                            is_replay && matches!(end, End::Replayed),
                            "{rule}, {name}: {reply:?}"
                        );
                    }
                }
                if !reports.is_empty() {
                    apply(&driver, reports).await;
                }
                driver.bookkeeping().labels.flush().await.unwrap();
                let after = so_far() - began - to_claim;
                writeln!(
                    lines,
                    "{rule}, {name}, {at_once} at once: {to_claim} to claim, {after} after"
                )
                .unwrap();
                most.entry(rule).and_modify(|it| *it = to_claim.max(*it)).or_insert(to_claim);
                if matches!(end, End::Released) {
                    release(&driver, claims.iter().map(|(identity, _)| *identity)).await;
                    driver.bookkeeping().labels.flush().await.unwrap();
                }
            }
        }
    }
    (lines, most)
}

#[tokio::test]
async fn round_trips_to_each_store_match_the_baseline_and_the_maximum_that_a_rule_predicts() {
    let (lines, most) = count(Arc::new(MemoryStore::new(StoreClock::system()))).await;
    if std::env::var_os("LATCHKEY_UPDATE").is_some() {
        std::fs::write(KEPT, &lines).unwrap();
    }
    let kept = std::fs::read_to_string(KEPT).unwrap();
    assert_eq!(lines, kept, "if a change is worth this, run the test with LATCHKEY_UPDATE=1");
    let (sqlite, redis, postgres) =
        tokio::join!(Sqlite::start(), Redis::start(), Postgres::start());
    for store in [sqlite.store(), redis.store(), postgres.store()] {
        assert_eq!(count(Arc::clone(&store)).await.0, kept, "{store:?}");
    }
    for (name, fields, _) in PATHS {
        // The check for lost data adds one round trip to each of these counts.
        let fields = format!(r#"{fields} "on_store_loss": "continue","#);
        let json = format!(
            r#"{{ "rules": [ {{ {fields} "paths": ["/pay"], "client": {{ "header": "x-id" }} }} ] }}"#
        );
        let config = Config::from_json(json.as_bytes()).unwrap();
        assert_eq!(config.rules[0].round_trips(), most[name], "{name}");
    }
}
