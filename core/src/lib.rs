//! Latchkey's decisions, without I/O, a clock, randomness or a host.
//!
//! Times and ids are arguments, and decisions are return values. So tests can search millions of
//! states.
//!
//! * [`key`] reads the `Idempotency-Key` header, [`identity`] names a key across clients, and
//!   [`fingerprint`] compares requests.
//! * [`record`] is what is stored for a key, and [`transition`] everything that can happen to it.
//!   [`seal`] encrypts its outcome, and [`retention`] says how long it stays.
//! * [`doubt`] says what speaks against an operator's decision, and [`label`] remembers an order's keys for it.
//! * [`budget`] limits retries, and [`stamp`] shows whether a store has lost data.
//! * [`strangers`] limits what requests without authentication leave in the store.
//! * [`observe`] says what a rule that only observes would have done.
//! * [`classify`] finds the outcome in an upstream's response, and [`headers`] what of it is
//!   stored.
//! * [`problem`] has the errors that clients get, and [`wire`] the messages between filter and
//!   server.
//! * [`config`] is the filter's configuration.

#![cfg_attr(
    not(test),
    deny(clippy::panic, clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)
)]
#![forbid(unsafe_code)]

mod bounds;
pub mod budget;
pub mod config;
pub mod data_loss;
pub mod doubt;
pub mod fingerprint;
pub mod hex;
pub mod http;
pub mod key;
pub mod label;
pub mod network;
pub mod observe;
pub mod operation;
pub mod record;
pub mod request;
pub mod strangers;
pub mod time;
pub mod transition;
pub mod wire;

pub use wire::seal;
