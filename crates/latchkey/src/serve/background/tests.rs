use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use latchkey_admin_api::{AuditLog, GatewaySecrets, SecretFile};
use latchkey_core::data_loss::{LARGE_JUMP, STEADY};
use latchkey_core::time::{StoreTime, micros};
use latchkey_state::driver::PING_INTERVAL;
use latchkey_state::endpoint::{Endpoint, Tokens};
use latchkey_state::faulty::Faulty;
use latchkey_state::stores::StoreRisk;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{
    Change, Collection, Driver, Kept, Name, Store as _, StoreClock, Value, Write,
};
use tokio::runtime::Handle;
use tokio::task::JoinSet;

use super::{Context, ErrorKind, SWEEP_INTERVAL, TASKS, TaskStatuses};
use crate::serve::health::StoreHealth;
use crate::serve::tests::{START, start as start_store};

/// A server without an admin API, secrets or files, with an audit retention of an hour.
fn context(driver: &Arc<Driver>) -> Context {
    Context {
        setup: Arc::default(),
        driver: driver.clone(),
        endpoint: Endpoint::new(driver.clone(), Tokens::default()),
        health: Arc::new(StoreHealth::up()),
        admin: None,
        audit_log: Arc::new(AuditLog::new(driver.clone(), GatewaySecrets::None)),
        audit_retention: Duration::from_secs(3600),
        secrets: GatewaySecrets::None,
        token_file: None,
        stamp_file: None,
        certificate_sources: Vec::new(),
    }
}

/// Starts the tasks whose names begin with `prefix`. They run until the set is dropped.
fn start_tasks(context: &Context, prefix: &str) -> (JoinSet<()>, TaskStatuses) {
    let rows: Vec<_> = TASKS.iter().copied().filter(|row| row.name.starts_with(prefix)).collect();
    let mut running = JoinSet::new();
    let statuses = super::start(&rows, context, &Handle::current(), &mut running);
    (running, statuses)
}

#[test]
fn each_task_has_its_own_name_and_a_row_in_the_readme() {
    let table = include_str!("../../../README.md");
    let mut names = BTreeSet::new();
    for row in TASKS {
        assert!(names.insert(row.name), "two tasks are named {}", row.name);
        let start = format!("\n| `{}` |", row.name);
        assert!(table.contains(&start), "README.md lacks the task {}", row.name);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_runs_only_the_tasks_that_it_needs() {
    let (_, driver) = start_store().await;
    let (running, statuses) = start_tasks(&context(&driver), "");
    let names: Vec<_> = statuses.current().iter().map(|status| status.name).collect();
    assert_eq!(running.len(), names.len());
    assert!(names.contains(&"ping"), "{names:?}");
    for unneeded in ["save_stamp", "token_file", "certificates", "sign_tokens", "settlements"] {
        assert!(!names.contains(&unneeded), "{unneeded}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_invalid_file_counts_as_failing_until_it_is_corrected() {
    let (_, driver) = start_store().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "short").unwrap();
    let context = Context { token_file: Some(file.path().to_owned()), ..context(&driver) };
    let (_running, statuses) = start_tasks(&context, "token_file");
    tokio::time::sleep(Duration::from_secs(5)).await;
    let status = statuses.current()[0];
    assert_eq!((status.runs, status.failures, status.is_failing), (3, 3, true));
    assert_eq!(status.last_error, Some(ErrorKind::InvalidFile));
    std::fs::write(&file, "0123456789abcdef").unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(!statuses.current()[0].is_failing);
}

#[tokio::test(start_paused = true)]
async fn the_audit_log_is_signed_again_when_the_secrets_change_after_a_failure_and_hourly() {
    let (store, driver) = start_store().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "the-old-secret").unwrap();
    let secrets = GatewaySecrets::File(SecretFile::open(file.path().to_owned()));
    let (_running, statuses) =
        start_tasks(&Context { secrets, ..context(&driver) }, "sign_audit_log");
    // The paused clock moves only when the task has nothing to do.
    let runs_and_failures_after = async |seconds| {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let status = statuses.current()[0];
        (status.runs, status.failures)
    };
    assert_eq!(runs_and_failures_after(30).await, (1, 0));
    store.fail(0, usize::MAX);
    store.fails_lists.store(true, Ordering::SeqCst);
    std::fs::write(&file, "the-new-secret the-old-secret").unwrap();
    assert_eq!(runs_and_failures_after(5).await, (2, 1));
    store.fail(0, 0);
    store.fails_lists.store(false, Ordering::SeqCst);
    assert_eq!(runs_and_failures_after(30).await, (3, 1));
    assert_eq!(runs_and_failures_after(3600).await, (4, 1));
}

#[tokio::test(start_paused = true)]
async fn the_store_is_asked_every_interval_also_after_failures() {
    let (store, driver) = start_store().await;
    let context = context(&driver);
    let (_running, _) = start_tasks(&context, "ping");
    let health = context.health;
    tokio::time::sleep(PING_INTERVAL * 3 + PING_INTERVAL / 2).await;
    assert_eq!(store.swaps.load(Ordering::SeqCst), 4, "at once, and after each interval");
    store.fail(0, usize::MAX);
    tokio::time::sleep(PING_INTERVAL).await;
    assert!(health.ready(Instant::now()).is_err());
    store.fail(0, 0);
    tokio::time::sleep(PING_INTERVAL).await;
    assert_eq!(health.ready(Instant::now()), Ok(()));
}

/// Puts `count` expired entries into the store.
async fn put_expired(store: &Faulty, count: u16) {
    let put = |nth: u16| {
        let mut name = [0; 32];
        name[..2].copy_from_slice(&nth.to_be_bytes());
        let change = Change::Put(Value::new(Vec::new()), Kept::Until(StoreTime(1)));
        Write { change, ..Write::check(Name(name), None) }
    };
    let answers = store.store.swap(Collection::Records, (0..count).map(put).collect()).await;
    assert!(answers.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
async fn a_sweep_continues_until_it_is_done_and_repeats() {
    let (store, driver) = start_store().await;
    let left = async || {
        // Dropping them all says how many there were.
        store.store.drop_expired(usize::MAX).await.unwrap().entries
    };
    put_expired(&store, 1_700).await;
    let _running = start_tasks(&context(&driver), "sweep_");
    tokio::time::sleep(SWEEP_INTERVAL / 2).await;
    assert_eq!(left().await, 0, "in several steps");
    store.fail(0, usize::MAX);
    put_expired(&store, 10).await;
    tokio::time::sleep(SWEEP_INTERVAL).await;
    assert_eq!(left().await, 10, "the store is away");
    put_expired(&store, 10).await;
    store.fail(0, 0);
    tokio::time::sleep(SWEEP_INTERVAL + Duration::from_secs(1)).await;
    assert_eq!(left().await, 0, "which was not the end");
}

#[tokio::test(start_paused = true)]
async fn a_sweep_deletes_old_entries_of_the_audit_log() {
    let clock = StoreClock::manual(StoreTime(1_800_000_000_000_000));
    let driver = Arc::new(Driver::new(Arc::new(MemoryStore::new(clock.clone())), clock.clone()));
    driver.ping().await.unwrap();
    driver.side_data().audit_entries().append(vec!["old".to_owned(); 1_200]).await.unwrap();
    clock.advance(3_000_000_000);
    driver.side_data().audit_entries().append(vec!["new".to_owned()]).await.unwrap();
    clock.advance(1_000_000_000);
    let _running = start_tasks(&context(&driver), "sweep_");
    tokio::time::sleep(SWEEP_INTERVAL / 2).await;
    let left = driver.side_data().audit_entries().latest(None, 10).await.unwrap();
    assert_eq!(left.into_iter().map(|(_, text)| text).collect::<Vec<_>>(), ["new"]);
}

#[tokio::test(start_paused = true)]
async fn a_sweep_deletes_finished_keys_while_lists_fail() {
    let (store, driver) = start_store().await;
    store.fails_lists.store(true, Ordering::SeqCst);
    put_expired(&store, 1_700).await;
    let _running = start_tasks(&context(&driver), "sweep_");
    tokio::time::sleep(SWEEP_INTERVAL / 2).await;
    assert_eq!(store.store.drop_expired(usize::MAX).await.unwrap().entries, 0);
}

#[tokio::test(start_paused = true)]
async fn a_sweep_that_keeps_failing_is_a_risk_until_it_works_but_an_outage_is_not() {
    let (store, driver) = start_store().await;
    let context = context(&driver);
    let _running = (start_tasks(&context, "sweep_"), start_tasks(&context, "ping"));
    let risks_after_some_runs = async || {
        tokio::time::sleep(SWEEP_INTERVAL * 3).await;
        driver.store_risks()
    };

    store.fails_lists.store(true, Ordering::SeqCst);
    assert!(matches!(risks_after_some_runs().await[..], [StoreRisk::SweepFails(_), ..]));
    store.fails_lists.store(false, Ordering::SeqCst);
    assert_eq!(risks_after_some_runs().await, []);
    store.fail(0, usize::MAX);
    assert_eq!(risks_after_some_runs().await, []);
}

#[tokio::test(start_paused = true)]
async fn after_a_large_jump_the_audit_log_stays_until_the_clock_is_steady() {
    let (store_clock, own_clock) = (StoreClock::manual(START), StoreClock::manual(START));
    let store = Arc::new(MemoryStore::new(store_clock.clone()));
    let driver = Arc::new(Driver::new(store, own_clock.clone()));
    driver.ping().await.unwrap();
    driver.side_data().audit_entries().append(vec!["an entry".to_owned()]).await.unwrap();
    store_clock.advance(micros(1_000 * LARGE_JUMP));
    driver.ping().await.unwrap();
    let _running = start_tasks(&context(&driver), "sweep_");
    for (passed_us, entries_left) in
        [(STEADY - Duration::from_micros(1), 1), (Duration::from_micros(1), 0)]
    {
        store_clock.advance(micros(passed_us));
        own_clock.advance(micros(passed_us));
        tokio::time::sleep(SWEEP_INTERVAL * 2).await;
        assert_eq!(
            driver.side_data().audit_entries().latest(None, 10).await.unwrap().len(),
            entries_left
        );
    }
}
