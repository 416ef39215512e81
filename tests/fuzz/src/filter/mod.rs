//! The filter in a simulated world of gateways, a server, an upstream and clients.
//!
//! In [`run`], the fuzzer's bytes choose each step. In [`simulate`], a seed plans traffic and
//! faults. Both check Envoy's rules at each step, and the same invariants at the end.

mod gateway;
mod host;
mod invariants;
mod server;
mod settings;
mod simulation;
mod state_streams;
mod steps;
mod stream;
mod upstream;
mod world;

pub use invariants::Summary;
pub use simulation::{Scenario, simulate};
pub use steps::run;
