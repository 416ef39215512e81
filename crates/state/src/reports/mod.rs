//! What gateways and servers report to operators about single requests.
//!
//! Reports name keys and clients, while [statistics](crate::statistics) only count. Reports use the
//! types of the statistics module, which does not depend on them. No reply to a claim depends on a
//! report.

pub mod client_reports;
pub mod conflicts;
mod error_runs;
pub mod observations;
pub mod refused_events;
pub mod replayed_errors;
pub mod replayed_keys;
pub mod stored_errors;
