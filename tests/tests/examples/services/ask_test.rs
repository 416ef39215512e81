//! `latchkey ask-test` passes the inbox of each language, and names the mistakes of `mistakes.py`.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use latchkey_harness::latchkey::{Home, Output};
use latchkey_tests::client::Request;
use latchkey_tests::payments::WEBHOOK_SECRET;
use latchkey_tests::ports;
use latchkey_tests::processes::Process;
use latchkey_tests::tools::Tools;
use latchkey_tests::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::orders::Service;
use super::{
    EXAMPLES, READ_COMMITTED, REPEATABLE_READ, SCRIPTS, SERIALIZABLE, SQLITE, rust, script,
};
use crate::command_line::TERMINAL;

const SECRET: [(&str, &str); 1] = [("LATCHKEY_WEBHOOK_SECRET", WEBHOOK_SECRET)];

const BODY: [&str; 2] = ["--body", r#"{"order": "test-{{number}}", "amount": 100}"#];

/// Runs the command, and lets it pay.
fn ask_test(ask: &str, pay: &str, flags: &[&str]) -> Output {
    let arguments = [&["ask-test", "--yes", "--ask", ask, "--pay", pay], flags].concat();
    Home::with(&SECRET).run(&arguments, &[])
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

/// One member of each entry of `entries` that has `wanted` in its member `filter`.
fn select<'a>(entries: &'a Value, filter: &str, wanted: &str, member: &str) -> Vec<&'a str> {
    let selected = list(entries).iter().filter(|entry| entry[filter] == wanted);
    selected.filter_map(|entry| entry[member].as_str()).collect()
}

fn checks<'a>(report: &'a Value, verdict: &str) -> Vec<&'a str> {
    select(&report["checks"], "verdict", verdict, "check")
}

/// `mistakes.py`.
struct Shops {
    address: SocketAddr,
    _process: Process,
    _service: Service,
}

impl Shops {
    async fn start(arguments: &[&Path]) -> anyhow::Result<Self> {
        let command = |port: u16, _: &str| {
            let mut command = script(&Path::new(SCRIPTS).join("mistakes.py"))?;
            command.arg(port.to_string()).args(arguments).envs(SECRET);
            Ok(command)
        };
        let mut service = Service::new("mistakes", SQLITE, command).await?;
        Ok(Self { address: service.address, _process: service.start().await?, _service: service })
    }

    fn url(&self, shop: &str, action: &str) -> String {
        format!("http://{}/{shop}/{action}", self.address)
    }

    fn test(&self, shop: &str, flags: &[&str]) -> Output {
        ask_test(&self.url(shop, "questions"), &self.url(shop, "payments"), flags)
    }

    async fn ledger(&self, shop: &str) -> anyhow::Result<Value> {
        Ok(Request::post(&format!("/{shop}/ledger")).send(self.address).await?.json())
    }

    /// Tests `shop`, and compares the payments in the report with its ledger.
    async fn report(&self, shop: &str, flags: &[&str], code: i32) -> anyhow::Result<Value> {
        let report = self.test(shop, &[&BODY, flags, &["--json"]].concat()).code(code).json();
        let ledger = self.ledger(shop).await?;
        let charged: Vec<_> = list(&ledger["charges"]).iter().map(|it| &it["key"]).collect();
        assert_eq!(select(&report["payments"], "effect", "paid", "key"), charged, "{report:#}");
        assert_eq!(list(&report["payments"]).len(), list(&ledger["requests"]).len(), "{report:#}");
        Ok(report)
    }
}

#[tokio::test]
async fn the_inbox_of_each_language_passes() -> anyhow::Result<()> {
    for (name, file, database) in [
        ("asked_python_sqlite", Some("service.py"), SQLITE),
        ("asked_python_postgres", Some("service.py"), SERIALIZABLE),
        ("asked_node_sqlite", Some("service.js"), SQLITE),
        ("asked_node_postgres", Some("service.js"), REPEATABLE_READ),
        ("asked_rust_sqlite", None, SQLITE),
        ("asked_rust_postgres", None, READ_COMMITTED),
    ] {
        let command = |port: u16, database: &str| {
            let Some(file) = file else { return rust::command(port, database) };
            let mut command = script(&Path::new(EXAMPLES).join(file))?;
            command.args([&port.to_string(), database]).envs(SECRET);
            Ok(command)
        };
        let mut service = Service::new(name, database, command).await?;
        let _process = service.start().await?;
        let url = |path| format!("http://{}/{path}", service.address);
        let flags = [BODY[0], BODY[1], "--json", "--wait", "120"];
        let output = ask_test(&url("latchkey/questions"), &url("payments"), &flags).ok();
        assert!(output.err.contains("8 if your service is right"), "{name}: {output:?}");
        let report = output.json();
        assert_eq!(checks(&report, "passed").len(), 9, "{name}: {report:#}");

        let paid = list(&report["payments"]).iter().filter(|it| it["effect"] == "paid");
        let mut listed: Vec<_> =
            paid.map(|it| format!("test-{}", it["values"][0].as_str().unwrap())).collect();
        let mut orders: Vec<_> = service.payments().await?.into_iter().map(|it| it.0).collect();
        listed.sort();
        orders.sort();
        assert_eq!((listed.len(), &listed), (8, &orders), "{name}");
    }
    Ok(())
}

#[tokio::test]
async fn each_mistake_fails_and_only_that_mistake_is_named() -> anyhow::Result<()> {
    let shops = Shops::start(&[]).await?;
    for (shop, mistake, check) in [
        ("lagging_replica", "lagging_replica", "after_success"),
        ("not_closed", "not_closed", "closed_attempt"),
        ("only_lower_fences", "only_lower_fences", "closed_attempt"),
        ("pays_and_refuses", "not_closed", "closed_attempt"),
        ("only_equal_fence", "only_equal_fence", "earlier_attempt"),
        ("running_payment_not_stopped", "running_payment_not_stopped", "race"),
        ("fence_lowered", "fence_lowered", "late_question"),
        ("closed_for_good", "closed_for_good", "next_attempt"),
        ("signature_ignored", "signature_ignored", "signature"),
        ("signature_optional", "signature_ignored", "signature"),
    ] {
        let report = shops.report(shop, &["--races", "2", "--wait", "120"], 1).await?;
        let named = select(&report["checks"], "verdict", "failed", "mistake");
        assert_eq!(named, [mistake], "{shop}: {report:#}");
        assert_eq!(select(&report["checks"], "mistake", mistake, "check"), [check], "{shop}");
    }
    Ok(())
}

#[tokio::test]
async fn the_report_says_what_to_change_what_to_refund_and_what_was_not_tested()
-> anyhow::Result<()> {
    let shops = Shops::start(&[]).await?;
    let output = shops.test("only_lower_fences", &BODY).code(1);
    let ledger = shops.ledger("only_lower_fences").await?;
    let refunds = format!("Requests to undo: {}.", list(&ledger["charges"]).len());
    for text in ["rejects only lower fences", "up to and including", "rollback", &refunds] {
        assert!(output.out.contains(text), "{text}: {output:?}");
    }
    for charge in list(&ledger["charges"]) {
        let number = charge["order"].as_str().unwrap().trim_start_matches("test-");
        let is_listed = |line: &str| line.starts_with("yes") && line.contains(number);
        assert!(output.out.lines().any(is_listed), "{number}: {output:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_done_that_the_server_would_not_follow_fails() -> anyhow::Result<()> {
    let shops = Shops::start(&[]).await?;
    for shop in ["done_with_cookie", "done_misspelt", "done_as_declined"] {
        let report = shops.report(shop, &[], 1).await?;
        assert_eq!(checks(&report, "failed"), ["response"], "{shop}: {report:#}");
    }
    Ok(())
}

#[tokio::test]
async fn a_question_that_fails_is_repeated_and_another_body_gets_a_note() -> anyhow::Result<()> {
    let shops = Shops::start(&[]).await?;
    shops.report("fails_once", &["--wait", "120"], 0).await?;
    let output = shops.test("done_with_other_body", &BODY).ok();
    assert!(output.out.contains("Its body differs"), "{output:?}");
    assert!(!shops.test("right", &BODY).ok().out.contains("Its body differs"));
    Ok(())
}

#[tokio::test]
async fn an_endpoint_that_overlooks_a_payment_fails_after_that_one_payment() -> anyhow::Result<()> {
    let shops = Shops::start(&[]).await?;
    for shop in ["payment_not_found", "looks_up_by_fence"] {
        let report = shops.report(shop, &["--wait", "0"], 1).await?;
        assert_eq!(select(&report["checks"], "verdict", "failed", "mistake"), [shop]);
        assert_eq!(list(&report["payments"]).len(), 1);
    }
    Ok(())
}

#[tokio::test]
async fn a_refusal_that_can_have_another_cause_does_not_pass() -> anyhow::Result<()> {
    let shops = Shops::start(&[]).await?;
    let before_payments = ["answer", "signature"];
    let before_closing = ["answer", "signature", "after_success", "response"];
    for (shop, passed) in [
        ("401", before_payments.as_slice()),
        ("400", &before_payments),
        ("500", &before_payments),
        ("never_closes", &before_closing),
    ] {
        let report = shops.report(shop, &["--wait", "0"], 3).await?;
        assert_eq!(checks(&report, "passed"), passed, "{shop}: {report:#}");
    }
    for shop in ["refuses_with_429", "refuses_with_504"] {
        let report = shops.report(shop, &[], 3).await?;
        assert!(checks(&report, "not_proven").starts_with(&["closed_attempt", "earlier_attempt"]));
    }
    let report = shops.report("runs_out_of_money", &[], 3).await?;
    assert!(checks(&report, "not_proven").contains(&"race"), "{report:#}");
    shops.report("refuses_with_409", &[], 0).await?;

    let same_order = shops.test("right", &["--body", r#"{"order": "7"}"#, "--json"]).code(3);
    assert_eq!(checks(&same_order.json(), "passed"), before_closing);
    assert!(same_order.out.contains("{{number}}"), "{same_order:?}");

    let redirected = shops.test("302", &[BODY[0], BODY[1], "--wait", "0"]).code(3);
    assert!(!redirected.out.contains('\u{1b}'), "{redirected:?}");
    assert_eq!(list(&shops.ledger("302").await?["requests"]).len(), 1);

    let flags = [BODY[0], BODY[1], "--wait", "0", "--json"];
    let report = shops.test("refuses_with_200", &flags).code(1).json();
    assert!(select(&report["checks"], "verdict", "failed", "mistake").is_empty(), "{report:#}");
    Ok(())
}

#[tokio::test]
async fn nothing_is_paid_unless_the_first_question_gets_an_answer() -> anyhow::Result<()> {
    let shops = Shops::start(&[]).await?;
    let pay = shops.url("right", "payments");
    for (ask, code) in [
        (shops.url("no_answer", "questions"), 1),
        (shops.url("maintenance", "questions"), 3),
        (shops.url("redirects_questions", "questions"), 1),
        (format!("http://anna:hunter2@{}/hunter2", ports::free()?), 3),
    ] {
        let output = ask_test(&ask, &pay, &BODY).code(code);
        assert!(!output.out.contains("\npassed"), "{output:?}");
        assert!(!format!("{output:?}").contains("hunter2"), "{output:?}");
    }
    let (home, ask) = (Home::default(), shops.url("right", "questions"));
    let file = home.path("secret").display().to_string();
    std::fs::write(&file, format!("whsec_{}\n", "A".repeat(32)))?;
    let arguments =
        ["ask-test", "--yes", "--ask", &ask, "--pay", &pay, "--webhook-secret-file", &file];
    assert!(home.run(&arguments, &[]).code(1).out.contains("same webhook secret"));
    assert!(home.run(&arguments[..6], &[]).code(2).err.contains("there is no secret"));
    assert_eq!(shops.ledger("right").await?["requests"], json!([]));
    Ok(())
}

#[tokio::test]
async fn nothing_is_sent_without_consent_or_with_an_invalid_sample() -> anyhow::Result<()> {
    let shops = Shops::start(&[]).await?;
    let (ask, pay) = (shops.url("right", "questions"), shops.url("right", "payments"));
    let arguments = ["ask-test", "--ask", &ask, "--pay", &pay, BODY[0], BODY[1]];
    let home = Home::with(&SECRET);
    let piped = home.run_with(&arguments, &[], "y\n").code(2);
    for text in ["--yes", "at most 16 requests", &format!("POST {}/right/payments", shops.address)]
    {
        assert!(piped.err.contains(text), "{text}: {piped:?}");
    }
    for flags in [
        ["--body", "{{order}}"],
        ["--body", "@payment.json"],
        ["--body-file", "missing.json"],
        ["--header", "idempotency-fence: 1"],
        ["--header", "Idempotency-Key: 1"],
        ["--header", "content-length: 1"],
        ["--header", "a: b\r\nc: d"],
        ["--header", "no colon"],
        ["--key-header", "two words"],
        ["--ask-ca-file", "missing.pem"],
    ] {
        shops.test("right", &flags).code(2);
    }
    let latchkey = Tools::find()?.latchkey;
    let type_in_terminal = |typed: &str| {
        std::fs::write(home.path("typed"), typed)?;
        let mut terminal = Command::new("python3");
        terminal.args(["-c", TERMINAL]).arg(&latchkey).args(arguments).envs(SECRET);
        anyhow::Ok(terminal.stdin(std::fs::File::open(home.path("typed"))?).output()?.status.code())
    };
    assert_eq!(type_in_terminal("\n")?, Some(1));
    let nothing = json!({ "charges": [], "requests": [], "questions": [] });
    assert_eq!(shops.ledger("right").await?, nothing);
    assert_eq!(type_in_terminal("y\n")?, Some(0));
    Ok(())
}

#[tokio::test]
async fn the_service_gets_the_headers_that_the_rule_would_send() -> anyhow::Result<()> {
    let (shops, home) = (Shops::start(&[]).await?, Home::default());
    std::fs::write(home.path("headers"), "Authorization: Bearer a\r\n\r\nx-order: {{uuid}}\n")?;
    std::fs::write(home.path("body"), r#"{"order": "{{uuid}}"}"#)?;
    let headers_file = format!("@{}", home.path("headers").display());
    let body_file = home.path("body").display().to_string();
    for (upstream, method, with_upstream_key) in [
        ("derived", "POST", ["idempotency-key", "paypal-request-id"].as_slice()),
        ("operation", "PUT", &["idempotency-operation", "paypal-request-id"]),
        ("client", "DELETE", &["idempotency-operation"]),
    ] {
        let shop = format!("right.{upstream}");
        let key = ["--key-header", "PayPal-Request-Id", "--key-upstream", upstream];
        let sample = ["--method", method, "--header", &headers_file, "--body-file", &body_file];
        let flags = [&key[..], &sample, &["--label", "{{uuid}}", "--rule", "payments"]].concat();
        ask_test(&shops.url(&shop, "questions"), &shops.url(&shop, "payments/{{uuid}}"), &flags)
            .ok();

        let ledger = shops.ledger(&shop).await?;
        let (request, charge) = (&ledger["requests"][0], &ledger["charges"][0]);
        let (headers, question) = (&request["headers"], &ledger["questions"][1]);
        let names = headers.as_object().unwrap().iter().filter(|it| *it.1 == question["key"]);
        let mut names: Vec<_> = names.map(|it| it.0).collect();
        names.sort();
        assert_eq!(names, with_upstream_key);
        assert!(headers["paypal-request-id"].is_string());
        assert_eq!(headers["idempotency-fence"], question["fence"].to_string());
        assert_eq!(headers["idempotency-attempt"], "1");
        assert_eq!(headers["x-request-id"], question["request_id"]);
        assert_eq!(headers["authorization"], "Bearer a");
        assert_eq!([&headers["x-order"], &question["label"]], [&charge["order"]; 2]);
        assert_eq!(question["rule"], "payments");
        assert_eq!(question["request"], format!("{method} {}", request["path"].as_str().unwrap()));
    }
    Ok(())
}

#[tokio::test]
async fn a_private_authority_is_trusted_only_if_you_name_it() -> anyhow::Result<()> {
    let (home, made) = (Home::default(), rcgen::generate_simple_self_signed(["127.0.0.1".into()])?);
    let (certificate, key) = (home.path("certificate.pem"), home.path("key.pem"));
    std::fs::write(&certificate, made.cert.pem())?;
    std::fs::write(&key, made.signing_key.serialize_pem())?;
    let shops = Shops::start(&[&certificate, &key]).await?;
    let url = |action| shops.url("right", action).replace("http:", "https:");
    let flags = [BODY[0], BODY[1], "--ask-ca-file", certificate.to_str().unwrap()];
    let untrusted = ask_test(&url("questions"), &url("payments"), &BODY).code(3);
    assert!(untrusted.out.contains("--ask-ca-file"), "{untrusted:?}");
    ask_test(&url("questions"), &url("payments"), &flags).ok();
    Ok(())
}

#[tokio::test]
async fn ctrl_c_lists_the_payment_that_is_under_way() -> anyhow::Result<()> {
    let shops = Shops::start(&[]).await?;
    let mut command = tokio::process::Command::new(Tools::find()?.latchkey);
    command.args(["ask-test", "--yes", "--json", "--ask", &shops.url("hangs", "questions")]);
    command.args(["--pay", &shops.url("hangs", "payments")]).args(BODY).envs(SECRET);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    let request = until("the payment has arrived", async || {
        Ok(shops.ledger("hangs").await?["requests"].get(0).cloned())
    })
    .await?;
    kill_process(Pid::from_raw(child.id().unwrap().try_into()?).unwrap(), Signal::INT)?;
    let output = child.wait_with_output().await?;
    assert_eq!(output.status.code(), Some(3));
    let report: Value = serde_json::from_slice(&output.stdout)?;
    let listed = select(&report["payments"], "effect", "unclear", "key");
    assert_eq!(listed, [&request["headers"]["idempotency-key"]]);
    Ok(())
}
