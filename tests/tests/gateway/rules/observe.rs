//! Observe mode: requests pass unchanged, and operators see what the rules would have done.

use anyhow::{Context as _, ensure};
use futures_util::future::try_join_all;
use hyper::Method;
use latchkey_tests::browser::Browser;
use latchkey_tests::client::{Client, Request, Response};
use latchkey_tests::scenario::{check_problem, check_status, pay, pay_without_key};
use latchkey_tests::stage::{Options, Setup, Stage, StoreKind};
use latchkey_tests::wait::until;
use serde_json::{Value, json};

fn observe(setup: &mut Setup) -> anyhow::Result<()> {
    setup.filter["mode"] = json!("observe");
    setup.filter["on_unmatched"] = json!("reject");
    Ok(())
}

/// What the dashboard says after [`a_day`].
const TWICE: &str = r"/26 of \d+ requests ran twice in the last 24 hours\.\s+Latchkey would have prevented 25 of them/";

/// The traffic of a day, and what is wrong with it.
struct Day<'a> {
    stage: &'a Stage,
    token: String,
}

impl<'a> Day<'a> {
    fn new(stage: &'a Stage) -> anyhow::Result<Self> {
        Ok(Self { stage, token: stage.token("viewer")? })
    }

    /// Retries go to the other gateway.
    async fn send(&self, attempt: usize, request: &Request) -> anyhow::Result<Response> {
        let gateways = self.stage.gateways();
        request.send(gateways[attempt % gateways.len()].address()).await
    }

    async fn paid(&self, attempts: usize, request: &Request) -> anyhow::Result<()> {
        for attempt in 0..attempts {
            check_status(&self.send(attempt, request).await?, 201)?;
        }
        Ok(())
    }

    /// What the dashboard gets, as soon as `requests` are reported.
    async fn findings(&self, requests: u64) -> anyhow::Result<Value> {
        let admin = self.stage.admin();
        let request = Request::new(Method::GET, "/api/v1/observations")
            .header("host", format!("127.0.0.1:{}", admin.port()))
            .header("authorization", format!("Bearer {}", self.token));
        until("all requests are reported", async || {
            let list = request.send(admin).await?.json();
            Ok((list["day"]["requests"] == requests).then_some(list))
        })
        .await
    }

    /// The same with these sums for the `day`. The server counts requests before it compares them.
    async fn findings_with(&self, day: &Value) -> anyhow::Result<Value> {
        until("all requests are compared", async || {
            let found = self.findings(day["requests"].as_u64().unwrap_or_default()).await?;
            ensure!(found["day"] == *day, "{found:#}");
            Ok(Some(found))
        })
        .await
    }
}

/// Sends what happens in a day. Returns how many requests there were.
async fn a_day(day: &Day<'_>) -> anyhow::Result<u64> {
    // Requests that run once are no finding, however many there are.
    let singles = (0..200).map(|number| async move {
        let name = format!("single-{number}");
        check_status(&day.send(number, &pay("/payments", &name)).await?, 201)
    });
    try_join_all(singles).await?;

    // Retries of payments that went through, at two gateways and at the same moment.
    for number in 0..20 {
        day.paid(2, &pay("/payments", &format!("again-{number}"))).await?;
    }
    let doubled = pay("/payments", "double-click");
    try_join_all((0..3).map(|attempt| day.send(attempt, &doubled))).await?;

    // The client hangs up, and the payment goes through all the same.
    let impatient = [("/payments", "impatient"), ("/orders", "impatient-order")]
        .map(|(path, name)| (name, pay(&format!("{path}/on-approval"), name)));
    for (name, request) in &impatient {
        let has_begun = day.stage.wait_for_executions(name, 1);
        request.send_and_hang_up_after(day.stage.gateway(), has_begun).await?;
    }
    // A retry that overtakes the hang-up counts differently, so wait until Envoy has reported both hang-ups.
    day.findings(200 + 40 + 3 + 2).await?;
    for (name, request) in &impatient {
        day.stage.approve(name).await?;
        day.paid(1, request).await?;
    }

    // The response is lost. `orders` may run again after that, and `payments` may not.
    let lost = ["/orders/commit-then-close", "/payments/commit-then-close"]
        .map(|path| pay(path, &path.replace('/', "-")));
    // A retry after an error is no duplicate. `payments` would have held the key, and `orders` not.
    let flaky = [("/payments/flaky", "flaky"), ("/orders/flaky", "flaky-order")]
        .map(|(path, name)| pay(&format!("{path}?status=503&times=1"), name));
    for request in lost.iter().chain(&flaky) {
        check_status(&day.send(0, request).await?, 503)?;
    }
    // Their order matters, and a report's time includes its way to the server.
    day.findings(200 + 40 + 3 + 4 + 4).await?;
    for (lost, flaky) in lost.iter().zip(&flaky) {
        day.send(1, lost).await?;
        day.paid(1, flaky).await?;
    }

    // Two clients can have the same key, and one key can be used for two requests by mistake.
    let shared = pay("/payments", "shared");
    day.paid(1, &shared).await?;
    day.paid(1, &shared.clone().client(Client::Globex)).await?;
    let other = json!({ "amount": 1, "currency": "EUR", "reference": "other" });
    day.paid(1, &shared.json(&other)).await?;

    // Without a key, only the same request of the same client looks like a retry.
    let unkeyed = pay_without_key("/payments", "unkeyed");
    day.paid(2, &unkeyed).await?;
    day.paid(1, &unkeyed.clone().client(Client::Globex)).await?;
    day.paid(1, &pay_without_key("/payments", "another")).await?;
    Ok(200 + 40 + 3 + 4 + 4 + 4 + 3 + 4)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_days_duplicates_are_found_without_a_false_alarm() {
    let options = Options { gateways: 2, durable: false, ..Options::on(StoreKind::Redis) };
    Stage::prove_with(options, observe, async |stage| {
        let browser = Browser::start().await?;
        let page = browser.page().await?;
        let day = Day::new(stage)?;
        page.goto(&format!("http://{}/", stage.admin())).await?;
        page.fill("form input[name=token]", &day.token).await?;
        page.click_named("button", "Sign in").await?;
        let requests = a_day(&day).await?;
        let expected = json!({
            "requests": requests,
            "succeeded": requests - 6,
            "failed": 2 + 2 + 2,
            "unknown_without_4xx": 2,
            "prevented": 20 + 2 + 2 + 1,
            "allowed": 1,
            "blocked": 1,
            "alike": 1,
            "key_reused": 1,
            "rejected": 4,
            "resent": 0,
            "orders_paid_twice": 0,
            "cannot_tell": 4,
            "stopped": 20 + 2 + 1 + 1 + 1 + 4,
        });
        let duplicate = until("a duplicate is listed", async || {
            let found = day.findings_with(&expected).await?;
            let list = found["requests"].as_array().context("no list")?;
            Ok(list.iter().find(|request| request["observed_as"] == "prevented").cloned())
        })
        .await?;
        let ids = [&duplicate["other_request_id"], &duplicate["request_id"]];
        ensure!(ids[0] != ids[1] && ids.iter().all(|id| id.as_str() != Some("")), "{ids:?}");
        let says = format!("{TWICE}.test(document.querySelector('#observed')?.innerText)");
        page.until("the first page says it", &says).await?;
        let advises =
            "document.querySelector('#observed').innerText.includes('a new key after each final')";
        page.until("it says when to make a key", advises).await?;
        ensure!(page.count(".verdict.good").await? == 0, "it says that all is clear");
        page.click("#observed summary").await?;
        page.sees_named("#observed th", "prevented this duplicate").await?;
        let fits = "document.documentElement.scrollWidth <= innerWidth";
        page.until("the table scrolls in its card", fits).await?;
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_that_overtakes_a_hang_up_would_certainly_have_been_stopped() {
    Stage::prove_with(Options::on(StoreKind::Sqlite), observe, async |stage| {
        let (day, name) = (Day::new(stage)?, "overtaken");
        let request = pay("/payments/on-approval", name);
        let first = async {
            let retry_has_begun = stage.wait_for_executions(name, 2);
            request.send_and_hang_up_after(stage.gateway(), retry_has_begun).await?;
            day.findings(1).await?;
            stage.approve(name).await
        };
        let retry = async {
            stage.wait_for_executions(name, 1).await?;
            day.paid(1, &request).await
        };
        tokio::try_join!(first, retry)?;
        // Only the first request's result is unknown. The retry would have found the key in progress.
        let expected = json!({
            "requests": 2, "succeeded": 1, "failed": 1, "prevented": 1, "stopped": 1, "cannot_tell": 1,
            "allowed": 0, "blocked": 0, "alike": 0, "key_reused": 0, "rejected": 0, "resent": 0,
            "orders_paid_twice": 0,
        });
        day.findings_with(&expected).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn observed_requests_pass_unchanged_also_without_the_server() {
    Stage::prove_with(Options::on(StoreKind::Sqlite), observe, async |stage| {
        for name in ["with-a-server", "without-a-server"] {
            if name == "without-a-server" {
                Day::new(stage)?.findings(1).await?;
                stage.server.kill();
            }
            let request = pay("/payments", name).header("x-latchkey-attempt", "7");
            let response = request.send(stage.gateway()).await?;
            check_status(&response, 201)?;
            ensure!(response.header("idempotency-status").is_none(), "{:?}", response.headers);
            let execution = stage.executions(name).await?.pop().context("not executed")?;
            let header = |name: &str| {
                let found = execution.headers.iter().find(|(it, _)| it == name);
                found.map(|(_, value)| value.as_str())
            };
            ensure!(header("idempotency-key") == Some(name), "{:?}", execution.headers);
            ensure!(header("x-latchkey-attempt") == Some("7"), "{:?}", execution.headers);
        }
        let unmatched = pay("/elsewhere", "unmatched").send(stage.gateway()).await?;
        check_status(&unmatched, 404)?;
        // The gateway has kept its report.
        stage.server.start_again().await?;
        Day::new(stage)?.findings(2).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_key_for_each_attempt_is_found_as_alike() {
    let with_events = |setup: &mut Setup| {
        setup.rule("orders")["source"] = json!("cloud-events");
        observe(setup)
    };
    let options = Options { gateways: 2, ..Options::on(StoreKind::Sqlite) };
    Stage::prove_with(options, with_events, async |stage| {
        let day = Day::new(stage)?;
        for (attempt, key) in ["a", "b", "c"].into_iter().enumerate() {
            check_status(
                &day.send(attempt, &pay_without_key("/payments", "one").key(key)).await?,
                201,
            )?;
            // Other events are no retries, although the rule ignores their content.
            day.paid(1, &pay_without_key("/orders", key).header("ce-id", key)).await?;
        }
        day.paid(1, &pay("/payments", "one").client(Client::Globex)).await?;
        // After a final error, a new key is right. `flaky` fails once for each key.
        let declined = pay_without_key("/payments/flaky?status=400&times=1", "declined");
        check_status(&day.send(0, &declined.clone().key("d")).await?, 400)?;
        check_status(&day.send(0, &declined.clone().key("e")).await?, 400)?;
        day.paid(1, &declined.key("e")).await?;
        // The server counts requests before it compares them.
        let found = until("the retries are found", async || {
            Ok(Some(day.findings(10).await?).filter(|it| it["day"]["alike"].as_u64() >= Some(2)))
        })
        .await?;
        ensure!(found["day"]["alike"] == 2 && found["day"]["prevented"] == 0, "{found:#}");
        Ok(())
    })
    .await;
}

/// A payment's reference is its order. `orders` are refunds, which need a key.
fn once_per_reference(setup: &mut Setup) -> anyhow::Result<()> {
    setup.dynamic_listeners = true;
    for (rule, orders) in [("payments", "payments"), ("orders", "refunds")] {
        setup.rule(rule)["once_per"] = json!("body:reference");
        setup.rule(rule)["orders"] = json!(orders);
    }
    setup.rule("payments")["key"] = json!({ "required": false });
    observe(setup)
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_that_were_paid_twice_are_listed_and_stay_paid_once_the_rule_enforces() {
    let options = Options { gateways: 2, ..Options::on(StoreKind::Sqlite) };
    Stage::prove_with(options, once_per_reference, async |stage| {
        let day = Day::new(stage)?;
        let order = |number: &str| pay_without_key("/payments", number);
        let other_amount = json!({ "amount": 1, "currency": "EUR", "reference": "thrice" });
        day.paid(1, &order("thrice").key("tab-1")).await?;
        check_status(&day.send(1, &order("thrice").key("tab-2")).await?, 201)?;
        day.paid(1, &order("thrice").json(&other_amount)).await?;
        // The rule would have rejected these two, but they have paid all the same.
        day.paid(2, &pay_without_key("/orders", "refunded-twice")).await?;

        // Another client, a refund and a try after a decline are no second payments.
        day.paid(1, &order("once").key("once")).await?;
        day.paid(1, &order("once").client(Client::Globex)).await?;
        day.paid(1, &pay_without_key("/orders", "once").key("refund")).await?;
        let declined = |number| pay_without_key("/payments/answer?status=402", number);
        for number in ["second-card", "unpaid"] {
            check_status(&day.send(1, &declined(number)).await?, 402)?;
        }
        day.paid(1, &order("second-card")).await?;
        let without_order = Request::post("/payments/answer").key("no-order").json(&json!({}));
        day.paid(1, &without_order).await?;

        // The server counts requests before it compares them.
        let listed = |found: &Value, order: &str| {
            let orders = found["orders_paid_twice"].as_array();
            let order = orders.and_then(|it| it.iter().find(|it| it["order"] == order));
            order.cloned().unwrap_or_default()
        };
        until("the payments are compared", async || {
            let found = day.findings(12).await?;
            let payments =
                ["thrice", "refunded-twice"].map(|it| listed(&found, it)["payments"].as_u64());
            let has_all = payments == [Some(3), Some(2)]
                && found["requests"].to_string().contains("order_missing");
            Ok((has_all && found["day"]["orders_paid_twice"].as_u64() >= Some(2)).then_some(found))
        })
        .await?;
        let expected = json!({
            "requests": 12, "succeeded": 10, "declined": 2, "orders_paid_twice": 2, "rejected": 3,
            "prevented": 0, "allowed": 0, "blocked": 0, "alike": 0, "key_reused": 0, "resent": 0,
            "cannot_tell": 0, "stopped": 3 + 2,
        });
        let found = day.findings_with(&expected).await?;
        let thrice = listed(&found, "thrice");
        let ids = thrice["request_ids"].as_array().map(Vec::len);
        ensure!(thrice["client"] == "acme" && ids == Some(3), "{thrice:#}");

        stage.first_gateway().push_with(|setup| {
            setup.filter["mode"] = json!("enforce");
            Ok(())
        })?;
        until("the rule enforces", async || {
            let response = day.send(0, &without_order).await;
            Ok(response.ok().filter(|response| response.status == 400))
        })
        .await?;
        for (path, number) in [("/payments", "thrice"), ("/orders", "refunded-twice")] {
            let new_amount = json!({ "amount": 2, "currency": "EUR", "reference": number });
            let response = day.send(0, &pay(path, number).json(&new_amount)).await?;
            check_problem(&response, 409, "idempotency-order-completed")?;
        }
        let retry = day.send(0, &order("thrice").key("tab-1")).await?;
        check_problem(&retry, 409, "idempotency-replay-unavailable")?;
        day.paid(1, &order("unpaid")).await
    })
    .await;
}

/// Each route retries. `in-pairs` is hedged, and `down` leads to a port at which nothing listens.
fn envoy_retries(setup: &mut Setup) -> anyhow::Result<()> {
    let (routes, cluster) =
        (include_str!("observe/routes.yaml"), include_str!("observe/down.yaml"));
    setup.ingress.insert_before("- match: { prefix: \"/\" }", routes)?;
    setup.inner.insert_before("- name: payments", cluster)?;
    setup.rule("orders")["key"] = json!({ "required": false });
    setup.rule("orders")["unkeyed_retries"] = json!("keep");
    observe(setup)
}

#[tokio::test(flavor = "multi_thread")]
async fn envoys_own_retries_are_counted_apart_from_known_duplicates() {
    Stage::prove_with(Options::on(StoreKind::Sqlite), envoy_retries, async |stage| {
        let day = Day::new(stage)?;
        day.paid(1, &pay("/payments", "once")).await?;
        for _ in 0..2 {
            check_status(&day.send(0, &pay("/payments/down", "down")).await?, 503)?;
        }
        day.paid(1, &pay("/payments/flaky?status=500&times=1", "retried")).await?;
        // The client's retry is hedged too, and still counts once.
        day.paid(2, &pay("/payments/in-pairs", "hedged")).await?;
        day.paid(1, &pay_without_key("/orders/in-pairs", "unkeyed")).await?;
        until("all findings are counted and listed", async || {
            let found = day.findings(7).await?;
            for (name, sum) in [("allowed", 0), ("resent", 4), ("prevented", 1)] {
                ensure!(found["day"][name] == sum, "{found:#}");
            }
            let listed = found["requests"].as_array().context("no list")?;
            let resent = listed.iter().filter(|request| request["resent"] == true).count();
            ensure!(resent == 3, "{found:#}");
            ensure!(listed.iter().any(|request| request["resent"] == false), "{found:#}");
            Ok(Some(()))
        })
        .await
    })
    .await;
}
