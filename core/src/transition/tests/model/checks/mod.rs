//! What must be true after a step, and at the end of a run.

mod claims;
mod rest;
pub(super) mod standing;
pub(super) mod violation;
