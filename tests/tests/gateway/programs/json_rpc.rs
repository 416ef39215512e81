//! A real JSON-RPC client retries with new ids, under a rule that ignores them.

use anyhow::ensure;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{EVERY_MODE, play_scripted};
use latchkey_tests::scripted::{path, response};
use serde_json::json;

use super::client_libraries::tools::{node, output};
use crate::rules::profiles::orders;

#[tokio::test(flavor = "multi_thread")]
async fn a_retried_call_gets_its_own_result_or_a_refusal() {
    let rule = orders(json!({ "fingerprint": { "body": "json", "body_exclude": ["id"] } }));
    play_scripted(&EVERY_MODE, rule, async |act, upstream, _| {
        let paid = r#"{"jsonrpc":"2.0","id":1,"result":"paid"}"#;
        let declined = r#"{"jsonrpc":"2.0","id":2,"error":{"code":1,"message":"declined"}}"#;
        upstream.respond_with("single", &[response(200, &[], paid)]);
        upstream.respond_with("batch", &[response(200, &[], &format!("[{declined},{paid}]"))]);
        upstream.respond_with("signed", &[response(200, &["signature: a=:b:"], paid)]);
        let expected = [
            (json!(["single", 1]), "paid"),
            (json!(["single", "seven"]), "paid"),
            (json!(["batch", 1, 2]), "paid,declined"),
            (json!(["batch", 2, 1]), "paid,declined"),
            (json!(["signed", 1]), "paid"),
            (json!(["signed", 2]), "idempotency-replay-unavailable"),
            (json!(["signed", 1]), "paid"),
        ];
        let url = format!("http://{}{}", act.gateway(), path("orders", ""));
        let mut client = node()?;
        client.args(["-e", include_str!("json_rpc/client.cjs"), &url, Client::Acme.api_key()]);
        client.args(expected.iter().map(|(request, _)| request.to_string()));
        let printed = tokio::task::block_in_place(|| output(&mut client))?;
        ensure!(printed.lines().eq(expected.iter().map(|(_, results)| *results)), "{printed}");
        for name in ["single", "batch", "signed"] {
            upstream.received(name, 1)?;
        }
        Ok(())
    })
    .await;
}
