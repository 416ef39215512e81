//! Tests that new requests wait while places keep coming free, and that admitted work comes first.

use latchkey_core::operation::FilterEvent;
use serde_json::json;

use crate::engine::tests::fixture::{Fixture, LEASE, MS, PATIENCE, TIMEOUT, answered, event};
use crate::engine::tests::replies::*;
use crate::engine::{Input, QUEUED_MAX, SlowPart};
use crate::metric::Metric;

const OVERLOADED: &str = "gateway_overloaded";

/// A worker with this many places, whose rule lets requests pass in an outage.
fn with_places(places: u32) -> Fixture {
    Fixture::greeted_with(|json| {
        json["limits"]["executions_max"] = places.into();
        json["rules"][0]["on_state_failure"] = "pass".into();
        json["rules"][0]["key"]["required"] = false.into();
    })
}

impl Fixture {
    fn submit_as(&mut self, client: &str, key: &str) {
        let mut input = self.submission(key, b"");
        if let Input::Submit { request, .. } = &mut input {
            client.clone_into(&mut request.claim.subject.client);
        }
        self.feed(input);
    }

    /// Refuses the one claim that is on its way, which frees its place. Returns its key.
    fn free_place(&mut self) -> String {
        let claim = self.call();
        self.reply(&claim, vec![retry_later()]);
        claim.keys().remove(0)
    }

    /// Lets `us` pass without the tick that was due.
    fn be_busy(&mut self, us: u64) {
        self.engine.start_timer(50, self.instant());
        self.now += us;
        self.engine.start_timer(50, self.instant());
        self.feed(Input::Tick);
    }

    /// Lets `us` pass with punctual ticks.
    fn be_punctual(&mut self, us: u64) {
        for _ in 0..us / (50 * MS) {
            self.be_busy(50 * MS);
        }
    }
}

#[test]
fn a_request_without_a_place_waits_before_its_claim_until_one_is_free() {
    let mut it = with_places(1);
    let running = it.running("k1");
    let queued = it.submit("k2");
    it.upstream(running.execution, answered(201, b"paid"));
    let completion = it.call();
    assert!(it.waits(queued) && it.is_quiet(), "one that is not reported keeps its place");
    assert_eq!(it.engine.executions_in_flight(), 2);

    it.reply(&completion, vec![reported()]);
    assert_eq!(it.free_place(), "k2");
    it.assert_idle();
}

#[test]
fn a_stalled_queue_refuses_at_once_and_lets_nothing_pass_until_a_place_is_free() {
    let mut it = with_places(1);
    let running = it.running("k1");
    let queued = it.submit("k2");
    it.pass(PATIENCE);
    assert_eq!(it.response(queued).outcome, OVERLOADED);

    let late = it.submit("k3");
    assert_eq!(it.response(late).outcome, OVERLOADED);
    assert!(it.engine.refused_clients().contains("acme"));
    assert_eq!(it.engine.slow_part(), Some(SlowPart::Service));
    assert_eq!((it.counted(Metric::Overloads), it.passes.len()), (2, 0));

    it.upstream(running.execution, answered(201, b"paid"));
    let completion = it.call();
    assert_eq!(it.engine.slow_part(), Some(SlowPart::Store));
    it.reply(&completion, vec![reported()]);
    assert!(it.engine.refused_clients().is_empty());

    it.running("k4");
    let waits_again = it.submit("k5");
    assert!(it.waits(waits_again));
}

#[test]
fn a_request_waits_longer_while_the_queue_moves_but_not_for_ever() {
    let mut it = with_places(1);
    let last = (0..100).map(|number| it.submit(&format!("k{number}"))).last().unwrap();
    for _ in 0..25 {
        it.pass(400 * MS);
        it.free_place();
    }
    assert!(it.waits(last), "after 10 s");

    for _ in 0..4 {
        it.pass(400 * MS);
        it.free_place();
    }
    assert_eq!(it.response(last).outcome, OVERLOADED);
    assert!(it.passes.is_empty());
}

#[test]
fn clients_take_turns() {
    let mut it = with_places(1);
    for number in 0..4 {
        it.submit_as("globex", &format!("g{number}"));
    }
    it.submit_as("", "anonymous");
    it.submit_as("acme", "a0");
    it.submit_as("acme", "a1");

    let order: Vec<_> = (0..7).map(|_| it.free_place()).collect();
    assert_eq!(order, ["g0", "a0", "g1", "anonymous", "a1", "g2", "g3"]);
}

#[test]
fn a_client_at_its_share_of_places_and_of_the_queue_delays_no_other() {
    let mut it = Fixture::greeted_with(|json| json["limits"] = json!({"executions_max": 40}));
    for _ in 0..20 + QUEUED_MAX / 2 {
        it.submit_as("globex", "g");
    }
    assert!(it.answers.is_empty());
    it.submit_as("globex", "g");
    assert_eq!(it.counted(Metric::Overloads), 1);

    it.submit_as("acme", "a0");
    it.pass(TIMEOUT / 2);
    let claimed: Vec<_> = it.calls().iter().flat_map(|call| call.keys()).collect();
    assert_eq!((claimed.len(), claimed.last().unwrap().as_str()), (21, "a0"));
}

#[test]
fn a_queued_request_whose_client_has_hung_up_is_never_claimed() {
    for has_tick in [false, true] {
        let mut it = with_places(1);
        it.submit("k1");
        let stream = it.submit("k2");
        it.feed(Input::StreamGone { stream });
        if has_tick {
            it.feed(Input::Tick);
            assert_eq!(it.engine.executions_in_flight(), 1);
        }
        it.free_place();
        it.assert_idle();
    }
}

#[test]
fn queued_requests_share_the_memory_limit_and_give_way_to_responses() {
    let mut it = Fixture::greeted_with(|json| {
        json["limits"] = json!({"executions_max": 1, "bytes_max": 3_000, "client_percent": 100});
    });
    let running = it.running("k1");
    let inputs = ["k2", "k3", "k4"].map(|key| it.submission(key, &[b'a'; 1_000]));
    it.feed_all(inputs.into());
    assert_eq!(it.counted(Metric::Overloads), 1);

    it.upstream(running.execution, answered(201, &[b'a'; 900]));
    assert_eq!(it.counted(Metric::Overloads), 2);
    assert!(it.engine.usage().bytes <= 3_000);
    assert_eq!(it.counted(Metric::Unstored), 0);
}

#[test]
fn a_report_goes_before_new_claims_that_were_there_first() {
    let mut it = Fixture::greeted();
    let running = it.running("k1");
    let crowd = (0..2_000).map(|number| it.submission(&format!("n{number}"), b"")).collect();
    it.feed_all(crowd);
    let calls = it.calls();
    it.upstream(running.execution, answered(201, b"paid"));

    let refusals = calls[0].operations.iter().map(|_| retry_later()).collect();
    it.reply(&calls[0], refusals);
    assert!(matches!(event(&it.call().operations[0]), FilterEvent::Complete { .. }));
}

#[test]
fn a_late_worker_gives_the_server_its_whole_time_and_splits_no_batch() {
    let mut it = with_places(10);
    let inputs = vec![it.submission("k1", b""), it.submission("k2", b"")];
    it.feed_all(inputs);
    let first = it.call();
    it.be_busy(2 * PATIENCE);
    it.end(&first, timed_out());
    assert_eq!(it.engine.slow_part(), Some(SlowPart::Gateway));

    it.be_punctual(100 * MS);
    let second = it.call();
    it.reply(&second, vec![claimed_at(&second, 0, LEASE), claimed_at(&second, 1, LEASE)]);
    assert_eq!((it.counted(Metric::FirstExecutions), it.counted(Metric::StateFailures)), (2, 0));
}

#[test]
fn a_worker_that_stays_late_refuses_for_overload_and_lets_nothing_pass() {
    let mut it = with_places(1);
    let streams = [it.submit("claiming"), it.submit("queued")];
    for _ in 0..40 {
        it.be_busy(300 * MS);
        it.calls().iter().for_each(|call| it.end(call, timed_out()));
    }
    assert_eq!(streams.map(|stream| it.response(stream).outcome), [OVERLOADED; 2]);
    assert!(it.passes.is_empty());
}

#[test]
fn one_hiccup_only_postpones_what_an_outage_does() {
    let mut it = with_places(1);
    let stream = it.submit("k1");
    it.be_busy(300 * MS);
    for _ in 1..PATIENCE / (50 * MS) {
        it.calls().iter().for_each(|call| it.end(call, connection_refused()));
        it.be_punctual(50 * MS);
    }
    assert!(it.passes.is_empty());
    it.be_punctual(50 * MS);
    assert_eq!(it.passes, [stream]);
}

#[test]
fn a_reply_that_is_read_late_does_not_set_back_the_stores_clock() {
    let mut it = Fixture::greeted();
    it.submit("k1");
    let claim = it.call();
    let made_at = it.now;
    it.now += 2 * TIMEOUT;
    it.reply_made_at(&claim, vec![retry_later()], made_at);

    it.submit("k2");
    assert_eq!(it.call().void_after(), crate::engine::tests::fixture::AHEAD + it.now + TIMEOUT);
}

#[test]
fn a_claim_that_waits_behind_reports_does_not_pass_while_the_server_answers() {
    let mut it = with_places(4_096);
    let running: Vec<_> = (0..4_000).map(|number| it.running(&format!("k{number}"))).collect();
    let answer = |running: &Running| Input::UpstreamAnswered {
        execution: running.execution,
        answer: answered(201, b"paid"),
    };
    let mut inputs = vec![it.submission("new", b"")];
    inputs.extend(running.iter().map(answer));
    it.feed_all(inputs);

    for _ in 0..4 {
        it.now += 400 * MS;
        it.feed(Input::Tick);
        let call = it.call();
        it.reply(&call, vec![reported(); call.operations.len()]);
        assert!(it.passes.is_empty());
    }
}

#[test]
fn one_failed_call_lets_no_queued_request_pass() {
    let mut it = with_places(1);
    it.running("slow");
    it.pass(LEASE / 3 - TIMEOUT);
    let queued = it.submit("queued");
    it.pass(TIMEOUT);
    let renewal = it.call();
    it.end(&renewal, connection_refused());

    it.now += PATIENCE;
    it.feed(Input::Tick);
    it.end_outage();
    it.feed(Input::Tick);
    assert_eq!(it.response(queued).outcome, OVERLOADED);
}

#[test]
fn a_late_worker_has_few_new_claims_under_way() {
    let mut it = with_places(4_096);
    it.be_busy(150 * MS);
    let crowd = (0..1_000).map(|number| it.submission(&format!("k{number}"), b"")).collect();
    it.feed_all(crowd);
    let claims =
        |it: &mut Fixture| it.calls().iter().map(|call| call.operations.len()).sum::<usize>();
    assert_eq!(claims(&mut it), 64);

    it.be_punctual(1_000 * MS);
    assert!(claims(&mut it) > 64);
}

#[test]
fn a_worker_that_was_late_lets_no_claim_pass_while_the_server_answers_others() {
    let mut it = with_places(10);
    let unlucky = it.submit("unlucky");
    it.be_busy(300 * MS);
    it.call();
    for number in 0..40 {
        it.be_punctual(250 * MS);
        it.submit(&format!("k{number}"));
        it.free_place();
    }
    assert_eq!(it.response(unlucky).outcome, OVERLOADED);
}

#[test]
fn a_claim_that_the_server_wants_again_does_not_pass_while_it_waits_for_its_call() {
    let mut it = with_places(10);
    it.submit("retry");
    let first = it.call();
    it.now += PATIENCE - MS;
    it.reply(&first, vec![alone()]);
    it.pass(TIMEOUT / 2);
    assert!(it.passes.is_empty());
    assert_eq!(it.free_place(), "retry");
}
