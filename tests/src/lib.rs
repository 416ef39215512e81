//! Proves Latchkey end to end, on real parts: Envoy with the filter, the server, Redis, and a
//! payments service that counts what it executes.

pub mod bench;
pub mod browser;
pub mod certificates;
pub mod chaos;
pub mod client;
pub mod far;
pub mod http1;
pub mod http2;
pub mod interruption;
pub mod manual;
pub mod payments;
pub mod questions;
pub mod savings;
pub mod scenario;
pub mod scripted;
pub mod second_tab;
pub mod stage;
pub mod traffic;

pub use latchkey_harness::{ports, processes, tools, wait};
