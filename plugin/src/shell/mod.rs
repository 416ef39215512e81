//! Connects the proxy-wasm SDK to the filter: passes each of Envoy's callbacks on to a worker's
//! [`Root`] context or to a request's [`Stream`].
//!
//! Only the root context sends calls. Envoy gives a response to the context that sent the call, and
//! drops it if that context is gone, as a stream is when its client hangs up.

mod header_map;
mod hold;
mod host;

use std::rc::Rc;

use proxy_wasm::traits::{Context, HttpContext, RootContext};
use proxy_wasm::types::{Action, ContextType};

use crate::filter::host::Turn;
use crate::filter::{Root, Stream};
use host::Envoy;

struct RootShell(Root);

struct StreamShell(Stream);

impl Context for RootShell {
    fn on_http_call_response(&mut self, token: u32, headers: usize, body_size: usize, _: usize) {
        self.0.on_http_call_response(token, headers, body_size);
    }

    fn on_grpc_stream_message(&mut self, token: u32, size: usize) {
        self.0.on_grpc_stream_message(token, size);
    }

    fn on_grpc_stream_close(&mut self, token: u32, status: u32) {
        self.0.on_grpc_stream_close(token, status);
    }

    fn on_done(&mut self) -> bool {
        self.0.on_done()
    }
}

impl RootContext for RootShell {
    fn on_configure(&mut self, _: usize) -> bool {
        self.0.on_configure()
    }

    fn on_queue_ready(&mut self, queue: u32) {
        self.0.on_queue_ready(queue);
    }

    fn on_tick(&mut self) {
        self.0.on_tick();
    }

    fn create_http_context(&self, id: u32) -> Option<Box<dyn HttpContext>> {
        Some(Box::new(StreamShell(self.0.create_http_context(id))))
    }

    fn get_type(&self) -> Option<ContextType> {
        Some(ContextType::HttpContext)
    }
}

impl Context for StreamShell {}

impl HttpContext for StreamShell {
    fn on_http_request_headers(&mut self, _: usize, end_of_stream: bool) -> Action {
        action(self.0.on_http_request_headers(end_of_stream))
    }

    fn on_http_request_body(&mut self, size: usize, end_of_stream: bool) -> Action {
        action(self.0.on_http_request_body(size, end_of_stream))
    }

    fn on_http_request_trailers(&mut self, _: usize) -> Action {
        action(self.0.on_http_request_trailers())
    }

    fn on_http_response_headers(&mut self, _: usize, end_of_stream: bool) -> Action {
        action(self.0.on_http_response_headers(end_of_stream))
    }

    fn on_http_response_body(&mut self, size: usize, end_of_stream: bool) -> Action {
        action(self.0.on_http_response_body(size, end_of_stream))
    }

    fn on_http_response_trailers(&mut self, _: usize) -> Action {
        action(self.0.on_http_response_trailers())
    }

    fn on_log(&mut self) {
        self.0.on_log();
    }
}

fn action(turn: Turn) -> Action {
    match turn {
        Turn::Continue => Action::Continue,
        Turn::Pause => Action::Pause,
        Turn::Hold => {
            // The SDK has no action for this, so `hold` replaces the return value on its way to
            // Envoy.
            hold::BODY_CALLBACK.set(hold::BodyCallback::Holding);
            Action::Pause
        }
    }
}

proxy_wasm::main! {{
    proxy_wasm::set_root_context(|id| -> Box<dyn RootContext> {
        Box::new(RootShell(Root::new(id, Rc::new(Envoy::new()))))
    });
}}
