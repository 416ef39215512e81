//! Requests through a real Envoy. These tests are one program, so they share Envoys and wait together.

mod events;
mod executions;
mod failures;
mod keys;
mod operators;
mod orders;
mod platforms;
mod programs;
mod responses;
mod rules;
mod transport;
mod twin;
