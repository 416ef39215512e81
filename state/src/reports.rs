//! What gateways and servers report to operators about single requests.

pub mod observations;
pub mod refused_events;
