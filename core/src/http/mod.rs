//! What responses mean, and how Latchkey's own are written. None of it needs a rule.

pub mod classify;
pub mod hint;
pub(crate) mod inflate;
pub mod page;
pub mod problem;
pub mod retry_after;
pub mod rpc;
pub mod syntax;
