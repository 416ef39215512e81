//! Which requests count as conflicts or replays, and how operators find the keys behind a client or a rejection.

use latchkey_api::client_reports::ClientReport;
use latchkey_api::keys::list::{FoundKeys, KeyPage};
use latchkey_api::statistics::{Outcomes, Statistics, Whole};
use latchkey_fuzz::envoy::upstream::Upstream;
use serde_json::{Value, json};

use super::{Request, Site, configuration, rule};

/// What happens after the duplicates have come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Paid,
    Declined,
    NotDone,
    ResponseLost,
    WaitsTimeOut,
    DuplicatesHangUp,
    /// The duplicates come after the timeout, while the gateway listens.
    LateAnswer,
}

const ENDS: [End; 7] = [
    End::Paid,
    End::Declined,
    End::NotDone,
    End::ResponseLost,
    End::WaitsTimeOut,
    End::DuplicatesHangUp,
    End::LateAnswer,
];

fn pay(key: &str) -> Request {
    Request::new("/payments", key, "1001")
}

impl Site {
    async fn with_two_gateways(fields: &Value) -> Self {
        let mut site = Self::open().await;
        for _ in 0..2 {
            site.start_gateway(configuration(&[rule("payments", fields)])).await;
        }
        site
    }

    async fn only_whole(&self) -> Whole {
        let statistics: Statistics = self.get("/statistics?by=client&client=shop").await;
        let [whole] = &statistics.wholes[..] else { panic!("{statistics:?}") };
        whole.clone()
    }

    async fn search(&self, text: &str) -> FoundKeys {
        let found = self.server.api(&self.token, "/keys/find", Some(json!({ "text": text }))).await;
        serde_json::from_value(found).unwrap()
    }
}

/// Plays a payment with the key `a`, two duplicates with `key` on each gateway, and a payment of another order.
async fn play(fields: &Value, key: &str, end: End) -> Whole {
    let mut site = Site::with_two_gateways(fields).await;
    // By this cookie, the simulated Envoy knows a session's request.
    let cookie = if fields["one_at_a_time"].is_string() { "sessionid=1" } else { "" };
    let pay = |key: &str| pay(key).with("cookie", cookie);
    // Gateways then send each report several times.
    site.loses_replies = true;
    site.send(0, pay("a").with("x-answer", "never")).await;
    let calls = site.gateways[0].calls();
    let (call, _) = calls.iter().find(|(_, call)| !call.is_to_server()).unwrap();
    site.pass(if end == End::LateAnswer { 22 } else { 1 }).await;
    for gateway in [0, 0, 1, 1] {
        let stream = site.send(gateway, pay(key)).await;
        if end == End::DuplicatesHangUp && site.senders.contains_key(&(gateway, stream)) {
            site.gateways[gateway].gone(stream, b"downstream_remote_disconnect");
        }
    }
    site.pass(if end == End::WaitsTimeOut { 12 } else { 3 }).await;
    let response = match end {
        End::Declined => Upstream::answer(402, b""),
        End::NotDone => Upstream::answer(429, b""),
        End::ResponseLost => Upstream::terminated(),
        End::Paid | End::WaitsTimeOut | End::DuplicatesHangUp | End::LateAnswer => Upstream::paid(),
    };
    site.gateways[0].upstream_answers(*call, &response, 0);
    site.send(1, pay("other").with_body(&json!({"order": "1002"}))).await;
    site.loses_replies = false;
    site.pass(20).await;

    let whole = site.only_whole().await;
    if end == End::Paid {
        let report: ClientReport = site.get("/report?client=shop").await;
        let have_waited = fields["on_conflict"]["wait"].is_object();
        let markdown = report.markdown;
        assert_eq!(markdown.contains("Waited: 4 requests"), have_waited, "{markdown}");
        assert_eq!(markdown.contains("Waited"), have_waited, "{markdown}");
    }
    whole
}

#[tokio::test(start_paused = true)]
async fn each_request_that_finds_its_key_order_or_session_running_is_one_conflict() {
    let guards = [
        (json!({}), "a"),
        (json!({"once_per": "body:order"}), "b"),
        (json!({"one_at_a_time": "body:order", "cooldown_s": 0}), "a"),
    ];
    for (mut fields, key) in guards {
        fields["execute"] = json!({"direct": true, "timeout_ms": 20_000});
        for on_conflict in [json!({"reject": {}}), json!({"wait": {"timeout_ms": 10_000}})] {
            let waits = on_conflict["wait"].is_object();
            fields["on_conflict"] = on_conflict;
            for end in ENDS {
                let Whole { sums, conflict_rate, .. } = play(&fields, key, end).await;
                let case = format!("{end:?} under {fields}: {sums:?}");
                assert_eq!((sums.found_running, sums.outcomes().total()), (4, 6), "{case}");
                assert_eq!(conflict_rate, 4.0 / 6.0, "{case}");
                if end == End::Paid {
                    assert_eq!(sums.conflicts, if waits { 0 } else { 4 }, "only 409s. {case}");
                }
                if waits && key == "b" && end == End::Declined {
                    assert_eq!(sums.succeeded, 2, "a wait has ended in a run. {case}");
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_counts_under_the_word_of_its_key_and_its_retries_as_stopped() {
    let one_attempt = json!({"on_ambiguous": "reexecute", "retry": {"attempts_max": 1}});
    let cases = [
        (json!({}), "201"),
        (json!({}), "400"),
        (json!({}), "402"),
        (json!({}), "500"),
        (json!({}), "reset"),
        (one_attempt, "reset"),
    ];
    for (fields, answer) in cases {
        let mut site = Site::with_two_gateways(&fields).await;
        for gateway in [0, 0, 1, 1] {
            site.send(gateway, pay("a").with("x-answer", answer)).await;
            site.pass(10).await;
        }

        let word = site.search("a").await.keys[0].headline_label();
        let numbers = site.only_whole().await.sums.outcomes().numbers();
        let mut columns = Vec::from_iter(Outcomes::LABELS.into_iter().zip(numbers));
        columns.retain(|(_, requests)| *requests > 0);
        assert_eq!(columns, [(word, 1), ("Duplicates stopped", 3)], "{answer} with {fields}");
    }
}

#[tokio::test(start_paused = true)]
async fn duplicates_that_wait_for_a_lost_response_are_no_further_unknown_outcomes() {
    let fields = json!({"on_conflict": {"wait": {"timeout_ms": 10_000}}});
    let outcomes = play(&fields, "a", End::ResponseLost).await.sums.outcomes();
    assert_eq!(outcomes.numbers(), [1, 0, 0, 1, 4, 0]);
}

#[tokio::test(start_paused = true)]
async fn retries_after_the_end_are_no_conflicts_and_only_the_lost_response_is_in_flight() {
    let mut site = Site::with_two_gateways(&json!({"on_conflict": {"wait": {}}})).await;
    for answer in ["201", "wait", "reset"] {
        for gateway in 0..2 {
            site.send(gateway, pay(answer).with("x-answer", answer)).await;
        }
    }
    site.pass(10).await;
    let Statistics { wholes, open, .. } = site.get("/statistics?by=total").await;
    let sums = &wholes[0].sums;
    assert_eq!((sums.all_conflicts(), sums.outcomes().numbers()), (0, [1, 0, 2, 1, 2, 0]));
    assert_eq!(sums.outcomes().failed, 4, "the released member includes the unknown outcomes");
    assert_eq!((open.in_flight(), open.retryable), (1, 1));
    for (in_flight, key) in [(true, "reset"), (false, "wait")] {
        let page: KeyPage = site.get(&format!("/keys?in_flight={in_flight}")).await;
        assert_eq!((page.total, page.keys[0].key.as_str()), (1, key));
    }
}

#[tokio::test(start_paused = true)]
async fn the_retry_of_an_observed_key_is_at_no_time_a_replay() {
    let mut site = Site::with_two_gateways(&json!({})).await;
    let observing = rule("payments", &json!({"mode": "observe"}));
    let observer = site.start_gateway(configuration(&[observing])).await;
    site.send(observer, pay("a").with("idempotency-fence", "").unguarded()).await;
    site.pass(5).await;
    // Reports take seconds, and some of them cover two spans.
    for _ in 0..25 {
        let stream = site.send(0, pay("a")).await;
        assert_eq!(site.statuses[&(0, stream)], 409);
        site.pass(1).await;
        let Statistics { wholes, spans, .. } = site.get("/statistics?by=total").await;
        assert_eq!(wholes[0].sums.replays, 0);
        assert!(spans.iter().all(|span| span.sums.replays == 0), "{spans:?}");
    }
    site.pass(10).await;
    let report: ClientReport = site.get("/report?client=shop").await;
    for part in [" 0 got the response", " 25 repeated a request whose response we had not kept"] {
        assert!(report.markdown.contains(part), "{}", report.markdown);
    }
}

#[tokio::test(start_paused = true)]
async fn a_rejected_requests_id_finds_its_key_but_is_not_its_name() {
    let mut site = Site::with_two_gateways(&json!({"once_per": "body:order"})).await;
    for (answer, retry_key) in [("reset", "reset"), ("wait", "wait"), ("201", "second-tab")] {
        site.send(0, Request::new("/payments", answer, answer).with("x-answer", answer)).await;
        let mut retry = Request::new("/payments", retry_key, answer);
        if retry_key != answer {
            retry = retry.with_body(&json!({"order": answer, "card": 2}));
        }
        site.send(1, retry.with("x-request-id", format!("retry-of-{answer}"))).await;
        let found = site.search(&format!("retry-of-{answer}")).await;
        let labels: Vec<_> = found.keys.iter().map(|key| key.label.as_str()).collect();
        assert_eq!((labels, found.exact, found.client), (vec![answer], false, None));
    }
    assert!(site.search("retry-of-nothing").await.keys.is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_six_latest_rejected_retries_of_a_key_are_found_by_their_ids() {
    let mut site = Site::with_two_gateways(&json!({})).await;
    site.send(0, pay("stuck").with("x-answer", "reset")).await;
    for number in 0..7 {
        site.send(number % 2, pay("stuck").with("x-request-id", format!("retry-{number}"))).await;
        site.pass(4).await;
    }
    for number in 0..7 {
        let found = site.search(&format!("retry-{number}")).await;
        assert_eq!(found.keys.len(), usize::from(number > 0), "{number}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clients_name_finds_its_open_keys_and_its_ten_latest() {
    let mut site = Site::with_two_gateways(&json!({"once_per": "body:order"})).await;
    for order in 0..15 {
        let answer = if order == 0 { "reset" } else { "" };
        let request = Request::new("/payments", &format!("key-{order}"), &format!("o{order}"));
        site.send(0, request.with("x-answer", answer)).await;
        site.pass(6).await;
    }
    site.send(0, pay("a").with("x-client", "kiosk")).await;
    let found = site.search("shop").await;
    let labels: Vec<_> = found.keys.iter().map(|key| key.label.as_str()).collect();
    assert_eq!(labels.join(" "), "o14 o13 o12 o11 o10 o9 o8 o7 o6 o5 o0");
    assert_eq!((found.exact, found.client.as_deref()), (false, Some("shop")));
}
