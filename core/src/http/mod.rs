//! Reads HTTP messages, classifies responses, and writes Latchkey's own responses. None of this
//! code needs a rule.

pub(crate) mod body_fields;
pub mod classify;
pub mod condition;
pub mod hint;
pub(crate) mod inflate;
pub mod our_headers;
pub mod page;
pub mod part;
pub mod problem;
pub mod retry_after;
pub mod rpc;
pub mod syntax;
