use std::time::{Duration, Instant};

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE};
use axum::http::{Request, StatusCode};
use latchkey_core::data_loss::{LARGE_JUMP_US, STEADY_US};
use latchkey_core::record::counter::Counts;
use latchkey_core::time::StoreTime;
use latchkey_state::driver::PING_INTERVAL;
use latchkey_state::endpoint::Tokens;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Change, Collection, Kept, Name, Store as _, StoreClock, Value, Write};
use std::sync::atomic::Ordering;
use tower::ServiceExt as _;

use super::*;
use latchkey_state::faulty::{Fault, Faulty};

const START: StoreTime = StoreTime(1_800_000_000_000_000);

async fn start() -> (Arc<Faulty>, Arc<Driver>) {
    let clock = StoreClock::manual(START);
    Faulty::start(Arc::new(MemoryStore::new(clock.clone())), clock, Fault::IsDown).await
}

async fn get(routes: Router, path: &str) -> (StatusCode, String) {
    let request = Request::get(path).body(Body::empty()).unwrap();
    let response = routes.oneshot(request).await.unwrap();
    let status = response.status();
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

fn metrics(driver: &Arc<Driver>, health: Arc<StoreHealth>) -> Metrics {
    let endpoint = Endpoint::new(driver.clone(), Tokens::none());
    Metrics::new(endpoint, driver.clone(), health, Connections::none(1, false), None)
}

#[tokio::test]
async fn liveness_is_the_process_and_readiness_is_the_store() {
    let (_, driver) = start().await;
    let health = Arc::new(StoreHealth::up());
    let endpoint = Endpoint::new(driver, Tokens::none());
    let routes = state_routes(&endpoint, health.clone());
    assert_eq!(get(routes.clone(), "/readyz").await.0, StatusCode::OK);
    health.note(Err("connection refused".into()), Instant::now());
    let (status, body) = get(routes.clone(), "/readyz").await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(body.contains("connection refused"), "{body}");
    assert_eq!(get(routes.clone(), "/healthz").await.0, StatusCode::OK, "nothing to restart for");
    health.note(Ok(()), Instant::now());
    assert_eq!(get(routes.clone(), "/readyz").await.0, StatusCode::OK);
    assert_eq!(get(routes.clone(), "/nowhere").await.0, StatusCode::NOT_FOUND);
    let (status, body) = get(routes, "/state/v1/batch").await;
    assert_eq!(status, StatusCode::METHOD_NOT_ALLOWED);
    assert!(body.starts_with('{'), "problems everywhere: {body}");
}

#[tokio::test]
async fn event_streams_are_not_compressed() {
    let text = "a".repeat(100);
    for (kind, coding) in [("application/json", Some("gzip")), ("text/event-stream", None)] {
        let text = text.clone();
        let answer = async move || ([(CONTENT_TYPE, kind)], text);
        let routes = compressed(Router::new().route("/", axum::routing::get(answer)));
        let request = Request::get("/").header(ACCEPT_ENCODING, "gzip, br").body(Body::empty());
        let response = routes.oneshot(request.unwrap()).await.unwrap();
        let found = response.headers().get(CONTENT_ENCODING).map(|it| it.to_str().unwrap());
        assert_eq!(found, coding, "{kind}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_store_is_asked_every_interval_also_after_failures() {
    let (store, driver) = start().await;
    let health = Arc::new(StoreHealth::up());
    let endpoint = Endpoint::new(driver.clone(), Tokens::default());
    let task = tokio::spawn(keeper::ping(driver, endpoint, health.clone()));
    tokio::time::sleep(PING_INTERVAL * 3 + PING_INTERVAL / 2).await;
    assert_eq!(store.swaps.load(Ordering::SeqCst), 4, "at once, and after each interval");
    store.fail(0, usize::MAX);
    tokio::time::sleep(PING_INTERVAL).await;
    assert!(health.ready(Instant::now()).is_err());
    store.fail(0, 0);
    tokio::time::sleep(PING_INTERVAL).await;
    assert_eq!(health.ready(Instant::now()), Ok(()));
    task.abort();
}

/// Sweeps with an audit retention of an hour.
fn start_sweep(driver: &Arc<Driver>) -> tokio::task::JoinHandle<()> {
    let log = AuditLog::new(driver.clone(), GatewaySecrets::None);
    tokio::spawn(sweep::sweep(driver.clone(), log, Duration::from_secs(3600)))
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
    let (store, driver) = start().await;
    let left = async || {
        // Dropping them all says how many there were.
        store.store.drop_expired(usize::MAX).await.unwrap()
    };
    put_expired(&store, 1_700).await;
    let task = start_sweep(&driver);
    tokio::time::sleep(sweep::SWEEP_INTERVAL / 2).await;
    assert_eq!(left().await, 0, "in several steps");
    store.fail(0, usize::MAX);
    put_expired(&store, 10).await;
    tokio::time::sleep(sweep::SWEEP_INTERVAL).await;
    assert_eq!(left().await, 10, "the store is away");
    put_expired(&store, 10).await;
    store.fail(0, 0);
    tokio::time::sleep(sweep::SWEEP_INTERVAL + Duration::from_secs(1)).await;
    assert_eq!(left().await, 0, "which was not the end");
    task.abort();
}

#[tokio::test(start_paused = true)]
async fn a_sweep_deletes_old_entries_of_the_audit_log() {
    let clock = StoreClock::manual(StoreTime(1_800_000_000_000_000));
    let driver = Arc::new(Driver::new(Arc::new(MemoryStore::new(clock.clone())), clock.clone()));
    driver.ping().await.unwrap();
    driver.append(vec!["old".to_owned(); 1_200]).await.unwrap();
    clock.advance(3_000_000_000);
    driver.append(vec!["new".to_owned()]).await.unwrap();
    clock.advance(1_000_000_000);
    let task = start_sweep(&driver);
    tokio::time::sleep(sweep::SWEEP_INTERVAL / 2).await;
    let left = driver.log(None, 10).await.unwrap();
    assert_eq!(left.into_iter().map(|(_, text)| text).collect::<Vec<_>>(), ["new"]);
    task.abort();
}

#[tokio::test(start_paused = true)]
async fn a_sweep_deletes_finished_keys_while_lists_fail() {
    let (store, driver) = start().await;
    store.fails_lists.store(true, Ordering::SeqCst);
    put_expired(&store, 1_700).await;
    let task = start_sweep(&driver);
    tokio::time::sleep(sweep::SWEEP_INTERVAL / 2).await;
    assert_eq!(store.store.drop_expired(usize::MAX).await.unwrap(), 0);
    task.abort();
}

#[tokio::test(start_paused = true)]
async fn after_a_large_jump_the_audit_log_stays_until_the_clock_is_steady() {
    let (store_clock, own_clock) = (StoreClock::manual(START), StoreClock::manual(START));
    let store = Arc::new(MemoryStore::new(store_clock.clone()));
    let driver = Arc::new(Driver::new(store, own_clock.clone()));
    driver.ping().await.unwrap();
    driver.append(vec!["an entry".to_owned()]).await.unwrap();
    store_clock.advance(1_000 * LARGE_JUMP_US);
    driver.ping().await.unwrap();
    let task = start_sweep(&driver);
    for (passed_us, entries_left) in [(STEADY_US - 1, 1), (1, 0)] {
        store_clock.advance(passed_us);
        own_clock.advance(passed_us);
        tokio::time::sleep(sweep::SWEEP_INTERVAL * 2).await;
        assert_eq!(driver.log(None, 10).await.unwrap().len(), entries_left);
    }
    task.abort();
}

#[tokio::test]
async fn the_names_and_kinds_of_metrics_do_not_change_by_accident() {
    let (store, driver) = start().await;
    let counts = Counts { take_overs: 7, ..Counts::default() };
    let write = Write { counts, ..Write::check(Name([0; 32]), None) };
    store.store.swap(Collection::Records, vec![write]).await;
    let text = metrics(&driver, Arc::new(StoreHealth::up())).text().await;
    let text = text.replace(env!("CARGO_PKG_VERSION"), "VERSION");
    let types: Vec<_> = text.lines().filter(|line| line.starts_with("# TYPE ")).collect();
    insta::assert_snapshot!(types.join("\n"), @r"
    # TYPE latchkey_build_info gauge
    # TYPE latchkey_store_up gauge
    # TYPE latchkey_store_unwritable gauge
    # TYPE latchkey_store_lost_total counter
    # TYPE latchkey_store_loss_open gauge
    # TYPE latchkey_store_clock_jumps_total counter
    # TYPE latchkey_connections gauge
    # TYPE latchkey_gateway_workers gauge
    # TYPE latchkey_gateway_executions_in_flight gauge
    # TYPE latchkey_batches_total counter
    # TYPE latchkey_operations_total counter
    # TYPE latchkey_store_duration_seconds histogram
    # TYPE latchkey_claims_total counter
    # TYPE latchkey_unknown_results_total counter
    # TYPE latchkey_duplicates_total counter
    # TYPE latchkey_stranger_keys_dropped_total counter
    # TYPE latchkey_buffer_dropped_total counter
    # TYPE latchkey_expiry_timestamp_seconds gauge
    # TYPE latchkey_restored_total counter
    # TYPE latchkey_suspected_duplicates_total counter
    # TYPE latchkey_take_overs_total counter
    # TYPE latchkey_holds_total counter
    # TYPE latchkey_expired_unresolved_total counter
    # TYPE latchkey_held_keys gauge
    # TYPE latchkey_exhausted_keys gauge
    # TYPE latchkey_refused_events_total counter
    # TYPE latchkey_last_refused_event_timestamp_seconds gauge
    # TYPE latchkey_store_size_bytes gauge
    ");
    let samples: Vec<_> = text
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter(|line| !line.starts_with("latchkey_operations_total"))
        .collect();
    insta::assert_snapshot!(samples.join("\n"), @r#"
    latchkey_build_info{version="VERSION"} 1
    latchkey_store_up 1
    latchkey_store_unwritable 0
    latchkey_store_lost_total 0
    latchkey_store_loss_open 0
    latchkey_store_clock_jumps_total 0
    latchkey_connections 0
    latchkey_gateway_workers 0
    latchkey_gateway_executions_in_flight 0
    latchkey_batches_total{result="answered"} 0
    latchkey_batches_total{result="invalid"} 0
    latchkey_batches_total{result="unauthorised"} 0
    latchkey_batches_total{result="unavailable"} 0
    latchkey_store_duration_seconds_bucket{le="0.001"} 0
    latchkey_store_duration_seconds_bucket{le="0.002"} 0
    latchkey_store_duration_seconds_bucket{le="0.005"} 0
    latchkey_store_duration_seconds_bucket{le="0.01"} 0
    latchkey_store_duration_seconds_bucket{le="0.02"} 0
    latchkey_store_duration_seconds_bucket{le="0.05"} 0
    latchkey_store_duration_seconds_bucket{le="0.1"} 0
    latchkey_store_duration_seconds_bucket{le="0.2"} 0
    latchkey_store_duration_seconds_bucket{le="0.5"} 0
    latchkey_store_duration_seconds_bucket{le="1"} 0
    latchkey_store_duration_seconds_bucket{le="2"} 0
    latchkey_store_duration_seconds_bucket{le="5"} 0
    latchkey_store_duration_seconds_bucket{le="+Inf"} 0
    latchkey_store_duration_seconds_sum 0
    latchkey_store_duration_seconds_count 0
    latchkey_buffer_dropped_total{buffer="conflicts"} 0
    latchkey_buffer_dropped_total{buffer="client_reports"} 0
    latchkey_buffer_dropped_total{buffer="rejected_retries"} 0
    latchkey_buffer_dropped_total{buffer="statistics"} 0
    latchkey_buffer_dropped_total{buffer="observations"} 0
    latchkey_buffer_dropped_total{buffer="budget_list"} 0
    latchkey_buffer_dropped_total{buffer="search_index"} 0
    latchkey_buffer_dropped_total{buffer="label_results"} 0
    latchkey_buffer_dropped_total{buffer="stranger_queues"} 0
    latchkey_restored_total 0
    latchkey_suspected_duplicates_total 0
    latchkey_take_overs_total 7
    latchkey_holds_total 0
    latchkey_expired_unresolved_total 0
    latchkey_held_keys{rule=""} 0
    latchkey_exhausted_keys{rule=""} 0
    latchkey_refused_events_total{rule="",reason=""} 0
    latchkey_last_refused_event_timestamp_seconds{rule="",reason=""} 0
    latchkey_store_size_bytes 0
    "#);
    assert!(
        text.contains("\nlatchkey_operations_total{kind=\"claim\",result=\"in_progress\"} 0\n"),
        "every series is there from the start"
    );
}

#[tokio::test]
async fn counters_of_the_store_are_omitted_while_it_is_down() {
    let (store, driver) = start().await;
    let health = Arc::new(StoreHealth::up());
    store.fail(0, usize::MAX);
    health.note(Err("connection refused".into()), Instant::now());
    let (status, text) = get(metrics_routes(metrics(&driver, health)), "/metrics").await;
    assert_eq!(status, StatusCode::OK);
    assert!(text.contains("\nlatchkey_store_up 0\n"));
    assert!(!text.contains("take_overs"), "a zero would be a lie");
}

#[test]
fn every_value_of_a_label_is_documented() {
    let page = include_str!("../../../docs/metrics.md");
    use latchkey_state::endpoint::{BatchResult, OperationKind, ResultKind};
    let names = BatchResult::ALL.iter().map(|it| it.name());
    let names = names.chain(OperationKind::ALL.iter().map(|it| it.name()));
    for name in names.chain(ResultKind::ALL.iter().map(|it| it.name())) {
        assert!(page.contains(&format!("`{name}`")), "docs/metrics.md does not tell of {name}");
    }
}
