//! Decides whether a request passes, is rejected or is guarded, and has the error texts for invalid
//! requests.
//!
//! A request is *guarded* if a rule applies to it, and Latchkey claims its key. The *claim* asks
//! the server for the right to run the request, which only one request with that key gets at a
//! time.
//!
//! [`admit_with`] makes a [`Decision`] from the headers. A guarded request gets a [`Plan`], which
//! becomes a [`Guarded`] request with a claim once the body has arrived.
//!
//! A guarded route rejects gRPC instead of passing it, because any client can pretend to use gRPC.

mod admission;
mod attributes;
mod choice;
mod client;
mod decision;
mod description;
mod digests;
mod enforce;
mod errors;
mod guarded;
mod headers;
mod lookup;
mod masks;
mod names;
mod observe;
mod parts;
mod pause;
mod plan;
pub(crate) mod value;

pub use admission::{Admission, admit, admit_with};
pub use attributes::Attributes;
pub use choice::{BodySoFar, Undecided};
pub use decision::Decision;
pub use digests::Digests;
pub(crate) use enforce::shown_client;
pub use errors::{body_unavailable, too_large};
pub use guarded::{Guarded, Send, derives_key, strips_retries};
pub(crate) use guarded::{add_deliveries, context_headers};
pub use headers::Headers;
pub(crate) use headers::header_bytes;
pub use observe::rejected;
pub(crate) use observe::{ObservedRequest, describe};
pub(crate) use pause::Pause;
pub use plan::Plan;

#[cfg(test)]
mod tests;
