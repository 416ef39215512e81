//! Real clients and services on both sides of the gateway.

pub(crate) mod client_libraries;
mod ordinary;
mod services;
