//! What operators watch, with one module for each feature.
//!
//! This module reads `keys` and `statistics`. It never changes a key, and knows no settlements.

pub(crate) mod budgets;
pub(crate) mod client_reports;
pub(crate) mod data_loss;
pub(crate) mod duplicates;
pub(crate) mod evidence;
pub(crate) mod fleet;
pub(crate) mod gateways;
pub(crate) mod live_updates;
pub(crate) mod observations;
pub(crate) mod outages;
pub(crate) mod overview;
pub(crate) mod refused_events;
pub(crate) mod statistics;
pub(crate) mod status;
