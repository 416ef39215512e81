// Pays an order once, however often you start it. For Rust 1.100 or later, with latchkey-client, anyhow,
// reqwest 0.13, reqwest-middleware 0.5, tempfile, tokio (macros, rt) and uuid (v4).
//
//     PAY_URL=... PAY_ORDER=/var/orders/7 PAY_BODY='{"order": "7", "amount": 1200}' cargo run
//
// Exit code 0: paid. 10: not paid, so use a new order. 11: another request has completed the order, so look it up.
// 12: pending, so the payment may still succeed or fail.
// Any other: unknown, so run it again with the same order.

use std::io::{ErrorKind, Write as _};
use std::time::UNIX_EPOCH;
use std::{env, fs, path, process};

use anyhow::{Context as _, ensure};
use latchkey_client::{KeyStanding, key_status, order_status};
use reqwest::header::HeaderMap;

use reqwest_middleware::{ClientBuilder, ClientWithMiddleware};
use std::time::Duration;

/// Create one client for your program. It limits the retries of all its requests together.
fn client(timeout: Duration, deadline: Duration) -> anyhow::Result<ClientWithMiddleware> {
    let client = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
    let retries = latchkey_client::Retries::within(deadline).read_whole_responses();
    Ok(ClientBuilder::new(client.timeout(timeout).build()?).with(retries).build())
}

/// Keep it below the rule's `ttl_s`. An expired key pays again.
const RETENTION_S: u64 = 23 * 3600;

/// Stores the order with a new key, unless it exists. In a database, insert a row with a unique order id.
fn stored_key(order: &path::Path, body: &str) -> anyhow::Result<String> {
    let folder = order.parent().context("The order needs a file name")?;
    let now = UNIX_EPOCH.elapsed()?.as_secs();
    let mut draft = tempfile::NamedTempFile::new_in(folder)?;
    write!(draft, "{}\n{now}\n{body}", uuid::Uuid::new_v4())?;
    draft.as_file().sync_all()?;
    // A link appears whole or not at all, and the first process wins.
    match fs::hard_link(&draft, order) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error.into()),
        _ => fs::File::open(folder)?.sync_all()?,
    }
    let text = fs::read_to_string(order)?;
    let (key, rest) = text.split_once('\n').context("Invalid order")?;
    let (created, stored) = rest.split_once('\n').context("Invalid order")?;
    eprintln!("Idempotency-Key: {key}");
    ensure!(
        stored == body && now.saturating_sub(created.parse()?) <= RETENTION_S,
        "The order has another body, or is too old. Check whether it is paid"
    );
    Ok(key.to_owned())
}

/// Any value but `Succeeded` and `Declined` means that the order may be paid.
fn result_of(status: u16, headers: &HeaderMap, text: &str) -> Option<KeyStanding> {
    // The headers count before the status, because even a 2xx or a 402 can leave the result open.
    let hint = headers.get("x-should-retry");
    if hint.is_some_and(|hint| hint == "true") {
        return None;
    }
    match (KeyStanding::of(headers), status) {
        (Some(standing), 200..300) => Some(standing),
        // With idempotency-key-reused, the standing is that of another request.
        (Some(standing), _) => text.contains("idempotency-replay-unavailable").then_some(standing),
        (None, 200..300) => Some(KeyStanding::Succeeded),
        // Without a standing, only the service can decline. A 401 says nothing about earlier attempts.
        (None, 400 | 402 | 422) if hint.is_none() => Some(KeyStanding::Declined),
        (None, _) => None,
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let variable = |name| env::var(name).with_context(|| format!("Set {name}"));
    let seconds = |name, default| {
        variable(name).map_or(Ok(default), |it| it.parse()).map(Duration::from_secs)
    };
    let client = client(seconds("PAY_TIMEOUT", 10)?, seconds("PAY_DEADLINE", 60)?)?;
    let (url, body) = (variable("PAY_URL")?, variable("PAY_BODY")?);
    let key = stored_key(&path::absolute(variable("PAY_ORDER")?)?, &body)?;
    let request = client.post(url).header("Content-Type", "application/json").body(body);
    let response = request.header("Idempotency-Key", key).send().await.context("Unknown")?;
    let (status, headers) = (response.status().as_u16(), response.headers().clone());
    let text = response.text().await?;
    let is_pending = key_status(&headers).map_or(status, u16::from) == 202;
    let (result, code) = match result_of(status, &headers, &text) {
        // This request did not run, and no other key would. The request that did may have had another card or amount.
        _ if order_status(&headers).is_some() => ("Already completed", 11),
        Some(KeyStanding::Succeeded) if is_pending => ("Pending", 12),
        Some(KeyStanding::Succeeded) => ("Paid", 0),
        Some(KeyStanding::Declined) => ("Not paid", 10),
        _ => ("Unknown", 1),
    };
    println!("{result}: {status} {text}");
    process::exit(code)
}
