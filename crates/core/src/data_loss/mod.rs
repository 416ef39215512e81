//! Whether a store still has what was written to it.
//!
//! Servers write the time into the store's [`StoreStamp`] every second, and they and their gateways
//! remember it. A store that does not know a time that was [seen](SeenStamp) in it has lost data.

mod loss;
mod moving;
mod restore;
mod stamp;
#[cfg(test)]
mod tests;
mod trace;
mod verdict;

pub use loss::{Cause, Loss};
pub use moving::{Keys, MovePlan, MoveSide, only_adds_decision, plan_move};
pub use restore::{joined, ran_twice, replaces};
pub use stamp::{Evictions, INTERVAL, LARGE_JUMP, STEADY, SeenStamp, StoreStamp};
pub use trace::{Trace, suspect};
pub use verdict::{Expected, Found, Verdict, judge};
