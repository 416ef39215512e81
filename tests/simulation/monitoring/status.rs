//! What takes the status out of "All clear", and what does not.

use fastrand::Rng;
use latchkey_api::overview::status::{FindingKind, Status};
use serde_json::{Value, json};

use super::{Request, Site, configuration, rule};

/// People hear of trouble within this time, and of its end.
const NOTICE_S: u64 = 90;

fn rules() -> Value {
    configuration(&[
        rule("payments", &json!({"once_per": "body:order"})),
        rule("refunds", &json!({})),
    ])
}

/// A new payment for each `number`.
fn payment(number: u64) -> Request {
    Request::new("/payments", &format!("key-{number}"), &format!("order-{number}"))
}

/// A shop with one payment a second.
struct Shop {
    site: Site,
    payments: u64,
}

impl Shop {
    async fn open(healthy_s: u64) -> Self {
        let mut shop = Self { site: Site::open().await, payments: 0 };
        shop.site.start_gateway(rules()).await;
        for _ in 0..healthy_s {
            shop.second(&|number| vec![payment(number)]).await;
        }
        assert_eq!(shop.status().await.findings, []);
        shop
    }

    async fn with_rule(fields: &Value) -> Self {
        let mut site = Site::open().await;
        site.start_gateway(configuration(&[rule("payments", fields)])).await;
        Self { site, payments: 0 }
    }

    async fn second(&mut self, traffic: &impl Fn(u64) -> Vec<Request>) {
        self.payments += 1;
        for request in traffic(self.payments) {
            self.site.send(0, request).await;
        }
        self.site.pass(1).await;
    }

    async fn status(&self) -> Status {
        let status: Status = self.site.get("/status").await;
        assert_eq!(status.findings, self.site.server.plane.findings().await.unwrap(), "the gauge");
        status
    }

    /// Plays `traffic` for [`NOTICE_S`], and returns the only finding of this `kind`.
    async fn finding(
        &mut self,
        kind: FindingKind,
        traffic: impl Fn(u64) -> Vec<Request>,
    ) -> String {
        for _ in 0..NOTICE_S {
            self.second(&traffic).await;
        }
        let findings = self.status().await.findings;
        let [finding] = &findings[..] else { panic!("{findings:?}") };
        assert!(
            finding.kind == kind && finding.is_urgent && !finding.remedy.is_empty(),
            "{finding:?}"
        );
        finding.text.clone()
    }

    /// Plays `traffic` for [`NOTICE_S`], and returns the note about errors. Nobody must act.
    async fn note(&mut self, traffic: impl Fn(u64) -> Vec<Request>) -> String {
        for _ in 0..NOTICE_S {
            self.second(&traffic).await;
        }
        let Status { findings, notes, .. } = self.status().await;
        assert_eq!(findings, []);
        notes.into_iter().find(|note| note.kind == FindingKind::Errors).expect("a note").text
    }

    async fn recovers(&mut self) {
        for _ in 0..NOTICE_S {
            self.second(&|number| vec![payment(number)]).await;
        }
        assert_eq!(self.status().await.findings, []);
    }
}

#[tokio::test(start_paused = true)]
async fn an_app_that_renames_the_orders_field_is_named() {
    let mut shop = Shop::open(300).await;
    let renamed = |number| {
        vec![payment(number).with("x-client", "new-app").with_body(&json!({"order_id": number}))]
    };
    let text = shop.finding(FindingKind::Errors, renamed).await;
    assert!(text.ends_with("mostly idempotency-order-missing for the client new-app"), "{text}");
    shop.recovers().await;
}

#[tokio::test(start_paused = true)]
async fn a_client_with_one_constant_key_is_found_among_much_healthy_traffic() {
    let mut shop = Shop::open(10).await;
    let traffic = |number: u64| {
        let constant = Request::new("/payments", "constant", &format!("other-{number}"))
            .with("x-client", "lazy");
        (0..5).map(|nth| payment(1_000 * number + nth)).chain([constant]).collect()
    };
    for _ in 0..12 {
        shop.second(&|number| vec![payment(number).with("x-client", "lazy")]).await;
    }
    let text = shop.finding(FindingKind::Errors, traffic).await;
    assert!(text.ends_with("mostly idempotency-key-reused for the client lazy"), "{text}");
    shop.recovers().await;
}

#[tokio::test(start_paused = true)]
async fn a_client_with_one_constant_order_is_no_second_tab() {
    let mut shop = Shop::open(10).await;
    let constant =
        |number| vec![payment(number).with_body(&json!({"order": "constant", "amount": number}))];
    let text = shop.finding(FindingKind::Errors, constant).await;
    assert!(text.contains("idempotency-order-completed"), "{text}");
    shop.recovers().await;
}

#[tokio::test(start_paused = true)]
async fn retries_that_meet_another_secret_are_found() {
    let mut shop = Shop::open(NOTICE_S).await;
    let mut json = rules();
    json["secrets"][0]["id"] = json!("another");
    shop.site.start_gateway(json).await;
    for number in 1..=NOTICE_S {
        shop.site.send(1, payment(number)).await;
        shop.site.pass(1).await;
    }
    let errors = async |shop: &Shop| {
        shop.status().await.findings.into_iter().find(|finding| finding.kind == FindingKind::Errors)
    };
    let text = errors(&shop).await.expect("a finding").text;
    assert!(text.contains("idempotency-rule-changed"), "{text}");
    for number in 1..=NOTICE_S {
        shop.site.send(0, payment(number)).await;
        shop.site.pass(1).await;
    }

    assert_eq!(errors(&shop).await, None);
}

#[tokio::test(start_paused = true)]
async fn clients_that_move_to_a_path_without_a_rule_are_found_for_as_long_as_they_stay() {
    for healthy_s in [1, 600] {
        let mut shop = Shop::open(healthy_s).await;
        let moved = |number| vec![payment(number).with(":path", "/v2/payments").unguarded()];
        // Longer than the status looks back at first.
        for _ in 0..12 {
            let text = shop.finding(FindingKind::Unguarded, moved).await;
            assert!(text.contains("another path (POST /v2/payments)"), "{text}");
        }
        shop.recovers().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_shop_with_few_payments_hears_that_all_of_them_fail() {
    let mut shop = Shop::open(1).await;
    for _ in 0..40 {
        shop.second(&|number| vec![payment(number).with_body(&json!({}))]).await;
        shop.site.pass(9).await;
    }
    assert_eq!(shop.status().await.findings[0].kind, FindingKind::Errors);
    shop.second(&|number| vec![payment(number)]).await;
    shop.site.pass(10).await;
    assert!(shop.status().await.findings.iter().all(|finding| !finding.is_urgent));
    shop.site.pass(NOTICE_S).await;
    assert_eq!(shop.status().await.findings, []);
}

#[tokio::test(start_paused = true)]
async fn failed_batches_stay_a_note_for_15_minutes() {
    for (batches, size) in [(1, 30), (2, 9)] {
        let mut shop = Shop::open(20).await;
        for _ in 0..batches {
            let broken = |number| payment(number).with_body(&json!({}));
            shop.second(&|number| (0..size).map(|nth| broken(100 * number + nth)).collect()).await;
            shop.site.pass(200).await;
        }
        let status = shop.status().await;
        let figures = format!("{} of {} requests", batches * size, batches * size + 20);
        assert!(status.notes.iter().any(|note| note.text.starts_with(&figures)), "{status:?}");
        shop.site.pass(15 * 60).await;
        assert!(shop.status().await.notes.iter().all(|note| note.kind == FindingKind::Idle));
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_system_needs_nobody_and_says_that_nothing_was_guarded() {
    let is_idle = |status: &Status| status.notes.iter().any(|note| note.kind == FindingKind::Idle);
    let mut shop = Shop::open(10).await;
    assert!(!is_idle(&shop.status().await));
    for _ in 0..100 {
        shop.second(&|_| vec![Request::new("/payments", "", "").with("x-client", "")]).await;
        shop.site.pass(9).await;
        assert_eq!(shop.status().await.findings, [], "a scanner at night");
    }
    shop.site.pass(16 * 60).await;
    let status = shop.status().await;
    assert!(is_idle(&status) && !status.must_act, "{status:?}");
}

#[tokio::test(start_paused = true)]
async fn an_hour_of_declines_double_clicks_and_a_scanner_stays_all_clear() {
    let mut shop = Shop::open(0).await;
    for second in 0..3_600 {
        let traffic = |number: u64| {
            let mut random = Rng::with_seed(number);
            let card =
                |card: u8| payment(number).with("idempotency-key", format!("key-{number}-{card}"));
            let card = |nth| {
                card(nth).with_body(&json!({"order": format!("order-{number}"), "card": nth}))
            };
            let mut requests = match random.u8(..10) {
                0 => vec![card(1).with("x-answer", "402"), card(2)],
                1 => vec![card(1), card(1)],
                2 => vec![card(1), card(2), card(3)],
                3..=5 => vec![card(1)],
                _ => Vec::new(),
            };
            // The client's library sends a key with every request, and a job sends many of them.
            let others = if (1_200..1_500).contains(&second) { 5 } else { 1 };
            requests.extend((0..others).map(|_| Request::new("/customers", "any", "").unguarded()));
            let probes = if second % 300 == 0 { 12 } else { u8::from(second % 20 == 0) };
            requests
                .extend((0..probes).map(|_| Request::new("/refunds", "", "").with("x-client", "")));
            requests
        };
        shop.second(&traffic).await;
        if second % 20 == 19 {
            assert_eq!(shop.site.get::<Status>("/status").await.findings, [], "after {second} s");
        }
    }
    let got = |result: &str| shop.site.got.iter().filter(|((_, name), _)| name == result).count();
    assert!(
        ["replayed", "idempotency-order-completed", "idempotency-key-missing"]
            .iter()
            .all(|result| got(result) > 0)
    );
}

#[tokio::test(start_paused = true)]
async fn sessions_that_stay_taken_are_a_note_until_they_take_the_place_of_all_successes() {
    for healthy_s in [30, 33, 37] {
        let mut shop = Shop { site: Site::open().await, payments: 0 };
        let fields = json!({"one_at_a_time": "cookie:sessionid", "cooldown_s": 0, "on_conflict": {"wait": {"timeout_ms": 2000}}});
        shop.site.start_gateway(configuration(&[rule("payments", &fields)])).await;
        let session =
            |number: u64| payment(number).with("cookie", format!("sessionid={number:020}"));
        for _ in 0..healthy_s {
            shop.second(&|number| vec![session(100 + number)]).await;
        }
        shop.second(&|_| (0..15).map(|number| session(number).with("x-answer", "reset")).collect())
            .await;
        let status = shop.status().await;
        assert!(
            status.notes.iter().any(|note| note.kind == FindingKind::UnseenSessions),
            "{status:?}"
        );
        for _ in 0..2 {
            let text = shop
                .note(|number| {
                    vec![session(if number % 4 == 0 { 100 + number } else { number % 15 })]
                })
                .await;
            assert!(text.contains("request-in-progress"), "{text}");
        }

        for _ in 0..NOTICE_S {
            shop.second(&|number| vec![session(100 + number)]).await;
        }
        shop.second(&|_| {
            (20..29).map(|number| session(number).with("x-answer", "reset")).collect()
        })
        .await;
        let text = shop.finding(FindingKind::Errors, |number| vec![session(20 + number % 9)]).await;
        assert!(text.contains("request-in-progress"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_app_whose_users_move_to_another_path_bit_by_bit_is_found() {
    let mut shop = Shop::open(300).await;
    let traffic = |number: u64| {
        let has_moved = Rng::with_seed(number).u64(300..900) < number;
        vec![if has_moved {
            payment(number).with(":path", "/v2/payments").unguarded()
        } else {
            payment(number)
        }]
    };
    for _ in 0..630 {
        shop.second(&traffic).await;
    }
    shop.finding(FindingKind::Unguarded, traffic).await;
}

#[tokio::test(start_paused = true)]
async fn gateways_that_differ_need_a_person_only_if_the_rollout_does_not_end() {
    let mut shop = Shop::open(10).await;
    shop.site.start_gateway(configuration(&[rule("payments", &json!({}))])).await;
    shop.site.pass(60).await;
    let status = shop.status().await;
    assert!(
        !status.must_act && status.notes.iter().any(|note| note.kind == FindingKind::Gateways),
        "{status:?}"
    );
    shop.site.pass(15 * 60).await;
    assert_eq!(shop.status().await.findings[0].kind, FindingKind::Gateways);
}

#[tokio::test(start_paused = true)]
async fn neither_replays_nor_redirects_nor_lost_names_hide_that_payments_have_stopped() {
    let situations: [fn(u64) -> Vec<Request>; 3] = [
        |number| vec![payment(1), payment(number).with("x-answer", "402")],
        |number| vec![payment(number).with("x-answer", "302")],
        |number| vec![payment(number).with("x-client", "").with("idempotency-key", "")],
    ];
    for traffic in situations {
        let mut shop = Shop::open(70).await;
        for _ in 0..NOTICE_S {
            shop.second(&traffic).await;
        }
        let findings = shop.status().await.findings;
        assert!(findings.iter().any(|finding| finding.kind == FindingKind::Errors), "{findings:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_service_that_takes_each_payment_at_its_second_try_is_not_down() {
    let mut shop = Shop::open(70).await;
    for _ in 0..NOTICE_S {
        shop.second(&|number| vec![payment(number).with("x-answer", "429"), payment(number - 3)])
            .await;
    }
    assert_eq!(shop.status().await.findings, []);
}

#[tokio::test(start_paused = true)]
async fn a_calm_status_counts_one_payment_once_however_often_it_is_retried() {
    for answer in ["401", "404", "429", "wait", "refused"] {
        let mut shop = Shop::open(30).await;
        for _ in 0..NOTICE_S {
            shop.second(&|number| vec![payment(number), payment(0).with("x-answer", answer)]).await;
        }
        shop.site.pass(10).await;
        let status = shop.status().await;
        assert_eq!(status.findings, [], "{answer}");
        assert_eq!(
            status.evidence,
            "120 of 121 requests succeeded in 15 minutes, the last one 20 s ago"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn second_cards_after_declines_do_not_hide_a_broken_pod() {
    let mut shop = Shop::open(70).await;
    let traffic = |number: u64| {
        let declined = payment(number)
            .with("idempotency-key", format!("bad-card-{number}"))
            .with("x-answer", "402");
        vec![
            declined,
            payment(number).with("x-answer", if number.is_multiple_of(4) { "429" } else { "" }),
        ]
    };
    let text = shop.note(traffic).await;
    assert!(text.contains("mostly your service's 429"), "{text}");
    shop.recovers().await;
}

#[tokio::test(start_paused = true)]
async fn a_get_is_a_miss_only_while_its_rule_guards_nothing() {
    let mut shop = Shop::open(0).await;
    let get = |number| payment(number).with(":method", "GET").unguarded();
    for (request, missed) in [(get(1), 1), (payment(2), 0)] {
        shop.site.send(0, request).await;
        shop.site.pass(10).await;
        assert_eq!(shop.status().await.rules[0].missed, missed);
    }
}

#[tokio::test(start_paused = true)]
async fn a_spent_budget_names_its_client() {
    let fields = json!({"retry": {"client_budget": {"ratio": 0.001, "min_per_s": 0}}});
    let mut shop = Shop::with_rule(&fields).await;
    for _ in 0..20 {
        shop.second(&|number| vec![payment(number), payment(0).with("x-answer", "429")]).await;
    }
    shop.site.server.endpoint.budgets().flush().await.unwrap();
    let findings = shop.status().await.findings;
    assert_eq!(
        findings[0].text,
        "A retry budget of payments is rejecting retries of the client shop"
    );
}

#[tokio::test(start_paused = true)]
async fn a_spent_budget_names_its_raise_and_ends_with_its_rejections() {
    let fields = json!({"retry": {"client_budget": {"ratio": 0.001, "min_per_s": 0}}});
    let mut shop = Shop::with_rule(&fields).await;
    for _ in 0..20 {
        shop.second(&|number| vec![payment(number), payment(0).with("x-answer", "429")]).await;
    }
    shop.site.server.endpoint.budgets().flush().await.unwrap();
    let raise = json!({"rule": "payments", "per_s": 20, "minutes": 5, "reason": "it is back"});
    shop.site.server.api(&shop.site.token, "/budgets/raise", Some(raise)).await;
    let findings = shop.status().await.findings;
    assert!(findings[0].text.contains("although it is raised by 20/s until"), "{findings:?}");

    shop.site.pass(20).await;
    let Status { findings, notes, .. } = shop.status().await;
    assert_eq!(findings, []);
    assert!(notes.iter().any(|note| note.text.ends_with("no longer reject retries")), "{notes:?}");
}

#[tokio::test(start_paused = true)]
async fn under_a_fixed_client_a_broken_pod_is_urgent_and_a_limited_bot_is_not() {
    for (answer, is_urgent) in [("503", true), ("429", false)] {
        let mut shop =
            Shop::with_rule(&json!({"client": {"fixed": "all"}, "outcomes": {"not_done": [503]}}))
                .await;
        for _ in 0..60 {
            shop.second(&|number| vec![payment(number), payment(1_000 + number)]).await;
        }
        for _ in 0..40 {
            shop.second(&|number| {
                vec![
                    payment(number),
                    payment(1_000 + number),
                    payment(2_000 + number).with("x-answer", answer),
                ]
            })
            .await;
        }
        let Status { findings, notes, .. } = shop.status().await;
        let line = findings.iter().chain(&notes).find(|line| line.kind == FindingKind::Errors);
        assert_eq!(line.unwrap().is_urgent, is_urgent, "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_that_passed_in_a_long_outage_are_named_with_their_whole_period() {
    let mut shop =
        Shop::with_rule(&json!({"on_state_failure": "pass", "key": {"required": false}})).await;
    let from_s = shop.site.clock.now().0 / 1_000_000;
    shop.site.is_cut_off = true;
    for number in 0..40 {
        let stream = shop.site.send(0, payment(1_000 + number)).await;
        shop.site.pass(6).await;
        shop.site.gateways[0].upstream_answers(stream, &Site::serve("").unwrap(), 0);
    }
    shop.site.is_cut_off = false;
    shop.recovers().await;
    let notes = shop.status().await.notes;
    let note = notes.iter().find(|note| note.text.starts_with("40 requests ran unguarded"));
    let is_whole =
        note.is_some_and(|note| note.times_s[0] <= from_s && note.times_s[1] >= from_s + 240);
    assert!(is_whole && notes.iter().all(|note| !note.text.contains("rejected")), "{notes:?}");
}
