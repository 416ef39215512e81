//! Small helpers of `core` and the table of error codes, most of which the dashboard shares. The
//! dashboard would build much more slowly if it used all of `core`.

#![forbid(unsafe_code)]

pub mod path;
pub mod results;
pub mod sort;
pub mod success;
pub mod time;
