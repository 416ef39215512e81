//! Starts Latchkey, Redis and Postgres for the tests of all crates, and leaves nothing behind.
//!
//! What the demo and the benchmarks use returns errors. What only tests use panics.

pub mod latchkey;
pub mod ports;
pub mod postgres;
pub mod processes;
pub mod redis;
pub mod sizes;
pub mod tools;
pub mod wait;
