//! Real clients and services on both sides of the gateway.

pub(crate) mod client_libraries;
mod cooldowns;
mod forms;
mod grpc;
mod json_rpc;
mod ordinary;
mod services;
mod site;
