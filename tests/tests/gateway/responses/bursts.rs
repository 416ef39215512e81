//! Many large responses for one HTTP/2 client that does not read for a while.

use anyhow::ensure;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http2::Builder;
use hyper_util::rt::{TokioExecutor, TokioIo};
use latchkey_tests::client::{HOST_NAME, Request};
use latchkey_tests::scenario::{Act, Mode, play};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::{until, within};
use serde_json::json;
use tokio::net::TcpStream;

/// How many requests are in the filter at once, so that none of its limits matters.
const BATCH: usize = 10;

/// Posts each of the `keys` to the scripted path `name`, and reads only once Envoy has all responses.
/// Returns the size of each body.
async fn post_then_read(act: &Act<'_>, name: &str, keys: &[String]) -> anyhow::Result<Vec<usize>> {
    let (mut from_envoy, to_envoy) = TcpStream::connect(act.gateway()).await?.into_split();
    let (incoming, mut to_client) = tokio::io::duplex(1 << 20);
    // These are the windows of Go's client.
    let (mut client, connection) = Builder::new(TokioExecutor::new())
        .initial_connection_window_size(1 << 30)
        .initial_stream_window_size(4 << 20)
        .initial_max_send_streams(keys.len())
        .handshake(TokioIo::new(tokio::io::join(incoming, to_envoy)))
        .await?;
    tokio::spawn(connection);

    let envoy = act.stage.first_gateway();
    let count_answers = || envoy.statistic("http.ingress.downstream_rq_completed");
    let answers_before = count_answers().await?;
    let mut responses = Vec::new();
    for batch in keys.chunks(BATCH) {
        for key in batch {
            let request =
                hyper::Request::post(format!("http://{HOST_NAME}{}", path("payments", name)))
                    .header("x-api-key", "acme-demo-key")
                    .header("idempotency-key", key)
                    .body(Full::<Bytes>::default())?;
            responses.push(client.send_request(request));
        }
        let answers = answers_before + u64::try_from(responses.len())?;
        until("Envoy has the responses", async || {
            Ok((count_answers().await? >= answers).then_some(()))
        })
        .await?;
    }

    tokio::spawn(async move { tokio::io::copy(&mut from_envoy, &mut to_client).await });
    let mut sizes = Vec::new();
    for response in responses {
        let body = within("a response", async { Ok(response.await?.collect().await?) }).await?;
        sizes.push(body.to_bytes().len());
    }
    Ok(sizes)
}

/// Each burst has 200 MB. By default, Envoy closes the connection at about 160 MB.
#[tokio::test(flavor = "multi_thread")]
async fn large_responses_and_replays_reach_an_http2_client_that_pauses() {
    let service = Scripted::start().await.unwrap();
    let change = |setup: &mut Setup| {
        Mode::Detached.set(setup);
        setup.rule("payments")["store"] = json!({ "response_body_max_bytes": 1_000_000 });
        service.stand_behind(setup)
    };
    play(change, async |act| {
        service.respond_with("export", &[response(201, &[], &"x".repeat(4_000_000))]);
        let keys: Vec<String> = (0..50).map(|number| format!("export-{number}")).collect();
        let sizes = post_then_read(act, "export", &keys).await?;
        ensure!(sizes == [4_000_000; 50], "{sizes:?}");

        service.respond_with("report", &[response(201, &[], &"x".repeat(1_000_000))]);
        let first = Request::post(&path("payments", "report")).key("report");
        act.send(&first).await?;
        ensure!(act.known(&first).await?.is_replayed());
        let sizes = post_then_read(act, "report", &vec!["report".to_owned(); 200]).await?;
        ensure!(sizes == [1_000_000; 200], "{sizes:?}");
        service.received("report", 1).map(drop)
    })
    .await;
}
