//! Streams and the root context of a worker, for a [`host::Host`].
//!
//! A stream reads its request and puts it into the worker's mailbox. The root context owns the
//! engine and all calls. It answers streams, or lets their requests and responses continue.

mod access_log;
mod arriving;
mod bodies;
mod headers;
pub mod host;
mod logins;
mod mailbox;
mod metrics;
mod observations;
mod reply;
mod results;
mod revisions;
mod root;
mod shared;
mod stream;
mod timings;
mod uploads;

pub use root::Root;
pub use stream::Stream;
