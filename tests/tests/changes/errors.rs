//! The gateway's errors, in the formats of all profiles.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Response;

/// The name of an error. Fails if a client that obeys it could pay twice.
pub(crate) fn name(response: &Response) -> anyhow::Result<String> {
    let body = response.json();
    let text = ["detail", "message", "content"].iter().find_map(|field| body[field].as_str());
    let text = text.with_context(|| format!("{response}: {:?}", response.body))?.to_lowercase();
    if let Some((before, after)) = text.split_once("a new") {
        let is_safe = before.contains("check whether")
            || before.contains("same key")
            || before.ends_with("do not use ")
            || after == " key only for another operation.";
        ensure!(is_safe, "this error leads to a second payment: {text}");
    }
    let code = body["code"].as_str().unwrap_or_default().replace('_', "-");
    Ok(code.trim_start_matches("idempotency-").replace("in-flight", "request-in-progress"))
}
