//! What connections with HTTP/1.1 and with HTTP/2 have in common.

use std::time::Duration;

use axum::Router;
use tokio::sync::watch;

/// The time limit for the first request, with the TLS handshake.
pub(super) const FIRST_REQUEST: Duration = Duration::from_secs(10);

/// What a listener serves.
pub(super) struct Served {
    pub(super) routes: Router,
    /// The maximum size of a request's headers.
    pub(super) head_bytes: usize,
}

/// Waits until `stop` is true, or its sender is dropped.
pub(crate) async fn stopped(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}
