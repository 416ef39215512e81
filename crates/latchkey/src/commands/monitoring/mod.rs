//! The commands with which operators monitor traffic, errors and gateways through the admin API.

pub(crate) mod budgets;
pub(crate) mod client_reports;
pub(crate) mod conflicts;
pub(crate) mod duplicates;
pub(crate) mod gateways;
pub(crate) mod observations;
pub(crate) mod outages;
pub(crate) mod statistics;
pub(crate) mod status;
