use std::time::Duration;

use latchkey_client::Retries;
use reqwest_middleware::{ClientBuilder, ClientWithMiddleware};

/// Create one client for your program. It limits the retries of all its requests together.
fn client() -> anyhow::Result<ClientWithMiddleware> {
    let client = reqwest::Client::builder().timeout(Duration::from_secs(10)).build()?;
    Ok(ClientBuilder::new(client).with(Retries::within(Duration::from_secs(60))).build())
}

async fn pay(client: &ClientWithMiddleware, url: &str) -> anyhow::Result<String> {
    let payment = r#"{"amount": 1200, "currency": "EUR", "reference": "invoice-7"}"#;
    let request = client.post(url).header("Content-Type", "application/json").body(payment);
    Ok(request.send().await?.text().await?)
}
