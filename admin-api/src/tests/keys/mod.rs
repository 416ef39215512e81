//! Reading and changing keys.

pub(crate) mod approvals;
pub(crate) mod asking;
pub(crate) mod doubts;
pub(crate) mod failures;
mod headlines;
mod many_names;
pub(crate) mod operations;
mod orders;
pub(crate) mod proposals;
pub(crate) mod reading;
mod reopening;
mod replays;
pub(crate) mod retention;
mod store_cost;
pub(crate) mod stored_errors;
mod stuck_groups;
mod tries;
