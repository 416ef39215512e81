//! Latchkey's memory: the stores, and everything that a server keeps in them.
//!
//! These are its rooms, from the lowest to the highest. A room imports only from the rooms before it.
//!
//! * [`collections`]: the list of all collections, with their expiry.
//! * [`stores`]: the contract of a [`Store`], and SQLite, Postgres, Redis and memory. A store keeps versioned
//!   values, and decides nothing.
//! * [`clocks`]: what a server knows of the store's clocks.
//! * [`tables`]: the ways to keep side data, which is everything but the records of keys.
//! * `formats`: how records and stamps are stored.
//! * `allowances`: limits the side data that senders without authentication cause.
//! * `incidents`: what can go wrong with a request, and the record of [`duplicates`].
//! * [`labels`]: the keys that have had each label.
//! * [`orders`]: compares the keys of one client and label.
//! * [`expiries`]: the notes of keys that have expired undecided.
//! * [`strangers`]: drops what senders without authentication have left, oldest first.
//! * [`search`]: the index from the names of completed keys to their identities.
//! * [`bookkeeping`]: the one type through which the driver tells these rooms about records.
//! * [`driver`]: keeps records, clocks and stamps. It lets [`latchkey_core`] decide, and swaps. Every payment
//!   goes through [`Driver::apply`].
//! * [`statistics`]: the outcomes of requests, by minute.
//! * [`reports`]: what servers gather about requests for operators and clients.
//! * [`budgets`]: pays for retries, in front of the driver.
//! * [`endpoint`]: what gateways call.
//! * [`transfer`]: copies, backups and restores.
//! * `migration`: reads the format of the first release.
//! * [`mod@open`]: opens a store by its URL.
//! * `faulty`: a store that fails on demand, for tests.

#![forbid(unsafe_code)]
#![cfg_attr(not(feature = "remote"), allow(dead_code))]
// They panic when the output is closed or its disk is full. Use `tracing`.
#![deny(clippy::print_stderr, clippy::print_stdout)]

mod allowances;
pub mod bookkeeping;
pub mod budgets;
pub mod clocks;
pub mod collections;
pub mod driver;
pub mod endpoint;
pub mod expiries;
#[cfg(feature = "faulty")]
pub mod faulty;
mod formats;
mod incidents;
pub mod labels;
mod migration;
pub mod open;
pub mod reports;
pub mod search;
pub mod statistics;
pub mod stores;
pub mod strangers;
pub mod tables;
pub mod transfer;

pub use clocks::Moment;
pub use driver::{Applied, Driver};
pub use incidents::{Incident, IncidentKind, duplicates};
pub use open::open;
pub use stores::clock::StoreClock;
pub use stores::url::StoreUrl;
pub use stores::{
    Addition, Answers, Change, Collection, Cursor, Entry, Inventory, Kept, Name, Page, Space,
    SpaceLimit, Store, StoreError, SwapResult, Swapped, Value, Version, Write,
};
