//! What all handlers need of HTTP.

pub(crate) mod cookie;
pub(crate) mod json;
pub(crate) mod problem;
pub(crate) mod query;
pub(crate) mod rate;
pub(crate) mod slots;
pub mod tls;
pub(crate) mod visitor;
