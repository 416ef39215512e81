//! Where a request's time went, for access logs and traces. Envoy makes no spans for a filter's
//! calls.

use std::cell::RefCell;

use super::host::{Host, IdMap};

// The names in Envoy's filter state that hold the duration of each step of a request.
const CLAIM: &str = "latchkey_claim_us";
const UPSTREAM: &str = "latchkey_upstream_us";
const STORE: &str = "latchkey_store_us";

/// When each of a request's steps began, in their order. `None` if a step has not begun.
struct StepStarts {
    claim_us: u64,
    upstream_us: Option<u64>,
    store_us: Option<u64>,
}

/// For each request in flight, when its steps began: the claim, the upstream's work, and storing
/// the outcome.
#[derive(Default)]
pub(super) struct Timings(RefCell<IdMap<StepStarts>>);

impl Timings {
    /// Starts timing a request's first step, the claim.
    pub(super) fn start_claim(&self, host: &dyn Host, stream: u32) {
        if let Ok(mut streams) = self.0.try_borrow_mut() {
            let starts = StepStarts { claim_us: host.now_us(), upstream_us: None, store_us: None };
            streams.insert(stream, starts);
        }
    }

    /// Starts timing the upstream's work. If the call is a repeat, the first call's start stays,
    /// and the step of storing, which began when that call ended, is cancelled.
    pub(super) fn start_upstream(&self, host: &dyn Host, stream: u32) {
        if let Ok(mut streams) = self.0.try_borrow_mut()
            && let Some(starts) = streams.get_mut(&stream)
        {
            starts.upstream_us.get_or_insert_with(|| host.now_us());
            starts.store_us = None;
        }
    }

    /// Starts timing a request's next step: the upstream's work, or storing the outcome.
    pub(super) fn start_next_step(&self, host: &dyn Host, stream: u32) {
        if let Ok(mut streams) = self.0.try_borrow_mut()
            && let Some(starts) = streams.get_mut(&stream)
        {
            if starts.upstream_us.is_none() {
                starts.upstream_us = Some(host.now_us());
            } else if starts.store_us.is_none() {
                starts.store_us = Some(host.now_us());
            }
        }
    }

    /// Writes each step's duration to the filter state of `stream`, whose context must be active.
    pub(super) fn log(&self, host: &dyn Host, stream: u32) {
        let Some(StepStarts { claim_us, upstream_us, store_us }) = self.take(stream) else {
            return;
        };
        let now_us = host.now_us();

        // A step ends when the next one begins, and the last one ends now.
        log_step(host, CLAIM, claim_us, upstream_us.unwrap_or(now_us));
        if let Some(upstream_us) = upstream_us {
            log_step(host, UPSTREAM, upstream_us, store_us.unwrap_or(now_us));
        }
        if let Some(store_us) = store_us {
            log_step(host, STORE, store_us, now_us);
        }
    }

    pub(super) fn remove(&self, stream: u32) {
        self.take(stream);
    }

    fn take(&self, stream: u32) -> Option<StepStarts> {
        self.0.try_borrow_mut().ok()?.remove(&stream)
    }
}

fn log_step(host: &dyn Host, name: &str, start_us: u64, end_us: u64) {
    host.set_property(name, end_us.saturating_sub(start_us).to_string().as_bytes());
}
