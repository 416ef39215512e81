//! The filter on the model of Envoy, with a server, an upstream and clients.
//!
//! The fuzzer's bytes choose each step. A run checks Envoy's rules at each step, and its invariants at the end.

mod invariants;
mod server;
mod settings;
mod steps;
mod world;

pub use steps::run;
