//! Notices that Envoy withholds request bodies.
//!
//! Without `allow_on_headers_stop_iteration`, Envoy keeps a body until the filter resumes the
//! request, while the filter waits for the body. So until the first body comes, the filter watches
//! for bytes that Envoy has received and does not hand over.
//!
//! A request whose body is withheld would hang, so the caller rejects it. Calls to the host act on
//! the *active* context, which is one HTTP stream or the worker's root. A function that switches to
//! another stream says so, and its caller must switch back.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use super::host::{Host, integer_property};
use crate::time::Instant;

/// The most requests that are watched at once for a body that Envoy withholds from the filter.
const WATCHED_MAX: usize = 1024;

/// How long to wait for body bytes that Envoy has received, before they count as withheld from the
/// filter. Earlier filters may hold a body while it arrives.
const WITHHELD_AFTER: Duration = Duration::from_secs(2);

/// How long requests are rejected immediately after Envoy has withheld a body from the filter. Then
/// one request is admitted as a probe.
const REJECT_FOR: Duration = Duration::from_secs(10);

/// Tracks whether Envoy hands request bodies to the filter.
#[derive(Default)]
pub(super) struct BodyWatchdog {
    /// Set once any body has reached the filter, which proves that Envoy does not withhold them.
    has_seen_body: Cell<bool>,
    watched: RefCell<Vec<Watched>>,
    /// Until when requests are rejected after a withheld body. `None` if none was ever withheld.
    rejected_until: Cell<Option<Instant>>,
}

/// A request that is watched to detect whether Envoy withholds its body from the filter.
struct Watched {
    stream: u32,
    rule: usize,
    /// The bytes of the request that Envoy had received at the last check.
    bytes: u64,
    /// When a check last found that Envoy had received more bytes of the request.
    last_growth_at: Option<Instant>,
}

/// A request whose body Envoy withholds from the filter.
pub(super) struct WithheldBody {
    pub(super) stream: u32,
    /// The index of the request's rule.
    pub(super) rule: usize,
}

/// Envoy does not hand request bodies to the filter.
pub(super) struct BodiesUnavailable;

// === impl BodyWatchdog ===

impl BodyWatchdog {
    /// Starts watching for the active stream's request body. Fails if Envoy will withhold it from
    /// the filter.
    pub(super) fn watch(
        &self,
        host: &dyn Host,
        stream: u32,
        rule: usize,
    ) -> Result<(), BodiesUnavailable> {
        if self.has_seen_body.get() {
            return Ok(());
        }
        let Ok(mut watched) = self.watched.try_borrow_mut() else { return Ok(()) };

        // After a withheld body, reject all requests for a while, and then all but one probe.
        let has_probe = !watched.is_empty();
        if let Some(until) = self.rejected_until.get()
            && (has_probe || host.now() < until)
        {
            return Err(BodiesUnavailable);
        }

        if watched.len() < WATCHED_MAX {
            watched.push(Watched { stream, rule, bytes: received(host), last_growth_at: None });
        }
        Ok(())
    }

    /// Notes that a request body has reached the filter, and stops watching for withheld bodies.
    pub(super) fn note_body_arrived(&self) {
        if !self.has_seen_body.replace(true) {
            self.watched.take();
        }
    }

    /// Takes the requests whose bodies Envoy withholds from the filter. Changes the active context.
    pub(super) fn take_withheld(&self, host: &dyn Host) -> Vec<WithheldBody> {
        let Ok(mut watched) = self.watched.try_borrow_mut() else { return Vec::new() };
        if watched.is_empty() {
            return Vec::new();
        }

        let now = host.now();
        watched.retain_mut(|request| request.refresh(host, now));

        let withheld: Vec<_> = watched
            .extract_if(.., |request| request.is_withheld(now))
            .map(|Watched { stream, rule, .. }| WithheldBody { stream, rule })
            .collect();
        if !withheld.is_empty() {
            self.rejected_until.set(Some(now.plus(REJECT_FOR)));
        }
        withheld
    }
}

// === impl Watched ===

impl Watched {
    /// Checks whether Envoy has received more of the request. Returns false if its stream is gone.
    /// Changes the active context.
    fn refresh(&mut self, host: &dyn Host, now: Instant) -> bool {
        if !host.set_effective_context(self.stream) {
            return false;
        }

        let bytes = received(host);
        if bytes > self.bytes {
            self.bytes = bytes;
            self.last_growth_at = Some(now);
        }
        true
    }

    /// Whether Envoy has received body bytes, and has since neither received more nor handed them
    /// over for [`WITHHELD_AFTER`]. A client that has sent no body bytes proves nothing.
    fn is_withheld(&self, now: Instant) -> bool {
        self.last_growth_at.is_some_and(|since| now.since(since) > WITHHELD_AFTER)
    }
}

/// How many bytes Envoy has received of the active stream's request.
pub(super) fn received(host: &dyn Host) -> u64 {
    integer_property(host, &["request", "total_size"]).unwrap_or(0)
}
