//! How the status judges a plain API's 4xx and 5xx, who is blamed for them, and when an outage ends.

use fastrand::Rng;
use latchkey_api::outages::OutageList;
use latchkey_api::overview::status::{Finding, FindingKind, Status};
use serde_json::{Value, json};

use super::{Request, Site, configuration, rule};

const PARTNERS: [&str; 5] = ["acme", "globex", "initech", "umbrella", "hooli"];
const SUCCESS: &str = "";

/// A stored 4xx, a stored one that may follow work, and two after which a retry runs.
const KINDS_OF_4XX: [&str; 4] = ["422", "409", "403", "429"];

struct Api {
    site: Site,
    requests: u64,
}

impl Api {
    async fn open() -> Self {
        Self::with(json!({})).await
    }

    async fn with(mut fields: Value) -> Self {
        fields["outcomes"] = json!({"not_done": [503]});
        let mut site = Site::open().await;
        site.start_gateway(configuration(&[rule("messages", &fields), rule("other", &json!({}))]))
            .await;
        Self { site, requests: 0 }
    }

    fn message(&mut self, client: &str, answer: &str) -> Request {
        self.requests += 1;
        let key = format!("key-{}", self.requests);
        Request::new("/messages", &key, "").with("x-client", client).with("x-answer", answer)
    }

    async fn send(&mut self, client: &str, answer: &str) {
        let request = self.message(client, answer);
        self.site.send(0, request).await;
    }

    /// The partners take turns with two requests a second. Each `nth` request gets `answer`.
    async fn partners(&mut self, seconds: u64, nth: u64, answer: &str) {
        for _ in 0..seconds {
            for _ in 0..2 {
                let partner = PARTNERS[self.requests as usize % PARTNERS.len()];
                let is_hit = self.requests % nth == nth - 1;
                self.send(partner, if is_hit { answer } else { SUCCESS }).await;
            }
            self.site.pass(1).await;
        }
    }

    async fn healthy(&mut self, seconds: u64) {
        self.partners(seconds, 1, SUCCESS).await;
    }

    /// The findings that say that requests fail now.
    async fn findings(&self) -> Vec<Finding> {
        let mut findings = self.site.get::<Status>("/status").await.findings;
        findings
            .retain(|finding| matches!(finding.kind, FindingKind::Errors | FindingKind::Outage));
        findings
    }

    async fn urgent(&self) -> Option<String> {
        let findings = self.findings().await.into_iter();
        findings.filter(|finding| finding.is_urgent).map(|finding| finding.text).next()
    }

    /// The text of the note about a rise, up to the earlier ratio.
    async fn rise(&self) -> Option<String> {
        let notes = self.site.get::<Status>("/status").await.notes;
        let (text, _) = notes.iter().find_map(|note| note.text.split_once(". Before that, "))?;
        Some(text.to_owned())
    }

    async fn outages(&self) -> Vec<bool> {
        let list: OutageList = self.site.get("/outages").await;
        list.outages.iter().map(|outage| outage.ongoing).collect()
    }
}

fn fixed_client() -> Value {
    json!({"client": {"fixed": "all"}})
}

#[tokio::test(start_paused = true)]
async fn a_steady_share_of_4xx_needs_nobody() {
    for fields in [json!({}), fixed_client()] {
        for (answer, nth) in KINDS_OF_4XX.into_iter().zip([2, 7, 3, 4]) {
            let mut api = Api::with(fields.clone()).await;
            for _ in 0..14 {
                api.partners(7, nth, answer).await;
                assert_eq!(api.findings().await, [], "{answer} under {fields}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn under_an_observing_rule_a_steady_share_of_5xx_is_urgent_but_not_one_of_4xx() {
    for (answer, is_urgent) in [("400", false), ("409", false), ("500", true)] {
        let mut api = Api::with(json!({"mode": "observe"})).await;
        for number in 0..90 {
            let request = api.message("acme", if number % 5 == 0 { answer } else { SUCCESS });
            api.site.send(0, request.unguarded()).await;
            api.site.pass(1).await;
        }
        assert_eq!(api.urgent().await.is_some(), is_urgent, "{answer}");
        assert_eq!(api.findings().await.is_empty(), !is_urgent, "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn steady_4xx_of_all_kinds_need_nobody_also_next_to_the_retries_of_a_stuck_key() {
    let mut api = Api::with(fixed_client()).await;
    for second in 0..120 {
        let stuck = api.message("acme", "500").with("idempotency-key", "the-stuck-key");
        api.site.send(0, stuck).await;
        for answer in KINDS_OF_4XX {
            api.send("acme", answer).await;
        }
        api.healthy(1).await;
        if second % 10 == 9 {
            assert_eq!(api.urgent().await, None, "after {second} s");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_steady_share_of_unclear_successes_is_urgent() {
    let mut site = Site::open().await;
    let fields = json!({"outcomes": {"ambiguous": [200]}});
    site.start_gateway(configuration(&[rule("messages", &fields)])).await;
    let mut api = Api { site, requests: 0 };

    api.partners(90, 3, "200").await;
    let text = api.urgent().await.unwrap();
    assert!(!text.contains("4xx"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn steady_4xx_of_suspended_accounts_need_nobody() {
    for answer in ["403", "402"] {
        let mut api = Api::open().await;
        for second in 0..400 {
            api.send(&format!("suspended-{}", second % 30), answer).await;
            api.healthy(1).await;
            if second % 20 == 19 {
                assert_eq!(api.urgent().await, None, "{answer} after {second} s");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn one_clients_earlier_4xx_do_not_hide_everybodys_incident() {
    let mut api = Api::open().await;
    api.send("sync", SUCCESS).await;
    for _ in 0..60 {
        for _ in 0..4 {
            api.send("sync", "422").await;
        }
        api.healthy(1).await;
    }
    api.healthy(90).await;
    assert_eq!(api.urgent().await, None);

    api.partners(120, 3, "404").await;
    let text = api.rise().await.unwrap_or_default();
    assert!(text.ends_with("service's 404"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn random_4xx_of_ever_new_customers_need_nobody_for_half_an_hour() {
    let mut api = Api::open().await;
    let mut random = Rng::with_seed(1);
    for second in 0..1_800 {
        let answer = if random.u8(..4) == 0 { "400" } else { SUCCESS };
        api.send(&format!("customer-{second}"), answer).await;
        api.site.pass(1).await;
        if second % 60 == 59 {
            assert_eq!(api.findings().await, [], "after {second} s");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_rise_of_4xx_names_its_status_and_is_a_note_until_it_falls() {
    for fields in [json!({}), fixed_client()] {
        for answer in KINDS_OF_4XX {
            let mut api = Api::with(fields.clone()).await;
            api.healthy(50).await;
            for seconds in [60, 120] {
                api.partners(seconds, 3, answer).await;
                let text = api.rise().await.unwrap_or_default();
                assert!(text.ends_with(&format!("service's {answer}")), "{answer}: {text}");
                assert_eq!(api.findings().await, [], "{answer} under {fields}");
            }
            api.healthy(75).await;
            assert_eq!(api.rise().await, None, "{answer} under {fields}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_note_about_a_rise_has_both_ratios() {
    let mut api = Api::open().await;
    api.send("acme", "404").await;
    api.healthy(120).await;
    api.site.pass(10).await;
    api.partners(30, 2, "404").await;
    api.site.pass(10).await;

    let notes = api.site.get::<Status>("/status").await.notes;
    let note = notes.iter().find(|note| note.kind == FindingKind::Errors).unwrap();
    assert_eq!(
        note.text_with(|_| "noon".to_owned()),
        "30 of 60 requests under messages did not succeed since noon, mostly your service's 404. \
         Before that, it was 1 of 241"
    );
}

#[tokio::test(start_paused = true)]
async fn a_4xx_for_every_request_is_urgent() {
    for fields in [json!({}), fixed_client()] {
        for answer in KINDS_OF_4XX {
            let mut api = Api::with(fields.clone()).await;
            api.healthy(50).await;
            api.partners(50, 1, answer).await;
            let text = api.urgent().await.unwrap_or_default();
            assert!(text.ends_with(&format!("service's {answer}")), "{answer}: {text}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn usual_4xx_hide_neither_a_rise_nor_its_end_nor_the_next_rise() {
    let mut api = Api::open().await;
    api.partners(300, 7, "400").await;
    for answer in ["404", "422"] {
        for _ in 0..80 {
            api.partners(1, 7, "400").await;
            api.send(PARTNERS[api.requests as usize % 3], answer).await;
            api.send(PARTNERS[api.requests as usize % 4], answer).await;
        }
        let text = api.rise().await.unwrap_or_default();
        assert!(text.ends_with(&format!("service's {answer}")), "{answer}: {text}");
        assert_eq!(api.findings().await, [], "{answer}");

        api.partners(180, 7, "400").await;
        assert_eq!(api.rise().await, None, "after {answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_steady_share_of_5xx_is_urgent_also_next_to_usual_4xx() {
    for answer in ["503", "500", "refused"] {
        let mut api = Api::open().await;
        for second in 0..60 {
            api.partners(1, 4, "400").await;
            if second % 2 == 0 {
                api.send(PARTNERS[second % 5], answer).await;
            }
        }
        let text = api.urgent().await.unwrap_or_else(|| panic!("{answer}"));
        assert!(!text.contains("service's 4"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_clients_4xx_are_not_urgent_while_others_succeed() {
    for answer in KINDS_OF_4XX {
        let mut api = Api::open().await;
        api.send("sync", SUCCESS).await;
        api.healthy(60).await;
        for _ in 0..40 {
            api.send("sync", answer).await;
            api.send("sync", answer).await;
            api.healthy(1).await;
            assert_eq!(api.urgent().await, None, "{answer}");
        }
        let findings = api.findings().await;
        let names_both = format!("service's {answer} for the client sync");
        assert!(findings.iter().any(|line| line.text.ends_with(&names_both)), "{findings:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_partners_first_success_does_not_turn_its_tests_into_a_finding() {
    let mut api = Api::open().await;
    api.healthy(60).await;
    for _ in 0..40 {
        api.send("newcomer", "400").await;
        api.healthy(1).await;
    }
    api.healthy(10).await;
    api.send("newcomer", SUCCESS).await;
    api.healthy(10).await;
    assert_eq!(api.findings().await, []);
}

#[tokio::test(start_paused = true)]
async fn while_nobody_succeeds_each_5xx_of_new_clients_counts_but_not_their_4xx() {
    for (answer, is_urgent) in [("503", true), ("500", true), ("404", false), ("429", false)] {
        let mut api = Api::open().await;
        api.send("acme", SUCCESS).await;
        for second in 0..80 {
            api.send(PARTNERS[1 + second % 3], answer).await;
            // Another rule's successes excuse nothing.
            let other = api.message("acme", SUCCESS).with(":path", "/other");
            api.site.send(0, other).await;
            api.site.pass(1).await;
        }
        assert_eq!(api.urgent().await.is_some(), is_urgent, "{answer}");
        assert_eq!(api.findings().await.is_empty(), !is_urgent, "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn our_rejections_of_a_new_client_are_a_finding_if_it_has_a_name_and_nobody_succeeds() {
    for (client, others_succeed, expected) in
        [("new-app", false, true), ("new-app", true, false), ("", false, false)]
    {
        let mut api = Api::open().await;
        api.send("acme", SUCCESS).await;
        for _ in 0..80 {
            let without_key = api.message(client, SUCCESS).with("idempotency-key", "");
            api.site.send(0, without_key).await;
            if others_succeed {
                api.send("acme", SUCCESS).await;
            }
            api.site.pass(1).await;
        }
        let findings = api.findings().await;
        assert_eq!(!findings.is_empty(), expected, "{client:?}: {findings:?}");
        assert!(findings.iter().all(|line| line.text.ends_with("missing for the client new-app")));
    }
}

#[tokio::test(start_paused = true)]
async fn while_attempts_keep_failing_only_a_success_ends_an_outage() {
    // Between the failures, an attempt only begins, or gets a stored error. Or nothing happens.
    for (between, pause_s) in [(Some("never"), 30), (Some("400"), 30), (None, 400)] {
        let mut api = Api::open().await;
        api.send("acme", SUCCESS).await;
        for round in 0..8 {
            api.site.pass(pause_s).await;
            if round > 4 {
                assert_eq!(api.outages().await, [true], "{between:?}, round {round}");
                assert!(!api.findings().await.is_empty(), "{between:?}, round {round}");
            }

            // Four new clients, each of which retries its one request.
            for client in &PARTNERS[1..] {
                let retry = api.message(client, "503").with("idempotency-key", "the-same-key");
                api.site.send(0, retry).await;
            }
            api.site.pass(10).await;
            if let Some(answer) = between {
                api.send("acme", answer).await;
            }
        }

        // The attempt that never ends fails first.
        api.site.pass(40).await;
        api.send("acme", SUCCESS).await;
        api.site.pass(20).await;
        assert_eq!(api.outages().await, [false], "{between:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_needs_a_person_until_a_success_however_long_nobody_calls() {
    let mut api = Api::open().await;
    api.healthy(3).await;
    for _ in 0..15 {
        api.send("acme", "refused").await;
    }
    for seconds in [6 * 60, 65 * 60] {
        api.site.pass(seconds).await;
        let findings = api.findings().await;
        assert!(findings[0].text.starts_with("No recovery seen"), "{findings:?}");
    }

    api.send("acme", SUCCESS).await;
    api.site.pass(20).await;
    assert_eq!((api.outages().await, api.findings().await), (vec![false], vec![]));
}

#[tokio::test(start_paused = true)]
async fn the_finding_ends_with_its_outage_unless_errors_go_on() {
    for (afterwards, stays) in [(SUCCESS, false), ("503", true)] {
        let mut api = Api::open().await;
        api.healthy(63).await;
        api.partners(30, 1, "refused").await;
        api.partners(30, 4, afterwards).await;
        assert_eq!(api.outages().await, [false], "{afterwards}");
        assert_eq!(api.urgent().await.is_some(), stays, "{afterwards}");
        assert_eq!(api.findings().await.is_empty(), !stays, "{afterwards}");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_partial_outage_the_finding_says_that_requests_succeed_again() {
    let mut api = Api::open().await;
    api.healthy(60).await;
    for _ in 0..120 {
        api.send("acme", "refused").await;
        api.partners(1, 2, "refused").await;
    }
    api.healthy(30).await;
    let findings = api.findings().await;
    assert!(findings[0].remedy.starts_with("The outage has ended"), "{findings:?}");
    api.healthy(60).await;
    assert_eq!(api.findings().await, []);
}

#[tokio::test(start_paused = true)]
async fn everybodys_incident_is_blamed_neither_on_the_busiest_client_nor_on_the_last_to_recover() {
    for answer in ["503", "404"] {
        let mut api = Api::open().await;
        for second in 0..330 {
            let is_broken = (60..150).contains(&second) && second % 3 == 0;
            let answer = if is_broken { answer } else { SUCCESS };
            for client in ["big", "big", "big", PARTNERS[second % 2]] {
                api.send(client, answer).await;
            }
            api.site.pass(1).await;

            if second % 10 == 9 {
                let mut texts = Vec::from_iter(api.rise().await);
                texts.extend(api.findings().await.into_iter().map(|finding| finding.text));
                assert!(second != 149 || !texts.is_empty());
                let blames = |text: &String| text.contains("for the client");
                assert!(!texts.iter().any(blames), "after {second} s: {texts:?}");
            }
        }
    }
}
