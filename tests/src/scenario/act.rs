//! The context of a scenario step, with helpers that send requests and print progress.

use std::fmt::Display;
use std::net::SocketAddr;

use anyhow::ensure;
use latchkey_core::http::problem::SHOULD_RETRY;
use serde_json::json;

use super::upstreams::SUSPECTED;
use crate::client::{Request, Response};
use crate::payments::Execution;
use crate::stage::Stage;
use crate::wait::until;

/// Prints what happens, line by line.
#[derive(Debug, Default)]
pub struct Narrator;

/// A step in progress.
pub struct Act<'a> {
    /// The stage that it runs on.
    pub stage: &'a mut Stage,
    narrator: &'a Narrator,
}

/// The body of a payment of 12 € under `reference`.
fn body(reference: &str) -> serde_json::Value {
    json!({ "amount": 1200, "currency": "EUR", "reference": reference })
}

/// A payment on `path`; its key and its reference are both `name`.
#[must_use]
pub fn pay(path: &str, name: &str) -> Request {
    Request::post(path).key(name).json(&body(name))
}

/// The same without a key.
#[must_use]
pub fn pay_without_key(path: &str, reference: &str) -> Request {
    Request::post(path).json(&body(reference))
}

// === impl Narrator ===

impl Narrator {
    /// Something that is done to the stage.
    pub fn does(&self, what: impl Display) {
        println!("    * {what}");
    }

    fn sends(&self, request: impl Display) {
        println!("    > {request}");
    }

    fn gets(&self, response: impl Display) {
        println!("    < {response}");
    }

    fn counts(&self, executions: &[Execution]) {
        let paid = executions.iter().filter(|execution| execution.paid).count();
        println!("    = the upstream has executed {}, paid {paid}", executions.len());
    }
}

// === impl Act ===

impl<'a> Act<'a> {
    /// Begins on `stage`.
    pub fn new(stage: &'a mut Stage, narrator: &'a Narrator) -> Self {
        Self { stage, narrator }
    }

    /// Something that is done to the stage.
    pub fn does(&self, what: impl Display) {
        self.narrator.does(what);
    }

    /// Prints a request that the step sends itself.
    pub(super) fn sends(&self, request: impl Display) {
        self.narrator.sends(request);
    }

    /// Prints the response.
    pub(super) fn gets(&self, response: impl Display) {
        self.narrator.gets(response);
    }

    /// The address of the first gateway.
    #[must_use]
    pub fn gateway(&self) -> SocketAddr {
        self.stage.gateway()
    }

    /// Sends, and waits for the response.
    ///
    /// # Errors
    /// When no whole response comes.
    pub async fn send(&self, request: &Request) -> anyhow::Result<Response> {
        self.narrator.sends(request);
        let response = request.send(self.gateway()).await?;
        self.narrator.gets(&response);
        Ok(response)
    }

    /// Sends, and leaves the response for later.
    #[must_use]
    pub fn send_for_later(&self, request: &Request) -> Later {
        self.narrator.sends(format_args!("{request}  (its response comes later)"));
        let (request, gateway) = (request.clone(), self.gateway());
        Later(tokio::spawn(async move { request.send(gateway).await }))
    }

    /// The response that was left for later.
    ///
    /// # Errors
    /// When no whole response comes.
    pub async fn get(&self, mut later: Later) -> anyhow::Result<Response> {
        let response = (&mut later.0).await??;
        self.narrator.gets(&response);
        Ok(response)
    }

    /// Sends and prints without an HTTP library in between.
    ///
    /// # Errors
    /// When no connection can be made, or nothing comes in time.
    pub async fn send_raw(&self, what: &str, bytes: &[u8]) -> anyhow::Result<Option<u16>> {
        self.narrator.sends(what);
        let response = crate::client::raw::exchange(self.gateway(), bytes).await?;
        let status = crate::client::raw::status(&response);
        self.narrator.gets(status.map_or_else(|| "nothing".to_owned(), |it| it.to_string()));
        Ok(status)
    }

    /// Sends again after `first` as a well-behaved client does: after `Retry-After`.
    ///
    /// # Errors
    /// When no whole response comes.
    pub async fn retry(&self, request: &Request, first: &Response) -> anyhow::Result<Response> {
        if let Some(pause) = first.retry_after() {
            self.does(format_args!("waits {} s, as Retry-After says", pause.as_secs()));
            tokio::time::sleep(pause).await;
        }
        self.send(request).await
    }

    /// Retries until the response is `wanted`. Earlier responses must be `allowed`.
    ///
    /// # Errors
    /// After an unexpected response, or a timeout.
    pub async fn retry_until(
        &self,
        request: &Request,
        wanted: impl Fn(&Response) -> bool,
        allowed: impl Fn(&Response) -> bool,
    ) -> anyhow::Result<Response> {
        self.narrator.sends(format_args!("{request}  (until its outcome is known)"));
        let gateway = self.gateway();
        let mut earlier = None;
        let response = until("the outcome is known", async || {
            let response = request.send(gateway).await?;
            if wanted(&response) || !allowed(&response) {
                return Ok(Some(response));
            }
            let text = response.to_string();
            if earlier.as_ref() != Some(&text) {
                self.narrator.gets(format_args!("{text}, and again"));
                earlier = Some(text);
            }
            Ok(None)
        })
        .await?;
        self.narrator.gets(&response);
        ensure!(wanted(&response), "a retry got {response}: {:?}", response.body);
        Ok(response)
    }

    /// Retries while `request` is in progress. Large and endless responses reach the client before
    /// the server knows their outcome.
    ///
    /// # Errors
    /// When none comes in time.
    pub async fn known(&self, request: &Request) -> anyhow::Result<Response> {
        self.retry_until(request, |response| !is_in_progress(response), is_in_progress).await
    }

    /// Waits until the upstream has begun to execute `reference` for the `times`th time.
    ///
    /// # Errors
    /// When it has not in time, or has begun more often.
    pub async fn begun(&self, reference: &str, times: usize) -> anyhow::Result<()> {
        self.stage.wait_for_executions(reference, times).await?;
        self.executed(reference, times).await.map(drop)
    }

    /// Checks how often the upstream has executed `reference`.
    ///
    /// # Errors
    /// When it is another number.
    pub async fn executed(&self, reference: &str, times: usize) -> anyhow::Result<Vec<Execution>> {
        let executions = self.stage.executions(reference).await?;
        self.narrator.counts(&executions);
        ensure!(
            executions.len() == times,
            "the upstream has executed {} times and not {times}: {executions:#?}",
            executions.len()
        );
        Ok(executions)
    }

    /// Checks that the state has counted `more` suspected duplicates since it stood at `before`.
    pub(super) async fn suspects(&self, before: u64, more: u64) -> anyhow::Result<()> {
        let now = self.stage.counted(SUSPECTED).await?;
        self.does(format_args!("reads the counter of suspected duplicates: {before}, now {now}"));
        ensure!(now == before + more, "{now} suspected duplicates, {before} before");
        Ok(())
    }

    /// Checks the headers of all executions of one key: one upstream key, which is not
    /// the client's own, attempts from 1, and rising fences.
    ///
    /// # Errors
    /// When a header is wrong.
    pub fn check_one_key(&self, executions: &[Execution], key: &str) -> anyhow::Result<()> {
        let first = executions.first().and_then(|execution| execution.key.clone());
        ensure!(first.is_some(), "the upstream got no key: {executions:#?}");
        ensure!(first.as_deref() != Some(key), "the upstream got the client's own key");
        for (attempt, execution) in (1..).zip(executions) {
            ensure!(execution.key == first, "the derived key has changed: {executions:#?}");
            ensure!(execution.attempt == Some(attempt), "attempts do not rise: {executions:#?}");
        }
        let fences: Vec<_> = executions.iter().map(|execution| execution.fence).collect();
        ensure!(
            fences.iter().all(Option::is_some) && fences.windows(2).all(|pair| pair[0] < pair[1]),
            "fences do not rise: {fences:?}"
        );
        Ok(())
    }
}

/// A response that is still to come. Dropping it closes the connection.
pub struct Later(tokio::task::JoinHandle<anyhow::Result<Response>>);

impl Drop for Later {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Waits until no execution is left, so none waits forever for its response.
///
/// # Errors
/// When one stays, or there never was one.
pub async fn check_nothing_in_flight(act: &Act<'_>) -> anyhow::Result<()> {
    until("no execution is in flight", async || {
        let gauge = "wasmcustom.latchkey_executions_in_flight";
        let gateway = act.stage.first_gateway();
        ensure!(gateway.statistic("wasmcustom.latchkey_first_executions").await? > 0);
        Ok((gateway.statistic(gauge).await? == 0).then_some(()))
    })
    .await
}

/// Checks a response's status.
///
/// # Errors
/// When it has another.
pub fn check_status(response: &Response, status: u16) -> anyhow::Result<()> {
    ensure!(response.status == status, "got {response} and not {status}: {:?}", response.body);
    Ok(())
}

/// Checks that a response is this problem (RFC 9457), and that it tells client libraries whether to retry.
///
/// # Errors
/// When it is not this problem.
pub fn check_problem(response: &Response, status: u16, kind: &str) -> anyhow::Result<()> {
    check_status(response, status)?;
    ensure!(
        response.problem().as_deref() == Some(kind),
        "got {response} and not the problem {kind}: {:?}",
        response.body
    );
    let retryable = response.json()["retryable"].to_string();
    for name in SHOULD_RETRY {
        ensure!(
            response.header(name) == Some(&retryable),
            "{name} of {response}: {:?}",
            response.headers
        );
    }
    Ok(())
}

/// Checks that `again` is a replay of `first`, and is marked as one.
///
/// # Errors
/// When it is another response, or does not say so.
pub fn check_replay(first: &Response, again: &Response) -> anyhow::Result<()> {
    check_status(again, first.status)?;
    ensure!(again.is_replayed(), "the response is not marked as replayed: {:?}", again.headers);
    ensure!(!first.is_replayed(), "the first response is marked as replayed");
    ensure!(again.body == first.body, "{:?} was replayed as {:?}", first.body, again.body);
    for name in ["location", "etag", "content-type"] {
        // Envoy drops the content type of a response without a body.
        let expected = first.header(name).is_some() || first.body.is_empty();
        ensure!(
            expected && first.header(name) == again.header(name),
            "{name} was {:?} and is now {:?}",
            first.header(name),
            again.header(name)
        );
    }
    Ok(())
}

/// The problem for a duplicate of a running request.
#[must_use]
pub fn is_in_progress(response: &Response) -> bool {
    response.status == 409 && response.problem().as_deref() == Some(IN_PROGRESS)
}

/// The problems while the state cannot be reached, or a key must wait.
pub(super) fn is_not_now(response: &Response) -> bool {
    is_in_progress(response) || (response.status == 503 && response.retry_after().is_some())
}

/// A duplicate of a running request.
pub const IN_PROGRESS: &str = "idempotency-request-in-progress";
/// The problem for an unknown outcome.
pub const OUTCOME_UNKNOWN: &str = "idempotency-outcome-unknown";
