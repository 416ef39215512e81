//! Real clients and services on both sides of the gateway.

pub(crate) mod client_libraries;
mod grpc;
mod ordinary;
mod services;
