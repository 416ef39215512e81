//! What the filter needs from Envoy (Proxy-Wasm ABI 0.2.1).
//!
//! It is a trait, so that tests can run the filter in a model of Envoy. The model has Envoy's
//! rules: some calls send a request twice or crash the process if they come twice or at the wrong
//! moment.
//!
//! Each of Envoy's worker threads runs the filter in its own *VM*. A VM has a *root context* for
//! the configuration, timers and outgoing calls, and one context for each HTTP *stream*, which is a
//! request and its response. Most functions act on the *active* context: the one whose callback
//! runs, unless [`Host::set_effective_context`] has chosen another. *Filter state* is a set of
//! named values that Envoy keeps for a request, and that access logs can show.

use latchkey_core::request::misses::Reason;
use latchkey_core::time::StoreTime;

use crate::responses::HttpResponse;
use crate::time::Instant;

/// A map by the id of a stream or a call. Envoy chooses these ids, so no client can provoke
/// collisions. A `BTreeMap` has several times as much code for each type, which Envoy compiles at
/// every start.
pub(super) type IdMap<T> = rustc_hash::FxHashMap<u32, T>;

/// The buffers that the filter can read from Envoy, such as a request's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Buffer {
    /// The buffered request body of the stream whose context is active.
    RequestBody = 0,
    /// The buffered response body of the stream whose context is active.
    ResponseBody = 1,
    /// The response body of the filter's HTTP call that has just ended.
    CallBody = 4,
    /// The message that has arrived on a gRPC stream.
    Message = 5,
    /// The filter's configuration.
    Configuration = 7,
}

/// The sets of headers that the filter can access in Envoy, such as a request's headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Map {
    /// The request headers of the stream whose context is active.
    RequestHeaders = 0,
    /// The response headers of the stream whose context is active.
    ResponseHeaders = 2,
    /// The response headers of the filter's HTTP call that has just ended.
    CallHeaders = 6,
}

/// Metric types of the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricType {
    /// A metric that only rises.
    Counter = 0,
    /// A metric that rises and falls.
    Gauge = 1,
}

/// A callback's return value: whether Envoy continues or pauses the filter chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// Go on to the next filter.
    Continue,
    /// Pause the request or response until the filter resumes or answers it.
    Pause,
    /// Pause a request's body. Above its buffer limit, Envoy then stops reading instead of
    /// answering 413. The next callback shows only the new bytes. This needs [`Host::can_hold`].
    Hold,
}

/// Splits a response's header map into its status, and its headers without pseudo headers.
pub(super) fn split_response(
    map: Vec<(Vec<u8>, Vec<u8>)>,
) -> (Option<u16>, Vec<(String, Vec<u8>)>) {
    let status = map
        .iter()
        .find(|(name, _)| name == b":status")
        .and_then(|(_, value)| std::str::from_utf8(value).ok()?.parse().ok());

    // Envoy's header names are ASCII, so the conversion to text drops no header.
    let headers = map
        .into_iter()
        .filter(|(name, _)| !name.starts_with(b":"))
        .filter_map(|(name, value)| Some((String::from_utf8(name).ok()?, value)))
        .collect();

    (status, headers)
}

/// Up to `size` bytes of a buffer. Does not call Envoy if `size` is 0.
pub(super) fn read_buffer(host: &dyn Host, buffer: Buffer, size: usize) -> Vec<u8> {
    if size == 0 { Vec::new() } else { host.buffer(buffer, size) }
}

/// Reads an attribute that is an integer. Envoy encodes it as eight bytes, little-endian.
pub(super) fn integer_property(host: &dyn Host, path: &[&str]) -> Option<u64> {
    let bytes = host.property(path)?;
    Some(u64::from_le_bytes(bytes.try_into().ok()?))
}

/// Envoy, as a filter sees it. Functions return failures and never panic.
pub trait Host {
    /// Whether the running callback for a request's body may return [`Turn::Hold`].
    fn can_hold(&self) -> bool {
        false
    }

    /// Logs a warning.
    fn warn(&self, message: &str);
    /// Logs something that needs no action.
    fn info(&self, message: &str);
    /// Logs a detail about one request.
    fn debug(&self, message: &str);
    /// Whether Envoy's log level includes debug messages.
    fn is_debugging(&self) -> bool;
    /// Lets a model of Envoy record the `result` that the active stream's client has got, such as
    /// `replayed`. `headline` says in one word whether the service's response means success. Called
    /// only while debugging.
    fn note_result(&self, _result: &'static str, _headline: &'static str) {}

    /// Lets a model of Envoy record why the rule with this index does not guard the active stream's
    /// request. `None` if no rule comes close. Called only while debugging.
    fn note_miss(&self, _rule: Option<usize>, _reason: Reason) {}

    /// Sets the interval between ticks.
    fn set_tick_period_ms(&self, period: u32);
    /// Whether ticks come on time unless the worker is busy. A model of Envoy may skip ticks.
    fn keeps_tick_period(&self) -> bool {
        false
    }

    /// Up to `max` bytes of a buffer. A buffer that is not there is empty.
    fn buffer(&self, buffer: Buffer, max: usize) -> Vec<u8>;
    /// All names and values of a header map, in order. A missing map is empty.
    fn map(&self, map: Map) -> Vec<(Vec<u8>, Vec<u8>)>;
    /// Sets a header, and replaces all its existing values.
    fn set_header(&self, map: Map, name: &str, value: &[u8]);
    /// Adds a header, and keeps its existing values.
    fn add_header(&self, map: Map, name: &str, value: &[u8]);
    /// Removes all values of the header `name` from the request or response headers that `map`
    /// selects.
    fn remove_header(&self, map: Map, name: &str);
    /// Reads the Envoy attribute at `path`, such as the route's metadata, if it exists.
    fn property(&self, path: &[&str]) -> Option<Vec<u8>>;
    /// Sets the active stream's filter state `wasm.<name>`.
    fn set_property(&self, name: &str, value: &[u8]);
    /// Lets the filter state `wasm.<name>` outlive internal redirects.
    fn declare_for_request(&self, name: &str);
    /// Registers a shared queue. No other VM may use the same `name`.
    fn register_queue(&self, name: &str) -> Option<u32>;
    /// Wakes the queue's root context in the next iteration of its worker's event loop. Returns
    /// false if that fails.
    fn enqueue(&self, queue: u32) -> bool;
    /// Removes one message from a Proxy-Wasm shared queue. Returns false if the queue is empty.
    fn dequeue(&self, queue: u32) -> bool;
    /// Makes later calls to Envoy act on the stream or root `context`. Returns false if that
    /// context is gone.
    fn set_effective_context(&self, context: u32) -> bool;
    /// Sends a local reply on the stream whose context is active. Returns false if Envoy refuses
    /// it.
    fn answer(&self, answer: &HttpResponse) -> bool;
    /// Resumes the active stream's paused request.
    fn resume_request(&self);
    /// Resumes the active stream's response. Envoy 1.40 crashes if the response is not paused.
    fn resume_response(&self);
    /// Sends an HTTP call for the context whose callback runs, and returns the call's id (token).
    /// `None` if Envoy refuses the call, so that nothing is sent.
    fn call(
        &self,
        cluster: &str,
        headers: Vec<(&str, &[u8])>,
        body: &[u8],
        timeout_ms: u32,
    ) -> Option<u32>;
    /// Opens a gRPC stream to the server for the root context whose callback runs, and returns the
    /// stream's id (token).
    fn open_stream(
        &self,
        cluster: &str,
        authority: &str,
        authorization: Option<&str>,
    ) -> Option<u32>;
    /// Sends a message on a gRPC stream. Returns false if it has ended.
    fn send_message(&self, token: u32, message: &[u8]) -> bool;
    /// Tells the server that no more messages follow.
    fn close_stream(&self, token: u32);
    /// Resets a gRPC stream, which then has no more callbacks. Never call this while handling a
    /// message of that stream.
    fn cancel_stream(&self, token: u32);
    /// Tells the host that a context has finished. Call it once, after `on_done` has returned
    /// false.
    fn done(&self);
    /// Defines a metric; only once for each name.
    fn define_metric(&self, kind: MetricType, name: &str) -> Option<u32>;
    /// Adds to a metric. For a counter, `offset` must be positive.
    fn add(&self, metric: u32, offset: i64);
    /// Replaces the value of a gauge, for all workers.
    fn set_gauge(&self, metric: u32, value: u64);
    /// Fills `bytes` with random values. Returns false if that fails.
    fn random(&self, bytes: &mut [u8]) -> bool;
    /// A monotonic clock.
    fn now(&self) -> Instant;
    /// The time of day. Unlike [`Self::now`], it is the same in all VMs, and close to the store's.
    fn time_of_day(&self) -> StoreTime;
    /// The time of day, in seconds since the Unix epoch.
    fn unix_s(&self) -> u64 {
        self.time_of_day().0 / 1_000_000
    }
    /// A value that all VMs with this `vm_id` share, and its version. A missing value is empty.
    fn shared_data(&self, name: &str) -> (Vec<u8>, u32);
    /// Replaces a shared value. Returns false if it no longer has this `version`.
    fn set_shared_data(&self, name: &str, value: &[u8], version: u32) -> bool;
    /// A variable of the VM's environment.
    fn environment(&self, name: &str) -> Option<String>;
}
