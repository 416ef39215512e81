//! Attached mode, in which Envoy's router sends the request, and requests that pass while the server is unreachable.

use latchkey_core::http::classify::{ATTEMPTS_HEADER, DETAILS_HEADER};
use latchkey_core::operation::FailKind;
use serde_json::json;

use super::fixture::{Fixture, LEASE, PATIENCE, TIMEOUT};
use super::replies::*;
use crate::engine::{CallResult, Input};
use crate::metric::Metric;

fn fixture() -> Fixture {
    Fixture::greeted_with(|config| config["rules"][0]["execute"] = json!({"mode": "attached"}))
}

/// Claims and forwards a request. Returns its stream and execution.
fn sent_on(it: &mut Fixture) -> (u32, u64) {
    let stream = it.submit("k1");
    let claim = it.call();
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    let (to, execution, forward) = it.forwards.pop().expect("it was sent on");
    assert_eq!(to, stream);
    assert!(forward.remove.contains(&"idempotency-key".to_owned()));
    let names: Vec<_> = forward.set.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(
        names,
        [
            "idempotency-attempt",
            "idempotency-fence",
            "idempotency-key",
            "accept-encoding",
            "x-envoy-max-retries",
            "x-envoy-upstream-rq-per-try-timeout-ms"
        ]
    );
    (stream, execution)
}

fn answer(status: u16, details: &str) -> CallResult {
    let header = |name: &str, value: &str| (name.to_owned(), value.as_bytes().to_vec());
    CallResult::Ended {
        status: Some(status),
        headers: vec![header(DETAILS_HEADER, details), header(ATTEMPTS_HEADER, "1")],
        body: b"paid".to_vec(),
    }
}

fn lost() -> CallResult {
    CallResult::Ended { status: None, headers: vec![], body: vec![] }
}

#[test]
fn a_paused_response_goes_to_the_client_once_it_is_stored() {
    let mut it = fixture();
    let (stream, execution) = sent_on(&mut it);
    let answer = answer(201, "via_upstream");
    it.feed(Input::Responded { execution, answer, whole: true, is_paused: true });
    let completion = it.call();
    assert!(completion.is_completion() && it.releases.is_empty());
    it.reply(&completion, vec![reported()]);
    assert_eq!(it.releases, [(stream, false)]);
    it.assert_idle();
}

#[test]
fn a_paused_response_not_stored_in_time_is_sent_marked_unstored_and_stored_later() {
    let mut it = fixture();
    let (stream, execution) = sent_on(&mut it);
    let answer = answer(201, "via_upstream");
    it.feed(Input::Responded { execution, answer, whole: true, is_paused: true });
    for _ in 0..20 {
        it.pass(TIMEOUT / 2);
        for call in it.calls() {
            it.end(&call, timed_out());
        }
    }
    assert_eq!(it.releases, [(stream, true)]);
    assert_eq!(it.counted(Metric::Unstored), 1);
    let mut stored = false;
    while !stored {
        it.pass(TIMEOUT / 2);
        for call in it.calls() {
            stored |= call.is_completion();
            let reply = if call.is_completion() { reported() } else { renewed() };
            it.reply(&call, vec![reply]);
        }
    }
    assert_eq!(it.releases.len(), 1);
}

#[test]
fn the_servers_reply_replaces_the_upstreams_response_if_the_claim_was_lost() {
    let mut it = fixture();
    let (stream, execution) = sent_on(&mut it);
    let answer = answer(201, "via_upstream");
    it.feed(Input::Responded { execution, answer, whole: true, is_paused: true });
    let completion = it.call();
    let verdict = latchkey_core::operation::Verdict::Held { last_status: None };
    it.reply(&completion, vec![fenced(verdict)]);
    assert_eq!(it.response(stream).outcome, "outcome_unknown");
    assert!(it.releases.is_empty());
    it.assert_idle();
}

#[test]
fn envoys_local_reply_is_not_taken_for_the_upstreams_response() {
    let reset = "upstream_reset_before_response_started";
    for (details, kind, outcome) in [
        ("no_healthy_upstream", FailKind::NeverSent, "upstream_unavailable"),
        (&format!("{reset}{{connection_termination}}"), FailKind::Ambiguous, "outcome_unknown"),
        ("response_timeout", FailKind::Ambiguous, "outcome_unknown"),
        ("", FailKind::Ambiguous, "outcome_unknown"),
    ] {
        let mut it = fixture();
        let (stream, execution) = sent_on(&mut it);
        let answer = answer(503, details);
        it.feed(Input::Responded { execution, answer, whole: true, is_paused: true });
        let fail = it.call();
        assert_eq!(fail.fail().kind, kind, "{details}");
        it.reply(&fail, vec![reported()]);
        assert_eq!(it.response(stream).outcome, outcome, "{details}");
        it.assert_idle();
    }
}

#[test]
fn a_client_that_hangs_up_on_a_forwarded_request_leaves_the_outcome_unknown() {
    let mut it = fixture();
    let (_, execution) = sent_on(&mut it);
    it.feed(Input::Responded { execution, answer: lost(), whole: true, is_paused: false });
    let fail = it.call();
    assert_eq!(fail.fail().kind, FailKind::Ambiguous);
    it.reply(&fail, vec![reported()]);
    assert!(it.answers.is_empty() && it.releases.is_empty());
    it.assert_idle();
}

#[test]
fn a_claim_granted_after_the_client_left_is_given_back() {
    let mut it = fixture();
    let stream = it.submit("k1");
    let claim = it.call();
    it.feed(Input::StreamGone { stream });
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    assert!(it.forwards.is_empty());
    let fail = it.call();
    assert_eq!(fail.fail().kind, FailKind::NeverSent);
    it.reply(&fail, vec![reported()]);
    it.assert_idle();
}

#[test]
fn a_request_that_was_not_forwarded_counts_as_never_sent() {
    let mut it = fixture();
    let (_, execution) = sent_on(&mut it);
    it.feed(Input::NotForwarded { execution });
    let fail = it.call();
    assert_eq!(fail.fail().kind, FailKind::NeverSent);
    it.reply(&fail, vec![reported()]);
    assert!(it.answers.is_empty());
    it.assert_idle();
}

#[test]
fn a_response_that_streams_through_unbuffered_is_stored_without_its_body() {
    let mut it = fixture();
    let (_, execution) = sent_on(&mut it);
    let answer = answer(201, "via_upstream");
    it.feed(Input::Responded { execution, answer, whole: false, is_paused: false });
    let completion = it.call();
    assert!(matches!(
        completion.outcome(),
        latchkey_core::record::Outcome::Tombstone { status: 201, .. }
    ));
    it.reply(&completion, vec![reported()]);
    it.assert_idle();
}

#[test]
fn after_an_internal_redirect_the_same_execution_continues_on_a_new_http_stream() {
    let mut it = fixture();
    let (_, execution) = sent_on(&mut it);
    it.feed_all(vec![Input::Redirected { execution }, Input::Adopted { execution, stream: 99 }]);
    it.pass(1_500_000);
    let answer = answer(201, "via_upstream");
    it.feed(Input::Responded { execution, answer, whole: true, is_paused: true });
    let completion = it.calls().pop().expect("a completion");
    it.reply(&completion, vec![reported()]);
    assert_eq!(it.releases, [(99, false)]);
}

#[test]
fn a_redirect_to_an_unreachable_upstream_leaves_the_outcome_unknown() {
    for status in [503, 404] {
        let mut it = fixture();
        let (_, execution) = sent_on(&mut it);
        it.feed_all(vec![Input::Redirected { execution }, Input::Adopted { execution, stream: 9 }]);
        let answer = answer(status, "no_healthy_upstream");
        it.feed(Input::Responded { execution, answer, whole: true, is_paused: true });
        let fail = it.call();
        assert_eq!(fail.fail().kind, FailKind::Ambiguous);
        it.reply(&fail, vec![reported()]);
        assert_eq!(it.response(9).outcome, "outcome_unknown");
        it.assert_idle();
    }
}

#[test]
fn the_outcome_is_unknown_if_no_new_stream_follows_an_internal_redirect() {
    let mut it = fixture();
    let (_, execution) = sent_on(&mut it);
    it.feed(Input::Redirected { execution });
    it.pass(1_500_000);
    let fail = it.call();
    assert_eq!(fail.fail().kind, FailKind::Ambiguous);
}

#[test]
fn in_a_server_outage_a_request_passes_if_its_rule_allows_and_withdraws_its_claim() {
    let mut it = Fixture::greeted_with(|config| {
        config["rules"][0]["key"] = json!({"required": false});
        config["rules"][0]["on_state_failure"] = json!("pass");
    });
    let stream = it.submit("k1");
    for _ in 0..20 {
        it.pass(PATIENCE / 10);
        for call in it.calls() {
            it.end(&call, timed_out());
        }
    }
    assert_eq!(it.passes, [stream]);
    assert!(it.answers.is_empty() && it.nothing_sent());
    assert_eq!((it.counted(Metric::StateFailures), it.counted(Metric::Bypassed)), (1, 1));
    it.pass(2 * TIMEOUT);
    let fail = it.call();
    assert_eq!(fail.fail().kind, FailKind::NeverSent);
    it.reply(&fail, vec![reported()]);
    it.assert_idle();
}
