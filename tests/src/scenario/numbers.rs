//! Numbered responses, so that each shows which execution it comes from.

use anyhow::ensure;

use super::act::{Act, check_status};
use crate::client::{Request, Response};
use crate::scripted::{Scripted, response};

/// More responses than any test needs.
const ANSWERS: usize = 20;

/// Answers the first request `name` with 201 and `1`, the next with `2`, and so on.
pub fn number_responses(upstream: &Scripted, name: &str) {
    let responses: Vec<_> =
        (1..=ANSWERS).map(|number| response(201, &[], &number.to_string())).collect();
    upstream.respond_with(name, &responses);
}

/// Sends, and checks that the response is that of execution `number`, new or replayed.
///
/// # Errors
/// When the response is wrong or missing.
pub async fn check_number(
    act: &Act<'_>,
    request: &Request,
    number: usize,
    replayed: bool,
) -> anyhow::Result<Response> {
    let response = act.send(request).await?;
    check_status(&response, 201)?;
    ensure!(response.body == number.to_string(), "{:?} and not {number}", response.body);
    ensure!(response.is_replayed() == replayed, "replayed: {:?}", response.headers);
    Ok(response)
}

/// The same for a request that is not guarded: its response has none of Latchkey's headers.
///
/// # Errors
/// As [`check_number`].
pub async fn check_unguarded(
    act: &Act<'_>,
    request: &Request,
    number: usize,
) -> anyhow::Result<Response> {
    let response = check_number(act, request, number, false).await?;
    ensure!(response.header("idempotent-replayed").is_none(), "guarded: {:?}", response.headers);
    Ok(response)
}
