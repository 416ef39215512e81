//! A gateway has no place for new requests. The status says which part is slow, and an outage is no
//! overload.

use latchkey_api::overview::status::Status;
use serde_json::{Value, json};

use super::{Request, Site, configuration, rule};
use crate::store_link::Condition;

async fn gateway_with_two_places() -> Site {
    let mut site = Site::open().await;
    let mut json = configuration(&[rule(
        "payments",
        &json!({"execute": {"direct": true, "timeout_ms": 600_000}}),
    )]);
    json["limits"] = json!({"executions_max": 2, "client_percent": 100});
    site.start_gateway(json).await;
    pay(&mut site, 20, "").await;
    site
}

/// One payment in each second, which the service answers with `answer`.
async fn pay(site: &mut Site, seconds: u64, answer: &str) {
    for _ in 0..seconds {
        let key = format!("key-{}", site.clock.now().0);
        site.send(0, Request::new("/payments", &key, &key).with("x-answer", answer)).await;
        site.pass(1).await;
    }
}

async fn status(site: &Site) -> String {
    let status: Status = site.get("/status").await;
    status.findings.iter().map(|finding| format!("{}\n", finding.text)).collect()
}

fn got(site: &Site, result: &str) -> u64 {
    site.got.get(&("shop".to_owned(), result.to_owned())).copied().unwrap_or(0)
}

#[tokio::test(start_paused = true)]
async fn the_status_blames_a_service_that_keeps_all_places() {
    let mut site = gateway_with_two_places().await;
    pay(&mut site, 60, "never").await;

    let status = status(&site).await;
    assert!(status.contains("Your service is the slow part"), "{status}");
}

#[tokio::test(start_paused = true)]
async fn the_status_blames_a_gateway_whose_ticks_are_late() {
    let mut site = gateway_with_two_places().await;
    // Ticks come once a second here.
    site.gateways[0].envoy.keeps_tick_period.set(true);
    pay(&mut site, 60, "never").await;

    let status = status(&site).await;
    assert!(status.contains("The gateway itself is the slow part"), "{status}");
}

#[tokio::test(start_paused = true)]
async fn a_long_outage_is_never_called_overload() {
    let mut site = gateway_with_two_places().await;
    site.is_cut_off = true;
    pay(&mut site, 60, "").await;
    site.pass(3).await;
    assert_eq!(got(&site, "idempotency-state-unavailable"), 60);

    site.is_cut_off = false;
    pay(&mut site, 5, "").await;
    assert_eq!(got(&site, "executed"), 25);
}

#[tokio::test(start_paused = true)]
async fn a_sessions_double_click_never_waits_for_a_place_and_then_pays_again() {
    let mut site = Site::open().await;
    let rule = json!({"paths": ["/checkout"], "one_at_a_time": "cookie:sessionid", "execute": {"direct": true}});
    let mut json = configuration(&[rule]);
    json["limits"] = json!({"executions_max": 1});
    site.start_gateway(json).await;

    let click = || {
        Request::new("/checkout", "", "1001")
            .with("cookie", "sessionid=1")
            .with("x-answer", "never")
    };
    site.send(0, click()).await;
    site.send(0, click()).await;
    assert_eq!(got(&site, "idempotency-gateway-overloaded"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_sessions_requests_name_an_outage_although_their_withdrawals_fill_the_gateway() {
    let mut site = Site::open().await;
    let rule = json!({"paths": ["/checkout"], "one_at_a_time": "cookie:sessionid", "execute": {"direct": true}});
    let mut json = configuration(&[rule]);
    json["limits"] = json!({"executions_max": 8});
    site.start_gateway(json).await;

    site.server.link.fail_now(Condition::WithoutStore);
    for number in 0..20 {
        let cookie = format!("sessionid={number}");
        site.send(0, Request::new("/checkout", "", "1001").with("cookie", cookie)).await;
        site.pass(3).await;
    }
    assert_eq!(got(&site, "idempotency-state-unavailable"), 20);
}

/// Sends one request twice. The first one reaches the server only after the second has ended.
async fn overtaken_twin(on_conflict: Value) -> Site {
    let mut site = Site::open().await;
    let rule = json!({"paths": ["/checkout"], "one_at_a_time": "cookie:sessionid", "execute": {"direct": true}, "on_conflict": on_conflict});
    site.start_gateway(configuration(&[rule])).await;
    let click = || Request::new("/checkout", "", "1001").with("cookie", "sessionid=1");

    site.is_cut_off = true;
    site.send(0, click()).await;
    site.is_cut_off = false;
    site.clock.advance(1_000);
    site.gateways[0].envoy.now_us.update(|now_us| now_us + 1_000);
    site.send(0, click()).await;
    site.pass(2).await;
    site
}

#[tokio::test(start_paused = true)]
async fn a_double_click_pays_once_if_one_click_reaches_the_server_only_after_the_other_has_ended() {
    let site = overtaken_twin(json!({"wait": {"timeout_ms": 9_000}})).await;
    assert_eq!(Vec::from_iter(site.statuses.values()), [&201, &201]);
    assert_eq!(site.served, 1);
}

#[tokio::test(start_paused = true)]
async fn a_late_twin_gets_409_if_its_rule_rejects_overlaps() {
    let site = overtaken_twin(json!({"reject": {}})).await;
    assert_eq!((got(&site, "executed"), got(&site, "idempotency-request-in-progress")), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_purchase_that_follows_an_unstored_receipt_does_not_get_that_receipt() {
    let mut site = Site::open().await;
    let rule = json!({"paths": ["/checkout"], "one_at_a_time": "cookie:sessionid", "execute": {"direct": true}});
    site.start_gateway(configuration(&[rule])).await;
    let purchase = || {
        let request = Request::new("/checkout", "", "1001").with("cookie", "sessionid=1");
        request.with("x-answer", "never")
    };

    site.send(0, purchase()).await;
    let calls = site.gateways[0].envoy.calls.borrow().clone();
    let (id, _) = calls.iter().find(|(_, call)| !call.is_to_server()).unwrap();
    site.is_cut_off = true;
    site.gateways[0].upstream_answers(*id, &Site::serve("").unwrap(), 0);
    site.pass(3).await;
    assert_eq!(got(&site, "executed"), 1);

    site.is_cut_off = false;
    site.send(0, purchase()).await;
    site.pass(10).await;
    assert_eq!((got(&site, "idempotency-may-have-paid"), site.served), (1, 1), "{:?}", site.got);
}
