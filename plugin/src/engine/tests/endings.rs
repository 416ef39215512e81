//! What each answer of the upstream means for the record and for the client.

use std::time::Duration;

use latchkey_core::http::hint::Hint;
use latchkey_core::http::retry_after::RetryAfter;
use latchkey_core::label::Standing;
use latchkey_core::operation::{Claimed, FailKind, FilterEvent, Reply};
use latchkey_core::record::{Fence, OnAmbiguous, Outcome};
use latchkey_core::wire::encode_reply;

use super::fixture::{Fixture, LEASE, answered};
use super::replies::*;
use crate::engine::CallResult;
use crate::metric::Metric;
use crate::responses::HttpResponse;

/// What the server and the client get for one response of the upstream.
fn failure(policy: &str, answer: CallResult) -> (FailKind, Option<u16>, HttpResponse, Vec<Metric>) {
    let mut it = Fixture::greeted_with(|json| json["rules"][0]["on_ambiguous"] = policy.into());
    let running = it.running("k1");
    it.counts.clear();
    it.upstream(running.execution, answer);
    let call = it.call();
    let fail = call.fail();
    assert_eq!(fail.fence, Some(Fence(FENCE)));
    let (kind, status) = (fail.kind, fail.status);
    assert!(it.waits(running.stream), "told only once it is reported");
    it.reply(&call, vec![reported()]);
    let answer = it.response(running.stream).clone();
    it.assert_idle();
    (kind, status, answer, it.counts)
}

fn upstream_says(status: u16, outcome: &str) -> CallResult {
    let headers = [("x-envoy-upstream-service-time", "1"), ("idempotency-outcome", outcome)];
    let headers = headers.map(|(name, value)| (name.to_owned(), value.as_bytes().to_vec()));
    CallResult::Ended { status: Some(status), headers: headers.into(), body: b"body".to_vec() }
}

#[test]
fn a_final_upstream_response_is_stored_before_the_client_gets_it() {
    let mut it = Fixture::greeted();
    let (running, call) = it.completing("k1");
    let FilterEvent::Complete { ticket, .. } = call.event() else { panic!("a completion") };
    assert_eq!((ticket.fence, ticket.attempt, ticket.sent), (Fence(FENCE), 1, 1));
    assert_eq!((ticket.subject.key.as_str(), ticket.gateway.as_str()), ("k1", "gateway-1"));
    let Outcome::Response(response) = call.outcome() else { panic!("a response") };
    assert_eq!((response.status, response.body.as_slice()), (201, &b"paid"[..]));
    assert!(it.waits(running.stream));
    it.reply(&call, vec![reported()]);
    let answer = it.response(running.stream);
    assert_eq!((answer.status, answer.body.as_slice()), (201, &b"paid"[..]));
    assert_eq!(answer.headers, []);
    it.assert_idle();
}

#[test]
fn a_response_over_the_rules_size_limit_is_returned_whole_but_stored_without_its_body() {
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    it.upstream(running.execution, answered(200, &[b'a'; 1001]));
    let call = it.call();
    assert_eq!(call.outcome(), Outcome::Tombstone { status: 200, location: None });
    it.reply(&call, vec![reported()]);
    assert_eq!(it.response(running.stream).body, [b'a'; 1001]);
    it.assert_idle();
}

#[test]
fn a_failure_of_the_upstream_is_passed_on_as_it_is() {
    use FailKind::{Ambiguous, NotDone, Unavailable};
    let cases = [
        ("hold", 500, Ambiguous, Some(false)),
        ("hold", 503, Ambiguous, Some(false)),
        ("hold", 429, NotDone, None),
        ("reexecute", 503, Unavailable, Some(true)),
        ("reexecute", 502, Ambiguous, Some(true)),
    ];
    for (policy, status, kind, should_retry) in cases {
        let (failed, seen, answer, counts) = failure(policy, answered(status, b"sorry"));
        assert_eq!((failed, seen), (kind, Some(status)));
        assert_eq!((answer.status, answer.body.as_slice()), (status, &b"sorry"[..]));
        let hint = should_retry.map(|should_retry| Hint {
            is_pending: false,
            should_retry,
            standing: Standing::Unknown,
        });
        let headers: Vec<_> = hint.into_iter().flat_map(Hint::headers).collect();
        assert_eq!(answer.headers, headers, "{policy} {status}");
        let ambiguous = if kind == Ambiguous { vec![Metric::Ambiguous] } else { vec![] };
        assert_eq!(counts, ambiguous);
    }
}

#[test]
fn the_upstreams_outcome_header_overrides_its_status_and_is_hidden_from_the_client() {
    let (kind, status, answer, _) = failure("hold", upstream_says(200, "retryable"));
    assert_eq!((kind, status), (FailKind::NotDone, Some(200)));
    assert_eq!((answer.status, answer.body.as_slice()), (200, &b"body"[..]));
    let hint = Hint { is_pending: false, should_retry: true, standing: Standing::WaitsForRetry };
    assert_eq!(answer.headers, Vec::from_iter(hint.headers()));
    let (kind, ..) = failure("hold", upstream_says(201, "ambiguous"));
    assert_eq!(kind, FailKind::Ambiguous);
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    it.upstream(running.execution, upstream_says(500, "final"));
    assert!(it.call().is_completion());
}

#[test]
fn a_request_that_never_reached_the_upstream_gets_503_and_is_reported_as_never_sent() {
    let overflow =
        "upstream connect error or disconnect/reset before headers. reset reason: overflow";
    for never in
        [CallResult::NotDispatched, local(503, overflow), local(503, "no healthy upstream")]
    {
        let (kind, status, answer, counts) = failure("hold", never);
        assert_eq!((kind, status), (FailKind::NeverSent, None));
        assert_eq!((answer.status, answer.outcome), (503, "upstream_unavailable"));
        assert!(counts.is_empty());
    }
}

#[test]
fn a_call_without_a_valid_upstream_response_is_reported_as_an_unknown_outcome() {
    let nothing = CallResult::Ended { status: None, headers: vec![], body: vec![] };
    let unknown = [
        (nothing, 502),
        (timed_out(), 504),
        (local(503, "upstream connect error, of a new kind"), 502),
        (local(201, "not the upstream's"), 502),
        (answered(100, b""), 502),
        (answered(600, b""), 502),
    ];
    for (answer, expected) in unknown {
        let (kind, status, answer, counts) = failure("hold", answer);
        assert_eq!((kind, status), (FailKind::Ambiguous, None));
        assert_eq!((answer.status, answer.outcome), (expected, "outcome_unknown"));
        assert_eq!(counts, [Metric::Ambiguous]);
        assert_eq!(answer.retry_after, None);
    }
    let (_, _, answer, _) = failure("reexecute", timed_out());
    assert_eq!(answer.retry_after, Some(RetryAfter { least_s: 1, most_s: 2 }));
}

#[test]
fn the_records_policy_for_unknown_outcomes_applies_if_it_is_stricter_than_the_rules() {
    let mut it =
        Fixture::greeted_with(|json| json["rules"][0]["on_ambiguous"] = "reexecute".into());
    it.submit("k1");
    let claim = it.call();
    let mut terms = claim.claim().terms;
    terms.on_ambiguous = OnAmbiguous::Hold;
    let candidate = claim.claim().candidates[0].clone();
    let (fence, attempt, sent) = (Fence(FENCE), 1, 1);
    let claimed = Claimed {
        fence,
        attempt,
        sent,
        earlier_may_have_succeeded: false,
        may_meet_open_call: false,
        earlier_may_have_acted: false,
        repeated: false,
        lease_left: Duration::from_micros(LEASE),
        candidate,
        terms,
    };
    it.reply(&claim, vec![encode_reply(Reply::Claimed(claimed))]);
    let (execution, _) = it.sent();
    it.upstream(execution, answered(503, b""));
    assert_eq!(it.call().fail().kind, FailKind::Ambiguous);
}

/// A response through Envoy's internal listener, with the `x-latchkey-` headers that only the filter may see.
fn inner(status: u16, details: &str, attempts: &str) -> CallResult {
    let headers = [
        ("x-envoy-upstream-service-time", "1"),
        ("x-latchkey-details", details),
        ("x-latchkey-attempts", attempts),
        ("location", "/payments/1"),
    ];
    let headers = headers.map(|(name, value)| (name.to_owned(), value.as_bytes().to_vec()));
    CallResult::Ended { status: Some(status), headers: headers.into(), body: b"paid".to_vec() }
}

fn internal() -> Fixture {
    Fixture::greeted_with(|json| {
        json["rules"][0]["execute"] = serde_json::json!({"cluster": "latchkey_execute"});
    })
}

#[test]
fn the_internal_listeners_headers_reach_neither_the_client_nor_the_store() {
    let mut it = internal();
    let running = it.running("k1");
    it.upstream(running.execution, inner(201, "via_upstream", "1"));
    let call = it.call();
    let Outcome::Response(response) = call.outcome() else { panic!("a response") };
    let location = ("location".to_owned(), b"/payments/1".to_vec());
    assert_eq!(response.headers, std::slice::from_ref(&location));
    it.reply(&call, vec![reported()]);
    assert_eq!(it.response(running.stream).headers, [location]);
}

#[test]
fn the_internal_listeners_response_code_details_classify_a_failure() {
    use FailKind::{Ambiguous, NeverSent};
    let terminated = "upstream_reset_before_response_started{connection_termination}";
    let cases = [
        (inner(503, "no_healthy_upstream", "1"), NeverSent, None, 503),
        (inner(404, "route_not_found", "0"), NeverSent, None, 404),
        (inner(503, terminated, "1"), Ambiguous, None, 502),
        (inner(201, "something_new", "1"), Ambiguous, None, 502),
        (answered(201, b"without details"), Ambiguous, None, 502),
        (inner(500, "via_upstream", "1"), Ambiguous, Some(500), 500),
    ];
    for (answer, kind, status, expected) in cases {
        let case = format!("{answer:?}");
        let mut it = internal();
        let running = it.running("k1");
        it.upstream(running.execution, answer);
        let call = it.call();
        assert_eq!((call.fail().kind, call.fail().status), (kind, status), "{case}");
        it.reply(&call, vec![reported()]);
        let answer = it.response(running.stream);
        assert_eq!(answer.status, expected, "{case}");
        assert!(answer.headers.iter().all(|(name, _)| !name.starts_with("x-latchkey-")));
        it.assert_idle();
    }
}
