//! What a key may be.

use std::process::Command;

use anyhow::{Context as _, ensure};
use latchkey_tests::client::{Client, Request};
use latchkey_tests::scenario::{
    Act, EVERY_MODE, any_mode, check_number, check_problem, check_unguarded, number_responses,
    play_scripted,
};
use latchkey_tests::scripted::path;
use serde_json::json;

use crate::programs::client_libraries::tools::output;
use crate::rules::profiles::orders;

/// The status and body that curl gets.
fn curl(act: &Act<'_>, path: &str, key: &str) -> anyhow::Result<String> {
    let mut curl = Command::new("curl");
    curl.args(["-sS", "-damount=1200", "-w %{http_code}", &format!("-HIdempotency-Key: {key}")]);
    curl.arg(format!("-HX-Api-Key: {}", Client::Acme.api_key()));
    curl.arg(format!("http://{}{path}", act.gateway()));
    tokio::task::block_in_place(|| output(&mut curl))
}

#[tokio::test(flavor = "multi_thread")]
async fn curl_pays_once_with_usual_characters_in_the_key() {
    let all: String = ('!'..='~').collect();
    let keys =
        ["order #1001", "charge|1001", "7,7", "a, b", "a;b=1", "{7}", "#{7}", "null-7", &all];
    for rule in [json!({}), json!({ "profile": "stripe" })] {
        play_scripted(&EVERY_MODE[..1], orders(rule), async |act, upstream, _| {
            number_responses(upstream, "usual");
            for (number, key) in (1..).zip(keys) {
                for spelling in [key, key, &json!(key).to_string()] {
                    let got = curl(act, &path("orders", "usual"), spelling)?;
                    ensure!(got == format!("{number} 201"), "{spelling}: {got}");
                }
            }
            upstream.received("usual", keys.len()).map(drop)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stripe_profile_takes_any_quotes_and_finds_the_keys_that_it_stored_as_lenient() {
    let before = orders(json!({ "profile": "stripe", "key": { "syntax": "lenient" } }));
    let setup = |setup: &mut latchkey_tests::stage::Setup| {
        setup.dynamic_listeners = true;
        before(setup)
    };
    play_scripted(&EVERY_MODE[..1], setup, async |act, upstream, _| {
        number_responses(upstream, "quotes");
        let post = |key| Request::post(&path("orders", "quotes")).key(key);
        check_number(act, &post("\"order 7\""), 1, false).await?;
        super::rotation::push(act, "the defaults", |it| it.rule("orders")["key"] = json!({}))
            .await?;
        check_number(act, &post("\"order 7\""), 1, true).await?;
        check_number(act, &post("\"gold\" plan"), 2, false).await?;
        check_number(act, &post("\"gold\" plan"), 2, true).await.map(drop)
    })
    .await;
}

/// Debian has no stripe-php. This is the request that 21.0.0 builds in `lib/ApiRequestor.php` and
/// `lib/HttpClient/CurlClient.php`: it has a key only if `$maxNetworkRetries`, 0 by default, is more.
#[tokio::test(flavor = "multi_thread")]
async fn the_request_of_stripe_php_needs_no_key() {
    play_scripted(any_mode(), orders(json!({ "profile": "stripe" })), async |act, upstream, _| {
        number_responses(upstream, "php");
        let request = Request::post(&path("orders", "php"))
            .header("user-agent", "Stripe/v1 PhpBindings/21.0.0")
            .header("authorization", "Bearer sk_test")
            .header("content-type", "application/x-www-form-urlencoded")
            .bytes("amount=1200&currency=eur");
        check_unguarded(act, &request, 1).await?;
        check_unguarded(act, &request, 2).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn accidental_keys_are_rejected_with_the_reason() {
    let in_body = orders(json!({ "key": { "body": "key" } }));
    play_scripted(&EVERY_MODE[..1], in_body, async |act, upstream, _| {
        let header = |key| Request::post(&path("payments", "accident")).key(key);
        let body = Request::post(&path("orders", "accident")).json(&json!({ "key": "None" }));
        for (request, reason) in [
            (header("undefined"), "`undefined` is a placeholder"),
            (header("\"null\""), "`null` is a placeholder"),
            (body, "`None` is a placeholder"),
            (header("[object Promise]"), "`[object ...]` is a placeholder"),
            (header("{{$guid}}"), "`{{...}}` is a placeholder"),
            (header("$(uuidgen)"), "`$(...)` is a placeholder"),
            (header("00000000-0000-0000-0000-000000000000"), "0` is a placeholder"),
            (header("order-1001,order-1001"), "2 of these headers"),
            (header("café"), "byte 4 of the key is 0xc3"),
        ] {
            let response = act.send(&request).await?;
            check_problem(&response, 400, "idempotency-key-invalid").context(reason)?;
            ensure!(response.json()["detail"].to_string().contains(reason), "{response:?}");
        }
        upstream.received("accident", 0).map(drop)
    })
    .await;
}
