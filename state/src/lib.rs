//! Latchkey's memory.
//!
//! A [`Store`] keeps versioned values and decides nothing. The [`Driver`] reads, lets
//! [`latchkey_core`] decide, and swaps. It is the same for every store.

#![forbid(unsafe_code)]
#![cfg_attr(not(feature = "remote"), allow(dead_code))]
// They panic when the output is closed or its disk is full. Use `tracing`.
#![deny(clippy::print_stderr, clippy::print_stdout)]

mod allowances;
pub mod budgets;
pub mod clock;
pub mod driver;
pub mod dropped;
pub mod endpoint;
#[cfg(feature = "faulty")]
pub mod faulty;
pub mod link;
pub mod memory;
mod migration;
pub mod observations;
pub mod open;
mod pending;
#[cfg(feature = "remote")]
pub mod postgres;
#[cfg(feature = "remote")]
pub mod redis;
pub mod refusals;
pub mod sqlite;
pub mod statistics;
pub mod store;
pub mod tls;
pub mod transfer;
pub mod url;

pub use clock::StoreClock;
pub use driver::{Applied, Driver, Incident, IncidentKind, Moment};
pub use open::open;
pub use store::{
    Change, Collection, Cursor, Entry, Inventory, Kept, Name, Page, Space, SpaceLimit, Store,
    StoreError, SwapResult, Swapped, Value, Version, Write,
};
pub use url::StoreUrl;
