//! gRPC's status codes, in the protocols that carry them over plain HTTP.
//!
//! **A failure inside a 200 is a failure where a standard says so.** Such a response counts as the
//! HTTP status of its code, so rules, records and operators need no second set of statuses. The
//! client still gets the response as the service sent it.
//!
//! | protocol | where the code is | source |
//! |---|---|---|
//! | gRPC-Web, binary or Base64 | `grpc-status`, in the headers or the last frame | gRPC's `doc/PROTOCOL-WEB.md` |
//! | Connect, streaming | `error.code` in the last frame | Connect's protocol reference |
//! | Connect, unary | the HTTP status, and `code` in the body | the same |
//! | transcoded JSON | the HTTP status, and `grpc-status` or `code` in the body | `google/rpc/status.proto` |
//!
//! GraphQL and JSON-RPC have errors in a 200 too, but no standard says whether the work was done.

mod code;
mod ending;
mod frames;
mod protocol;

pub use code::Code;
pub use ending::{Ending, depends_on_body};
pub use frames::LAST_FRAME_MAX_BYTES;
pub(super) use frames::inflated;
pub use protocol::{ErrorResponse, Protocol};

/// The request headers with a client's deadline. The service cancels its work when that has passed.
pub const DEADLINES: [&str; 2] = ["grpc-timeout", "connect-timeout-ms"];

/// The request headers that let a service compress RPC frames, including the last frame with the
/// gRPC status.
pub const ACCEPTED_ENCODINGS: [&str; 2] = ["grpc-accept-encoding", "connect-accept-encoding"];

#[cfg(test)]
mod tests;
