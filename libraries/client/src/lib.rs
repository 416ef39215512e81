//! Retries unsafe HTTP requests, such as payments, safely.
//!
//! Each operation gets one `Idempotency-Key`, which all its attempts have. A service behind
//! Latchkey then runs it once, and every retry gets the same response.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use latchkey_client::KeyStanding;
//!
//! # async fn pay(url: &str, key_of_the_stored_order: &str) -> Result<(), Box<dyn std::error::Error>> {
//! // For one attempt. Without it, a lost response takes the whole deadline.
//! let client = reqwest::Client::builder().timeout(Duration::from_secs(10)).build()?;
//! let client = reqwest_middleware::ClientBuilder::new(client)
//!     .with(latchkey_client::Retries::within(Duration::from_secs(60)).read_whole_responses())
//!     .build();
//!
//! let request = client.post(url).header("Idempotency-Key", key_of_the_stored_order);
//! let payment = request.body("12 EUR").send().await?.error_for_status()?;
//!
//! // Even a 2xx can leave the result open, and 202 means that the payment is pending.
//! let is_paid = payment.status().is_success()
//!     && latchkey_client::key_status(payment.headers()).unwrap_or(payment.status()) != 202
//!     && payment.headers().get("x-should-retry").is_none_or(|hint| hint != "true")
//!     && matches!(KeyStanding::of(payment.headers()), None | Some(KeyStanding::Succeeded));
//! # Ok(())
//! # }
//! ```
//!
//! [`Retries`] is a [`tower::Layer`] too, for clients that are a `Service` of [`http::Request`].
//!
//! Store the key with your order before you send the first request. A request without
//! `Idempotency-Key` gets a key that is only in memory, so it pays again after your program
//! restarts.

mod decision;
mod layer;
mod middleware;
mod operation;
mod standing;

use std::sync::Arc;
use std::time::Duration;

use tower::retry::budget::TpsBudget;

pub use standing::{KeyStanding, key_status, order_status};

/// Retries for one client: a middleware for `reqwest`, and a layer for `tower`.
///
/// Clones share a budget. Retries can be a fifth of all requests, and ten per second are always
/// allowed.
#[derive(Clone, Debug)]
pub struct Retries {
    deadline: Duration,
    budget: Arc<TpsBudget>,
    reads_whole_responses: bool,
}

// === impl Retries ===

impl Retries {
    /// Retries until `deadline`, which includes all attempts of an operation and the time between
    /// them.
    #[must_use]
    pub fn within(deadline: Duration) -> Self {
        Self { deadline, budget: Arc::default(), reads_whole_responses: false }
    }

    /// Reads each response into memory, and retries if its body breaks off or times out.
    ///
    /// This is for `reqwest`. Without it, and with `tower`, an attempt ends with the headers: retry
    /// with the same key if you cannot read the body.
    #[must_use]
    pub fn read_whole_responses(self) -> Self {
        Self { reads_whole_responses: true, ..self }
    }
}
