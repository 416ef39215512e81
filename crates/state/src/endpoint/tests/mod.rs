use std::convert::Infallible;
use std::task::Poll;

use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::http::{HeaderMap, Method, StatusCode};
use latchkey_core::budget::Budget;
use latchkey_core::fingerprint::{Candidate, Fingerprint, PartDigests};
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{
    Claim, Event, Fail, FailKind, FilterEvent, Operation, Reply, Ticket, Timing, Verdict,
};
use latchkey_core::record::{ExecutionId, Fence, FinalKind, OnAmbiguous, Subject, Terms};
use latchkey_core::seal::Sealed;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::{BatchReply, BatchRequest, Gateway};
use latchkey_core::wire::{Message, OperationResult, decode_result, encode_operation};
use latchkey_statistics::latency::BUCKETS;
use tower::ServiceExt as _;

use super::*;
use crate::faulty::{Fault, Faulty};
use crate::statistics::{Statistic, Width, read};
use crate::{Driver, StoreClock};

mod questions;
mod side_data;
mod streams;

const NOW: StoreTime = StoreTime(1_000_000_000);
const TOKEN: &str = "0123456789abcdef";

/// A test fixture: the HTTP endpoint that filters call, backed by a store with injectable faults.
struct Bench {
    endpoint: Endpoint,
    store: Arc<Faulty>,
    driver: Arc<Driver>,
}

impl Bench {
    async fn new() -> Self {
        Self::with(Tokens::none()).await
    }

    async fn with(tokens: Tokens) -> Self {
        let (store, driver) = Faulty::empty(&StoreClock::manual(NOW)).await;
        Self { endpoint: Endpoint::new(driver.clone(), tokens), store, driver }
    }

    async fn send(&self, request: axum::http::Request<Body>) -> (StatusCode, HeaderMap, Bytes) {
        let response = self.endpoint.router().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        (parts.status, parts.headers, to_bytes(body, usize::MAX).await.unwrap())
    }

    async fn answers(&self, operations: &[Operation]) -> Vec<OperationResult> {
        let (status, headers, body) = self.send(request(batch(operations))).await;
        assert_eq!(status, StatusCode::OK, "{body:?}");
        assert_eq!(headers[CONTENT_TYPE], PROTOBUF);
        let reply = BatchReply::decode(body).unwrap();
        assert_eq!(reply.now_us, NOW.0);
        reply.results.into_iter().map(|result| decode_result(result).unwrap()).collect()
    }

    /// Completes key `nth` with a body of `bytes`, bypassing the endpoint and its limits.
    async fn completed(&self, nth: u8, bytes: usize) {
        let driver = &self.driver;
        let claimed = driver.apply(vec![claim(nth, nth)]).await.unwrap().results.remove(0);
        let Ok(Reply::Claimed(claimed)) = claimed else { panic!("{claimed:?}") };
        let done = driver.apply(vec![complete(nth, claimed.fence, bytes)]).await.unwrap();
        assert_eq!(done.results, [Ok(Reply::Reported)]);
    }
}

fn request(body: impl Into<Body>) -> axum::http::Request<Body> {
    axum::http::Request::builder()
        .method(Method::POST)
        .uri(BATCH_PATH)
        .header(CONTENT_TYPE, PROTOBUF)
        .body(body.into())
        .unwrap()
}

fn message(operations: &[Operation]) -> BatchRequest {
    let gateway = Gateway {
        node: "edge-1".into(),
        worker: vec![1, 2],
        filter_version: env!("CARGO_PKG_VERSION").into(),
        configuration_hash: vec![3],
        executions_in_flight: 4,
        ..Gateway::default()
    };
    let operations = operations.iter().map(|it| encode_operation(it.clone()).unwrap()).collect();
    BatchRequest { gateway: Some(gateway), operations }
}

#[tokio::test]
async fn a_gateways_counts_of_requests_without_a_key_or_a_claim_are_capped() {
    let Bench { endpoint, driver, .. } = Bench::new().await;
    let mut counts = message(&[]);
    if let Some(gateway) = &mut counts.gateway {
        (gateway.unkeyed, gateway.state_failures) = (5, u64::MAX);
    }
    for _ in 0..2 {
        let response = endpoint.router().oneshot(request(counts.encode_to_vec())).await.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
    }
    endpoint.statistics().flush(&driver).await.unwrap();
    let rows = read(&driver, Width::Minute, 0, u64::MAX).await.unwrap();
    let found: Vec<_> = rows.iter().map(|row| (row.what, row.n, row.rule.as_str())).collect();
    let most = 200_000_000;
    let expected = [(Statistic::Unkeyed, 10, ""), (Statistic::StateFailures, most, "")];
    assert_eq!(found, expected);
}

#[tokio::test]
async fn a_filter_before_the_last_release_gets_no_claim_and_hears_what_to_do() {
    for (version, is_refused) in [
        ("0.1.0", true),
        ("0.8.0+0123456789ab.modified", true),
        ("0.8.99", true),
        ("0.9.0", false),
        ("0.9.0-rc.1", false),
        ("0.10.0+0123456789ab", false),
        ("our-own-build", false),
    ] {
        let Bench { endpoint, driver, .. } = Bench::new().await;
        let mut call = message(&[claim(1, 1)]);
        call.gateway.as_mut().unwrap().filter_version = version.into();
        let response = endpoint.router().oneshot(request(call.encode_to_vec())).await.unwrap();
        assert_eq!(response.status() == StatusCode::FORBIDDEN, is_refused, "{version}");
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&body).contains("Upgrade the filter"), is_refused);
        assert_eq!(endpoint.gateways().list().len(), 1, "{version}");

        let next = driver.apply(vec![claim(1, 2)]).await.unwrap().results.remove(0);
        assert_eq!(matches!(next, Ok(Reply::Claimed(_))), is_refused, "{version}");
    }
}

fn batch(operations: &[Operation]) -> Vec<u8> {
    message(operations).encode_to_vec()
}

fn subject(key: u8) -> Subject {
    Subject {
        namespace: "test".into(),
        rule: "payments".into(),
        client: "acme".into(),
        key: format!("k{key}"),
        ..Subject::default()
    }
}

fn terms() -> Terms {
    Terms {
        on_ambiguous: OnAmbiguous::Hold,
        attempts_max: 3,
        lease: Duration::from_secs(15),
        ttl: Duration::from_mins(1),
        held_ttl: Duration::from_mins(1),
        strangers: None,
        derives_key: None,
        second_person: false,
        label_repeats: false,
        outcomes: 0,
    }
}

fn candidate(key: u8) -> Candidate {
    let fingerprint = Fingerprint { version: 1, secret: "a".into(), digest: [key; 32] };
    Candidate {
        fingerprint,
        upstream_key: "derived".into(),
        recipe: 0,
        parts: PartDigests::default(),
    }
}

fn operation(key: u8, event: FilterEvent) -> Operation {
    let event = Event::Filter { void_after: NOW.plus(Duration::from_secs(1)), event };
    Operation { identity: Identity::of(&subject(key)), event }
}

fn claim(key: u8, execution: u8) -> Operation {
    operation(
        key,
        FilterEvent::Claim(Claim {
            execution: ExecutionId([execution; 16]),
            candidates: vec![candidate(key)],
            terms: terms(),
            subject: subject(key),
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
        }),
    )
}

fn complete(key: u8, fence: Fence, bytes: usize) -> Operation {
    let ticket = Ticket {
        execution: ExecutionId([key; 16]),
        fence,
        attempt: 1,
        sent: 1,
        candidate: candidate(key),
        terms: terms(),
        subject: subject(key),
        gateway: "edge-1".into(),
    };
    let outcome = Sealed {
        status: 201,
        kind: FinalKind::of(201, None),
        text: vec![b'x'; bytes],
        ..Sealed::default()
    };
    operation(key, FilterEvent::Complete { ticket, outcome })
}

/// The length of a replayed outcome, or `None` if the result is not a replay.
fn body_bytes(answer: &OperationResult) -> Option<usize> {
    if let OperationResult::Reply(Reply::NotClaimed(Verdict::Completed(outcome))) = answer {
        Some(outcome.text.len())
    } else {
        None
    }
}

#[tokio::test]
async fn a_claim_executes_once_and_its_outcome_is_replayed() {
    let bench = Bench::new().await;
    let claimed = bench.answers(&[claim(1, 1)]).await;
    let [OperationResult::Reply(Reply::Claimed(claimed))] = &claimed[..] else {
        panic!("{claimed:?}")
    };
    let done = bench.answers(&[complete(1, claimed.fence, 10)]).await;
    assert_eq!(done, [OperationResult::Reply(Reply::Reported)]);
    let again = bench.answers(&[claim(1, 2), claim(2, 3)]).await;
    assert_eq!(body_bytes(&again[0]), Some(10));
    assert!(matches!(again[1], OperationResult::Reply(Reply::Claimed(_))), "results are in order");
}

#[tokio::test]
async fn an_invalid_operation_does_not_fail_the_rest_of_its_batch() {
    let bench = Bench::new().await;
    let mut message = message(&[claim(1, 1), claim(2, 2), claim(3, 3)]);
    message.operations[1].kind = None;
    let (status, _, body) = bench.send(request(message.encode_to_vec())).await;
    assert_eq!(status, StatusCode::OK);
    let reply = BatchReply::decode(body).unwrap();
    let answers: Vec<_> = reply.results.into_iter().map(|it| decode_result(it).unwrap()).collect();
    assert!(matches!(answers[0], OperationResult::Reply(Reply::Claimed(_))));
    let OperationResult::Failed(why) = &answers[1] else { panic!("{answers:?}") };
    assert!(why.contains("`kind`"), "{why}");
    assert!(matches!(answers[2], OperationResult::Reply(Reply::Claimed(_))));
    assert_eq!(bench.endpoint.meters().operations(OperationKind::Invalid, ResultKind::Failed), 1);
}

#[tokio::test]
async fn rule_settings_outside_the_documented_limits_are_rejected() {
    let bench = Bench::new().await;
    let with = |terms: Terms| {
        let mut operation = claim(1, 1);
        let Event::Filter { event: FilterEvent::Claim(claim), .. } = &mut operation.event else {
            panic!("a claim")
        };
        claim.terms = terms;
        operation
    };
    let day_us = 86_400_000_000;
    let wrong = [
        Terms { lease: Duration::from_micros(1 << 53), ..terms() },
        Terms { lease: Duration::from_micros(1), ..terms() },
        Terms { ttl: Duration::from_micros(91 * day_us), ..terms() },
        Terms { held_ttl: Duration::from_micros(91 * day_us), ..terms() },
        Terms { attempts_max: 10_001, ..terms() },
    ];
    for answer in bench.answers(&wrong.map(with)).await {
        let OperationResult::Failed(why) = answer else { panic!("{answer:?}") };
        assert!(why.contains("`terms`"), "{why}");
    }
}

#[tokio::test]
async fn an_undecodable_operation_does_not_fail_its_batch() {
    let bench = Bench::new().await;
    let mut bytes = vec![0x12, 2, 0xff, 0xff];
    bytes.extend(batch(&[claim(1, 1)]));
    let (status, _, body) = bench.send(request(bytes)).await;
    assert_eq!(status, StatusCode::OK);
    let reply = BatchReply::decode(body).unwrap();
    let answers: Vec<_> = reply.results.into_iter().map(|it| decode_result(it).unwrap()).collect();
    assert!(matches!(answers[0], OperationResult::Failed(_)));
    assert!(matches!(answers[1], OperationResult::Reply(Reply::Claimed(_))));
}

#[tokio::test]
async fn a_batch_request_that_is_not_valid_protobuf_gets_400() {
    let bench = Bench::new().await;
    let (status, headers, body) = bench.send(request("not protobuf")).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert_eq!(headers[CONTENT_TYPE], "application/problem+json");
    let problem: serde_json::Value = serde_json::from_slice(&body).unwrap();
    assert_eq!(problem["status"], 400);
    assert_eq!(bench.endpoint.meters().batches(BatchResult::Invalid), 1);
}

#[tokio::test]
async fn an_empty_batch_returns_the_stores_time_and_adds_its_sender_to_the_list_of_gateways() {
    let bench = Bench::new().await;
    assert_eq!(bench.answers(&[]).await, []);
    let list = bench.endpoint.gateways().list();
    assert_eq!(list.len(), 1);
    let seen = (&*list[0].node, &*list[0].worker, list[0].executions_in_flight);
    assert_eq!(seen, ("edge-1", "0102", 4));
}

#[tokio::test]
async fn a_gateways_batch_request_with_too_many_bytes_or_operations_gets_413() {
    let bench = Bench::new().await;
    let (status, ..) = bench.send(request(vec![0; REQUEST_BYTES_MAX as usize + 1])).await;
    assert_eq!(status, StatusCode::PAYLOAD_TOO_LARGE);
    let empty = [0x12, 0];
    let (status, ..) = bench.send(request(empty.repeat(OPERATIONS_MAX + 1))).await;
    assert_eq!(status, StatusCode::PAYLOAD_TOO_LARGE);
    let (status, _, body) = bench.send(request(empty.repeat(OPERATIONS_MAX))).await;
    assert_eq!(status, StatusCode::OK);
    assert_eq!(BatchReply::decode(body).unwrap().results.len(), OPERATIONS_MAX);
}

#[tokio::test]
async fn an_operation_whose_result_does_not_fit_the_batch_reply_must_be_resent_alone() {
    let bench = Bench::new().await;
    let large = REPLY_BYTES_MAX - 10_000;
    bench.completed(1, large).await;
    bench.completed(2, large).await;
    bench.completed(3, 10).await;
    let operations = [claim(1, 11), claim(2, 12), claim(3, 13), claim(4, 14)];
    let (_, _, body) = bench.send(request(batch(&operations))).await;
    assert!(body.len() <= REPLY_BYTES_MAX, "{} bytes", body.len());
    let answers = bench.answers(&operations).await;
    assert_eq!(body_bytes(&answers[0]), Some(large));
    assert_eq!(answers[1], OperationResult::Alone);
    assert_eq!(body_bytes(&answers[2]), Some(10), "what fits is not held back");
    assert!(matches!(answers[3], OperationResult::Reply(Reply::Claimed(_))));
    assert_eq!(body_bytes(&bench.answers(&operations[1..2]).await[0]), Some(large));
}

#[tokio::test]
async fn the_reply_to_a_batch_of_one_operation_has_no_size_limit() {
    let bench = Bench::new().await;
    let huge = REPLY_BYTES_MAX + 1;
    bench.completed(1, huge).await;
    assert_eq!(bench.answers(&[claim(1, 11), claim(2, 12)]).await[0], OperationResult::Alone);
    assert_eq!(body_bytes(&bench.answers(&[claim(1, 11)]).await[0]), Some(huge));
}

#[tokio::test]
async fn batches_fail_while_the_store_is_down_and_succeed_afterwards() {
    let bench = Bench::new().await;
    bench.store.fail_all(Fault::IsDown);
    let (status, headers, body) = bench.send(request(batch(&[claim(1, 1)]))).await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(headers["retry-after"], "1");
    assert!(String::from_utf8_lossy(&body).contains("connection reset"), "{body:?}");
    assert_eq!(bench.endpoint.meters().batches(BatchResult::Unavailable), 1);
    assert_eq!(bench.endpoint.meters().store_times().0.last(), Some(&1));
    bench.store.recover();
    assert!(matches!(
        bench.answers(&[claim(1, 1)]).await[0],
        OperationResult::Reply(Reply::Claimed(_))
    ));
}

#[tokio::test(start_paused = true)]
async fn a_store_that_hangs_times_out() {
    let bench = Bench::new().await;
    bench.store.fail_all(Fault::Hangs);
    let (status, ..) = bench.send(request(batch(&[claim(1, 1)]))).await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
}

#[tokio::test]
async fn store_errors_of_single_operations_are_passed_on() {
    let bench = Bench::new().await;
    bench.store.fail_all(Fault::FailsFirstTwo);
    let answers = bench.answers(&[claim(1, 1), claim(2, 2), claim(3, 3)]).await;
    assert!(answers.contains(&OperationResult::Failed("connection reset".into())));
    assert!(answers.contains(&OperationResult::Unreadable("no lease".into())));
    assert!(answers.iter().any(|it| matches!(it, OperationResult::Reply(Reply::Claimed(_)))));
}

#[tokio::test(start_paused = true)]
async fn a_body_that_never_arrives_times_out() {
    let bench = Bench::new().await;
    let (status, ..) = bench.send(request(Body::new(Never))).await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
}

/// A body that never comes.
struct Never;

impl HttpBody for Never {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: std::pin::Pin<&mut Self>,
        _: &mut std::task::Context<'_>,
    ) -> Poll<Option<Result<http_body::Frame<Bytes>, Infallible>>> {
        Poll::Pending
    }
}

#[tokio::test]
async fn callers_without_the_token_are_rejected_before_their_body_is_read() {
    let bench = Bench::with(Tokens::parse(TOKEN).unwrap()).await;
    let (status, headers, _) = bench.send(request(Body::new(Never))).await;
    assert_eq!(status, StatusCode::UNAUTHORIZED);
    assert_eq!(headers["www-authenticate"], "Bearer");
    assert_eq!(headers[CONTENT_TYPE], "application/problem+json");

    let mut wrong = request(batch(&[]));
    wrong.headers_mut().insert(AUTHORIZATION, "Bearer 0123456789abcdeX".parse().unwrap());
    assert_eq!(bench.send(wrong).await.0, StatusCode::UNAUTHORIZED);
    assert_eq!(bench.endpoint.gateways().list(), [], "nobody is listed who is not let in");

    let mut right = request(batch(&[]));
    right.headers_mut().insert(AUTHORIZATION, format!("Bearer {TOKEN}").parse().unwrap());
    assert_eq!(bench.send(right).await.0, StatusCode::OK);
    assert_eq!(bench.endpoint.meters().batches(BatchResult::Unauthorised), 2);
    assert_eq!(bench.endpoint.meters().batches(BatchResult::Answered), 1);
}

/// A claim of key 1 in `namespace`.
fn claim_in(namespace: &str) -> Operation {
    let Operation { event, .. } = claim(1, 1);
    let Event::Filter { void_after, event: FilterEvent::Claim(claim) } = event else {
        panic!("not a claim")
    };
    let subject = Subject { namespace: namespace.to_owned(), ..claim.subject };
    let identity = Identity::of(&subject);
    let event = FilterEvent::Claim(Claim { subject, ..claim });
    Operation { identity, event: Event::Filter { void_after, event } }
}

/// A failure report for the execution that `claim` began.
fn fail_of(claim: &Operation) -> Operation {
    let Event::Filter { void_after, event: FilterEvent::Claim(claim) } = &claim.event else {
        panic!("not a claim")
    };
    let event = FilterEvent::Fail(Fail {
        execution: claim.execution,
        fence: None,
        fingerprint: None,
        kind: FailKind::NeverSent,
        status: None,
        retry_after: Duration::ZERO,
        subject: claim.subject.clone(),
        timing: Timing::InTime,
    });
    let event = Event::Filter { void_after: *void_after, event };
    Operation { identity: Identity::of(&claim.subject), event }
}

#[tokio::test]
async fn a_gateway_only_reaches_keys_of_its_namespaces() {
    let bench = Bench::with(Tokens::parse(&format!("{TOKEN} namespace=payments")).unwrap()).await;
    let send = async |operation: &Operation| {
        let mut request = request(batch(std::slice::from_ref(operation)));
        let token = format!("Bearer {TOKEN}").parse().unwrap();
        request.headers_mut().insert(AUTHORIZATION, token);
        let (status, _, body) = bench.send(request).await;
        (status.as_u16(), String::from_utf8_lossy(&body).into_owned())
    };
    let (other, own) = (claim_in("orders"), claim_in("payments"));
    let (status, problem) = send(&other).await;
    assert!(status == 403 && problem.contains("namespace `orders`"), "{status} {problem}");
    assert_eq!(bench.driver.get(other.identity).await.unwrap(), None);
    assert_eq!(send(&fail_of(&other)).await.0, 403, "it could end another gateway's execution");
    assert_eq!(send(&own).await.0, 200);
    assert!(bench.driver.get(own.identity).await.unwrap().is_some());
}

#[tokio::test]
async fn a_gateway_is_known_by_its_certificate() {
    let bench = Bench::with(Tokens::parse("certificate=gateway.internal").unwrap()).await;
    for (name, status) in [("gateway.internal", 200), ("other.internal", 401)] {
        let caller = Arc::new(Caller::default());
        caller.identify(vec![name.to_owned()]);
        let mut request = request(batch(&[]));
        request.extensions_mut().insert(caller.clone());
        assert_eq!(bench.send(request).await.0, status, "{name}");
        assert_eq!(caller.is_known(), status == 200);
    }
}

#[tokio::test]
async fn replacing_the_gateways_access_tokens_takes_effect_at_once() {
    let bench = Bench::new().await;
    assert_eq!(bench.send(request(batch(&[]))).await.0, StatusCode::OK);
    bench.endpoint.replace_tokens(Tokens::parse(TOKEN).unwrap());
    assert_eq!(bench.send(request(batch(&[]))).await.0, StatusCode::UNAUTHORIZED);
}

#[tokio::test]
async fn calls_from_browsers_or_with_a_wrong_content_type_are_rejected() {
    let bench = Bench::new().await;
    let mut page = request(batch(&[claim(1, 1)]));
    page.headers_mut().insert(ORIGIN, "http://evil.example".parse().unwrap());
    assert_eq!(bench.send(page).await.0, StatusCode::FORBIDDEN);
    let mut form = request(batch(&[claim(1, 1)]));
    form.headers_mut().insert(CONTENT_TYPE, "text/plain".parse().unwrap());
    assert_eq!(bench.send(form).await.0, StatusCode::UNSUPPORTED_MEDIA_TYPE);
    assert!(
        matches!(bench.answers(&[claim(1, 2)]).await[0], OperationResult::Reply(Reply::Claimed(_))),
        "neither has claimed"
    );
}

#[tokio::test]
async fn request_outcomes_are_counted_by_rule_and_client() {
    let bench = Bench::new().await;
    let claimed = bench.answers(&[claim(1, 1), claim(1, 2)]).await;
    let OperationResult::Reply(Reply::Claimed(claimed)) = &claimed[0] else {
        panic!("{claimed:?}")
    };
    bench.answers(&[complete(1, claimed.fence, 10), claim(1, 3)]).await;
    bench.store.fail_all(Fault::FailsFirstTwo);
    bench.answers(&[claim(4, 4), claim(5, 5), claim(6, 6)]).await;
    bench.store.recover();
    bench.endpoint.statistics().flush(&bench.driver).await.unwrap();
    let rows = read(&bench.driver, Width::Minute, 0, u64::MAX).await.unwrap();
    assert!(rows.iter().all(|row| (&*row.rule, &*row.client) == ("payments", "acme")));
    let n = |statistics: &[Statistic]| {
        let rows = rows.iter().filter(|row| statistics.contains(&row.what));
        rows.map(|row| row.n).sum::<u64>()
    };
    assert_eq!(n(&[Statistic::FirstExecutions]), 2, "of those that failed nothing is known");
    let others = [Statistic::Conflicts, Statistic::Completions, Statistic::Replays];
    assert_eq!(others.map(|it| n(&[it])), [1, 1, 1]);
    let times = [Statistic::ClaimTime, Statistic::CompleteTime];
    assert_eq!(times.map(|time| (0..BUCKETS).map(|at| n(&[time(at)])).sum::<u64>()), [4, 1]);
    let clashes = bench.endpoint.conflicts().clashes(&bench.driver).await.unwrap();
    let known: Vec<_> = clashes.iter().map(|(_, it)| (&*it.client, it.conflicts)).collect();
    assert_eq!(known, [("acme", 1)], "which key it was that two requests came with");
}

#[tokio::test]
async fn a_replay_that_did_not_fit_the_batch_reply_and_is_requested_again_counts_once() {
    let bench = Bench::new().await;
    let large = REPLY_BYTES_MAX - 10_000;
    bench.completed(1, large).await;
    bench.completed(2, large).await;
    bench.answers(&[claim(1, 11), claim(2, 12)]).await;
    bench.answers(&[claim(2, 12)]).await;
    bench.endpoint.statistics().flush(&bench.driver).await.unwrap();
    let rows = read(&bench.driver, Width::Minute, 0, u64::MAX).await.unwrap();
    let replays = rows.iter().find(|row| row.what == Statistic::Replays);
    assert_eq!(replays.map(|row| row.n), Some(2));
}

#[tokio::test]
async fn operations_are_counted_by_kind_and_result() {
    let bench = Bench::new().await;
    bench.completed(1, 10).await;
    bench.answers(&[claim(1, 5), claim(2, 6), claim(2, 7)]).await;
    let meters = bench.endpoint.meters();
    let counted: Vec<_> = OperationKind::ALL
        .iter()
        .flat_map(|kind| ResultKind::ALL.iter().map(move |result| (*kind, *result)))
        .map(|(kind, result)| (kind.name(), result.name(), meters.operations(kind, result)))
        .filter(|(_, _, count)| *count > 0)
        .collect();
    assert_eq!(
        counted,
        [("claim", "claimed", 1), ("claim", "in_progress", 1), ("claim", "completed", 1),]
    );
}
