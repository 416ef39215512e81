//! The dashboard's view logic, which can be tested without a browser.

pub mod actions;
pub mod address;
pub mod audit;
pub mod chart;
pub mod failure;
pub mod figures;
pub mod filters;
pub mod gateways;
pub mod keys;
pub mod live_updates;
pub mod overview;
pub mod refused_events;
pub mod route;
pub mod series;
pub mod settlements;
pub mod time;
pub mod words;
