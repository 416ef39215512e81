//! Lets the callback for a request's body return `StopIterationAndWatermark`, which the SDK's
//! `Action` lacks.
//!
//! `crates/latchkey/build/filter.rs` exports the function below in place of the SDK's. A filter that was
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

/// How far the function below has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BodyCallback {
    NotRunning,
    /// The filter's callback runs, and may ask to hold the body.
    Running,
    /// The filter's callback has asked to hold the body.
    Holding,
}

thread_local! {
    pub(super) static BODY_CALLBACK: Cell<BodyCallback> =
        const { Cell::new(BodyCallback::NotRunning) };
}

unsafe extern "C" {
    safe fn proxy_on_request_body(context: u32, size: usize, end_of_stream: bool) -> Action;
}

#[unsafe(no_mangle)]
extern "C" fn latchkey_on_request_body(context: u32, size: usize, end_of_stream: bool) -> u32 {
    BODY_CALLBACK.set(BodyCallback::Running);
    let action = proxy_on_request_body(context, size, end_of_stream);

    let holds = BODY_CALLBACK.replace(BodyCallback::NotRunning) == BodyCallback::Holding;
    if holds { STOP_ITERATION_AND_WATERMARK } else { action as u32 }
}
