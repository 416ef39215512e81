//! Reads HTTP messages, classifies responses, and writes Latchkey's own responses. None of this
//! code needs a rule.
//!
//! | module | has |
//! |---|---|
//! | [`syntax`], [`our_headers`] | How headers are written, and the names of Latchkey's own. |
//! | [`part`] | The notation for a place in a message, such as `header:x-id`. |
//! | [`condition`] | The values that such places must have, as in `match.when`. |
//! | `body_fields`, `inflate` | Reading a body's fields, and decompressing it. |
//! | [`classify`], [`rpc`] | Whether a response is final, retryable or unknown, also in gRPC. |
//! | [`hint`] | Headers that tell a client whether its request took effect. |
//! | [`problem`], [`page`] | The gateway's errors, as JSON and as a page for browsers. |
//! | [`retry_after`] | How long a client is told to wait. |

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
