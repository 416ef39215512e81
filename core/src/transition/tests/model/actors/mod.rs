//! Who acts in the world, and what each of them can do.

pub(super) mod driver;
mod gateway;
mod operator;
mod store;
mod upstream;
