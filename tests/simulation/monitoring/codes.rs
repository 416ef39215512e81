//! Every error that a client can get, and its count in the admin API.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::client_reports::ClientReport;
use latchkey_api::results::remedy;
use latchkey_api::statistics::Statistics;
use latchkey_core::http::problem::Kind;
use serde_json::{Value, json};

use super::{Request, Site, configuration, rule};

fn rules() -> Value {
    let no_budget = json!({"ratio": 0.001, "min_per_s": 0, "window_s": 10});
    let mut json = configuration(&[
        rule(
            "payments",
            &json!({"request_body_max_bytes": 100, "store": {"no_store": "tombstone"}}),
        ),
        rule("orders", &json!({"once_per": "body:order"})),
        json!({"paths": ["/checkout"], "one_at_a_time": "body:order", "cooldown_s": 60, "client": {"header": "x-client"}, "execute": {"direct": true}}),
        rule("once", &json!({"on_ambiguous": "reexecute", "retry": {"attempts_max": 1}})),
        rule("frugal", &json!({"retry": {"budget": no_budget}})),
        rule(
            "events",
            &json!({"profile": "events", "key": {"body": "order", "upstream": "derived"}, "client": {"fixed": "shop"},
            "on_ambiguous": "hold", "stranger_keys_max": 1}),
        ),
    ]);
    json["on_unmatched"] = json!("reject");
    json["paused"] = json!({"paths": ["/payments/paused"]});
    json
}

fn pay(key: &str) -> Request {
    Request::new("/payments", key, "1001")
}

/// The errors that one request causes, or its retry.
async fn provoke_errors_of_requests(site: &mut Site, gateway: usize) {
    let twice = |path, answer: &str| {
        [(); 2].map(|()| Request::new(path, answer, "1001").with("x-answer", answer))
    };
    let mut unknown_rule = pay("unknown-rule").with("x-client", "");
    unknown_rule.model.rule = Some("no-such-rule");
    let requests = [
        pay("paid"),
        pay("paid"),
        pay("paid").with_body(&json!({"order": "another"})),
        pay(""),
        pay("").with("x-client", "old-app"),
        pay("undefined"),
        pay("nameless").with("x-client", ""),
        pay("large").with_body(&json!({"order": "x".repeat(100)})),
        pay("bytes").with(":authority", b"\xff"),
        pay("grpc").with("content-type", "application/grpc"),
        pay("refused").with("x-answer", "refused"),
        unknown_rule,
        Request::new("/payments/paused", "paused", "1001"),
        Request::new("/nowhere", "key", "1001").with("x-client", ""),
        Request::new("/orders", "first-tab", "1001"),
        Request::new("/orders", "second-tab", "1001")
            .with_body(&json!({"order": "1001", "card": 2})),
        Request::new("/orders", "no-order", "").with_body(&json!({})),
    ];
    let retried = [
        twice("/payments", "reset"),
        twice("/payments", "no-store"),
        twice("/payments", "wait"),
        twice("/once", "500"),
        twice("/checkout", "500").map(|request| request.with("cookie", "sessionid=1")),
        twice("/frugal", "429"),
    ];
    for request in requests.into_iter().chain(retried.into_iter().flatten()) {
        site.send(gateway, request).await;
        site.pass(3).await;
    }
    let running = site.send(gateway, pay("running").with("x-answer", "never")).await;
    site.send(gateway, pay("running")).await;
    site.gateways[gateway].gone(running, b"downstream_remote_disconnect");
    for event in ["held", "one-too-many"] {
        site.send(gateway, Request::new("/events", "", event).with("x-answer", "500")).await;
        site.pass(6).await;
        site.server.driver.bookkeeping().strangers.trim_all().await.unwrap();
    }
}

/// The errors that need a gateway in trouble.
async fn provoke_errors_of_gateways(site: &mut Site) {
    let mut json = rules();
    json["secrets"][0]["id"] = json!("another");
    json["limits"] = json!({"executions_max": 1});
    let gateway = site.start_gateway(json).await;
    let without_body = site.begin(gateway, pay("without-body"));
    site.gateways[gateway].model(without_body, |model| model.whole_body = vec![0; 10]);
    site.pass(15).await;
    site.send(gateway, pay("paid")).await;
    let running = site.send(gateway, pay("fills-the-gateway").with("x-answer", "never")).await;
    site.send(gateway, pay("too-much")).await;
    site.pass(2).await;
    site.gateways[gateway].gone(running, b"downstream_remote_disconnect");

    site.is_cut_off = true;
    site.send(0, pay("no-server")).await;
    site.pass(30).await;
    site.is_cut_off = false;
}

#[tokio::test(start_paused = true)]
async fn every_code_is_counted_as_often_as_clients_have_got_it() {
    let mut site = Site::open().await;
    let gateway = site.start_gateway(rules()).await;
    provoke_errors_of_requests(&mut site, gateway).await;
    provoke_errors_of_gateways(&mut site).await;
    site.pass(45).await;

    let results: BTreeSet<&str> = site.got.keys().map(|(_, result)| result.as_str()).collect();
    let codes = Kind::ALL.map(Kind::slug);
    assert_eq!(results, codes.into_iter().chain(["executed", "replayed", "abandoned"]).collect());
    assert!(codes.iter().all(|code| !remedy(code).is_empty()));
    // The last window is read from the hours.
    for minutes in [15, 1_440, 43_200] {
        let statistics: Statistics =
            site.get(&format!("/statistics?by=client&minutes={minutes}")).await;
        let mut counted = BTreeMap::new();
        for whole in statistics.wholes {
            for (result, requests) in whole.sums.results {
                *counted.entry((whole.client.clone(), result)).or_default() += requests;
            }
        }
        assert_eq!(counted, site.got, "in {minutes} minutes");
    }
    let report: ClientReport = site.get("/report?client=old-app").await;
    assert_eq!(
        (report.requests, report.rejected[0].reason.as_str()),
        (1, "idempotency-key-missing")
    );
}

#[tokio::test(start_paused = true)]
async fn a_stopped_tab_is_no_replay() {
    let mut site = Site::open().await;
    let gateway = site.start_gateway(rules()).await;
    for tab in 0..5 {
        let body = json!({"order": "1001", "card": tab});
        site.send(gateway, Request::new("/orders", &format!("tab-{tab}"), "").with_body(&body))
            .await;
    }
    site.pass(10).await;
    let statistics: Statistics = site.get("/statistics").await;
    let whole = &statistics.wholes[0];
    assert_eq!(
        (whole.requests, whole.sums.replays, whole.sums.order_completed, whole.sums.errors()),
        (5, 0, 4, 4)
    );
}

#[tokio::test(start_paused = true)]
async fn strangers_who_make_up_clients_change_no_sum_and_get_few_names() {
    let mut site = Site::open().await;
    let gateway = site.start_gateway(rules()).await;
    for stranger in 0..2_000 {
        site.send(gateway, pay("").with("x-client", format!("stranger-{stranger}"))).await;
    }
    site.pass(10).await;
    let statistics: Statistics = site.get("/statistics?by=client").await;
    assert_eq!(statistics.wholes.iter().map(|whole| whole.sums.errors()).sum::<u64>(), 2_000);
    assert!(statistics.wholes.len() < 200, "{} clients", statistics.wholes.len());
}

#[tokio::test(start_paused = true)]
async fn a_client_that_is_named_by_a_credential_counts_under_its_digest() {
    let mut site = Site::open().await;
    let by_token = rule("payments", &json!({"client": {"header": "authorization"}}));
    let gateway = site.start_gateway(configuration(&[by_token])).await;
    for key in ["paid", ""] {
        site.send(gateway, pay(key).with("authorization", "Bearer top-secret")).await;
    }
    site.pass(10).await;
    let statistics: Statistics = site.get("/statistics?by=client").await;
    let [whole] = &statistics.wholes[..] else { panic!("{statistics:?}") };
    assert!(!whole.client.is_empty() && !whole.client.contains("top-secret"), "{}", whole.client);
    assert_eq!((whole.sums.first_executions, whole.sums.results.len()), (1, 2));
}
