use std::time::Instant;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE};
use axum::http::{Request, StatusCode};
use latchkey_core::record::counter::Counts;
use latchkey_core::time::StoreTime;
use latchkey_state::endpoint::Tokens;
use latchkey_state::stores::memory::MemoryStore;
use latchkey_state::{Collection, Name, Store as _, StoreClock, Write};
use tower::ServiceExt as _;

use super::*;
use latchkey_state::faulty::{Fault, Faulty};

pub(super) const START: StoreTime = StoreTime(1_800_000_000_000_000);

pub(super) async fn start() -> (Arc<Faulty>, Arc<Driver>) {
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
    let connections = Connections::new(ListenerKind::State, 1);
    Metrics::new(endpoint, driver.clone(), health, connections, None, TaskStatuses::default())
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
    let (status, body) = get(routes, "/state/v2/batch").await;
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
    # TYPE latchkey_orders_paid_twice_total counter
    # TYPE latchkey_connections gauge
    # TYPE latchkey_gateway_workers gauge
    # TYPE latchkey_gateway_executions_in_flight gauge
    # TYPE latchkey_batches_total counter
    # TYPE latchkey_operations_total counter
    # TYPE latchkey_store_duration_seconds histogram
    # TYPE latchkey_claims_total counter
    # TYPE latchkey_unknown_results_total counter
    # TYPE latchkey_questions_total counter
    # TYPE latchkey_ask_address_failing gauge
    # TYPE latchkey_duplicates_total counter
    # TYPE latchkey_stranger_keys_dropped_total counter
    # TYPE latchkey_buffer_dropped_total counter
    # TYPE latchkey_requests_total counter
    # TYPE latchkey_found_running_total counter
    # TYPE latchkey_missed_requests_total counter
    # TYPE latchkey_background_task_runs_total counter
    # TYPE latchkey_background_task_failures_total counter
    # TYPE latchkey_background_task_failing gauge
    # TYPE latchkey_background_task_last_success_timestamp_seconds gauge
    # TYPE latchkey_background_task_last_error gauge
    # TYPE latchkey_expiry_timestamp_seconds gauge
    # TYPE latchkey_restored_total counter
    # TYPE latchkey_suspected_duplicates_total counter
    # TYPE latchkey_take_overs_total counter
    # TYPE latchkey_holds_total counter
    # TYPE latchkey_expired_unresolved_total counter
    # TYPE latchkey_held_keys gauge
    # TYPE latchkey_asking_keys gauge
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
    latchkey_orders_paid_twice_total 0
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
    latchkey_buffer_dropped_total{buffer="replayed_errors"} 0
    latchkey_buffer_dropped_total{buffer="replayed_keys"} 0
    latchkey_buffer_dropped_total{buffer="stored_errors"} 0
    latchkey_buffer_dropped_total{buffer="statistics"} 0
    latchkey_buffer_dropped_total{buffer="hourly_statistics"} 0
    latchkey_buffer_dropped_total{buffer="results"} 0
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
    latchkey_asking_keys{rule=""} 0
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
    let page = include_str!("../../../../docs/metrics.md");
    use latchkey_state::endpoint::{BatchResult, OperationKind, ResultKind};
    let names = BatchResult::ALL.iter().map(|it| it.name());
    let names = names.chain(OperationKind::ALL.iter().map(|it| it.name()));
    for name in names.chain(ResultKind::ALL.iter().map(|it| it.name())) {
        assert!(page.contains(&format!("`{name}`")), "docs/metrics.md does not tell of {name}");
    }
}
