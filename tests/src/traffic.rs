//! Light traffic of a payments service: new requests, duplicates, replays, clients that hang up,
//! and reused keys.
//!
//! It fills the dashboard, and does not check responses. It runs until it is dropped.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::json;

use crate::client::{Client, Request};
use crate::scenario::pay;

/// The mean pause between two operations.
const PAUSE_MS: u64 = 450;

/// How long a slow payment takes, and how long its client waits for it.
const SLOW_MS: u64 = 2_500;
const PATIENCE: Duration = Duration::from_millis(700);

/// A key that is left for you to find and release.
pub const STUCK_KEY: &str = "order-7012-left-stuck";

/// Where its request goes: the first attempt fails, and the next one pays.
pub const STUCK_PATH: &str = "/payments/flaky?status=500&times=1";

/// Makes one payment with an unknown outcome, so its key is held.
///
/// # Errors
/// When the gateway does not respond.
pub async fn leave_one_stuck(gateway: SocketAddr) -> anyhow::Result<()> {
    let request = pay(STUCK_PATH, STUCK_KEY);
    request.send(gateway).await?;
    request.send(gateway).await?;
    Ok(())
}

/// Sends requests to `gateway` forever.
pub async fn go_on(gateway: SocketAddr) -> ! {
    let mut number = 0_u64;
    loop {
        number += 1;
        let client = if fastrand::u8(..4) == 0 { Client::Globex } else { Client::Acme };
        tokio::spawn(operation(gateway, client, number));
        // Now and then several at once, so that curves have shapes.
        let pause = if fastrand::u8(..6) == 0 { 0 } else { fastrand::u64(..2 * PAUSE_MS) };
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
}

async fn operation(gateway: SocketAddr, client: Client, number: u64) {
    let name = format!("order-{number}-{:08x}", fastrand::u32(..));
    let played = match fastrand::u8(..20) {
        0..11 => plain(gateway, client, &name).await,
        11..14 => met(gateway, client, &name).await,
        14..16 => hung_up(gateway, client, &name).await,
        16..19 => failed_once(gateway, client, &name).await,
        _ => used_twice(gateway, client, &name).await,
    };
    // The traffic continues while the gateway is down.
    drop(played);
}

fn on(path: &str, client: Client, name: &str) -> Request {
    pay(path, name).client(client)
}

/// A payment, which is sometimes retried although it succeeded.
async fn plain(gateway: SocketAddr, client: Client, name: &str) -> anyhow::Result<()> {
    let book = if fastrand::u8(..3) == 0 { "/orders" } else { "/payments" };
    let request = on(book, client, name);
    request.send(gateway).await?;
    if fastrand::u8(..3) == 0 {
        request.send(gateway).await?;
    }
    Ok(())
}

/// One retry while the request runs, and one after it.
async fn met(gateway: SocketAddr, client: Client, name: &str) -> anyhow::Result<()> {
    let request = on(&format!("/payments/slow?ms={SLOW_MS}"), client, name);
    let first = tokio::spawn({
        let request = request.clone();
        async move { request.send(gateway).await }
    });
    tokio::time::sleep(PATIENCE).await;
    request.send(gateway).await?;
    first.await??;
    request.send(gateway).await?;
    Ok(())
}

/// A client that hangs up, and comes back for the response.
async fn hung_up(gateway: SocketAddr, client: Client, name: &str) -> anyhow::Result<()> {
    let request = on(&format!("/payments/slow?ms={SLOW_MS}"), client, name);
    request.send_and_hang_up(gateway, PATIENCE).await?;
    tokio::time::sleep(Duration::from_millis(SLOW_MS)).await;
    request.send(gateway).await?;
    Ok(())
}

/// An upstream that fails once, and a retry that executes.
async fn failed_once(gateway: SocketAddr, client: Client, name: &str) -> anyhow::Result<()> {
    let request = on("/orders/flaky?status=503&times=1", client, name);
    let response = request.send(gateway).await?;
    let after = response.retry_after().unwrap_or(Duration::from_secs(1));
    tokio::time::sleep(after).await;
    request.send(gateway).await?;
    Ok(())
}

/// A key that belongs to another request.
async fn used_twice(gateway: SocketAddr, client: Client, name: &str) -> anyhow::Result<()> {
    let request = on("/payments", client, name);
    request.send(gateway).await?;
    let other = json!({ "amount": 4_900, "currency": "EUR", "reference": name });
    request.json(&other).send(gateway).await?;
    Ok(())
}
