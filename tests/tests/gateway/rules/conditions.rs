//! Conditions on requests and responses, and credentials as names, in each mode of execution.

use std::time::Duration;

use anyhow::ensure;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    EVERY_MODE, OUTCOME_UNKNOWN, any_mode, check_problem, check_status, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::second_tab::ORDER_COMPLETED;
use latchkey_tests::stage::Setup;
use serde_json::{Value, json};

/// Two operations share each path. The rule for payments stores no bodies, and still has to read them.
fn pay_and_refund(setup: &mut Setup) -> anyhow::Result<()> {
    for (name, operation) in [("payments", "Pay"), ("orders", "Refund")] {
        let rule = setup.rule(name);
        (rule["paths"], rule["request_body_max_bytes"]) =
            (json!([path("payments", "{cart}")]), json!(1000));
        rule["match"] = json!({ "when": { "body:op": operation } });
    }
    let rule = setup.rule("payments");
    (rule["once_per"], rule["store"]) =
        (json!("path:cart"), json!({ "response_body_max_bytes": 0 }));
    rule["outcomes"] =
        json!({ "succeeded": [{ "body:ok": true }], "declined": [{ "body:ok": false }] });
    setup.filter["on_unmatched"] = json!("reject");
    setup.be_patient()
}

/// Its body comes in two pieces.
fn call(cart: &str, key: &str, body: &Value) -> Request {
    let mut start = body.to_string();
    let end = start.split_off(4);
    Request::post(&path("payments", cart))
        .key(key)
        .header("content-type", "application/json")
        .chunks(vec![start.into(), end.into()], Duration::from_millis(5))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_chooses_the_rule_and_a_response_says_whether_the_order_is_paid() {
    play_scripted(&EVERY_MODE, pay_and_refund, async |act, service, _| {
        let gateway = act.stage.gateway();
        let pay = async |cart, card| {
            call(cart, card, &json!({ "op": "Pay", "card": card })).send(gateway).await
        };
        service.respond_with(
            "7",
            &[r#"{"ok": false}"#, r#"{"ok": true}"#].map(|body| response(200, &[], body)),
        );
        ensure!(
            pay("7", "bad").await?.json()["ok"] == false
                && pay("7", "good").await?.json()["ok"] == true
        );
        check_problem(&pay("%37/", "third").await?, 409, ORDER_COMPLETED)?;
        service.respond_with("8", &[response(200, &[], "<p>Sorry")]);
        check_status(&pay("8", "first").await?, 200)?;
        check_problem(&pay("8", "second").await?, 409, OUTCOME_UNKNOWN)?;

        let refund = call("7", "refund", &json!({ "op": "Refund" }));
        ensure!(
            !refund.send(gateway).await?.is_replayed() && refund.send(gateway).await?.is_replayed()
        );
        for (body, status) in [
            (json!([{ "op": "Cart" }, { "op": "Refund" }]), 400),
            (json!({ "a": "a".repeat(1000) }), 413),
            (json!({ "op": "Cart" }), 200),
        ] {
            check_status(&call("7", "other", &body).send(gateway).await?, status)?;
        }
        for kind in ["image/png", "text/plain"] {
            let upload = Request::post(&path("payments", "7"))
                .header("content-type", kind)
                .bytes(vec![b'a'; 3 << 20]);
            check_status(&upload.send(gateway).await?, 200)?;
        }
        let passed: Vec<_> =
            service.received("7", 6)?.iter().skip(3).map(|request| request.body.len()).collect();
        ensure!(passed == [13, 3 << 20, 3 << 20], "{passed:?}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_resolves_a_key_without_seeing_its_credentials() {
    let change = |setup: &mut Setup| {
        setup.rule("payments")["client"] = json!({ "header": "x-shop-token" });
        setup.rule("payments")["key"] = json!({ "parts": ["cookie:checkout"] });
        setup.be_patient()
    };
    play_scripted(any_mode(), change, async |act, service, _| {
        let (gateway, admin) = (act.stage.gateway(), act.stage.admin());
        service.respond_with("a", &[response(500, &[], "")]);
        let pay = Request::post(&path("payments", "a"))
            .header("x-shop-token", "s3cr3t")
            .header("cookie", "checkout=s3cr3t");
        check_status(&pay.send(gateway).await?, 500)?;
        let token = format!("Bearer {}", act.stage.token("operator")?);
        let api = |method, path: &str| {
            Request::new(method, path)
                .header("host", admin.to_string())
                .header("authorization", &token)
        };
        let key =
            api(hyper::Method::GET, "/api/v1/keys").send(admin).await?.json()["keys"][0].take();
        ensure!(!key.to_string().contains("s3cr3t"), "{key}");
        let result = json!({
            "seen": { "fence": key["fence"], "revision": key["revision"] }, "reason": "checked",
            "status": 201, "response": { "headers": [], "body": "paid" },
        });
        let resolve =
            format!("/api/v1/keys/{}/resolve", key["identity"].as_str().unwrap_or_default());
        check_status(&api(hyper::Method::POST, &resolve).json(&result).send(admin).await?, 200)?;
        check_status(&pay.send(gateway).await?, 201)?;
        service.received("a", 1).map(drop)
    })
    .await;
}

/// A form with these fields. A field without a value is a file of `file_bytes`.
fn form(fields: &[(&str, &str)], file_bytes: usize) -> Vec<u8> {
    let mut body = Vec::new();
    for (name, value) in fields {
        let file = if value.is_empty() { "; filename=a" } else { "" };
        body.extend(
            format!("--b\r\ncontent-disposition: form-data; name={name}{file}\r\n\r\n{value}")
                .bytes(),
        );
        body.extend((0..=250).cycle().take(if value.is_empty() { file_bytes } else { 0 }));
        body.extend(b"\r\n");
    }
    [&body[..], b"--b--\r\n"].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_with_a_file_is_guarded_by_its_fields_and_other_uploads_pass_with_default_buffers() {
    let change = |setup: &mut Setup| {
        setup.rule("payments")["match"]["when"] = json!({ "body:op": "Pay" });
        setup.ingress.replace("per_connection_buffer_limit_bytes:", "#")?;
        setup.ingress.insert_before(
            "- name: envoy.filters.http.api_key_auth",
            include_str!("late_buffering.yaml"),
        )?;
        setup.be_patient()
    };
    play_scripted(&EVERY_MODE, change, async |act, service, _| {
        let (pay, save, file) = (("op", "Pay"), ("op", "Save"), ("scan", ""));
        let forms = [
            (form(&[pay], 0), 1),
            (form(&[pay, file], 70_000), 1),
            (form(&[file, pay], 900_000), 1),
            (form(&[save, file], 3 << 20), 2),
            (form(&[file, save], 3 << 20), 2),
        ];
        for (number, (body, runs)) in forms.into_iter().enumerate() {
            let name = format!("form-{number}");
            service.respond_with(&name, &[response(200, &[], "")]);
            let request = || {
                Request::post(&path("payments", &name))
                    .key(&name)
                    .header("content-type", "multipart/form-data; boundary=b")
            };
            let pieces = body.chunks(body.len() / 7).map(|piece| piece.to_vec().into()).collect();
            for request in
                [request().chunks(pieces, Duration::from_millis(2)), request().bytes(body.clone())]
            {
                check_status(&request.send(act.stage.gateway()).await?, 200)?;
            }
            if runs == 1 {
                let behind_script = request().header("x-buffers", "late").bytes(body.clone());
                ensure!(
                    behind_script.send(act.stage.gateway()).await?.is_replayed(),
                    "{name} is misread"
                );
            }
            ensure!(
                service.received(&name, runs)?.iter().all(|received| received.body == body),
                "{name} has changed"
            );
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_to_another_host_keeps_the_order_and_its_page_has_the_condition_to_add() {
    let change = |setup: &mut Setup| {
        let rule = setup.rule("payments");
        (rule["once_per"], rule["outcomes"]) =
            (json!("body:order"), json!({ "declined": [{ "header:location": "/checkout" }] }));
        setup.be_patient()
    };
    play_scripted(&EVERY_MODE, change, async |act, service, _| {
        let redirect = |host| response(302, &[&format!("location: https://{host}/checkout")], "");
        service.respond_with("7", &["127.0.0.2:8443", "127.0.0.3"].map(redirect));
        for (card, status) in [("first", 302), ("second", 302), ("third", 409)] {
            let pay =
                call("7", card, &json!({ "order": 7, "card": card })).header("host", "127.0.0.2");
            check_status(&pay.send(act.stage.gateway()).await?, status)?;
        }
        let (admin, token) =
            (act.stage.admin(), format!("Bearer {}", act.stage.token("operator")?));
        let get = async |path: &str| {
            let request = Request::new(hyper::Method::GET, path).header("host", admin.to_string());
            anyhow::Ok(request.header("authorization", &token).send(admin).await?.json())
        };
        let identity = get("/api/v1/keys").await?["keys"][0]["identity"].take();
        let page = get(&format!("/api/v1/keys/{}", identity.as_str().unwrap_or_default())).await?;
        let wanted =
            r#""declined": [{"status": 302, "header:location": "https://127.0.0.3/checkout"}]"#;
        ensure!(page["missing_condition"] == wanted, "{page}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_small_buffers_an_upload_passes_whole_and_a_payment_behind_a_file_is_cut_off() {
    let change = |setup: &mut Setup| {
        setup.rule("payments")["match"]["when"] = json!({ "body:op": "Pay" });
        let limit = "per_connection_buffer_limit_bytes:";
        setup.ingress.replace(limit, &format!("{limit} 32768 #"))
    };
    play_scripted(any_mode(), change, async |act, service, _| {
        let send = async |operation| {
            let body = [form(&[("scan", ""), ("op", operation)], 600_000), b"an epilogue".to_vec()]
                .concat();
            service.respond_with(operation, &[response(200, &[], "")]);
            let request = Request::post(&path("payments", operation)).key(operation);
            let request = request.header("content-type", "multipart/form-data; boundary=b");
            anyhow::Ok((request.bytes(body.clone()).send(act.stage.gateway()).await?, body))
        };
        let ((saved, body), (paid, _)) = tokio::try_join!(send("Save"), send("Pay"))?;
        check_status(&saved, 200)?;
        ensure!(service.received("Save", 1)?[0].body == body);
        check_status(&paid, 503)?;
        service.received("Pay", 0).map(drop)
    })
    .await;
}
