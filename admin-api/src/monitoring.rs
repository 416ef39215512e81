//! What operators watch.

pub(crate) mod budgets;
pub(crate) mod client_reports;
pub(crate) mod data_loss;
pub(crate) mod gateways;
pub(crate) mod live_updates;
pub(crate) mod observations;
pub(crate) mod outages;
pub(crate) mod overview;
pub(crate) mod refused_events;
pub(crate) mod statistics;
