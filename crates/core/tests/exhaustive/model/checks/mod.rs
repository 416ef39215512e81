//! The invariants that the model checker checks after each step, and at the end of a run.

mod claims;
mod rest;
pub(super) mod standing;
pub(super) mod violation;
