//! Latchkey's decisions, without I/O, a clock, randomness or a host.
//!
//! Times and ids are arguments, and decisions are return values. So tests can search millions of
//! states.
//!
//! The modules form layers. A module uses only those above it in this list, so you can read from the top.
//!
//! 1. **Basics.** [`time`] is the store's clock, and [`hex`] writes digests. `bounds` has the ranges of
//!    settings, and [`network`] the timeouts that fit a round trip.
//! 2. **What identifies a request.** [`key`] says what a key may be, and gives it a name in the store.
//!    [`fingerprint`] compares requests.
//! 3. **What is stored.** [`budget`] limits retries. [`record`] is what the store has for a key, and
//!    [`operation`] what gateways and operators can ask of a record.
//! 4. **Facts of HTTP.** [`http`] says what a response means, and writes the errors that clients get.
//!    [`standing`] is the rule for what a key's attempts mean.
//! 5. **How long a record stays.** [`retention`] says when a record expires, and limits what requests without
//!    authentication leave in the store. [`questions`] says when a server asks the service about a held key.
//! 6. **What happens to a record.** [`transition`] decides every operation. [`label`] remembers the keys of
//!    an order, and [`doubt`] says what speaks against an operator's decision.
//! 7. **Bytes.** [`wire`] has the messages between filter and server, and the stored formats. Its
//!    [`seal`] encrypts outcomes. [`data_loss`] shows whether a store has lost data.
//! 8. **Rules.** [`config`] is the filter's configuration. [`request`] applies a rule to a request, and
//!    [`observe`] says what a rule that only observes would have done.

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
pub mod questions;
pub mod record;
pub mod request;
pub mod retention;
pub mod standing;
pub mod time;
pub mod transition;
pub mod wire;

pub use wire::seal;
