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
                let again = act.known(&Request::post(&path).key(name)).await?;
                check_problem(&again, 409, "idempotency-replay-unavailable")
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
                // The key is decided while the response is still open.
                check_problem(&act.known(&retry).await?, 409, "idempotency-replay-unavailable")?;
                let Some(ending) = ending else { return Ok(()) };
                upstream.write_all(ending.as_bytes()).await?;
                read_until(&mut client, b"\r\n0\r\n\r\n").await
            })
            .await?;
            let again = act.send(&retry).await?;
            if name == "ends" {
                ensure!(again.is_replayed() && again.body == "[1]\n[2]\n", "{again}");
            } else {
                check_problem(&again, 409, "idempotency-replay-unavailable")?;
            }
        }
        Ok(())
    })
    .await;
}
