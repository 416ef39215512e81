//! Where a request's time went, for access logs and traces. Envoy makes no spans for a filter's
//! calls.

use std::cell::RefCell;

use super::host::{Host, IdMap};

/// The names in Envoy's filter state that hold the duration of each step of a request, in the
/// steps' order.
const STEPS: [&str; 3] = ["latchkey_claim_us", "latchkey_upstream_us", "latchkey_store_us"];

/// When each of a request's [`STEPS`] began, in µs. `None` if it has not begun.
type StepStarts = [Option<u64>; STEPS.len()];

/// For each request in flight, when its steps began: the claim, the upstream's work, and storing
/// the outcome.
#[derive(Default)]
pub(super) struct Timings(RefCell<IdMap<StepStarts>>);

impl Timings {
    /// Starts timing a request's first step, the claim.
    pub(super) fn start_claim(&self, host: &dyn Host, stream: u32) {
        if let Ok(mut streams) = self.0.try_borrow_mut() {
            streams.insert(stream, [Some(host.now_us()), None, None]);
        }
    }

    /// Starts timing the upstream's work. If the call is a repeat, the first call's start stays,
    /// and the step of storing, which began when that call ended, is cancelled.
    pub(super) fn start_upstream(&self, host: &dyn Host, stream: u32) {
        if let Ok(mut streams) = self.0.try_borrow_mut()
            && let Some([_, upstream, store]) = streams.get_mut(&stream)
        {
            upstream.get_or_insert_with(|| host.now_us());
            *store = None;
        }
    }

    /// Starts timing a request's next step: the upstream's work, or storing the outcome.
    pub(super) fn start_next_step(&self, host: &dyn Host, stream: u32) {
        if let Ok(mut streams) = self.0.try_borrow_mut()
            && let Some(starts) = streams.get_mut(&stream)
            && let Some(start) = starts.iter_mut().find(|start| start.is_none())
        {
            *start = Some(host.now_us());
        }
    }

    /// Writes each step's duration to the filter state of `stream`, whose context must be active.
    pub(super) fn log(&self, host: &dyn Host, stream: u32) {
        let Some(starts) = self.remove(stream) else { return };

        // A step ends when the next one begins, and the last one ends now.
        let ends = starts.into_iter().skip(1).flatten().chain([host.now_us()]);
        for ((name, start), end) in STEPS.into_iter().zip(starts.into_iter().flatten()).zip(ends) {
            host.set_property(name, end.saturating_sub(start).to_string().as_bytes());
        }
    }

    pub(super) fn remove(&self, stream: u32) -> Option<StepStarts> {
        self.0.try_borrow_mut().ok()?.remove(&stream)
    }
}
