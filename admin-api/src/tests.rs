//! The admin plane over the memory model.

mod access_log;
mod bodies;
mod clients;
mod contract;
mod deprecated;
mod failures;
mod figures;
mod growth;
mod operations;
mod outages;
mod properties;
mod reading;
mod sessions;
mod settle;
mod world;
