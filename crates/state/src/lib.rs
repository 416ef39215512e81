//! The stores, and everything that a server keeps in them.
//!
//! The modules form layers. No module imports from a later row, and a test checks that.
//!
//! | modules | job | must not know |
//! |---|---|---|
//! | [`collections`] | Lists all collections, each with its kind and expiry. | any other module |
//! | [`stores`] | The contract of a [`Store`], and SQLite, Postgres, Redis and memory. A store keeps versioned values, and decides nothing. | what the bytes mean |
//! | [`clocks`] | What a server knows of the store's clocks, and when they are distrusted after a jump. | records |
//! | [`tables`] | The ways to keep side data, which is everything but the records of keys, and its limits for senders without authentication. | records, the driver |
//! | `formats` | How records and stamps (the store's id and last write time) are stored. | the driver |
//! | `incidents`, [`duplicates`] | What can go wrong with a request, and the list of those that may have run twice. | the driver |
//! | [`labels`] | Keeps the keys that have had each label, and compares the keys of one label. | the driver |
//! | [`expiries`] | Queues keys that have expired with an unknown outcome for the audit log. | the driver |
//! | [`strangers`] | Evicts the keys of unauthenticated senders, oldest first. | the driver |
//! | [`search`] | The index from the search terms of completed keys to their identities. | the driver |
//! | [`bookkeeping`] | The one type through which the driver updates the side data of records. | the driver |
//! | [`driver`] | Keeps records, clocks and stamps. It lets [`latchkey_core`] decide, and writes by compare-and-swap. Every payment goes through [`Driver::apply`]. | operators' rights, statistics |
//! | [`statistics`] | The outcomes of requests, by minute. | HTTP |
//! | [`reports`] | Conflicts, clients' reports, findings of observe mode and refused webhooks. | HTTP |
//! | [`budgets`] | Grants retry tokens, in front of the driver. | HTTP |
//! | [`endpoint`] | What gateways call, and their tokens. | operators |
//! | [`transfer`], [`old_records`], [`open`](mod@open), `faulty` | Copies, backups and restores. What earlier releases have stored. Opening a store by its URL. A store that fails on demand, for tests. | |

#![forbid(unsafe_code)]
#![cfg_attr(not(feature = "remote"), allow(dead_code))]
// `println!` and `eprintln!` panic when the output is closed or its disk is full. Use `tracing`.
#![deny(clippy::print_stderr, clippy::print_stdout)]

pub mod bookkeeping;
pub mod budgets;
pub mod clocks;
pub mod collections;
pub mod driver;
pub mod duplicates;
pub mod endpoint;
pub mod expiries;
#[cfg(feature = "faulty")]
pub mod faulty;
mod formats;
mod incidents;
pub mod labels;
pub mod old_records;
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
pub use incidents::{Incident, IncidentKind};
pub use open::open;
pub use stores::clock::StoreClock;
pub use stores::url::StoreUrl;
pub use stores::{
    Addition, Answers, Change, Collection, Cursor, Dropped, Entry, Inventory, Kept, Name, Page,
    Purpose, Space, SpaceLimit, Store, StoreError, SwapResult, Swapped, Value, Version, Write,
};
