//! Tests of the request that the upstream gets: its cluster, headers and body.

use std::time::Duration;

use latchkey_core::operation::{Claimed, Event, FilterEvent, Reply};
use latchkey_core::record::Fence;
use latchkey_core::wire::encode_reply;

use super::fixture::{Fixture, LEASE, PATIENCE};
use super::replies::*;
use crate::engine::Call;
use crate::metric::Metric;

fn values<'a>(call: &'a Call, name: &str) -> Vec<&'a str> {
    call.headers
        .iter()
        .filter(|(header, _)| header == name)
        .map(|(_, value)| value.as_str())
        .collect()
}

#[test]
fn the_request_goes_to_the_routes_cluster_with_one_copy_of_each_idempotency_header() {
    let mut it = Fixture::greeted();
    let upstream_key = it.request("k1", b"").claim.candidates[0].upstream_key.clone();
    let call = it.running("k1").call;
    assert_eq!((call.cluster.as_str(), call.timeout_ms), ("upstream", 60_000 + 300_000));
    assert_eq!(call.body, b"pay k1");
    assert_eq!(values(&call, ":method"), ["POST"]);
    assert_eq!(values(&call, "x-note"), ["as sent"]);
    assert_eq!(values(&call, "idempotency-key"), [upstream_key]);
    assert_eq!(values(&call, "idempotency-attempt"), ["1"]);
    assert_eq!(values(&call, "idempotency-fence"), [FENCE.to_string()]);
    assert_eq!(it.counts, [Metric::FirstExecutions]);
}

#[test]
fn a_later_attempt_sends_its_own_attempt_number_and_fencing_token_upstream() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    let claim = it.call();
    let claimed = Claimed {
        earlier_may_have_succeeded: false,
        may_meet_open_call: false,
        earlier_may_have_acted: false,
        repeated: false,
        fence: Fence(99),
        attempt: 3,
        sent: 2,
        lease_left: Duration::from_micros(LEASE),
        candidate: claim.claim().candidates[0].clone(),
        terms: claim.claim().terms,
    };
    it.reply(&claim, vec![encode_reply(Reply::Claimed(claimed))]);
    let (_, call) = it.sent();
    assert_eq!(values(&call, "idempotency-attempt"), ["3"]);
    assert_eq!(values(&call, "idempotency-fence"), ["99"]);
    assert_eq!(it.counts, [Metric::Reexecutions]);
}

#[test]
fn nothing_is_sent_upstream_if_the_servers_reply_grants_another_requests_claim() {
    let mut it = Fixture::greeted();
    let stream = it.submit("k1");
    let mut claim = it.call();
    let Event::Filter { event: FilterEvent::Claim(asked), .. } = &mut claim.operations[0].event
    else {
        panic!("a claim")
    };
    asked.candidates[0].upstream_key = "another".to_owned();
    it.reply(&claim, vec![claimed(&claim, LEASE)]);
    it.pass(PATIENCE);
    assert!(it.nothing_sent());
    assert_eq!(it.response(stream).status, 503);
}

#[test]
fn a_cluster_named_in_the_rule_overrides_the_routes_cluster() {
    let mut it = Fixture::greeted_with(|json| {
        json["rules"][0]["execute"] = serde_json::json!({"cluster": "latchkey_execute"});
    });
    assert_eq!(it.running("k1").call.cluster, "latchkey_execute");
}
