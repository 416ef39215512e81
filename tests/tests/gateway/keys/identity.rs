//! How the filter identifies the client, the key and the request.

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::client::{Client, Request, raw};
use latchkey_tests::http1::Message;
use latchkey_tests::scenario::{
    Act, EVERY_MODE, any_mode, check_problem, check_status, play_scripted,
};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;
use serde_json::json;

const INVALID: &str = "idempotency-key-invalid";
const REUSED: &str = "idempotency-key-reused";
const NO_CLIENT: &str = "idempotency-client-unknown";

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn unchanged(_: &mut Setup) -> anyhow::Result<()> {
    Ok(())
}

/// Answers every request `name` with 201 and its number.
fn counts(upstream: &Scripted, name: &str) {
    let responses: Vec<_> = (1..=9).map(|number| response(201, &[], &number.to_string())).collect();
    upstream.respond_with(name, &responses);
}

fn post(name: &str) -> Request {
    Request::post(&path("payments", name)).bytes("an order")
}

/// Sends, and checks that the response is the upstream's number `number`, new or replayed.
async fn check_number(
    act: &Act<'_>,
    request: &Request,
    number: &str,
    replayed: bool,
) -> anyhow::Result<()> {
    let response = act.send(request).await?;
    check_status(&response, 201)?;
    ensure!(response.body == number, "got {:?} and not {number}", response.body);
    ensure!(response.is_replayed() == replayed, "replayed: {:?}", response.headers);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_spelling_of_a_key_is_the_same_key_and_case_counts() {
    play_scripted(any_mode(), unchanged, async |act, upstream, _| {
        let name = "spelled";
        counts(upstream, name);
        check_number(act, &post(name).key("8e03978e-40d5"), "1", false).await?;
        for spelled in [
            "\"8e03978e-40d5\"",
            "\"8e03978e-40d5\";v=1",
            "\"8e03978e-40d5\"; created=1700000000; by=\"a;b\"",
            "  \"8e03978e-40d5\"  ",
            "\t8e03978e-40d5\t",
        ] {
            let request = post(name).key(spelled);
            check_number(act, &request, "1", true).await.context(spelled)?;
        }
        check_number(act, &post(name).key("8E03978E-40D5"), "2", false).await?;
        check_number(act, &post(name).key(r#""8e03978e-40d5\"""#), "3", false).await?;
        check_number(act, &post(name).key(r#""8e03978e-40d5\\""#), "4", false).await?;
        upstream.received(name, 4).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_key_header_is_rejected_and_never_ignored() {
    play_scripted(any_mode(), unchanged, async |act, upstream, _| {
        let name = "no-key";
        counts(upstream, name);
        let longest = "k".repeat(255);
        for wrong in [
            &["same", "same"][..],
            &["\"half", "other half\""],
            &["\"one\"", ""],
            &[""],
            &["\"\""],
            &["\"one\", \"two\""],
            &["one, one"],
            &["\"open"],
            &["\"closed\" and more"],
            &[r#""bad \escape""#],
            &["\"caf\u{e9}\""],
            &["caf\u{e9}"],
            &[&format!("{longest}k")],
            &[&format!("\"{longest}k\"")],
        ] {
            let request = wrong.iter().fold(post(name), |request, line| request.key(line));
            let refused = act.send(&request).await?;
            check_problem(&refused, 400, INVALID).with_context(|| format!("{wrong:?}"))?;
            ensure!(refused.header("cache-control") == Some("no-store"), "{:?}", refused.headers);
        }
        let missing = act.send(&post(name)).await?;
        check_problem(&missing, 400, "idempotency-key-missing")?;
        upstream.received(name, 0)?;
        check_number(act, &post(name).key(&longest), "1", false).await?;
        check_number(act, &post(name).key(&format!("\"{longest}\"")), "1", true).await
    })
    .await;
}

/// `request`, with another first line and host.
fn raw_request(method: &str, path: &str, host: &str, name: &str, more: &str) -> Vec<u8> {
    format!(
        "{method} {path} HTTP/1.1\r\nhost: {host}\r\nx-api-key: acme-demo-key\r\n\
         idempotency-key: {name}\r\n{more}content-length: 8\r\n\r\nan order"
    )
    .into_bytes()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_belongs_to_one_method_host_path_query_and_type() {
    let more_methods = |setup: &mut Setup| {
        setup.rule("payments")["match"]["methods"] = json!(["POST", "PATCH", "PUT"]);
        setup.rule("payments")["fingerprint"] = json!({ "headers": ["x-version"] });
        Ok(())
    };
    play_scripted(any_mode(), more_methods, async |act, upstream, _| {
        let name = "belongs";
        counts(upstream, name);
        let at = &path("payments", name);
        let host = "payments.example";
        let first = raw_request("POST", at, host, name, "");
        let send = async |bytes: &[u8]| {
            Ok::<_, anyhow::Error>(raw::converse(act.gateway(), bytes).await?.1)
        };
        let is_replay = |response: &Message| {
            let replayed = response.header("idempotent-replayed") == Some("true");
            ensure!(
                response.status() == Some(201) && replayed && response.body == b"1",
                "{response:?}"
            );
            Ok(())
        };
        ensure!(send(&first).await?.status() == Some(201));
        for other in [
            raw_request("PATCH", at, host, name, ""),
            raw_request("PUT", at, host, name, ""),
            raw_request("POST", at, "other.example", name, ""),
            raw_request("POST", &format!("{at}?"), host, name, "x-version: 1\r\n"),
            raw_request("POST", &format!("{at}?a=1"), host, name, ""),
            raw_request("POST", &format!("/payments/{name}"), host, name, ""),
            raw_request("POST", &path("orders", name), host, name, ""),
            raw_request("POST", at, host, name, "content-type: text/plain\r\n"),
            raw_request("POST", at, host, name, "content-encoding: gzip\r\n"),
            raw_request("POST", at, host, name, "x-version: 1\r\n"),
        ] {
            let refused = send(&other).await?;
            let text = String::from_utf8_lossy(&other).into_owned();
            ensure!(refused.status() == Some(422), "{text} got {refused:?}");
            ensure!(String::from_utf8_lossy(&refused.body).contains(REUSED), "{refused:?}");
            is_replay(&send(&first).await?)?;
        }
        is_replay(&send(&raw_request("POST", at, "Payments.example:8080", name, "")).await?)?;
        // Headers that do not describe the request can differ between attempts.
        for more in ["user-agent: another\r\n", "traceparent: 00-1-2-00\r\n", "accept: */*\r\n"] {
            is_replay(&send(&raw_request("POST", at, host, name, more)).await?)?;
        }
        upstream.received(name, 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_clients_never_share_a_key_and_cannot_take_each_others_name() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, _| {
        let name = "shared";
        counts(upstream, name);
        let acme = post(name).key(name);
        let globex = acme.clone().client(Client::Globex);
        check_number(act, &acme, "1", false).await?;
        check_number(act, &globex, "2", false).await?;
        for forged in ["acme", "globex", "", "acme,globex"] {
            let acme = acme.clone().header("x-client-id", forged);
            let globex = globex.clone().header("x-client-id", forged);
            check_number(act, &acme, "1", true).await?;
            check_number(act, &globex, "2", true).await?;
            let globex = globex.header("X-Client-Id", "acme");
            check_number(act, &globex, "2", true).await?;
        }
        let received = upstream.received(name, 2)?;
        let keys: Vec<_> =
            received.iter().map(|request| request.header("idempotency-key")).collect();
        ensure!(keys[0].is_some() && keys[0] != keys[1], "the upstream got {keys:?}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rule_decides_about_requests_without_a_client() {
    let by_tenant = |missing: &'static str| {
        move |setup: &mut Setup| {
            setup.rule("payments")["client"] = json!({ "header": "x-tenant", "missing": missing });
            Ok(())
        }
    };
    let name = "no-client";
    play_scripted(any_mode(), by_tenant("reject"), async |act, upstream, _| {
        counts(upstream, name);
        for request in [post(name), post(name).header("x-tenant", "")] {
            check_problem(&act.send(&request.key(name)).await?, 400, NO_CLIENT)?;
        }
        let two = post(name).key(name).header("x-tenant", "a").header("x-tenant", "b");
        check_problem(&act.send(&two).await?, 400, NO_CLIENT)?;
        upstream.received(name, 0)?;
        check_number(act, &post(name).key(name).header("x-tenant", "a"), "1", false).await
    })
    .await;
    play_scripted(any_mode(), by_tenant("bypass"), async |act, upstream, _| {
        counts(upstream, name);
        for number in ["1", "2", "3"] {
            let response = act.send(&post(name).key(name)).await?;
            check_status(&response, 201)?;
            ensure!(response.body == number, "{:?} and not {number}", response.body);
            ensure!(
                response.header("idempotency-status") == Some("bypassed"),
                "{:?}",
                response.headers
            );
            ensure!(response.header("idempotent-replayed").is_none(), "{:?}", response.headers);
        }
        let received = upstream.received(name, 3)?;
        let keys = received.iter().map(|request| request.header("idempotency-key"));
        ensure!(keys.clone().all(|key| key == Some(name)), "{:?}", keys.collect::<Vec<_>>());
        Ok(())
    })
    .await;
    play_scripted(any_mode(), by_tenant("anonymous"), async |act, upstream, _| {
        counts(upstream, name);
        let request = post(name).key(name);
        check_number(act, &request, "1", false).await?;
        check_number(act, &request.clone().client(Client::Globex), "1", true).await?;
        check_number(act, &request.header("x-tenant", "a"), "2", false).await
    })
    .await;
}

/// Sends until every worker rejects the credential, so that none returns the response any more.
async fn is_rejected(act: &Act<'_>, request: &Request) -> anyhow::Result<()> {
    let mut in_a_row = 0;
    until("the credential is refused", async || {
        let response = request.send(act.gateway()).await?;
        ensure!(matches!(response.status, 201 | 401), "got {response}");
        in_a_row = if response.status == 401 { in_a_row + 1 } else { 0 };
        Ok((in_a_row > 8).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_without_access_get_no_replay() {
    let dynamic = |setup: &mut Setup| {
        setup.dynamic_listeners = true;
        Ok(())
    };
    play_scripted(any_mode(), dynamic, async |act, upstream, _| {
        let name = "revoked";
        counts(upstream, name);
        let request = post(name).key(name);
        let theirs = request.clone().client(Client::Globex);
        check_number(act, &request, "1", false).await?;
        check_number(act, &theirs, "2", false).await?;
        let at = path("payments", name);
        for credential in ["", "x-api-key: of-nobody\r\n", "x-client-id: acme\r\n"] {
            let bytes = format!(
                "POST {at} HTTP/1.1\r\nhost: payments.example\r\nidempotency-key: {name}\r\n\
                 {credential}content-length: 8\r\n\r\nan order"
            );
            let (_, refused) = raw::converse(act.gateway(), bytes.as_bytes()).await?;
            ensure!(refused.status() == Some(401), "{refused:?}");
            ensure!(refused.header("idempotent-replayed").is_none(), "{refused:?}");
        }
        act.does("revokes a credential");
        act.stage.first_gateway().push_with(|setup| {
            setup.ingress.replace("- { key: acme-demo-key, client: acme }", "")
        })?;
        is_rejected(act, &request).await?;
        check_number(act, &theirs, "2", true).await?;
        act.does("gives it back");
        act.stage.first_gateway().push_with(|_| Ok(()))?;
        until("the credential is taken", async || {
            Ok((request.send(act.gateway()).await?.status == 201).then_some(()))
        })
        .await?;
        check_number(act, &theirs, "2", true).await?;
        upstream.received(name, 2).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unguarded_requests_keep_the_clients_key() {
    let optional = |setup: &mut Setup| {
        setup.rule("orders")["key"] = json!({ "required": false });
        Ok(())
    };
    play_scripted(any_mode(), optional, async |act, upstream, _| {
        for method in [Method::GET, Method::PUT, Method::DELETE, Method::OPTIONS, Method::PATCH] {
            let name = &format!("unguarded-{method}");
            counts(upstream, name);
            let request = Request::new(method, &path("payments", name));
            for number in ["1", "2"] {
                let request = request.clone().key("\"their own\";v=1").key("and another");
                let response = act.send(&request).await?;
                check_status(&response, 201)?;
                ensure!(response.body == number, "{:?} and not {number}", response.body);
                ensure!(response.header("idempotent-replayed").is_none(), "{:?}", response.headers);
            }
            for request in upstream.received(name, 2)? {
                let keys: Vec<_> = request.lines("idempotency-key").collect();
                ensure!(keys.join(",") == "\"their own\";v=1,and another", "{keys:?}");
                ensure!(request.header("idempotency-attempt").is_none(), "{request:?}");
            }
        }
        let name = "keyless";
        counts(upstream, name);
        let keyless = Request::post(&path("orders", name)).bytes("an order");
        for number in ["1", "2"] {
            check_number(act, &keyless, number, false).await?;
        }
        for request in upstream.received(name, 2)? {
            ensure!(request.header("idempotency-key").is_none(), "{request:?}");
        }
        let wrong = keyless.key("\"open");
        check_problem(&act.send(&wrong).await?, 400, INVALID)?;
        upstream.received(name, 2).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_cannot_forge_latchkeys_upstream_headers() {
    let with_client_keys = |setup: &mut Setup| {
        setup.rule("orders")["key"] =
            json!({ "header": "paypal-request-id", "upstream": "client" });
        Ok(())
    };
    play_scripted(&EVERY_MODE, with_client_keys, async |act, upstream, mode| {
        for (book, header) in [("payments", "idempotency-key"), ("orders", "paypal-request-id")] {
            let name = &format!("forged-{book}");
            counts(upstream, name);
            let request = Request::post(&path(book, name)).header(header, format!("\"{name}\""));
            let request = [
                "idempotency-attempt",
                "idempotency-fence",
                "idempotency-outcome",
                "idempotent-replayed",
                "idempotency-status",
                "x-latchkey-details",
                "x-latchkey-anything",
                "x-envoy-max-retries",
                "x-envoy-upstream-rq-timeout-ms",
                "x-envoy-retry-on",
            ]
            .into_iter()
            .fold(request, |request, name| request.header(name, "77"));
            check_number(act, &request.header("x-theirs", "77").bytes("an order"), "1", false)
                .await?;
            let [received] = &upstream.received(name, 1)?[..] else { unreachable!() };
            let forged = received.headers.iter().filter(|(_, value)| value == "77");
            let forged: Vec<_> = forged.map(|(name, _)| name.as_str()).collect();
            ensure!(forged == ["x-theirs"], "{mode:?}: the upstream got {forged:?}");
            ensure!(received.lines("idempotency-attempt").collect::<Vec<_>>() == ["1"]);
            ensure!(received.lines("idempotency-fence").count() == 1);
            if book == "orders" {
                ensure!(received.header("paypal-request-id") == Some("\"forged-orders\""));
                ensure!(received.header("idempotency-key").is_none(), "{received:?}");
            } else {
                let key = received.header("idempotency-key").map(str::len);
                ensure!(key == Some(36) && received.lines("idempotency-key").count() == 1);
            }
        }
        Ok(())
    })
    .await;
}
