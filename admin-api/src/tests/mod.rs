//! The admin plane over the memory model.

mod access;
mod auth;
mod contract;
mod growth;
mod http;
mod keys;
mod manual;
mod middleware;
mod monitoring;
mod order;
mod properties;
mod questions;
mod settlements;
mod webhooks;
mod world;
