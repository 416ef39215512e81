//! Decides whether a request passes, is rejected or is guarded, and has the error texts for invalid requests.
//!
//! A guarded route rejects gRPC instead of passing it, because any client can claim to speak gRPC.

mod admission;
mod choice;
mod client;
mod description;
mod digests;
mod errors;
mod guarded;
mod headers;
mod masks;
mod names;
mod observe;
mod plan;
pub(crate) mod value;

pub(crate) use admission::shown_client;
pub use admission::{Admission, Attributes, Decision, admit, admit_with};
use admission::{decide, plan};
pub use choice::{BodySoFar, Undecided};
pub use digests::Digests;
pub use errors::{body_unavailable, too_large};
use errors::{key_invalid, key_missing, order_missing, rule_unknown, unmatched};
pub(crate) use guarded::add_deliveries;
pub use guarded::{Guarded, Send, derives_key, strips_retries};
pub use headers::Headers;
pub(crate) use headers::size_of;
use headers::{is_guardable, text};
pub use observe::rejected;
pub(crate) use observe::{Watched, seen};
pub use plan::Plan;

#[cfg(test)]
mod tests;
