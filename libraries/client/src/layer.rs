//! [`Retries`] as a layer for `tower`.

use std::task::{Context, Poll};

use http::{Request, Response};
use tokio::time::Sleep;
use tower::retry::{Policy, Retry};
use tower::timeout::Timeout;
use tower::util::Oneshot;
use tower::{BoxError, Layer, Service, ServiceExt as _};

use crate::Retries;
use crate::decision::Outcome;
use crate::operation::Operation;

/// A service that retries.
#[derive(Clone, Debug)]
pub struct Retrying<S> {
    retries: Retries,
    inner: S,
}

/// Requests need a body that can be cloned. A problem document's `retryable` is not read: Latchkey
/// sends the header `x-should-retry` with the same value.
impl<S> Layer<S> for Retries {
    type Service = Retrying<S>;

    fn layer(&self, inner: S) -> Retrying<S> {
        Retrying { retries: self.clone(), inner }
    }
}

impl<S, B, R> Service<Request<B>> for Retrying<S>
where
    S: Service<Request<B>, Response = Response<R>, Error: Into<BoxError>> + Clone,
    B: Clone,
{
    type Response = Response<R>;
    type Error = BoxError;
    type Future = Oneshot<Timeout<Retry<Operation, S>>, Request<B>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        // Each operation waits for a clone of the inner service.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        let method = request.method().clone();
        let operation = Operation::start(&self.retries, &method, request.headers_mut());
        let attempts = Retry::new(operation, self.inner.clone());
        Timeout::new(attempts, self.retries.deadline).oneshot(request)
    }
}

impl<B: Clone, R, E> Policy<Request<B>, Response<R>, E> for Operation {
    type Future = Sleep;

    fn retry(
        &mut self,
        _: &mut Request<B>,
        result: &mut Result<Response<R>, E>,
    ) -> Option<Self::Future> {
        let outcome = match result {
            Ok(response) => Outcome::Response {
                status: response.status(),
                headers: response.headers(),
                retryable: None,
            },
            Err(_) => Outcome::Lost,
        };
        self.wait_before_retry(outcome).map(tokio::time::sleep)
    }

    fn clone_request(&mut self, request: &Request<B>) -> Option<Request<B>> {
        Some(request.clone())
    }
}
