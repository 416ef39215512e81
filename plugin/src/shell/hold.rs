//! Lets the callback for a request's body return `StopIterationAndWatermark`, which the SDK's
//! `Action` lacks.
//!
//! `latchkey/build/filter.rs` exports the function below in place of the SDK's. A filter that was
//! built without this step only pauses, so a large upload under `match.when` can overflow Envoy's
//! buffer.
//!
//! To *hold* a body means to pause it with backpressure: above its buffer limit, Envoy stops
//! reading from the client. After an ordinary pause, it would answer 413. The filter needs that for
//! large uploads whose rule depends on a field in the body (`match.when`).

#![expect(unsafe_code, reason = "the SDK's callback is only reachable by its exported name")]

use std::cell::Cell;

use proxy_wasm::types::Action;

/// `FilterDataStatus::StopIterationAndWatermark` in proxy-wasm-cpp-sdk's `proxy_wasm_enums.h`.
const STOP_ITERATION_AND_WATERMARK: u32 = 2;

thread_local! {
    /// `None` outside the function below. That function sets `Some(false)`, and the filter's
    /// callback changes it to `Some(true)` to hold the body.
    pub(super) static HOLDS: Cell<Option<bool>> = const { Cell::new(None) };
}

unsafe extern "C" {
    safe fn proxy_on_request_body(context: u32, size: usize, end_of_stream: bool) -> Action;
}

#[unsafe(no_mangle)]
extern "C" fn latchkey_on_request_body(context: u32, size: usize, end_of_stream: bool) -> u32 {
    HOLDS.set(Some(false));
    let action = proxy_on_request_body(context, size, end_of_stream);
    if HOLDS.take() == Some(true) { STOP_ITERATION_AND_WATERMARK } else { action as u32 }
}
