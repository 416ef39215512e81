//! One of two gateways stops. Whether that needs a person depends on what becomes of its payments.

use latchkey_api::gateways::GatewayList;
use latchkey_api::overview::status::{FindingKind, Status};
use serde_json::json;

use super::{Request, Site, configuration, rule};

/// The second gateway has another name for the same rule.
async fn two_gateways() -> Site {
    let mut site = Site::open().await;
    for name in ["payments", "cards"] {
        site.start_gateway(configuration(&[rule("payments", &json!({ "name": name }))])).await;
    }
    site
}

/// Each of these gateways gets one payment of its client in each second.
async fn pay(site: &mut Site, seconds: u64, payers: &[(usize, &str)]) {
    for _ in 0..seconds {
        for (place, (gateway, client)) in payers.iter().enumerate() {
            let key = format!("key-{}-{place}", site.clock.now().0);
            site.send(*gateway, Request::new("/payments", &key, &key).with("x-client", client))
                .await;
        }
        site.pass(1).await;
    }
}

async fn is_missed(site: &Site) -> bool {
    let status: Status = site.get("/status").await;
    status.findings.iter().any(|finding| finding.kind == FindingKind::Gateways && finding.is_urgent)
}

#[tokio::test(start_paused = true)]
async fn a_silent_gateway_is_missed_until_another_takes_its_payments() {
    let mut site = two_gateways().await;
    pay(&mut site, 60, &[(0, "shop"), (1, "shop")]).await;
    site.stopped.insert(0);
    pay(&mut site, 90, &[(1, "shop")]).await;
    assert!(is_missed(&site).await);
    pay(&mut site, 100, &[(1, "shop"), (1, "shop")]).await;
    assert!(!is_missed(&site).await);
}

#[tokio::test(start_paused = true)]
async fn a_silent_gateways_client_is_followed_across_rules() {
    for (later_client, expected) in [("partner", false), ("somebody else", true)] {
        let mut site = two_gateways().await;
        pay(&mut site, 50, &[(0, "partner")]).await;
        site.stopped.insert(0);
        pay(&mut site, 100, &[(1, later_client)]).await;
        assert_eq!(is_missed(&site).await, expected, "{later_client}");
        site.pass(300).await;
        assert_eq!(is_missed(&site).await, expected, "{later_client}, at the end of the day");
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_gateway_is_not_silent_although_no_request_follows() {
    let mut site = two_gateways().await;
    pay(&mut site, 30, &[(0, "partner")]).await;
    site.stopped.insert(0);
    site.pass(90).await;
    assert!(is_missed(&site).await);
    site.start_gateway(configuration(&[rule("payments", &json!({}))])).await;
    assert!(!is_missed(&site).await);
}

#[tokio::test(start_paused = true)]
async fn half_a_minute_of_history_shows_a_cut_off_gateway_wherever_its_buckets_begin() {
    for offset_s in 0..10 {
        for (later_payers, expected) in [(1, true), (2, false)] {
            let mut site = two_gateways().await;
            site.pass(offset_s).await;
            pay(&mut site, 30, &[(0, "shop"), (1, "shop")]).await;
            site.cut_off.insert(0);

            let payers = vec![(1, "shop"); later_payers];
            pay(&mut site, 90, &payers).await;
            for _ in 0..6 {
                pay(&mut site, 5, &payers).await;
                assert_eq!(is_missed(&site).await, expected, "offset of {offset_s} s");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_gateway_is_not_missed_when_traffic_falls_later() {
    let mut site = two_gateways().await;
    pay(&mut site, 60, &[(0, "shop"), (1, "shop")]).await;
    site.stopped.insert(0);
    pay(&mut site, 90, &[(1, "shop"), (1, "shop")]).await;
    pay(&mut site, 200, &[(1, "shop")]).await;
    assert!(!is_missed(&site).await);
}

#[tokio::test(start_paused = true)]
async fn a_stopped_replica_is_named_as_one_and_stays_listed_next_to_the_live_one() {
    let mut site = two_gateways().await;
    pay(&mut site, 60, &[(0, "shop"), (1, "shop")]).await;
    site.stopped.insert(0);
    pay(&mut site, 90, &[(1, "shop")]).await;
    let status: Status = site.get("/status").await;
    assert!(status.findings[0].text.starts_with("A replica of the gateway"), "{status:?}");

    // After 20 minutes, only the statistics remember it.
    for seconds in [0, 20 * 60] {
        site.pass(seconds).await;
        let list: GatewayList = site.get("/gateways?all_servers=true").await;
        let [silent] = &list.silent_workers[..] else { panic!("{list:?}") };
        assert!(list.workers.iter().any(|worker| worker.live && worker.node == silent.node));
        assert!(silent.silent_s >= 90 + seconds, "{silent:?}");
    }
}
