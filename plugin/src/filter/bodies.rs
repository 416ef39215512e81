//! Notices that Envoy withholds request bodies.
//!
//! Without `allow_on_headers_stop_iteration`, Envoy keeps a body until the filter resumes the request,
//! while the filter waits for the body. So until the first body comes, the filter watches for bytes that
//! Envoy has received and does not hand over.

use std::cell::{Cell, RefCell};

use super::host::Host;

/// The most requests that are watched at once for a body that Envoy withholds from the filter.
const WATCHED_MAX: usize = 1024;

/// How long to wait for body bytes that Envoy has received, before they count as withheld from the
/// filter. Earlier filters may hold a body while it arrives.
const PATIENCE_US: u64 = 2_000_000;

/// How long requests are rejected immediately after Envoy has withheld a body from the filter. Then
/// one request is admitted as a probe.
const REJECTED_US: u64 = 10_000_000;

/// Tracks whether Envoy hands request bodies to the filter.
#[derive(Default)]
pub(super) struct Bodies {
    /// Set once any body has reached the filter, which proves that Envoy does not withhold them.
    come: Cell<bool>,
    watched: RefCell<Vec<Watched>>,
    rejected_until_us: Cell<u64>,
}

/// A request that is watched to detect whether Envoy withholds its body from the filter.
struct Watched {
    stream: u32,
    rule: usize,
    /// The bytes of the request that Envoy had received at the last check.
    bytes: u64,
    /// When a check last found that Envoy had received more bytes of the request.
    more_since_us: Option<u64>,
}

// === impl Bodies ===

impl Bodies {
    /// Starts watching for the active stream's request body. Returns true if Envoy will withhold it from the filter.
    pub(super) fn expect(&self, host: &dyn Host, stream: u32, rule: usize) -> bool {
        if self.come.get() {
            return false;
        }
        let Ok(mut watched) = self.watched.try_borrow_mut() else { return false };
        let until_us = self.rejected_until_us.get();
        if until_us > 0 && (!watched.is_empty() || host.now_us() < until_us) {
            return true;
        }
        if watched.len() < WATCHED_MAX {
            watched.push(Watched { stream, rule, bytes: received(host), more_since_us: None });
        }
        false
    }

    /// Notes that a request body has reached the filter, and stops watching for withheld bodies.
    pub(super) fn came(&self) {
        if !self.come.replace(true) {
            self.watched.take();
        }
    }

    /// The streams whose request bodies Envoy withholds from the filter, with their rules. Changes the active context.
    pub(super) fn withheld(&self, host: &dyn Host) -> Vec<(u32, usize)> {
        let Ok(mut watched) = self.watched.try_borrow_mut() else { return Vec::new() };
        if watched.is_empty() {
            return Vec::new();
        }
        let now_us = host.now_us();
        watched.retain_mut(|it| {
            let is_here = host.set_effective_context(it.stream);
            let bytes = if is_here { received(host) } else { 0 };
            if bytes > it.bytes {
                (it.bytes, it.more_since_us) = (bytes, Some(now_us));
            }
            is_here
        });
        let is_due = |it: &mut Watched| {
            it.more_since_us.is_some_and(|since| now_us.saturating_sub(since) > PATIENCE_US)
        };
        let withheld: Vec<_> =
            watched.extract_if(.., is_due).map(|it| (it.stream, it.rule)).collect();
        if !withheld.is_empty() {
            self.rejected_until_us.set(now_us.saturating_add(REJECTED_US));
        }
        withheld
    }
}

/// How many bytes Envoy has received of the active stream's request.
pub(super) fn received(host: &dyn Host) -> u64 {
    let size = host.property(&["request", "total_size"]);
    size.and_then(|bytes| Some(u64::from_le_bytes(bytes.try_into().ok()?))).unwrap_or(0)
}
