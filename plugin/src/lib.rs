//! The proxy-wasm filter.
//!
//! The modules form layers. No module imports from a later row, and a test checks that. Below
//! [`filter`], times, ids and events are inputs, and commands are outputs.
//!
//! | modules | job | must not know |
//! |---|---|---|
//! | [`time`] | Has the type of the worker's times. | the host |
//! | [`metric`] | Names the filter's metrics. | the host |
//! | [`responses`] | Makes the response that a client gets for each verdict, with the details of errors. | the host |
//! | [`request`] | Decides whether a request passes, is rejected or is guarded, and who its client is. | the host |
//! | [`engine`] | Runs executions, as a state machine. | the host, clocks |
//! | [`filter`] | Connects the engine to a `Host`: Envoy, or a model of Envoy in tests and fuzzing. | the proxy-wasm SDK |
//! | `shell` | Is the `Host` in Envoy. | keys |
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
pub mod time;

#[cfg(target_arch = "wasm32")]
mod shell;
