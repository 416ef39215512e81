//! Each background report counts once, and strangers cannot make the counts grow.

use latchkey_api::overview::Overview;
use latchkey_api::overview::status::Status;
use latchkey_state::{Collection, Store as _};
use serde_json::json;

use super::{Request, Site, configuration, rule};
use crate::store_link::Condition;

#[tokio::test(start_paused = true)]
async fn each_kind_of_report_counts_once_after_lost_replies_and_outages() {
    let faults: [fn(&mut Site); 3] = [
        |site| site.loses_replies = true,
        |site| site.is_cut_off = true,
        |site| site.server.link.fail_now(Condition::Full),
    ];
    for fault in faults {
        let mut site = Site::open().await;
        let rules = [
            rule("watched", &json!({"mode": "observe"})),
            rule("events", &json!({"source": "github-events"})),
        ];
        site.start_gateway(configuration(&rules)).await;
        fault(&mut site);
        for number in 0..5 {
            let name = format!("order-{number}");
            site.send(0, Request::new("/watched", &name, &name).unguarded()).await;
            site.send(0, Request::new("/other", "", "").unguarded()).await;
            site.send(0, Request::new("/events", "", "").with("content-type", "application/grpc"))
                .await;
            site.pass(3).await;
        }
        (site.loses_replies, site.is_cut_off) = (false, false);
        site.server.link.recover();
        site.pass(15).await;
        let Overview { status, observations, refused, .. } = site.get("/overview").await;
        let refused = refused.events.iter().map(|event| event.deliveries).sum();
        let counts = [
            observations.day.requests,
            refused,
            status.rules[0].outcomes.failed,
            status.misses[0].requests,
        ];
        assert_eq!(
            (counts, observations.day.cannot_tell, observations.day.ran_twice()),
            ([5; 4], 0, 0)
        );
    }
}

/// Sends this many different paths that read like words, with a payment's path among them.
pub(crate) async fn flood(paths: u64) {
    let mut site = Site::open().await;
    site.start_gateway(configuration(&[rule("payments", &json!({}))])).await;
    for number in 0..paths {
        let word: String = number
            .to_string()
            .bytes()
            .flat_map(|digit| [char::from(digit - b'0' + b'b'), 'a'])
            .collect();
        let path = if number % 50 == 0 { "/v2/payments".to_owned() } else { format!("/{word}") };
        site.send(0, Request::new(&path, "", "").unguarded()).await;
        site.pass(u64::from(number % 1_000 == 0)).await;
    }
    site.pass(10).await;
    let misses = site.get::<Status>("/status").await.misses;
    assert_eq!(misses.iter().map(|miss| miss.requests).sum::<u64>(), paths);
    assert!(misses.len() <= 21 && misses[1].request == "POST /v2/payments", "{misses:?}");
    for (_, minute) in site.server.link.list(Collection::Statistics, None, 100).await.unwrap() {
        assert!(minute.bytes.len() < 10_000, "{} bytes", minute.bytes.len());
    }
}

#[tokio::test(start_paused = true)]
async fn among_many_paths_the_leading_one_is_named_and_the_others_are_summed() {
    flood(3_000).await;
}
