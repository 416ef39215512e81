//! The admin plane over the memory model.

mod access_log;
mod approvals;
mod bodies;
mod clients;
mod contract;
mod deprecated;
mod doubts;
mod failures;
mod figures;
mod growth;
mod namespaces;
mod operations;
mod outages;
mod properties;
mod proposals;
mod reading;
mod report_links;
mod retention;
mod revoked;
mod sessions;
mod settle;
mod tokens;
mod world;
