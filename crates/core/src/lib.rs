//! Latchkey's decisions, without I/O, a clock, randomness or a host.
//!
//! Times and ids are arguments, and decisions are return values. So tests can search millions of
//! states.
//!
//! The modules form layers, so you can read from the top. No module imports from a later row, and a
//! test checks that.
//!
//! | modules | job |
//! |---|---|
//! | [`hex`], `bounds`, [`network`] | Basics: digests as text, the ranges of settings, and the timeouts that fit a round trip. |
//! | [`key`], [`fingerprint`] | What a key may be, and its name in the store. Whether two requests are the same. |
//! | [`budget`], [`record`], [`operation`] | How many retries a budget allows. What the store has for a key or an order, and what can be asked of a record. |
//! | [`http`] | Parts of messages and conditions on them, what a response means, and the errors and hints that clients get. |
//! | [`standing`] | Whether a key's request has taken effect, judged from its attempts. |
//! | [`retention`] | When a record expires, and what requests without authentication may leave in the store. |
//! | [`questions`] | When a server asks the service about a key's unknown outcome. |
//! | [`transition`] | What each operation does to a record. |
//! | [`label`], [`doubt`] | Which keys an order has had, and what speaks against an operator's decision. |
//! | [`wire`], [`data_loss`] | The messages between filter and server, the stored formats, and the encryption of outcomes ([`seal`]). Whether a store has lost data. |
//! | [`config`] | The filter's configuration, and which rule matches a request. |
//! | [`request`], [`observe`] | What a rule does to a request and its response, and what a gateway reports while it only observes. |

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
pub mod transition;
pub mod wire;

pub use latchkey_basics::time;
pub use wire::seal;
