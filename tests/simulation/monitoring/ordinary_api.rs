//! An ordinary API: its callers share a fixed client, and some send their keys in other ways.

use latchkey_api::overview::status::Status;
use serde_json::json;

use super::{Request, Site, configuration, rule};

fn payment(key: &str) -> Request {
    Request::new("/payments", key, "order")
}

impl Site {
    async fn status_of(&mut self, request: Request) -> u16 {
        let stream = self.send(0, request).await;
        self.statuses[&(0, stream)]
    }

    async fn note_about_ignored_keys(&self) -> Option<String> {
        let status: Status = self.get("/status").await;
        assert_eq!(status.findings, []);
        status.notes.into_iter().map(|note| note.text).find(|text| text.contains("had a key"))
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_with_an_expired_token_uses_up_no_other_callers_retries() {
    for (retry, expected) in [(json!({}), 201), (json!({"client_budget": {}}), 429)] {
        let mut site = Site::open().await;
        let fields = json!({"client": {"fixed": "api"}, "retry": retry});
        site.start_gateway(configuration(&[rule("payments", &fields)])).await;

        for _ in 0..12 {
            site.pass(1).await;
            for job in 0..5 {
                site.send(0, payment(&format!("job-{job}")).with("x-answer", "401")).await;
            }
        }
        assert_eq!(site.status_of(payment("bob").with("x-answer", "403")).await, 403);
        assert_eq!(site.status_of(payment("bob")).await, expected, "{retry}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_same_key_in_two_headers_runs_once_and_two_keys_do_not_run() {
    let mut site = Site::open().await;
    let fields = json!({"key": {"also": ["x-idempotency-key"]}});
    site.start_gateway(configuration(&[rule("payments", &fields)])).await;

    for (other_header, expected) in [("key", 201), ("\"key\"", 201), ("", 201), ("other", 400)] {
        let request = payment("key").with("x-idempotency-key", other_header);
        assert_eq!(site.status_of(request).await, expected, "{other_header}");
    }
    assert_eq!(site.served, 1);
}

#[tokio::test(start_paused = true)]
async fn an_ignored_key_is_noted_if_it_came_before_the_gateways_first_report() {
    let mut site = Site::open().await;
    site.is_cut_off = true;
    let fields = json!({"match": {"methods": ["POST"]}});
    site.start_gateway(configuration(&[rule("payments", &fields)])).await;

    site.send(0, payment("ignored").with(":method", "PUT").unguarded()).await;
    site.pass(30).await;
    site.is_cut_off = false;
    site.pass(60).await;

    let note = site.note_about_ignored_keys().await.unwrap();
    assert!(note.starts_with("1 request had"), "{note}");
}

#[tokio::test(start_paused = true)]
async fn an_ignored_key_is_noted_for_hours_until_the_gateway_has_restarted() {
    let mut site = Site::open().await;
    let fields = json!({"key": {"required": false}, "match": {"methods": ["POST", "PATCH"]}});
    let rules = configuration(&[rule("payments", &fields)]);
    site.start_gateway(rules.clone()).await;
    let put = |key| payment(key).with(":method", "PUT").unguarded();

    site.send(0, payment("guarded")).await;
    site.send(0, put("")).await;
    site.send(0, put("of a scanner").with("x-answer", "404")).await;
    site.pass(20).await;
    assert_eq!(site.note_about_ignored_keys().await, None);

    site.send(0, put("").with("x-idempotency-key", "ignored")).await;
    site.pass(2 * 60 * 60).await;
    let note = site.note_about_ignored_keys().await.unwrap();
    let lines = "`\"match\": { \"methods\": [\"POST\", \"PATCH\", \"PUT\"] }` and \
                 `\"key\": { \"also\": [\"x-idempotency-key\"] }` into";
    assert!(note.starts_with("1 request had") && note.contains(lines), "{note}");

    site.stopped.insert(0);
    let restarted = site.start_gateway(rules).await;
    site.send(restarted, payment("later")).await;
    site.pass(2 * 60).await;
    assert_eq!(site.note_about_ignored_keys().await, None);
}
