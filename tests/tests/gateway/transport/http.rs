//! Details of HTTP: framing, upgrades, and negotiation with the upstream.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use hyper::Method;
use latchkey_tests::client::{Request, raw};
use latchkey_tests::http1::Message;
use latchkey_tests::scenario::{Act, EVERY_MODE, Mode, any_mode, check_status, play_scripted};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;
use serde_json::json;

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn unchanged(_: &mut Setup) -> anyhow::Result<()> {
    Ok(())
}

/// Accepts old clients, and passes trailers to the filter.
fn every_framing(setup: &mut Setup) -> anyhow::Result<()> {
    let options = "http_protocol_options: { enable_trailers: true, accept_http_10: true }";
    setup.ingress.insert_before("http_filters:", options)
}

/// A request `name` with these header lines, and these bytes after its head.
fn raw_request(version: &str, name: &str, headers: &[&str], body: &str) -> Vec<u8> {
    let headers: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
    format!(
        "POST {} HTTP/{version}\r\nhost: payments.example\r\nx-api-key: acme-demo-key\r\n\
         idempotency-key: {name}\r\n{headers}\r\n{body}",
        path("payments", name)
    )
    .into_bytes()
}

/// Sends, and checks that the response is 201, as it was or as a replay.
async fn check_paid(act: &Act<'_>, bytes: &[u8], replayed: bool) -> anyhow::Result<Message> {
    let (_, response) = raw::converse(act.gateway(), bytes).await?;
    let replayed_header = response.header("idempotent-replayed");
    let expected = replayed.then_some("true");
    ensure!(response.status() == Some(201) && replayed_header == expected, "{response:?}");
    Ok(response)
}

fn check_body(upstream: &Scripted, name: &str, body: &str) -> anyhow::Result<Message> {
    let mut received = upstream.received(name, 1)?;
    let request = received.pop().context("no request was received")?;
    ensure!(request.body == body.as_bytes(), "{body:?} became {:?}", request.body);
    Ok(request)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_is_the_same_however_it_is_framed() {
    play_scripted(&EVERY_MODE, every_framing, async |act, upstream, _| {
        let chunked = "transfer-encoding: chunked";
        for (number, body) in ["", "an order"].into_iter().enumerate() {
            let name = &format!("framed-{number}");
            upstream.respond_with(name, &[response(201, &["x-made: 7"], "made")]);
            let length = &format!("content-length: {}", body.len());
            let (start, end) = body.split_at(body.len() / 2);
            let chunks: String = [start, end]
                .iter()
                .filter(|chunk| !chunk.is_empty())
                .map(|chunk| format!("{:x}\r\n{chunk}\r\n", chunk.len()))
                .collect();
            let plain = raw_request("1.1", name, &[length], body);
            check_paid(act, &plain, false).await?;
            for again in [
                plain,
                raw_request("1.1", name, &[chunked], &format!("{chunks}0\r\n\r\n")),
                raw_request("1.1", name, &[chunked], &format!("{chunks}0\r\nx-sum: 1\r\n\r\n")),
                raw_request("1.1", name, &["te: trailers", "connection: te", length], body),
                raw_request("1.1", name, &["connection: close", length], body),
                raw_request("1.0", name, &[length], body),
            ] {
                let response = check_paid(act, &again, true).await?;
                ensure!(response.body == b"made" && response.header("x-made") == Some("7"));
            }
            check_body(upstream, name, body)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_arrive_complete_with_any_framing() {
    play_scripted(&EVERY_MODE, every_framing, async |act, upstream, mode| {
        let chunked = "transfer-encoding: chunked";
        for (name, version, headers, sent) in [
            ("old", "1.0", &["content-length: 8"][..], "an order"),
            ("chunks", "1.1", &[chunked], "2\r\nan\r\n6;a=b\r\n order\r\n0\r\n\r\n"),
            ("trailers", "1.1", &[chunked], "8\r\nan order\r\n0\r\nx-sum: 1\r\n\r\n"),
        ] {
            upstream.respond_with(name, &[response(201, &[], "made")]);
            let request = raw_request(version, name, headers, sent);
            for replayed in [false, true] {
                check_paid(act, &request, replayed).await.context(name)?;
            }
            let received = check_body(upstream, name, "an order")?;
            ensure!(received.start.ends_with(" HTTP/1.1"), "{}", received.start);
            ensure!(received.header("x-sum").is_none(), "a trailer became a header");
            if mode != Mode::Attached {
                ensure!(received.header("content-length") == Some("8"), "{received:?}");
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_expects_100_continue_gets_it() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, mode| {
        let name = "expects";
        upstream.respond_with(name, &[response(201, &[], "made")]);
        let headers = ["expect: 100-continue", "content-length: 8"];
        let request = raw_request("1.1", name, &headers, "an order");
        for replayed in [false, true] {
            let (interim, response) = raw::converse(act.gateway(), &request).await?;
            let statuses: Vec<_> = interim.iter().map(Message::status).collect();
            ensure!(statuses == [Some(100)], "{mode:?}: got {statuses:?} before the response");
            ensure!(response.status() == Some(201), "{response:?}");
            let replayed_header = response.header("idempotent-replayed");
            ensure!(replayed_header == replayed.then_some("true"), "{response:?}");
        }
        // Without the expectation it is the same request.
        check_paid(act, &raw_request("1.1", name, &headers[1..], "an order"), true).await?;
        let received = check_body(upstream, name, "an order")?;
        ensure!(received.header("expect").is_none(), "the upstream is asked once more");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_upstream_sees_who_calls_and_is_not_asked_for_encoded_responses() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, mode| {
        let name = "negotiated";
        upstream.respond_with(name, &[response(201, &[], "made")]);
        let request = Request::post(&path("payments", name)).key(name);
        let request = request.header("accept", "text/plain").header("accept-language", "de");
        let request = request.header("x-forwarded-for", "127.0.0.9");
        for coding in ["gzip, br", "identity", "*;q=0"] {
            let response = act.send(&request.clone().header("accept-encoding", coding)).await?;
            check_status(&response, 201)?;
        }
        let received = upstream.received(name, 1)?;
        ensure!(received[0].lines("accept-encoding").eq(["identity"]), "{:?}", received[0]);
        ensure!(received[0].lines("x-forwarded-for").eq(["127.0.0.9"]), "{:?}", received[0]);
        let is_internal = received[0].header("x-envoy-internal").is_some();
        ensure!(is_internal == (mode == Mode::Direct), "{:?}", received[0]);
        ensure!(received[0].header("accept") == Some("text/plain"), "{:?}", received[0]);
        ensure!(received[0].header("accept-language") == Some("de"), "{:?}", received[0]);
        // Unguarded requests negotiate as usual.
        let unguarded = "unguarded";
        upstream.respond_with(unguarded, &[response(201, &[], "made")]);
        let request = Request::new(hyper::Method::PUT, &path("payments", unguarded));
        act.send(&request.header("accept-encoding", "gzip")).await?;
        let received = upstream.received(unguarded, 1)?;
        ensure!(received[0].header("accept-encoding") == Some("gzip"), "{:?}", received[0]);
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_headers_of_the_client_do_not_reach_the_upstream() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, mode| {
        let name = "hops";
        upstream.respond_with(name, &[response(201, &[], "made")]);
        let headers = [
            "connection: keep-alive, x-hop",
            "x-hop: 1",
            "keep-alive: timeout=5",
            "proxy-connection: keep-alive",
            "te: gzip",
            "x-kept: one",
            "x-kept: two",
            "content-length: 0",
        ];
        check_paid(act, &raw_request("1.1", name, &headers, ""), false).await?;
        let [received] = &upstream.received(name, 1)?[..] else { unreachable!() };
        for gone in ["connection", "x-hop", "keep-alive", "proxy-connection", "te"] {
            ensure!(
                received.header(gone).is_none(),
                "{mode:?}: {gone} reached the upstream: {received:?}"
            );
        }
        let kept: Vec<_> = received.lines("x-kept").collect();
        ensure!(kept == ["one", "two"], "{kept:?}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_cannot_send_the_gateways_own_headers_in_any_spelling() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, mode| {
        let name = "forged";
        upstream.respond_with(name, &[response(201, &[], "made"), response(200, &[], "read")]);
        let headers = [
            "Idempotency-Fence: 9999999999999999",
            "Idempotency_Fence: 9999999999999999",
            "Idempotency_Key: forged",
            "X_Latchkey_Details: via_upstream",
            "X_Client_Id: victim",
            "x_kept: one",
            "content-length: 0",
        ];
        check_paid(act, &raw_request("1.1", name, &headers, ""), false).await?;
        let [received] = &upstream.received(name, 1)?[..] else { unreachable!() };
        let names = ["idempotency_fence", "idempotency_key", "x_latchkey_details", "x_client_id"];
        for gone in names {
            ensure!(received.header(gone).is_none(), "{mode:?}: {gone} reached the upstream");
        }
        ensure!(received.header("idempotency-fence") != Some("9999999999999999"), "{received:?}");
        ensure!(received.header("x_kept") == Some("one"), "{received:?}");
        let unguarded = Request::new(Method::GET, &path("payments", name));
        act.send(&unguarded.header("x_client_id", "victim").header("x_kept", "one")).await?;
        let received = &upstream.received(name, 2)?[1];
        ensure!(received.header("x_client_id").is_none(), "{mode:?}: {received:?}");
        ensure!(received.header("x_kept") == Some("one"), "{received:?}");
        Ok(())
    })
    .await;
}

/// Lets requests change the protocol, on both ways to the upstream.
fn with_tunnels(setup: &mut Setup) -> anyhow::Result<()> {
    setup.rule("payments")["match"]["methods"] = json!(["POST", "GET"]);
    setup.rule("payments")["key"] = json!({ "required": false });
    let websockets = "{ upgrade_type: websocket }";
    setup.ingress.replace(websockets, &format!("{websockets}, {{ upgrade_type: CONNECT }}"))?;
    let route = "- match: { connect_matcher: {} }\n  route: { cluster: scripted, timeout: 0s }";
    setup.ingress.insert_before("- match: { safe_regex", route)
}

#[tokio::test(flavor = "multi_thread")]
async fn paths_pass_unchanged_and_no_spelling_leads_around_a_rule() {
    let as_printed = |_: &mut Setup| Ok(());
    play_scripted(any_mode(), as_printed, async |act, upstream, _| {
        let without_key = |target: &str| {
            format!(
                "POST {target} HTTP/1.1\r\nhost: payments.example\r\nx-api-key: acme-demo-key\r\n\
                 content-length: 0\r\n\r\n"
            )
        };
        upstream.respond_with("invoice", &[response(200, &[], "")]);
        let target = path("unguarded", "2026%2F001//%7e/invoice");
        raw::exchange(act.gateway(), without_key(&target).as_bytes()).await?;
        let received = upstream.received("invoice", 1)?;
        ensure!(received[0].start.contains(&target), "{received:?}");

        for target in ["//payments", "/%70ayments", "/a/%2e%2e/payments", "/a%2F..%2Fpayments"] {
            let response = raw::exchange(act.gateway(), without_key(target).as_bytes()).await?;
            let text = String::from_utf8_lossy(&response);
            ensure!(text.contains("idempotency-key-missing"), "{target}: {text}");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_websocket_passes_without_a_key_and_is_rejected_with_one() {
    play_scripted(any_mode(), with_tunnels, async |act, upstream, _| {
        let name = "socket";
        let switched = "HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\n\
                        upgrade: websocket\r\n\r\nframes of the socket";
        upstream.respond_with(name, &[switched]);
        let socket = |method: &str, key: &str| {
            format!(
                "{method} {} HTTP/1.1\r\nhost: payments.example\r\nx-api-key: acme-demo-key\r\n\
                 {key}idempotency-fence: 9\r\nconnection: keep-alive, Upgrade\r\n\
                 upgrade: WebSocket\r\nsec-websocket-version: 13\r\n\r\n",
                path("payments", name)
            )
        };
        for method in ["GET", "POST"] {
            let bytes = socket(method, "");
            let response = tunnel(act, bytes.as_bytes(), "frames of the socket").await?;
            ensure!(response.contains(" 101 "), "{response}");
            let bytes = socket(method, "idempotency-key: socket\r\n");
            let response = raw::exchange(act.gateway(), bytes.as_bytes()).await?;
            ensure!(raw::status(&response) == Some(400), "{:?}", String::from_utf8(response));
        }
        for request in upstream.received(name, 2)? {
            ensure!(request.header("idempotency-fence").is_none(), "forged: {request:?}");
        }
        check_no_record(act).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tunnel_passes_with_the_clients_own_key_each_time() {
    play_scripted(any_mode(), with_tunnels, async |act, upstream, _| {
        let name = "tunnel.example:443";
        upstream.respond_with(name, &["HTTP/1.1 200 OK\r\n\r\nbytes of the tunnel"]);
        for _ in 0..2 {
            let bytes = format!(
                "CONNECT {name} HTTP/1.1\r\nhost: {name}\r\nx-api-key: acme-demo-key\r\n\
                 idempotency-key: a-tunnel\r\n\r\n"
            );
            let response = tunnel(act, bytes.as_bytes(), "bytes of the tunnel").await?;
            ensure!(
                response.contains(" 200 ") && !response.contains("idempotent-replayed"),
                "{response}"
            );
        }
        for request in upstream.received(name, 2)? {
            ensure!(request.header("idempotency-key") == Some("a-tunnel"), "{request:?}");
            ensure!(request.header("idempotency-attempt").is_none(), "{request:?}");
        }
        check_no_record(act).await
    })
    .await;
}

/// Sends `bytes`, and reads until the other side has said `last` and closed.
async fn tunnel(act: &Act<'_>, bytes: &[u8], last: &str) -> anyhow::Result<String> {
    let response = raw::exchange_to_the_end(act.gateway(), bytes).await?;
    let response = String::from_utf8_lossy(&response).into_owned();
    ensure!(response.ends_with(last), "the tunnel is not whole: {response}");
    Ok(response)
}

/// Nothing was claimed.
async fn check_no_record(act: &Act<'_>) -> anyhow::Result<()> {
    let gateway = act.stage.first_gateway();
    for name in ["first_executions", "replays", "conflicts", "mismatches"] {
        let count = gateway.statistic(&format!("wasmcustom.latchkey_{name}")).await?;
        ensure!(count == 0, "{count} {name}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_is_rejected_and_similar_requests_are_guarded() {
    play_scripted(any_mode(), unchanged, async |act, upstream, _| {
        let frame = Bytes::from_static(b"\0\0\0\0\0");
        for (number, kind) in ["application/grpc", "application/grpc+proto", "application/grpc;a=b"]
            .iter()
            .enumerate()
        {
            let name = &format!("grpc-{number}");
            upstream.respond_with(name, &[response(201, &[], "made")]);
            let request = Request::post(&path("payments", name)).key(name);
            let request = request.header("content-type", kind);
            let request = request.chunks(vec![frame.clone(), frame.clone()], Duration::ZERO);
            for _ in 0..2 {
                // Envoy turns every response to gRPC into a 200, which other clients take for a success.
                check_status(&act.send(&request).await?, 400)?;
            }
            let keyless = request.without_key();
            check_status(&act.send(&keyless).await?, 400)?;
            upstream.received(name, 0)?;
        }
        check_no_record(act).await?;
        for (number, kind) in ["application/grpc-web", "application/grpcx", "text/application/grpc"]
            .iter()
            .enumerate()
        {
            let name = &format!("no-grpc-{number}");
            upstream.respond_with(name, &[response(201, &[], "made")]);
            let request = Request::post(&path("payments", name)).key(name);
            let request = request.header("content-type", kind).bytes(frame.clone());
            for replayed in [false, true] {
                let response = act.send(&request).await?;
                check_status(&response, 201)?;
                ensure!(response.is_replayed() == replayed, "{kind}: {:?}", response.headers);
            }
            upstream.received(name, 1)?;
        }
        Ok(())
    })
    .await;
}
