//! Retries unsafe HTTP requests, such as payments, safely.
//!
//! Each operation gets one `Idempotency-Key`, which all its attempts have. A service behind Latchkey
//! then runs it once, and every retry gets the same response.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! # async fn pay() -> Result<(), Box<dyn std::error::Error>> {
//! // For one attempt. Without it, a lost response takes the whole deadline.
//! let client = reqwest::Client::builder().timeout(Duration::from_secs(10)).build()?;
//! let client = reqwest_middleware::ClientBuilder::new(client)
//!     .with(latchkey_client::Retries::within(Duration::from_secs(60)))
//!     .build();
//!
//! let payment = client.post("https://api.example.com/payments").body("12 EUR").send().await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`Retries`] is a [`tower::Layer`] too, for clients that are a `Service` of [`http::Request`].
//!
//! To continue an operation after your program restarts, store a key of your own before you send the
//! first request, and set the header `Idempotency-Key`. Retry with the same key if the connection breaks
//! while you read the response's body.

mod decision;
mod layer;
mod middleware;
mod operation;

use std::sync::Arc;
use std::time::Duration;

use tower::retry::budget::TpsBudget;

/// Retries for one client: a middleware for `reqwest`, and a layer for `tower`.
///
/// Clones share a budget. Retries can be a fifth of all requests, and ten per second are always allowed.
#[derive(Clone, Debug)]
pub struct Retries {
    deadline: Duration,
    budget: Arc<TpsBudget>,
}

// === impl Retries ===

impl Retries {
    /// Retries until `deadline`, which includes all attempts of an operation and the time between them.
    #[must_use]
    pub fn within(deadline: Duration) -> Self {
        Self { deadline, budget: Arc::default() }
    }
}
