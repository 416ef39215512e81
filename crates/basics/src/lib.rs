//! Small helpers of `core` and the table of error codes, most of which the dashboard shares. The
//! dashboard would build much more slowly if it used all of `core`.

#![forbid(unsafe_code)]

mod match_by;
mod observed_as;
pub mod path;
pub mod results;
pub mod sort;
pub mod success;
pub mod time;

pub use match_by::MatchBy;
pub use observed_as::ObservedAs;
