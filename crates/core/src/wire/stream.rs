//! The long-lived stream from the filter in one of Envoy's workers to the server. It carries the
//! bodies of HTTP calls as gRPC messages over HTTP/1.1, one call at a time.
//!
//! A request is one byte for its kind, then the body. A reply is an HTTP status in two bytes,
//! big-endian, then the body. The server's first message is an empty reply, which shows that no
//! proxy buffers the stream.

/// The gRPC service.
pub const SERVICE: &str = "latchkey.state.v2.State";

/// The gRPC service's method.
pub const METHOD: &str = "Calls";

/// The first byte of a request that only checks that the gRPC stream to the server works.
pub const PING: u8 = 0;

/// The first byte of a stream request whose body is a `BatchRequest`.
pub const BATCH: u8 = 1;

/// The first byte of a stream request whose body is an `Observations` message.
pub const OBSERVATIONS: u8 = 2;

/// The status of a stream message that the server sends unasked. It tells the filter to end the
/// stream after its current call.
pub const GO_AWAY: u16 = 410;

/// The status on the stream if no operation of the batch has reached the store. Plain HTTP sends
/// this reply as 503 with [`NOT_APPLIED_HEADER`](super::NOT_APPLIED_HEADER).
pub const NOT_APPLIED: u16 = 421;
