//! Keys: how operators list, find and read them, and every change to them.
//!
//! Only `operations` changes a key. This module knows neither settlements nor the pages of
//! `monitoring`.
//!
//! Lists read only open keys. The search index finds the completed ones.

mod attempts;
pub(crate) mod detail;
pub(crate) mod doubts;
pub(crate) mod expiries;
pub(crate) mod find;
mod headline;
pub(crate) mod list;
pub(crate) mod names;
pub(crate) mod open;
pub(crate) mod operations;
pub(crate) mod questions;
mod record;
mod redact;
pub(crate) mod responses;
mod secret;
mod timeline;
mod tries;
pub(crate) mod view;

/// How many keys are read at once. Records may hold large responses.
pub(crate) const READ_AT_ONCE: usize = 16;
