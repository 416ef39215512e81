//! Keys in the query, and in bodies that the filter has to unwrap first.

use std::io::Read as _;

use anyhow::ensure;
use flate2::Compression;
use flate2::read::GzEncoder;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    EVERY_MODE, any_mode, check_number, check_problem, check_unguarded, number_responses,
    play_scripted,
};
use latchkey_tests::scripted::path;
use serde_json::json;

use crate::rules::profiles::orders;

const NAME: &str = "places";
const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";
const INVALID: &str = "idempotency-key-invalid";

fn post(content_type: &str, body: impl AsRef<[u8]>) -> Request {
    let request = Request::post(&path("orders", NAME)).header("content-type", content_type);
    request.bytes(body.as_ref().to_vec())
}

fn gzip(text: &str) -> std::io::Result<Vec<u8>> {
    let mut packed = Vec::new();
    GzEncoder::new(text.as_bytes(), Compression::fast()).read_to_end(&mut packed)?;
    Ok(packed)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_can_be_in_the_query() {
    let rule = orders(json!({ "key": { "query": "ClientToken", "required": false } }));
    play_scripted(any_mode(), rule, async |act, upstream, _| {
        let with = |query: &str, body: &str| {
            post(FORM, body).path(&format!("{}?{query}", path("orders", NAME)))
        };
        number_responses(upstream, NAME);
        let first = with("v=2&ClientToken=a%2F1", "amount=1");
        check_number(act, &first, 1, false).await?;
        check_number(act, &first, 1, true).await?;
        let other = with("v=2&ClientToken=a%2F1", "amount=2");
        check_problem(&act.send(&other).await?, 422, "idempotency-key-reused")?;
        check_number(act, &with("v=2&ClientToken=A%2F1", "amount=1"), 2, false).await?;
        check_unguarded(act, &with("v=2", "amount=1"), 3).await?;
        for query in ["ClientToken=", "ClientToken=b&ClientToken=c"] {
            check_problem(&act.send(&with(query, "amount=1")).await?, 400, INVALID)?;
        }
        upstream.received(NAME, 3).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_found_in_every_wrapping_and_the_body_stays_unchanged() {
    let rule = orders(json!({ "key": { "body": "order.key", "required": false } }));
    play_scripted(&EVERY_MODE, rule, async |act, upstream, _| {
        let document = |key: &str| json!({ "order": { "key": key } }).to_string();
        let marked = format!("\u{feff}{}", document("wide"));
        let utf16 = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let upload = |name: &str, value: &str| {
            let head = format!("content-disposition: form-data; name=\"{name}\"");
            format!("--x\r\n{head}\r\n\r\n{value}\r\n--x--\r\n").into_bytes()
        };
        let multipart = "multipart/form-data; boundary=x";
        let big5 = "application/json; charset=big5";
        let cases: [(&str, &str, Vec<u8>); 8] = [
            (JSON, "identity", format!("\u{feff}{}", document("marked")).into_bytes()),
            (JSON, "identity", utf16),
            (JSON, "identity", b"{\"a\": [NaN, \"\t\"], \"order\": {\"key\": \"lax\"}}".to_vec()),
            (big5, "identity", b"{\"a\": \"\xb3\x5c\", \"order\": {\"key\": \"big\"}}".to_vec()),
            (JSON, "gzip", gzip(&document("packed"))?),
            (FORM, "gzip", gzip("order[key]=nested")?),
            (multipart, "identity", upload("order[key]", "upload")),
            (multipart, "identity", upload("order", r#"{"key": "part"}"#)),
        ];
        number_responses(upstream, NAME);
        for (number, (content_type, coding, body)) in (1..).zip(&cases) {
            let request = post(content_type, body).header("content-encoding", coding);
            check_number(act, &request, number, false).await?;
            check_number(act, &request, number, true).await?;
        }
        for (received, (_, _, sent)) in upstream.received(NAME, cases.len())?.iter().zip(&cases) {
            ensure!(received.body == *sent, "{received:?}");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_body_does_not_pass_unguarded() {
    let rule = orders(json!({ "key": { "parts": ["body:id"], "required": false } }));
    play_scripted(any_mode(), rule, async |act, upstream, _| {
        number_responses(upstream, NAME);
        let huge = gzip(&format!("{}&id=1", "a".repeat(5 << 20)))?;
        for request in [
            post(JSON, r#"{"id": "1", "rate": "#),
            post(FORM, b"\x8b\x01\x80id=1\x03").header("content-encoding", "br"),
            post(FORM, huge).header("content-encoding", "gzip"),
            post("multipart/form-data; boundary=x", "--x\r\n\r\nwithout an end"),
        ] {
            check_problem(&act.send(&request).await?, 400, INVALID)?;
        }
        let without_key = post(JSON, gzip("{}")?).header("content-encoding", "gzip");
        check_unguarded(act, &without_key, 1).await?;
        check_unguarded(act, &post("application/x-ndjson", "{}\n{}\n"), 2).await?;
        upstream.received(NAME, 2).map(drop)
    })
    .await;
}
