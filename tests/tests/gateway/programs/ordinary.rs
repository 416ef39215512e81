//! Ten ordinary uses of real clients. `ordinary/clients.py` has each with its source.
//!
//! Each expects the same: both attempts get the first payment, and the service makes no other.

use anyhow::ensure;
use latchkey_tests::client::Client;
use latchkey_tests::scenario::{EVERY_MODE, play_scripted};
use latchkey_tests::scripted::{path, response};
use serde_json::{Value, json};

use super::client_libraries::tools::{output, python};
use crate::rules::profiles::orders;

const PAID: &str = r#"{"id":1}"#;

async fn pays_once(name: &str, rule: Value) {
    pays_once_with(name, rule, &[response(201, &[], PAID)]).await;
}

/// The service sends each of `responses` once.
async fn pays_once_with(name: &str, rule: Value, responses: &[String]) {
    play_scripted(&EVERY_MODE[..1], orders(rule), async |act, upstream, _| {
        upstream.respond_with(name, responses);
        upstream.respond_with("receipt", &[response(200, &[], PAID)]);
        let (origin, path) = (format!("http://{}", act.gateway()), path("orders", name));
        let script = include_str!("ordinary/clients.py");
        let arguments = ["-c", script, name, &origin, &path, Client::Acme.api_key()];
        let printed = tokio::task::block_in_place(|| output(python()?.args(arguments)))?;
        ensure!(printed == format!("{PAID} {PAID}\n"), "{printed}");
        upstream.received(name, responses.len()).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_is_retried_with_a_new_boundary() {
    pays_once("new_boundary", json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stripe_parameters_come_in_another_order() {
    let rule = json!({ "profile": "stripe", "fingerprint": { "normalize": ["form"] } });
    pays_once("other_order", rule).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delete_has_a_key_and_no_body() {
    let rule = json!({ "match": { "methods": ["DELETE"], "path_prefix": "/orders" } });
    pays_once("delete", rule).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_offers_an_upgrade_to_http2() {
    pays_once("upgrade", json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_first_attempt_accepts_compression() {
    pays_once("compressed", json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_streamed_body_is_retried_from_memory() {
    pays_once("generator", json!({})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_library_writes_the_same_json() {
    pays_once("other_library", json!({ "fingerprint": { "body": "json" } })).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_key_is_in_a_providers_own_header() {
    pays_once("other_header", json!({ "key": { "also": ["Cko-Idempotency-Key"] } })).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_key_follows_a_303_to_the_receipt() {
    let responses = [response(303, &["location: receipt"], "")];
    pays_once_with("see_other", json!({}), &responses).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_comes_as_soon_as_retry_after_allows() {
    let responses = [response(429, &["retry-after: 1"], ""), response(201, &[], PAID)];
    pays_once_with("retry_after", json!({}), &responses).await;
}
