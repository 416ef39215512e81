//! The status, headers and body of replays, errors and fresh responses.

use std::time::Duration;

use latchkey_core::budget::{Denied, Scope};
use latchkey_core::config::{AnswerWhen, Config, NoStore, StoreRule};
use latchkey_core::fingerprint::{Parts, Secret};
use latchkey_core::http::retry_after::Backoff;
use latchkey_core::operation::Verdict;
use latchkey_core::record::Outcome;
use latchkey_core::request::recipient::Recipient;
use latchkey_core::time::micros;

use super::*;
use crate::metric::Metric;

fn rule() -> Rule {
    let json = r#"{
        "namespace": "test",
        "secrets": [{"id": "s", "env": "S"}],
        "state": {"cluster": "latchkey"},
        "rules": [{
            "name": "payments",
            "match": {"path_prefix": "/payments"},
            "client": {"fixed": "acme"},
            "execute": {"direct": true},
            "on_conflict": {"reject": {"retry_after_s": 7}},
            "on_ambiguous": "hold"
        }]
    }"#;
    Config::from_json(json.as_bytes()).unwrap().rules.remove(0)
}

const DENIED: Denied = Denied { quota: 11, after: Duration::from_micros(2_000_001) };
const DATE: &str = "Mon, 07 Dec 2026 07:00:00 GMT";

fn store(response_body_max_bytes: u32) -> StoreRule {
    let (no_store, answer) = (NoStore::Ignore, AnswerWhen::Stored);
    StoreRule { response_body_max_bytes, set_cookie: false, no_store, answer, request: true }
}

fn response_to(verdict: Verdict<Outcome>) -> (HttpResponse, Metric) {
    HttpResponse::verdict(verdict, &rule())
}

fn text(answer: &HttpResponse, name: &str) -> Option<String> {
    let mut values = answer.headers.iter().filter(|(header, _)| header == name);
    let value = values.next().map(|(_, value)| String::from_utf8(value.clone()).unwrap());
    assert!(values.next().is_none(), "{name} is there once at most");
    value
}

fn lines(headers: &[(&str, &str)]) -> Vec<(String, Vec<u8>)> {
    headers.iter().map(|(name, value)| ((*name).to_owned(), value.as_bytes().to_vec())).collect()
}

fn names(headers: &[(String, Vec<u8>)]) -> Vec<&str> {
    headers.iter().map(|(name, _)| name.as_str()).collect()
}

/// Sample upstream response headers: the gateway keeps some, always drops some, and drops some only on replay.
const UPSTREAM: [(&str, &str); 18] = [
    (":status", "201"),
    ("content-type", "application/json"),
    ("location", "/payments/1"),
    ("etag", "\"1\""),
    ("set-cookie", "a=1"),
    ("set-cookie", "b=2"),
    ("retry-after", "1"),
    ("x-request-id", "1"),
    ("access-control-allow-origin", "https://a.example"),
    ("content-length", "5"),
    ("date", "Tue, 01 Dec 2026 00:00:00 GMT"),
    ("server", "nginx"),
    ("connection", "X-Hop, close"),
    ("x-hop", "1"),
    ("keep-alive", "timeout=5"),
    ("idempotent-replayed", "maybe"),
    ("x-latchkey-details", "via_upstream"),
    ("x-envoy-upstream-service-time", "3"),
];

#[test]
fn a_stored_response_is_replayed_unchanged_with_the_idempotent_replayed_header() {
    let headers = lines(&[("location", "/payments/1"), ("link", "<a>"), ("link", "<b>")]);
    let response = Response::new(201, headers.clone(), b"paid".to_vec());
    let (answer, metric) = response_to(Verdict::Completed(Outcome::Response(response)));
    assert_eq!(metric, Metric::Replays);
    assert_eq!((answer.status, answer.body.as_slice()), (201, &b"paid"[..]));
    assert_eq!(answer.headers[..3], headers);
    assert_eq!(text(&answer, "idempotent-replayed").as_deref(), Some("true"));
    assert_eq!(answer.headers.len(), 4);
    assert_eq!(answer.outcome, "replayed");
}

#[test]
fn a_retry_whose_response_was_not_stored_gets_409_with_the_location() {
    let location = Some(b"/payments/1".to_vec());
    let (answer, metric) =
        response_to(Verdict::Completed(Outcome::Tombstone { status: 201, location }));
    assert_eq!((answer.status, metric), (409, Metric::Replays));
    assert_eq!(text(&answer, "location").as_deref(), Some("/payments/1"));
    assert_eq!(text(&answer, "idempotent-replayed"), None, "this is not the first response");
    assert_eq!(text(&answer, "retry-after"), None);
    let (answer, _) =
        response_to(Verdict::Completed(Outcome::Tombstone { status: 204, location: None }));
    assert_eq!(text(&answer, "location"), None);
}

#[test]
fn each_kind_of_refused_claim_has_its_status_problem_type_retry_after_and_metric() {
    let expected = [
        (
            Verdict::InProgress {
                age: Duration::from_micros(1),
                lease_left: Duration::from_secs(90),
            },
            (409, Kind::RequestInProgress, Some((7, 14)), Metric::Conflicts),
        ),
        (
            Verdict::RetryLater { after: Duration::from_micros(2_000_001) },
            (503, Kind::RetryLater, Some((3, 6)), Metric::RetryLater),
        ),
        (
            Verdict::RetryLater { after: Duration::ZERO },
            (503, Kind::RetryLater, Some((1, 2)), Metric::RetryLater),
        ),
        (Verdict::Spent, (503, Kind::RetryLater, Some((1, 2)), Metric::RetryLater)),
        (
            Verdict::Exhausted { last_status: Some(503) },
            (409, Kind::AttemptsExhausted, None, Metric::Exhausted),
        ),
        (Verdict::Held { last_status: None }, (409, Kind::OutcomeUnknown, None, Metric::Held)),
        (Verdict::Mismatch(Vec::new()), (422, Kind::KeyReused, None, Metric::Mismatches)),
        (
            Verdict::OverBudget { scope: Scope::Rule, denied: DENIED, window_s: 10 },
            (503, Kind::OverBudget, Some((3, 13)), Metric::OverBudget),
        ),
        (
            Verdict::OverBudget { scope: Scope::Client, denied: DENIED, window_s: 60 },
            (429, Kind::OverBudget, Some((3, 63)), Metric::OverBudget),
        ),
    ];
    for (verdict, (status, kind, wait, counted)) in expected {
        let (mut answer, metric) = response_to(verdict.clone());
        assert_eq!((answer.status, answer.outcome, metric), (status, kind.outcome(), counted));
        let range = answer.retry_after.map(|range| (range.least_s, range.most_s));
        assert_eq!(range, wait, "{verdict:?}");
        for (lot, expected) in
            [(0, range.map(|bounds| bounds.0)), (u64::MAX, range.map(|bounds| bounds.1))]
        {
            answer.add_retry_after(lot);
            let fields = answer.headers.iter().filter(|(name, _)| name == "retry-after").count();
            assert_eq!(fields, usize::from(wait.is_some()), "one for each client");
            let found = text(&answer, "retry-after").map(|value| value.parse().unwrap());
            assert_eq!(found, expected, "{verdict:?}");
        }
        assert_eq!(text(&answer, "content-type").as_deref(), Some("application/problem+json"));
        assert_eq!(text(&answer, "cache-control").as_deref(), Some("no-store"));
        assert_eq!(text(&answer, "idempotent-replayed"), None, "nothing is replayed");
        let body = String::from_utf8(answer.body).unwrap();
        assert!(body.contains(&format!("\"type\":\"{}\"", kind.uri())), "{body}");
        assert!(body.contains(&format!("\"status\":{status},")), "{body}");
    }
}

#[test]
fn a_huge_retry_delay_saturates_the_retry_after_header() {
    let (mut answer, _) =
        response_to(Verdict::RetryLater { after: Duration::from_micros(u64::MAX) });
    answer.add_retry_after(u64::MAX);
    assert_eq!(text(&answer, "retry-after").as_deref(), Some("4294967295"));
}

#[test]
fn the_error_for_a_spent_retry_budget_describes_it_in_ratelimit_headers() {
    let fields = |denied| {
        let verdict = Verdict::OverBudget { scope: Scope::Client, denied, window_s: 10 };
        let (answer, _) = response_to(verdict);
        let field = |name| text(&answer, name).unwrap();
        (field("ratelimit-policy"), field("ratelimit"))
    };
    let (policy, left) = fields(DENIED);
    assert_eq!((policy.as_str(), left.as_str()), ("\"retry\";q=11;w=10", "\"retry\";r=0;t=3"));
    let (policy, _) = fields(Denied { quota: u64::MAX, after: Duration::ZERO });
    assert_eq!(policy, "\"retry\";q=999999999999999;w=10", "an integer of a structured field");
}

#[test]
fn every_latchkey_error_response_and_every_replayed_failure_says_whether_to_retry() {
    let replay = |status| {
        let headers = vec![("x-should-retry".to_owned(), b"true".to_vec())];
        Verdict::Completed(Outcome::Response(Response::new(status, headers, Vec::new())))
    };
    let tombstone = Verdict::Completed(Outcome::Tombstone { status: 201, location: None });
    for (verdict, wanted) in [
        (Verdict::Exhausted { last_status: Some(500) }, "false"),
        (Verdict::Held { last_status: None }, "false"),
        (Verdict::Mismatch(Vec::new()), "false"),
        (tombstone, "false"),
        (Verdict::RetryLater { after: Duration::from_micros(1) }, "true"),
        (Verdict::InProgress { age: Duration::ZERO, lease_left: Duration::ZERO }, "true"),
        (replay(409), "false"),
        (replay(501), "false"),
    ] {
        let (answer, _) = response_to(verdict.clone());
        for name in SHOULD_RETRY {
            assert_eq!(text(&answer, name).as_deref(), Some(wanted), "{name} of {verdict:?}");
        }
    }
    let (success, _) = response_to(replay(201));
    assert_eq!(text(&success, "x-should-retry").as_deref(), Some("true"), "the upstream's own");
}

#[test]
fn an_upstreams_retry_after_is_capped_and_counts_only_for_429_and_503() {
    let us = |status, value: &str| {
        micros(retry_after(status, &lines(&[("date", DATE), ("retry-after", value)]), 300, None))
    };
    assert_eq!((us(503, "7"), us(429, "7")), (7_000_000, 7_000_000));
    assert_eq!(us(503, "Mon, 07 Dec 2026 07:00:09 GMT"), 9_000_000);
    assert_eq!(us(503, "301"), 300_000_000);
    assert_eq!((us(503, "soon"), us(503, "-1")), (0, 0));
    assert_eq!((us(409, "7"), us(500, "7")), (0, 0), "it means something else there");
    assert_eq!(retry_after(503, &[], 300, None), Duration::ZERO);
    assert_eq!(
        retry_after(503, &lines(&[("retry-after", "7")]), 0, None),
        Duration::ZERO,
        "turned off"
    );
}

#[test]
fn the_texts_of_all_error_responses_match_the_snapshot() {
    let tombstone = Outcome::Tombstone { status: 201, location: None };
    let verdicts = [
        Verdict::InProgress { age: Duration::from_micros(1), lease_left: Duration::from_micros(1) },
        Verdict::Completed(tombstone),
        Verdict::RetryLater { after: Duration::from_micros(1) },
        Verdict::Exhausted { last_status: Some(503) },
        Verdict::Exhausted { last_status: None },
        Verdict::Held { last_status: Some(500) },
        Verdict::Mismatch(Vec::new()),
        Verdict::OverBudget { scope: Scope::Rule, denied: DENIED, window_s: 10 },
        Verdict::OverBudget { scope: Scope::Client, denied: DENIED, window_s: 10 },
    ];
    let soon = RetryAfter::spread(1, 1);
    let problems = [
        unknown(false, Some(soon)),
        unknown(true, None),
        unreachable(soon),
        state_unavailable(Backoff::default()),
        overloaded(Backoff::default()),
    ];
    let answers = verdicts.into_iter().map(|verdict| response_to(verdict).0);
    let problem = |problem| HttpResponse::problem(problem, &ResponseRule::default());
    let answers = answers.chain(problems.iter().map(problem));
    // Keep the error's JSON only up to the field `code`. The remaining fields repeat the same information.
    let problem = |answer: HttpResponse| {
        let body = String::from_utf8(answer.body).unwrap();
        body.split_once(",\"code\"").unwrap().0.to_owned() + "}"
    };
    let bodies: Vec<_> = answers.map(problem).collect();
    insta::assert_snapshot!(bodies.join("\n"), @r#"
    {"type":"https://latchkey.dev/problems/idempotency-request-in-progress","title":"A request with this Idempotency-Key is still running","status":409,"detail":"A request with this key is still running. Retry with the same key to get its response.","retryable":true}
    {"type":"https://latchkey.dev/problems/idempotency-replay-unavailable","title":"The response was not stored","status":409,"detail":"The request was processed with status 201, but the response was not stored. Look up the operation instead of sending it again.","retryable":false}
    {"type":"https://latchkey.dev/problems/idempotency-retry-later","title":"Retry the request later","status":503,"detail":"The last attempt failed. Wait for the time in Retry-After, then retry with the same key.","retryable":true}
    {"type":"https://latchkey.dev/problems/idempotency-attempts-exhausted","title":"Out of attempts","status":409,"detail":"This key is out of attempts. The last response had status 503. Do not use a new key, because the request may have gone through.","retryable":false}
    {"type":"https://latchkey.dev/problems/idempotency-attempts-exhausted","title":"Out of attempts","status":409,"detail":"This key is out of attempts. The result is unknown. Do not use a new key, because the request may have gone through.","retryable":false}
    {"type":"https://latchkey.dev/problems/idempotency-outcome-unknown","title":"The result of the request is unknown","status":409,"detail":"We could not confirm the result. Do not use a new key, because the request may have gone through.","retryable":false}
    {"type":"https://latchkey.dev/problems/idempotency-key-reused","title":"Idempotency-Key is already used","status":422,"detail":"This key was used for a different request. A retry needs the same method, URL, body and credential, and the same headers that choose an account or a version. Send the first request unchanged to get its result. Use a new key only for another operation.","retryable":false}
    {"type":"https://latchkey.dev/problems/idempotency-over-budget","title":"Too many retries","status":503,"detail":"This attempt was not sent: the service gets too many retries for the number of new requests. Retry later with the same key.","retryable":true}
    {"type":"https://latchkey.dev/problems/idempotency-over-budget","title":"Too many retries","status":429,"detail":"This attempt was not sent: you send too many retries for the number of new requests. Retry later with the same key.","retryable":true}
    {"type":"https://latchkey.dev/problems/idempotency-outcome-unknown","title":"The result of the request is unknown","status":502,"detail":"The service did not send a complete response. The request may have been processed. Retry with the same key to run it again.","retryable":true}
    {"type":"https://latchkey.dev/problems/idempotency-outcome-unknown","title":"The result of the request is unknown","status":504,"detail":"The service did not send a complete response, so we could not confirm the result. Do not use a new key, because the request may have gone through.","retryable":false}
    {"type":"https://latchkey.dev/problems/idempotency-upstream-unavailable","title":"The service cannot be reached","status":503,"detail":"This attempt did not reach the service. Retry with the same key.","retryable":true}
    {"type":"https://latchkey.dev/problems/idempotency-state-unavailable","title":"Idempotency checks are unavailable","status":503,"detail":"This attempt was not sent: idempotency checks are temporarily unavailable. An earlier attempt may have been processed. Retry with the same key.","retryable":true}
    {"type":"https://latchkey.dev/problems/idempotency-gateway-overloaded","title":"The gateway is overloaded","status":503,"detail":"This attempt was not sent: the gateway is at its limit. Retry with the same key.","retryable":true}
    "#);
}

#[test]
fn the_error_for_an_unknown_outcome_says_whether_a_retry_runs_the_request_again() {
    let statuses = [(false, 502), (true, 504)];
    for (timed_out, status) in statuses {
        let reexecute = unknown(timed_out, Some(RetryAfter::spread(1, 3)));
        assert_eq!((reexecute.status, reexecute.retryable), (status, true));
        assert_eq!(reexecute.retry_after, Some(RetryAfter { least_s: 1, most_s: 4 }));
        let hold = unknown(timed_out, None);
        assert_eq!((hold.status, hold.retryable, hold.retry_after), (status, false, None));
    }
}

fn fresh(status: u16, headers: &[(String, Vec<u8>)], body: &[u8]) -> HttpResponse {
    HttpResponse::fresh(status, headers, body.to_vec(), &ResponseRule::default())
}

#[test]
fn a_replay_echoes_the_configured_headers_of_the_retry_and_not_of_the_first_request() {
    let rule = ResponseRule { echo: vec!["request-id".to_owned()], ..ResponseRule::default() };
    let stored = lines(&[("request-id", "first"), ("etag", "1")]);
    let response = Response::new(201, stored, Vec::new());
    let mut replay = HttpResponse::replay(response, &rule);
    for id in ["second", "third"] {
        let request = [("request-id", id), ("cookie", "1")];
        replay
            .add_echo_headers(|| request.map(|(name, value)| (name.into(), value.into())).to_vec());
        assert_eq!(text(&replay, "request-id").as_deref(), Some(id));
        assert_eq!(replay.headers.len(), 3, "{:?}", replay.headers);
    }
}

#[test]
fn a_fresh_response_loses_only_connection_level_and_internal_headers() {
    let answer = fresh(201, &lines(&UPSTREAM), b"paid");
    assert_eq!((answer.status, answer.body.as_slice()), (201, &b"paid"[..]));
    let expected = [
        "content-type",
        "location",
        "etag",
        "set-cookie",
        "set-cookie",
        "retry-after",
        "x-request-id",
        "access-control-allow-origin",
        "date",
        "server",
        "x-hop",
    ];
    assert_eq!(names(&answer.headers), expected);
    assert_eq!(answer.outcome, "executed");
}

#[test]
fn headers_listed_in_the_connection_header_are_returned_but_not_stored() {
    let headers =
        lines(&[("connection", "x-a"), ("connection", "X-B"), ("x-a", "1"), ("x-b", "1")]);
    assert_eq!(names(&fresh(200, &headers, b"").headers), ["x-a", "x-b"]);
    let stored = Response::new(200, Vec::new(), Vec::new());
    assert_eq!(outcome(200, &headers, Some(b""), &store(4)), Outcome::Response(stored));
}

fn outcome(
    status: u16,
    headers: &[(String, Vec<u8>)],
    body: Option<&[u8]>,
    rule: &StoreRule,
) -> Outcome {
    super::outcome(status, headers, body.map(<[u8]>::to_vec).as_mut(), rule)
}

#[test]
fn building_an_outcome_takes_the_response_body_only_if_it_is_small_enough_to_store() {
    let mut body = b"paid".to_vec();
    let too_large = super::outcome(201, &[], Some(&mut body), &store(3));
    assert!(matches!(too_large, Outcome::Tombstone { .. }));
    assert_eq!(body, b"paid");

    let stored = super::outcome(201, &[], Some(&mut body), &store(4));
    assert!(matches!(stored, Outcome::Response(response) if response.body == b"paid"));
    assert_eq!(body, b"");
}

#[test]
fn a_stored_response_leaves_out_cookies_and_tracing_headers() {
    let outcome = outcome(201, &lines(&UPSTREAM), Some(b"paid"), &store(4));
    let Outcome::Response(response) = outcome else { panic!("it fits") };
    assert_eq!((response.status, response.body.as_slice()), (201, &b"paid"[..]));
    assert_eq!(
        names(&response.headers),
        ["content-type", "location", "etag", "retry-after", "access-control-allow-origin", "date"]
    );
}

#[test]
fn a_response_over_the_size_limit_stores_only_its_status_and_first_location_header() {
    let headers = lines(&[("location", "/a"), ("location", "/b"), ("etag", "1")]);
    let made = outcome(201, &headers, Some(b"paid!"), &store(4));
    assert_eq!(made, Outcome::Tombstone { status: 201, location: Some(b"/a".to_vec()) });
    let made = outcome(200, &[], Some(b"x"), &store(0));
    assert_eq!(made, Outcome::Tombstone { status: 200, location: None });
    assert!(
        matches!(outcome(204, &headers, Some(b""), &store(0)), Outcome::Response(_)),
        "nothing to leave out"
    );
}

#[test]
fn a_response_not_stored_in_time_gets_the_unstored_header_and_no_other_change() {
    let fresh = fresh(201, &lines(&UPSTREAM), b"paid");
    let mut marked = fresh.clone().unstored();
    assert_eq!(marked.headers.pop(), Some(("idempotency-status".to_owned(), b"unstored".to_vec())));
    assert_eq!(marked, fresh);
}

#[test]
fn server_sent_events_are_stored_but_an_unbuffered_response_is_stored_without_its_body() {
    let events = lines(&[("content-type", "Text/Event-Stream; charset=utf-8")]);
    let made = outcome(200, &events, Some(b"data: 1"), &store(100));
    assert!(matches!(made, Outcome::Response(_)), "{made:?}");
    let made = outcome(200, &lines(&UPSTREAM), None, &store(100));
    assert!(matches!(made, Outcome::Tombstone { status: 200, .. }), "{made:?}");
}

#[test]
fn cache_control_no_store_is_ignored_unless_the_rule_honours_it() {
    let headers = lines(&[("cache-control", "private, No-Store"), ("location", "/payments/1")]);
    let kept = outcome(201, &headers, Some(b"paid"), &store(100));
    assert!(matches!(kept, Outcome::Response(_)));
    let strict = StoreRule { no_store: NoStore::Tombstone, ..store(100) };
    let made = outcome(201, &headers, Some(b"paid"), &strict);
    let location = Some(b"/payments/1".to_vec());
    assert_eq!(made, Outcome::Tombstone { status: 201, location });
}

#[test]
fn each_set_cookie_header_is_stored_if_the_rule_keeps_cookies() {
    let keeps = StoreRule { set_cookie: true, ..store(100) };
    let Outcome::Response(kept) = outcome(201, &lines(&UPSTREAM), Some(b""), &keeps) else {
        panic!("it is kept")
    };
    assert_eq!(names(&kept.headers).iter().filter(|name| **name == "set-cookie").count(), 2);
}

#[test]
fn while_the_service_is_asked_for_an_outcome_retries_get_a_reworded_in_progress_error() {
    for errors in [ErrorFormat::Problem, ErrorFormat::Acp, ErrorFormat::Ucp, ErrorFormat::Events] {
        let mut rule = rule();
        rule.responses.errors = errors;
        let running = Verdict::InProgress {
            age: Duration::from_micros(1),
            lease_left: Duration::from_micros(1),
        };
        let (running, _) = HttpResponse::verdict(running, &rule);
        let (asking, metric) = HttpResponse::verdict(
            Verdict::Asking { last_status: Some(503), has_open_call: false },
            &rule,
        );
        assert_eq!(metric, Metric::Asking);
        assert_eq!(text(&asking, "x-should-retry").as_deref(), Some("true"));
        assert!(String::from_utf8_lossy(&asking.body).contains("We are asking the service"));
        let code = |answer: &HttpResponse| {
            serde_json::from_slice::<serde_json::Value>(&answer.body).unwrap()["code"].clone()
        };
        assert_eq!(code(&asking), code(&running));
        assert_eq!(
            HttpResponse { body: running.body.clone(), problem: running.problem.clone(), ..asking },
            running
        );
    }
}

#[test]
fn retry_after_is_at_least_two_seconds_while_the_service_is_asked_for_the_outcome() {
    let mut rule = rule();
    rule.on_conflict.retry_after_s = 1;
    let (asking, _) =
        HttpResponse::verdict(Verdict::Asking { last_status: None, has_open_call: false }, &rule);
    assert_eq!(asking.retry_after, Some(RetryAfter::spread(2, 2)));
    assert_eq!(unknown_until_asked(true, &rule).retry_after, asking.retry_after);
}

#[test]
fn a_webhook_with_another_body_gets_the_replay_of_a_timeout_but_not_of_a_rejection() {
    let json = br#"{"rules": [{"paths": ["/"], "source": "stripe-events"}]}"#;
    let rule = Config::from_json(json).unwrap().rules.remove(0);
    let secrets = [Secret::new("s".to_owned(), b"secret")];
    let [first, second] = [b"1", b"2"].map(|body| {
        let request = Parts {
            method: b"POST",
            authority: b"127.0.0.1",
            path: b"/",
            query: b"",
            content_type: b"",
            content_encoding: b"",
            headers: &[],
            body,
        };
        Recipient::of(&rule, &rule.terms_for("acme"), &request, &secrets).unwrap()
    });
    for (stored_status, expected) in [(302, 503), (422, 503), (408, 408), (499, 499)] {
        let mut response = Response::new(stored_status, Vec::new(), Vec::new());
        first.leave_note(&mut response);
        let replay = HttpResponse::replay(response, &rule.responses);
        assert_eq!(replay.for_recipient(&second, &rule).unwrap().status, expected);
    }
}

#[test]
fn no_error_invites_a_sessions_request_to_come_again() {
    let json = r#"{
        "namespace": "test",
        "secrets": [{"id": "s", "env": "S"}],
        "state": {"cluster": "latchkey"},
        "rules": [{"paths": ["/pay"], "client": {"fixed": "shop"}, "one_at_a_time": "cookie:id"}]
    }"#;
    let rule = Config::from_json(json.as_bytes()).unwrap().rules.remove(0);

    for kind in Kind::ALL {
        let for_a_key = Problem::new(kind, 503, "Retry with the same key.")
            .retryable()
            .retry_after(RetryAfter::spread(1, 1));
        let mut response = HttpResponse::problem(&for_a_key, &rule.responses);
        response.add_retry_after(0);

        assert_eq!(first_header(&response.headers, "x-should-retry"), Some(&b"false"[..]));
        assert_eq!(first_header(&response.headers, "retry-after"), None);
        let page = String::from_utf8(response.for_reader(Reader::Person).unwrap().body).unwrap();
        assert!(!page.contains("processed twice") && !page.contains("same key"), "{page}");
        assert_eq!(page.contains("was not sent"), kind != Kind::OutcomeUnknown, "{page}");
    }
}
