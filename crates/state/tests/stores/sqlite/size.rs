//! How much of the SQLite file a key takes, and how much a payment writes.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use latchkey_core::budget::Budget;
use latchkey_core::fingerprint::{Candidate, Fingerprint, PartDigests};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Event, FilterEvent, Operation, Reply};
use latchkey_core::record::{ExecutionId, FinalKind, OnAmbiguous, Sealed, Subject, Terms};
use latchkey_core::time::DAY;
use latchkey_state::Driver;
use latchkey_state::open::drive;
use rusqlite::Connection;

use crate::support::EVER;
use crate::support::sqlite::open;

/// What an encrypted response has besides its body: a few headers, and the cipher's tag.
const SEAL_BYTES: usize = 110;

pub(super) async fn driver(path: &Path) -> Arc<Driver> {
    drive(Arc::new(open(path).unwrap())).await.unwrap()
}

/// A text of the length of a UUID.
fn random_id() -> String {
    std::iter::repeat_with(fastrand::alphanumeric).take(36).collect()
}

fn random_bytes<const N: usize>() -> [u8; N] {
    std::array::from_fn(|_| fastrand::u8(..))
}

pub(super) fn new_claim() -> Claim {
    let fingerprint = Fingerprint { version: 1, secret: "1".to_owned(), digest: random_bytes() };
    Claim {
        execution: ExecutionId(random_bytes()),
        candidates: vec![Candidate {
            fingerprint,
            recipe: 0,
            upstream_key: random_id(),
            parts: PartDigests::default(),
        }],
        terms: Terms {
            on_ambiguous: OnAmbiguous::Hold,
            attempts_max: 3,
            lease: DAY,
            ttl: DAY,
            held_ttl: 30 * DAY,
            strangers: None,
            derives_key: None,
            second_person: false,
            label_repeats: false,
            outcomes: 0,
        },
        subject: Subject {
            namespace: "production".to_owned(),
            rule: "payments".to_owned(),
            client: "merchant-1042".to_owned(),
            key: random_id(),
            request: "POST /v1/payments".to_owned(),
            request_id: random_id(),
            ..Subject::default()
        },
        gateway: "gateway-7d9f8b6c5-x2x4k".to_owned(),
        budget: Budget::default(),
        waited: false,
        age: Duration::ZERO,
        heeds_loss: false,
        has_default_loss: false,
        only_looks: false,
        deliveries: vec![random_bytes()],
        is_brief: false,
        previous: Vec::new(),
    }
}

pub(super) fn operation(subject: &Subject, event: FilterEvent) -> Operation {
    Operation { identity: Identity::of(subject), event: Event::Filter { void_after: EVER, event } }
}

/// Claims `keys` new keys in one batch, and completes them in another. Returns the claims.
pub(super) async fn pay(driver: &Driver, keys: usize, body_bytes: usize) -> Vec<Claim> {
    let claims: Vec<_> = std::iter::repeat_with(new_claim).take(keys).collect();
    let claiming = claims.iter().map(|it| operation(&it.subject, FilterEvent::Claim(it.clone())));
    let replies = driver.apply(claiming.collect()).await.unwrap().results;
    let mut completions = Vec::new();
    for (claim, reply) in claims.iter().zip(replies) {
        let Ok(Reply::Claimed(claimed)) = reply else { panic!("not claimed: {reply:?}") };
        let outcome = Sealed {
            status: 201,
            kind: FinalKind::of(201, None),
            version: 1,
            secret: "1".to_owned(),
            salt: random_bytes(),
            text: vec![7; body_bytes + SEAL_BYTES],
            ..Sealed::default()
        };
        let complete = FilterEvent::Complete { ticket: claim.ticket(claimed), outcome };
        completions.push(operation(&claim.subject, complete));
    }
    driver.apply(completions).await.unwrap();
    let (running, _) = driver.open(None, 1).await.unwrap();
    assert!(running.is_empty(), "not completed: {running:?}");
    claims
}

#[tokio::test]
async fn a_key_takes_at_most_its_response_plus_1200_bytes_in_the_sqlite_file() {
    const KEYS: usize = 64;
    let folder = tempfile::tempdir().unwrap();
    let driver = driver(&folder.path().join("state.sqlite")).await;
    // The wasted space depends on where in a SQLite page the response ends. These sizes reach every part of a page.
    for body_bytes in (1_500..=4_000).step_by(61) {
        let before = driver.space().await.unwrap().used;
        for _ in 0..4 {
            pay(&driver, KEYS / 4, body_bytes).await;
        }
        driver.bookkeeping().search.flush().await.unwrap();
        let key_bytes = (driver.space().await.unwrap().used - before) as usize / KEYS;
        assert!(key_bytes <= body_bytes + 1_200, "{key_bytes} bytes for a body of {body_bytes}");
    }
}

#[tokio::test]
async fn a_payment_writes_at_most_14_kb_to_the_write_ahead_log() {
    // Few enough that no checkpoint resets the WAL.
    const PAYMENTS: u64 = 50;
    let folder = tempfile::tempdir().unwrap();
    let driver = driver(&folder.path().join("state.sqlite")).await;
    let log_bytes = || std::fs::metadata(folder.path().join("state.sqlite-wal")).unwrap().len();
    let before = log_bytes();
    for _ in 0..PAYMENTS {
        pay(&driver, 1, 1_500).await;
    }
    let payment_bytes = (log_bytes() - before) / PAYMENTS;
    assert!((1_500..=14_000).contains(&payment_bytes), "{payment_bytes} bytes");
}

#[tokio::test]
async fn a_sqlite_file_of_an_older_version_keeps_its_large_page_size_and_still_works() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("state.sqlite");
    let older = Connection::open(&path).unwrap();
    older.execute_batch("PRAGMA page_size = 4096; PRAGMA journal_mode = wal").unwrap();
    drop(older);
    let driver = driver(&path).await;
    pay(&driver, 16, 1_500).await;
    let file = Connection::open(&path).unwrap();
    let page_bytes: u64 = file.pragma_query_value(None, "page_size", |row| row.get(0)).unwrap();
    assert_eq!(page_bytes, 4096);
}
