//! The admin plane over the memory model.

mod access_log;
mod bodies;
mod contract;
mod deprecated;
mod failures;
mod figures;
mod operations;
mod properties;
mod reading;
mod sessions;
mod world;
