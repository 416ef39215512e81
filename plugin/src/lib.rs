//! The proxy-wasm filter.
//!
//! [`request`] reads requests, [`engine`] runs executions, and [`responses`] makes responses.
//! They know no host: times, ids and events are inputs, and commands are outputs. [`filter`]
//! connects them to streams and workers. Only `shell` needs Envoy.
//!
//! A panic would end a worker's VM with every request in it, so this crate's lints forbid panics.

#![cfg_attr(
    test,
    allow(
        clippy::panic,
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::unreachable,
        reason = "tests may panic"
    )
)]

pub mod engine;
pub mod filter;
pub mod metric;
pub mod request;
pub mod responses;

#[cfg(target_arch = "wasm32")]
mod shell;
