//! Stores settlements (bulk decisions of stuck keys) that an operator has confirmed, and runs them
//! in the background.
//!
//! This folder takes its decisions from a finished plan. It never matches a line with a key.

mod actor;
pub(crate) mod download;
pub(crate) mod parts;
pub(crate) mod progress;
pub(crate) mod room;
pub(crate) mod worker;
