//! The host's functions (Proxy-Wasm ABI 0.2.1), without panics.
//!
//! The SDK's wrappers panic on an unexpected status and on text that is not UTF-8, so a client
//! could end a worker's VM with one header. Here every failure is an `Option` or a `bool`. Only
//! outgoing HTTP and gRPC calls use the SDK, which has to know their ids (tokens).

#![expect(unsafe_code, reason = "the host's functions are foreign functions")]

use std::time::{self, UNIX_EPOCH};

use latchkey_core::time::{StoreTime, micros};
use latchkey_core::wire::stream;
use proxy_wasm::hostcalls;
use proxy_wasm::types::LogLevel;

use super::header_map;
use super::hold::{BODY_CALLBACK, BodyCallback};
use crate::filter::host::{Buffer, Host, Map, MetricType};
use crate::responses::HttpResponse;
use crate::time::{Instant, millis};

/// The real Envoy as the filter's host, called through the Proxy-Wasm ABI.
pub(super) struct Envoy {
    started: time::Instant,
}

/// Envoy's life span of filter state that internal redirects carry over (`foreign.cc`,
/// `DeclarePropertyArguments.span`, `DownstreamRequest`).
const SPAN_DOWNSTREAM_REQUEST: u8 = 1;

/// The status of a host function that did what it was asked.
const OK: u32 = 0;

/// The stream types for `proxy_continue_stream`.
const STREAM_REQUEST: u32 = 0;
const STREAM_RESPONSE: u32 = 1;

/// The `grpc_status` argument for a local reply that is not gRPC.
const NOT_GRPC: i32 = -1;

#[link(wasm_import_module = "env")]
unsafe extern "C" {
    fn proxy_log(level: u32, message: *const u8, size: usize) -> u32;
    fn proxy_get_log_level(level: *mut u32) -> u32;
    fn proxy_set_tick_period_milliseconds(period: u32) -> u32;
    fn proxy_get_buffer_bytes(
        buffer: u32,
        start: usize,
        max_size: usize,
        data: *mut *mut u8,
        size: *mut usize,
    ) -> u32;
    fn proxy_get_header_map_pairs(map: u32, data: *mut *mut u8, size: *mut usize) -> u32;
    fn proxy_replace_header_map_value(
        map: u32,
        name: *const u8,
        name_size: usize,
        value: *const u8,
        value_size: usize,
    ) -> u32;
    fn proxy_add_header_map_value(
        map: u32,
        name: *const u8,
        name_size: usize,
        value: *const u8,
        value_size: usize,
    ) -> u32;
    fn proxy_remove_header_map_value(map: u32, name: *const u8, name_size: usize) -> u32;
    fn proxy_set_property(
        path: *const u8,
        path_size: usize,
        value: *const u8,
        value_size: usize,
    ) -> u32;
    fn proxy_call_foreign_function(
        name: *const u8,
        name_size: usize,
        arguments: *const u8,
        arguments_size: usize,
        result: *mut *mut u8,
        result_size: *mut usize,
    ) -> u32;
    fn proxy_continue_stream(kind: u32) -> u32;
    fn proxy_get_property(
        path: *const u8,
        path_size: usize,
        data: *mut *mut u8,
        size: *mut usize,
    ) -> u32;
    fn proxy_register_shared_queue(name: *const u8, size: usize, id: *mut u32) -> u32;
    fn proxy_enqueue_shared_queue(id: u32, data: *const u8, size: usize) -> u32;
    fn proxy_dequeue_shared_queue(id: u32, data: *mut *mut u8, size: *mut usize) -> u32;
    fn proxy_send_local_response(
        status: u32,
        details: *const u8,
        details_size: usize,
        body: *const u8,
        body_size: usize,
        headers: *const u8,
        headers_size: usize,
        grpc_status: i32,
    ) -> u32;
    fn proxy_set_effective_context(context: u32) -> u32;
    fn proxy_grpc_send(token: u32, message: *const u8, size: usize, end: bool) -> u32;
    fn proxy_grpc_close(token: u32) -> u32;
    fn proxy_grpc_cancel(token: u32) -> u32;
    fn proxy_get_shared_data(
        name: *const u8,
        name_size: usize,
        data: *mut *mut u8,
        size: *mut usize,
        version: *mut u32,
    ) -> u32;
    fn proxy_set_shared_data(
        name: *const u8,
        name_size: usize,
        value: *const u8,
        value_size: usize,
        version: u32,
    ) -> u32;
    fn proxy_done() -> u32;
    fn proxy_define_metric(kind: u32, name: *const u8, size: usize, id: *mut u32) -> u32;
    fn proxy_increment_metric(id: u32, offset: i64) -> u32;
    fn proxy_record_metric(id: u32, value: u64) -> u32;
}

/// Takes ownership of memory that the host allocated through the SDK and filled.
fn take_ownership(data: *mut u8, size: usize) -> Vec<u8> {
    if data.is_null() {
        return Vec::new();
    }
    // SAFETY: the host got `data` from `proxy_on_memory_allocate(size)`, which the SDK answers
    // with the buffer of a leaked `Vec<u8>` of exactly that capacity, and hands it over once.
    unsafe { Vec::from_raw_parts(data, size, size) }
}

/// Runs a host function that returns bytes through a pointer and a size. `None` if it fails.
fn read_from_host(host_call: impl FnOnce(*mut *mut u8, *mut usize) -> u32) -> Option<Vec<u8>> {
    let mut data = std::ptr::null_mut();
    let mut size = 0;
    let status = host_call(&raw mut data, &raw mut size);
    (status == OK).then(|| take_ownership(data, size))
}

/// The argument by which a gRPC stream names its cluster. `None` if the names are too long.
///
/// Envoy first tries to parse this argument as a protobuf `GrpcService`, and some cluster names
/// parse by accident. So encode a real `GrpcService`: `envoy_grpc` (field 1) with `cluster_name`
/// (1) and `authority` (2).
fn encode_grpc_service(cluster: &str, authority: &str) -> Option<String> {
    // Protobuf's tags for the fields 1 and 2, each with a length.
    const FIELD_1: char = '\x0a';
    const FIELD_2: char = '\x12';

    let mut envoy_grpc = encode_field(FIELD_1, cluster)?;
    if authority != cluster {
        envoy_grpc += &encode_field(FIELD_2, authority)?;
    }
    encode_field(FIELD_1, &envoy_grpc)
}

/// Encodes a length-delimited protobuf field as text. `None` if `content` has 128 bytes or more:
/// only shorter lengths take one byte, and are valid UTF-8.
fn encode_field(tag: char, content: &str) -> Option<String> {
    let length = u8::try_from(content.len()).ok().filter(u8::is_ascii).map(char::from)?;
    Some(format!("{tag}{length}{content}"))
}

// === impl Envoy ===

impl Envoy {
    pub(super) fn new() -> Self {
        Self { started: time::Instant::now() }
    }
}

// SAFETY of all below: the host reads during the call. Pointers come from live slices with their
// lengths, or to live variables that the host writes.
impl Host for Envoy {
    fn can_hold(&self) -> bool {
        BODY_CALLBACK.get() != BodyCallback::NotRunning
    }

    fn warn(&self, message: &str) {
        // SAFETY: the host only reads live slices, during the call.
        unsafe { proxy_log(LogLevel::Warn as u32, message.as_ptr(), message.len()) };
    }

    fn info(&self, message: &str) {
        // SAFETY: the host only reads live slices, during the call.
        unsafe { proxy_log(LogLevel::Info as u32, message.as_ptr(), message.len()) };
    }

    fn debug(&self, message: &str) {
        // SAFETY: the host only reads live slices, during the call.
        unsafe { proxy_log(LogLevel::Debug as u32, message.as_ptr(), message.len()) };
    }

    fn is_debugging(&self) -> bool {
        let mut level = LogLevel::Info as u32;
        // SAFETY: the host only writes to live variables, during the call.
        unsafe { proxy_get_log_level(&raw mut level) };
        level <= LogLevel::Debug as u32
    }

    fn set_tick_period_ms(&self, period: u32) {
        // SAFETY: no pointers.
        unsafe { proxy_set_tick_period_milliseconds(period) };
    }

    fn keeps_tick_period(&self) -> bool {
        true
    }

    fn buffer(&self, buffer: Buffer, max: usize) -> Vec<u8> {
        // SAFETY: the host only writes to live variables, during the call.
        read_from_host(|data, size| unsafe {
            proxy_get_buffer_bytes(buffer as u32, 0, max, data, size)
        })
        .unwrap_or_default()
    }

    fn map(&self, map: Map) -> Vec<(Vec<u8>, Vec<u8>)> {
        // SAFETY: the host only writes to live variables, during the call.
        read_from_host(|data, size| unsafe { proxy_get_header_map_pairs(map as u32, data, size) })
            .and_then(|bytes| header_map::decode(&bytes))
            .unwrap_or_default()
    }

    fn set_header(&self, map: Map, name: &str, value: &[u8]) {
        // SAFETY: the host only reads live slices, during the call.
        unsafe {
            proxy_replace_header_map_value(
                map as u32,
                name.as_ptr(),
                name.len(),
                value.as_ptr(),
                value.len(),
            )
        };
    }

    fn add_header(&self, map: Map, name: &str, value: &[u8]) {
        // SAFETY: the host only reads live slices, during the call.
        unsafe {
            proxy_add_header_map_value(
                map as u32,
                name.as_ptr(),
                name.len(),
                value.as_ptr(),
                value.len(),
            )
        };
    }

    fn remove_header(&self, map: Map, name: &str) {
        // SAFETY: the host only reads live slices, during the call.
        unsafe { proxy_remove_header_map_value(map as u32, name.as_ptr(), name.len()) };
    }

    fn property(&self, path: &[&str]) -> Option<Vec<u8>> {
        // The ABI separates the segments of a path with NUL.
        let path = path.join("\0");
        // SAFETY: the host reads live slices and writes to live variables, only during the call.
        read_from_host(|data, size| unsafe {
            proxy_get_property(path.as_ptr(), path.len(), data, size)
        })
    }

    fn set_property(&self, name: &str, value: &[u8]) {
        // SAFETY: the host only reads live slices, during the call.
        unsafe { proxy_set_property(name.as_ptr(), name.len(), value.as_ptr(), value.len()) };
    }

    fn declare_for_request(&self, name: &str) {
        const FUNCTION: &str = "declare_property";
        // Protobuf's tags: field 1 with a length, and field 5 with an integer.
        const NAME_TAG: u8 = 0x0a;
        const SPAN_TAG: u8 = 0x28;

        // Encode the protobuf `DeclarePropertyArguments`: field 1 is the name, and field 5 the life
        // span. The other fields keep their defaults (bytes, writable).
        // A length of one byte ends at 127.
        let Ok(length @ ..128) = u8::try_from(name.len()) else { return };
        let mut arguments = vec![NAME_TAG, length];
        arguments.extend(name.as_bytes());
        arguments.extend([SPAN_TAG, SPAN_DOWNSTREAM_REQUEST]);

        // SAFETY: the host reads live slices and writes to live variables, only during the call.
        let _ = read_from_host(|data, size| unsafe {
            proxy_call_foreign_function(
                FUNCTION.as_ptr(),
                FUNCTION.len(),
                arguments.as_ptr(),
                arguments.len(),
                data,
                size,
            )
        });
    }

    fn register_queue(&self, name: &str) -> Option<u32> {
        let mut id = 0;
        // SAFETY: the host reads live slices and writes to live variables, only during the call.
        let status = unsafe { proxy_register_shared_queue(name.as_ptr(), name.len(), &raw mut id) };
        (status == OK).then_some(id)
    }

    fn enqueue(&self, queue: u32) -> bool {
        // The message only wakes the root context, so its content does not matter.
        let message = [0_u8];
        // SAFETY: the host only reads live slices, during the call.
        unsafe { proxy_enqueue_shared_queue(queue, message.as_ptr(), message.len()) == OK }
    }

    fn dequeue(&self, queue: u32) -> bool {
        // SAFETY: the host only writes to live variables, during the call.
        read_from_host(|data, size| unsafe { proxy_dequeue_shared_queue(queue, data, size) })
            .is_some()
    }

    fn set_effective_context(&self, context: u32) -> bool {
        // SAFETY: no pointers.
        unsafe { proxy_set_effective_context(context) == OK }
    }

    fn answer(&self, response: &HttpResponse) -> bool {
        let headers = header_map::encode(&response.headers);
        let details = ["latchkey_", response.outcome].concat();

        // SAFETY: the host only reads live slices, during the call.
        let status = unsafe {
            proxy_send_local_response(
                u32::from(response.status),
                details.as_ptr(),
                details.len(),
                response.body.as_ptr(),
                response.body.len(),
                headers.as_ptr(),
                headers.len(),
                NOT_GRPC,
            )
        };
        status == OK
    }

    fn resume_request(&self) {
        // SAFETY: no pointers.
        unsafe { proxy_continue_stream(STREAM_REQUEST) };
    }

    fn resume_response(&self) {
        // SAFETY: no pointers.
        unsafe { proxy_continue_stream(STREAM_RESPONSE) };
    }

    fn call(
        &self,
        cluster: &str,
        headers: Vec<(&str, &[u8])>,
        body: &[u8],
        timeout_ms: u32,
    ) -> Option<u32> {
        let timeout = millis(timeout_ms);
        // SAFETY: a value may be invalid UTF-8, so nothing may read it as text. The SDK has no call
        // for bytes, and only uses `len` and `as_bytes` (`serialize_map`). Cargo.toml pins its
        // version.
        let text = |(name, value)| (name, unsafe { std::str::from_utf8_unchecked(value) });
        let headers = headers.into_iter().map(text).collect();
        hostcalls::dispatch_http_call(cluster, headers, Some(body), Vec::new(), timeout).ok()
    }

    fn open_stream(
        &self,
        cluster: &str,
        authority: &str,
        authorization: Option<&str>,
    ) -> Option<u32> {
        let service = encode_grpc_service(cluster, authority)?;
        let metadata =
            Vec::from_iter(authorization.map(|value| ("authorization", value.as_bytes())));
        hostcalls::open_grpc_stream(&service, stream::SERVICE, stream::METHOD, metadata).ok()
    }

    fn send_message(&self, token: u32, message: &[u8]) -> bool {
        // SAFETY: the host only reads live slices, during the call.
        unsafe { proxy_grpc_send(token, message.as_ptr(), message.len(), false) == OK }
    }

    fn close_stream(&self, token: u32) {
        // SAFETY: no pointers.
        unsafe { proxy_grpc_close(token) };
    }

    fn cancel_stream(&self, token: u32) {
        // SAFETY: no pointers.
        unsafe { proxy_grpc_cancel(token) };
    }

    fn done(&self) {
        // SAFETY: no pointers.
        unsafe { proxy_done() };
    }

    fn define_metric(&self, kind: MetricType, name: &str) -> Option<u32> {
        let mut id = 0;
        // SAFETY: the host reads live slices and writes to live variables, only during the call.
        let status =
            unsafe { proxy_define_metric(kind as u32, name.as_ptr(), name.len(), &raw mut id) };
        (status == OK).then_some(id)
    }

    fn add(&self, metric: u32, offset: i64) {
        // SAFETY: no pointers.
        unsafe { proxy_increment_metric(metric, offset) };
    }

    fn set_gauge(&self, metric: u32, value: u64) {
        // SAFETY: no pointers.
        unsafe { proxy_record_metric(metric, value) };
    }

    fn random(&self, bytes: &mut [u8]) -> bool {
        getrandom::fill(bytes).is_ok()
    }

    fn now(&self) -> Instant {
        Instant::START.plus(self.started.elapsed())
    }

    fn time_of_day(&self) -> StoreTime {
        StoreTime(UNIX_EPOCH.elapsed().map_or(0, micros))
    }

    fn shared_data(&self, name: &str) -> (Vec<u8>, u32) {
        let mut version = 0;
        // SAFETY: the host reads live slices and writes to live variables, only during the call.
        let value = read_from_host(|data, size| unsafe {
            proxy_get_shared_data(name.as_ptr(), name.len(), data, size, &raw mut version)
        });
        (value.unwrap_or_default(), version)
    }

    fn set_shared_data(&self, name: &str, value: &[u8], version: u32) -> bool {
        // SAFETY: the host only reads live slices, during the call.
        let status = unsafe {
            proxy_set_shared_data(name.as_ptr(), name.len(), value.as_ptr(), value.len(), version)
        };
        status == OK
    }

    fn environment(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }
}
