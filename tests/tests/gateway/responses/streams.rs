//! Responses that clients read line by line.

use anyhow::ensure;
use latchkey_tests::client::{HOST_NAME, Request};
use latchkey_tests::scenario::{EVERY_MODE, Mode, check_problem, play, play_scripted};
use latchkey_tests::scripted::{lead_to, path, response};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::within;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

async fn read_until(stream: &mut TcpStream, end: &[u8]) -> anyhow::Result<()> {
    let mut bytes = Vec::new();
    while !bytes.ends_with(end) {
        bytes.push(stream.read_u8().await?);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attached_client_reads_the_first_line_before_the_service_ends() {
    let service = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let change = |setup: &mut Setup| {
        Mode::Attached.set(setup);
        lead_to(service.local_addr()?, setup)
    };
    play(change, async |act| {
        for name in ["x-ndjson", "jsonl", "json-seq"] {
            let path = path("payments", name);
            let request = format!(
                "POST {path} HTTP/1.1\r\nhost: {HOST_NAME}\r\nx-api-key: acme-demo-key\r\n\
                 idempotency-key: {name}\r\ncontent-length: 0\r\n\r\n"
            );
            let start = format!(
                "HTTP/1.1 200 OK\r\ncontent-type: application/{name}; charset=utf-8\r\n\r\n[1]\n"
            );
            within("the first line", async {
                let mut client = TcpStream::connect(act.gateway()).await?;
                client.write_all(request.as_bytes()).await?;
                let (mut upstream, _) = service.accept().await?;
                read_until(&mut upstream, b"\r\n\r\n").await?;
                upstream.write_all(start.as_bytes()).await?;
                read_until(&mut client, b"[1]\n").await?;
                let again = act.send(&Request::post(&path).key(name)).await?;
                check_problem(&again, 409, "idempotency-request-in-progress")
            })
            .await?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_with_a_length_are_replayed() {
    play_scripted(
        &EVERY_MODE,
        |_| Ok(()),
        async |act, upstream, _| {
            let name = "lines";
            upstream.respond_with(
                name,
                &[response(200, &["content-type: application/x-ndjson"], "1\n2\n")],
            );
            let request = Request::post(&path("payments", name)).key(name);
            let first = act.send(&request).await?;
            ensure!(first.body == "1\n2\n", "{first}");
            let again = act.known(&request).await?;
            ensure!(again.is_replayed() && again.body == first.body, "{again}");
            Ok(())
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streamed_lines_are_replayed_if_they_end_within_the_limit() {
    let service = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let change = |setup: &mut Setup| {
        Mode::Attached.set(setup);
        setup.rule("payments")["store"] = json!({ "response_body_max_bytes": 8 });
        lead_to(service.local_addr()?, setup)
    };
    play(change, async |act| {
        let endings = [
            ("ends", Some("4\r\n[2]\n\r\n0\r\n\r\n")),
            ("too-large", Some("5\r\n[22]\n\r\n0\r\n\r\n")),
            ("breaks-off", None),
        ];
        for (name, ending) in endings {
            let path = path("payments", name);
            let request = format!(
                "POST {path} HTTP/1.1\r\nhost: {HOST_NAME}\r\nx-api-key: acme-demo-key\r\n\
                 idempotency-key: {name}\r\ncontent-length: 0\r\n\r\n"
            );
            let start = "HTTP/1.1 200 OK\r\ncontent-type: application/x-ndjson\r\n\
                         connection: close\r\ntransfer-encoding: chunked\r\n\r\n4\r\n[1]\n\r\n";
            let retry = Request::post(&path).key(name);
            within("the response", async {
                let mut client = TcpStream::connect(act.gateway()).await?;
                client.write_all(request.as_bytes()).await?;
                let (mut upstream, _) = service.accept().await?;
                read_until(&mut upstream, b"\r\n\r\n").await?;
                upstream.write_all(start.as_bytes()).await?;
                read_until(&mut client, b"[1]\n").await?;
                check_problem(&act.send(&retry).await?, 409, "idempotency-request-in-progress")?;
                let Some(ending) = ending else { return Ok(()) };
                upstream.write_all(ending.as_bytes()).await?;
                read_until(&mut client, b"\r\n0\r\n\r\n").await
            })
            .await?;
            if name == "ends" {
                let at_once = act.send(&retry).await?;
                ensure!(at_once.is_replayed() && at_once.body == "[1]\n[2]\n", "{at_once}");
            } else {
                let kind =
                    if name == "too-large" { "replay-unavailable" } else { "outcome-unknown" };
                check_problem(&act.known(&retry).await?, 409, &format!("idempotency-{kind}"))?;
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_response_that_breaks_off_has_an_unknown_outcome_in_every_mode() {
    let change = |setup: &mut Setup| {
        setup.rule("payments")["store"] = json!({ "response_body_max_bytes": 8 });
        Ok(())
    };
    play_scripted(&EVERY_MODE, change, async |act, upstream, _| {
        let chunked = "transfer-encoding: chunked\r\n\r\n";
        for (name, rest) in [
            ("events", format!("content-type: text/event-stream\r\n{chunked}3\r\n:\n\n\r\n")),
            ("chunks", format!("{chunked}a\r\n0123456789\r\n")),
            ("length", "content-length: 20\r\n\r\n0123456789".to_owned()),
        ] {
            upstream.respond_with(name, &[format!("HTTP/1.1 200 OK\r\n{rest}")]);
            let request = Request::post(&path("payments", name)).key(name);
            let first = request.send(act.gateway()).await;
            ensure!(first.as_ref().map_or(true, |it| it.status >= 500), "{name}: {first:?}");
            check_problem(&act.known(&request).await?, 409, "idempotency-outcome-unknown")?;
            upstream.received(name, 1)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_leaves_a_stream_leaves_an_unknown_outcome_but_a_download_has_its_result() {
    let service = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let change = |setup: &mut Setup| {
        Mode::Attached.set(setup);
        setup.rule("payments")["store"] = json!({ "response_body_max_bytes": 8 });
        lead_to(service.local_addr()?, setup)
    };
    play(change, async |act| {
        for (name, header, problem) in [
            ("stream", "content-type: text/event-stream", "idempotency-outcome-unknown"),
            ("download", "content-length: 20", "idempotency-replay-unavailable"),
        ] {
            let path = path("payments", name);
            let request = format!(
                "POST {path} HTTP/1.1\r\nhost: {HOST_NAME}\r\nx-api-key: acme-demo-key\r\n\
                 idempotency-key: {name}\r\ncontent-length: 0\r\n\r\n"
            );
            let _still_working = within("the first line", async {
                let mut client = TcpStream::connect(act.gateway()).await?;
                client.write_all(request.as_bytes()).await?;
                let (mut upstream, _) = service.accept().await?;
                read_until(&mut upstream, b"\r\n\r\n").await?;
                upstream
                    .write_all(format!("HTTP/1.1 200 OK\r\n{header}\r\n\r\n:go\n").as_bytes())
                    .await?;
                read_until(&mut client, b":go\n").await?;
                Ok(upstream)
            })
            .await?;
            check_problem(&act.known(&Request::post(&path).key(name)).await?, 409, problem)?;
        }
        Ok(())
    })
    .await;
}

/// A frame of HTTP/2 (RFC 9113 §4.1).
fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    [&[0, 0, payload.len().try_into().unwrap(), kind, flags, 0, 0, 0, stream], payload].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_cancels_a_download_over_http2_leaves_its_result() {
    let service = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let change = |setup: &mut Setup| {
        Mode::Attached.set(setup);
        setup.rule("payments")["store"] = json!({ "response_body_max_bytes": 8 });
        lead_to(service.local_addr()?, setup)
    };
    play(change, async |act| {
        let (path, mut fields) = (path("payments", "cancelled"), Vec::new());
        for (name, value) in [
            (":method", "POST"),
            (":scheme", "http"),
            (":authority", HOST_NAME),
            (":path", &path),
            ("x-api-key", "acme-demo-key"),
            ("idempotency-key", "cancelled"),
        ] {
            // A literal field (RFC 7541 §6.2.2).
            fields.extend([0, name.len().try_into()?].into_iter().chain(name.bytes()));
            fields.extend([u8::try_from(value.len())?].into_iter().chain(value.bytes()));
        }
        let (settings, request) = (frame(4, 0, 0, &[]), frame(1, 5, 1, &fields));
        let _still_open = within("the first bytes", async {
            let mut client = TcpStream::connect(act.gateway()).await?;
            client
                .write_all(&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &settings[..], &request].concat())
                .await?;
            let (mut upstream, _) = service.accept().await?;
            read_until(&mut upstream, b"\r\n\r\n").await?;
            upstream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 20\r\n\r\n:go\n").await?;
            read_until(&mut client, b":go\n").await?;
            let cancel = frame(3, 0, 1, &[0, 0, 0, 8]);
            client.write_all(&cancel).await?;
            Ok((client, upstream))
        })
        .await?;
        let retry = act.known(&Request::post(&path).key("cancelled")).await?;
        check_problem(&retry, 409, "idempotency-replay-unavailable")
    })
    .await;
}
