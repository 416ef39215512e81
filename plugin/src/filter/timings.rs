//! Where a request's time went, for access logs and traces. Envoy makes no spans for a filter's
//! calls.

use std::cell::RefCell;

use latchkey_core::time::micros;

use super::host::{Host, IdMap};
use crate::time::Instant;

// The names in Envoy's filter state that hold the duration of each step of a request.
const CLAIM: &str = "latchkey_claim_us";
const UPSTREAM: &str = "latchkey_upstream_us";
const STORE: &str = "latchkey_store_us";

/// When each of a request's steps began, in their order. `None` if a step has not begun.
struct StepStarts {
    claim: Instant,
    upstream: Option<Instant>,
    store: Option<Instant>,
}

/// For each request in flight, when its steps began: the claim, the upstream's work, and storing
/// the outcome.
#[derive(Default)]
pub(super) struct Timings(RefCell<IdMap<StepStarts>>);

impl Timings {
    /// Starts timing a request's first step, the claim.
    pub(super) fn start_claim(&self, host: &dyn Host, stream: u32) {
        if let Ok(mut streams) = self.0.try_borrow_mut() {
            let starts = StepStarts { claim: host.now(), upstream: None, store: None };
            streams.insert(stream, starts);
        }
    }

    /// Starts timing the upstream's work. If the call is a repeat, the first call's start stays,
    /// and the step of storing, which began when that call ended, is cancelled.
    pub(super) fn start_upstream(&self, host: &dyn Host, stream: u32) {
        if let Ok(mut streams) = self.0.try_borrow_mut()
            && let Some(starts) = streams.get_mut(&stream)
        {
            starts.upstream.get_or_insert_with(|| host.now());
            starts.store = None;
        }
    }

    /// Starts timing a request's next step: the upstream's work, or storing the outcome.
    pub(super) fn start_next_step(&self, host: &dyn Host, stream: u32) {
        if let Ok(mut streams) = self.0.try_borrow_mut()
            && let Some(starts) = streams.get_mut(&stream)
        {
            if starts.upstream.is_none() {
                starts.upstream = Some(host.now());
            } else if starts.store.is_none() {
                starts.store = Some(host.now());
            }
        }
    }

    /// Writes each step's duration to the filter state of `stream`, whose context must be active.
    pub(super) fn log(&self, host: &dyn Host, stream: u32) {
        let Some(StepStarts { claim, upstream, store }) = self.take(stream) else {
            return;
        };
        let now = host.now();

        // A step ends when the next one begins, and the last one ends now.
        log_step(host, CLAIM, claim, upstream.unwrap_or(now));
        if let Some(upstream) = upstream {
            log_step(host, UPSTREAM, upstream, store.unwrap_or(now));
        }
        if let Some(store) = store {
            log_step(host, STORE, store, now);
        }
    }

    pub(super) fn remove(&self, stream: u32) {
        self.take(stream);
    }

    fn take(&self, stream: u32) -> Option<StepStarts> {
        self.0.try_borrow_mut().ok()?.remove(&stream)
    }
}

fn log_step(host: &dyn Host, name: &str, start: Instant, end: Instant) {
    host.set_property(name, micros(end.since(start)).to_string().as_bytes());
}
