//! What happened in each second.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};

/// Counts per second, shared by the clients and the upstream.
#[derive(Clone, Debug)]
pub(super) struct Timeline(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    begun: Instant,
    seconds: Vec<Second>,
}

/// One second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Second {
    /// First executions that reached the upstream.
    pub(super) firsts: u64,
    /// Re-executions that reached the upstream.
    pub(super) again: u64,
    /// Executions that the upstream served.
    pub(super) served: u64,
    /// Retries that the gateway refused for the budget.
    pub(super) over_budget: u64,
    /// Payments that clients gave up.
    pub(super) given_up: u64,
}

// === impl Timeline ===

impl Timeline {
    /// A timeline of this length. It does not count later events.
    pub(super) fn new(seconds: u32) -> Self {
        let seconds = vec![Second::default(); seconds as usize];
        Self(Arc::new(Mutex::new(Inner { begun: Instant::now(), seconds })))
    }

    /// The first second begins now.
    pub(super) fn begin(&self) {
        self.inner().begun = Instant::now();
    }

    /// Counts in this second.
    pub(super) fn count(&self, what: impl FnOnce(&mut Second)) {
        let mut inner = self.inner();
        let at = inner.begun.elapsed().as_secs();
        if let Some(second) = usize::try_from(at).ok().and_then(|at| inner.seconds.get_mut(at)) {
            what(second);
        }
    }

    /// The counts of all seconds.
    pub(super) fn seconds(&self) -> Vec<Second> {
        self.inner().seconds.clone()
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock()
    }
}

// === impl Second ===

impl Second {
    pub(super) const fn executions(&self) -> u64 {
        self.firsts + self.again
    }

    /// The sum of these seconds.
    pub(super) fn sum(seconds: &[Self]) -> Self {
        seconds.iter().fold(Self::default(), |sum, it| Self {
            firsts: sum.firsts + it.firsts,
            again: sum.again + it.again,
            served: sum.served + it.served,
            over_budget: sum.over_budget + it.over_budget,
            given_up: sum.given_up + it.given_up,
        })
    }
}
