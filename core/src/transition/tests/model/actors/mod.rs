//! Who acts in the world, and what each of them can do.

mod asker;
pub(super) mod driver;
mod gateway;
mod operator;
mod service;
mod store;
mod upstream;
