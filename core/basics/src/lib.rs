//! Code that `core` shares with the dashboard. The dashboard would build much more slowly if it used all of `core`.

#![forbid(unsafe_code)]

pub mod success;
pub mod time_units;
