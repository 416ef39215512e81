//! What the dashboard decides, without a browser.

pub mod actions;
pub mod chart;
pub mod doubts;
pub mod failure;
pub mod filters;
pub mod lines;
pub mod links;
pub mod live;
pub mod log;
pub mod refusals;
pub mod route;
pub mod selection;
pub mod series;
pub mod settle;
pub mod tally;
pub mod time;
pub mod verdict;
pub mod words;
