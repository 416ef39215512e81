//! The model checker's actors, such as gateways, servers and the store, and what each of them can do.

mod asker;
pub(super) mod driver;
mod gateway;
mod operator;
mod service;
mod store;
mod upstream;
