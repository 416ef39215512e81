//! What a sender gets for an event that has a stored response's id, but another body.

use serde_json::json;

use super::{Request, Site, configuration, rule};

#[tokio::test(start_paused = true)]
async fn another_body_runs_after_a_stored_refusal_and_gets_a_replay_of_any_other_result() {
    let fields = json!({
        "profile": "events", "key": {"body": "id", "upstream": "derived"}, "client": {"fixed": "shop"},
        "outcomes": {"final": [408, 422, 499], "succeeded": [201, 409]},
    });
    let mut site = Site::open().await;
    let gateway = site.start_gateway(configuration(&[rule("events", &fields)])).await;
    for (first_status, expected) in [
        ("422", "executed"),
        ("201", "replayed"),
        ("408", "replayed"),
        ("499", "replayed"),
        ("409", "replayed"),
    ] {
        let delivery = |number: u32| {
            Request::new("/events", "", "")
                .with_body(&json!({"id": first_status, "delivery": number}))
        };
        site.send(gateway, delivery(1).with("x-answer", first_status)).await;
        site.pass(3).await;
        site.got.clear();
        site.send(gateway, delivery(2)).await;
        site.pass(3).await;
        let results: Vec<_> = site.got.keys().map(|(_, result)| result.as_str()).collect();
        assert_eq!(results, [expected], "after {first_status}");
    }
}
