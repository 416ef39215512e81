//! Limits the time and memory that `latchkey check` spends on matching example requests in a huge
//! configuration.

use std::cell::Cell;

/// One step compares the beginnings of two paths. All of them take a few seconds.
const STEPS_MAX: usize = 200_000_000;

/// What each route adds to [`STEPS_MAX`], so that size alone does not spend the budget.
const STEPS_PER_ROUTE: usize = 200 * REQUEST_STEPS;

/// What it costs to choose a request's rule, and to keep the request.
pub(super) const REQUEST_STEPS: usize = 400;

/// What it costs to find the examples for one byte of a pattern.
pub(super) const PATTERN_BYTE_STEPS: usize = 100;

/// What it costs to learn that patterns are too complex.
pub(super) const FAILED_SEARCH_STEPS: usize = STEPS_MAX / 20;

pub(super) struct Budget {
    steps: usize,
    spent: Cell<usize>,
}

impl Budget {
    pub(super) const fn for_routes(count: usize) -> Self {
        Self { steps: STEPS_MAX + count * STEPS_PER_ROUTE, spent: Cell::new(0) }
    }

    /// Returns whether the budget had these steps.
    pub(super) fn spend(&self, steps: usize) -> bool {
        self.spent.set(self.spent.get().saturating_add(steps));
        !self.is_spent()
    }

    pub(super) fn is_spent(&self) -> bool {
        self.spent.get() > self.steps
    }
}
