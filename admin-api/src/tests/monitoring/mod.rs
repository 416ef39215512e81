//! What operators watch.

pub(crate) mod client_reports;
pub(crate) mod cost;
pub(crate) mod duplicates;
pub(crate) mod figures;
pub(crate) mod fleet;
pub(crate) mod outages;
pub(crate) mod report_links;
