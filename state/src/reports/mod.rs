//! What gateways and servers report to operators about single requests.
//!
//! Reports name keys and clients, where [statistics](crate::statistics) only count. They use the words of the
//! statistics, and statistics know nothing of them. No reply to a claim depends on a report.

pub mod client_reports;
pub mod conflicts;
mod error_runs;
pub mod observations;
pub mod refused_events;
pub mod replayed_errors;
