//! When a request runs, waits or runs again.

mod attached;
mod budgets;
mod crowds;
mod duplicates;
pub(crate) mod late_answers;
mod questions;
mod retries;
mod retry_after;
mod send_again;
mod standing;
mod still_running;
mod waiting;
