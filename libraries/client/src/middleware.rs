//! [`Retries`] as a middleware for `reqwest`.

use anyhow::anyhow;
use async_trait::async_trait;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http::{Extensions, HeaderMap};
use reqwest::{Request, Response, ResponseBuilderExt as _};
use reqwest_middleware::{Error, Middleware, Next, Result};
use serde::Deserialize;

use crate::Retries;
use crate::decision::{Outcome, SHOULD_RETRY};
use crate::operation::Operation;

/// Larger bodies are not problem documents of a gateway.
const PROBLEM_BYTES_MAX: u64 = 64 * 1024;

/// The part of a problem document that matters here.
#[derive(Default, Deserialize)]
struct Problem {
    retryable: Option<bool>,
}

/// The response to one attempt.
struct Received {
    response: Response,
    /// What the body says, if it was read and is a problem document.
    retryable: Option<bool>,
}

#[async_trait]
impl Middleware for Retries {
    async fn handle(
        &self,
        mut request: Request,
        extensions: &mut Extensions,
        next: Next<'_>,
    ) -> Result<Response> {
        let method = request.method().clone();
        let operation = Operation::start(self, &method, request.headers_mut());
        let attempts = run(operation, self.reads_whole_responses, request, extensions, next);
        tokio::time::timeout(self.deadline, attempts).await.unwrap_or_else(|_| {
            Err(Error::Middleware(anyhow!(
                "no response within {:?}. The request may have been processed. Check that, or \
                 retry with the same Idempotency-Key",
                self.deadline
            )))
        })
    }
}

async fn run(
    mut operation: Operation,
    reads_whole_responses: bool,
    mut request: Request,
    extensions: &mut Extensions,
    next: Next<'_>,
) -> Result<Response> {
    loop {
        // A body that is a stream can be sent once.
        let next_request = request.try_clone();
        let result = match next.clone().run(request, extensions).await {
            Ok(response) if reads_whole_responses || may_be_problem(response.headers()) => {
                read(response).await
            }
            result => result.map(|response| Received { response, retryable: None }),
        };

        if let Some(outcome) = outcome_of(&result)
            && let Some(next_request) = next_request
            && let Some(wait) = operation.wait_before_retry(outcome)
        {
            tokio::time::sleep(wait).await;
            request = next_request;
        } else {
            return result.map(|received| received.response);
        }
    }
}

/// How an attempt ended. `None` after an error that is never retried.
fn outcome_of(result: &Result<Received>) -> Option<Outcome<'_>> {
    match result {
        Ok(Received { response, retryable }) => Some(Outcome::Response {
            status: response.status(),
            headers: response.headers(),
            retryable: *retryable,
        }),
        Err(error) if is_lost(error) => Some(Outcome::Lost),
        Err(_) => None,
    }
}

fn is_lost(error: &Error) -> bool {
    // `reqwest` reports a body that breaks off as an error of decoding.
    error.is_timeout() || error.is_request() || error.is_body() || error.is_decode()
}

/// A small problem document of a gateway whose headers did not arrive.
fn may_be_problem(headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    !headers.contains_key(SHOULD_RETRY)
        && text(CONTENT_TYPE).starts_with("application/problem+json")
        && text(CONTENT_LENGTH).parse().is_ok_and(|length: u64| length <= PROBLEM_BYTES_MAX)
}

/// The same response with its body in memory, and its `retryable` if it is a problem document.
async fn read(mut response: Response) -> Result<Received> {
    let is_problem = may_be_problem(response.headers());

    let mut copy = http::Response::builder().status(response.status()).version(response.version());
    if let Some(headers) = copy.headers_mut() {
        headers.clone_from(response.headers());
    }
    if let Some(extensions) = copy.extensions_mut() {
        *extensions = std::mem::take(response.extensions_mut());
    }
    let copy = copy.url(response.url().clone());

    let body = response.bytes().await?;
    let problem: Problem = if is_problem {
        serde_json::from_slice(&body).unwrap_or_default()
    } else {
        Problem::default()
    };
    let copy = copy.body(body).map_err(Error::middleware)?;
    Ok(Received { response: copy.into(), retryable: problem.retryable })
}
