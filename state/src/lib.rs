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
pub mod clocks;
pub mod driver;
pub mod endpoint;
#[cfg(feature = "faulty")]
pub mod faulty;
mod migration;
pub mod open;
pub mod reports;
pub mod statistics;
pub mod stores;
pub mod tables;
pub mod transfer;

pub use driver::{Applied, Driver, Incident, IncidentKind, Moment};
pub use open::open;
pub use stores::clock::StoreClock;
pub use stores::url::StoreUrl;
pub use stores::{
    Change, Collection, Cursor, Entry, Inventory, Kept, Name, Page, Space, SpaceLimit, Store,
    StoreError, SwapResult, Swapped, Value, Version, Write,
};
