//! Deprecated aliases of Envoy's callbacks. Up to 0.8.0, the callbacks had the names below. They
//! now have the same names as in the proxy-wasm SDK, and these aliases keep older callers
//! compiling.

use super::host::Turn;
use super::{Root, Stream};

impl Root {
    /// The name of [`Self::on_configure`] up to 0.8.0.
    #[deprecated = "use `on_configure`"]
    pub fn configure(&mut self) -> bool {
        self.on_configure()
    }

    /// The name of [`Self::on_http_call_response`] up to 0.8.0.
    #[deprecated = "use `on_http_call_response`"]
    pub fn call_ended(&mut self, token: u32, headers: usize, body_size: usize) {
        self.on_http_call_response(token, headers, body_size);
    }

    /// The name of [`Self::on_grpc_stream_message`] up to 0.8.0.
    #[deprecated = "use `on_grpc_stream_message`"]
    pub fn message(&mut self, token: u32, size: usize) {
        self.on_grpc_stream_message(token, size);
    }

    /// The name of [`Self::on_grpc_stream_close`] up to 0.8.0.
    #[deprecated = "use `on_grpc_stream_close`"]
    pub fn stream_closed(&mut self, token: u32, status: u32) {
        self.on_grpc_stream_close(token, status);
    }

    /// The name of [`Self::on_queue_ready`] up to 0.8.0.
    #[deprecated = "use `on_queue_ready`"]
    pub fn woken(&mut self, queue: u32) {
        self.on_queue_ready(queue);
    }

    /// The name of [`Self::on_tick`] up to 0.8.0.
    #[deprecated = "use `on_tick`"]
    pub fn tick(&mut self) {
        self.on_tick();
    }

    /// The name of [`Self::on_done`] up to 0.8.0.
    #[deprecated = "use `on_done`"]
    pub fn over(&mut self) -> bool {
        self.on_done()
    }

    /// The name of [`Self::create_http_context`] up to 0.8.0.
    #[deprecated = "use `create_http_context`"]
    #[must_use]
    pub fn stream(&self, id: u32) -> Stream {
        self.create_http_context(id)
    }
}

impl Stream {
    /// The name of [`Self::on_http_request_headers`] up to 0.8.0.
    #[deprecated = "use `on_http_request_headers`"]
    pub fn request_headers(&mut self, end_of_stream: bool) -> Turn {
        self.on_http_request_headers(end_of_stream)
    }

    /// The name of [`Self::on_http_request_body`] up to 0.8.0.
    #[deprecated = "use `on_http_request_body`"]
    pub fn request_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        self.on_http_request_body(size, end_of_stream)
    }

    /// The name of [`Self::on_http_request_trailers`] up to 0.8.0.
    #[deprecated = "use `on_http_request_trailers`"]
    pub fn request_trailers(&mut self) -> Turn {
        self.on_http_request_trailers()
    }

    /// The name of [`Self::on_http_response_headers`] up to 0.8.0.
    #[deprecated = "use `on_http_response_headers`"]
    pub fn response_headers(&mut self, end_of_stream: bool) -> Turn {
        self.on_http_response_headers(end_of_stream)
    }

    /// The name of [`Self::on_http_response_body`] up to 0.8.0.
    #[deprecated = "use `on_http_response_body`"]
    pub fn response_body(&mut self, size: usize, end_of_stream: bool) -> Turn {
        self.on_http_response_body(size, end_of_stream)
    }

    /// The name of [`Self::on_http_response_trailers`] up to 0.8.0.
    #[deprecated = "use `on_http_response_trailers`"]
    pub fn response_trailers(&mut self) -> Turn {
        self.on_http_response_trailers()
    }

    /// The name of [`Self::on_log`] up to 0.8.0.
    #[deprecated = "use `on_log`"]
    pub fn over(&mut self) {
        self.on_log();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use super::*;
    use crate::filter::host::{Buffer, Host, Map, MetricType};
    use crate::responses::HttpResponse;

    #[test]
    #[expect(deprecated, reason = "the old names must keep working")]
    fn the_old_names_still_reach_the_callbacks() {
        let host = Rc::new(EmptyHost::default());
        let mut root = Root::new(1, Rc::clone(&host) as Rc<_>);
        assert!(!root.configure(), "an empty configuration is invalid");

        let mut stream = root.stream(2);
        assert_eq!(stream.request_headers(false), Turn::Pause);
        assert_eq!(stream.request_body(1, false), Turn::Pause);
        assert_eq!(stream.request_trailers(), Turn::Pause);
        assert_eq!(stream.response_headers(false), Turn::Continue);
        assert_eq!(stream.response_body(1, false), Turn::Continue);
        assert_eq!(stream.response_trailers(), Turn::Continue);
        stream.over();

        root.woken(0);
        root.tick();
        root.call_ended(1, 0, 0);
        root.message(1, 0);
        root.stream_closed(1, 0);
        assert!(root.over(), "nothing is in flight");
        assert_eq!(*host.statuses.borrow(), [503]);
    }

    /// A host that has no configuration, and records the statuses of local replies.
    #[derive(Default)]
    struct EmptyHost {
        statuses: RefCell<Vec<u16>>,
    }

    impl Host for EmptyHost {
        fn answer(&self, response: &HttpResponse) -> bool {
            self.statuses.borrow_mut().push(response.status);
            true
        }

        fn warn(&self, _: &str) {}
        fn info(&self, _: &str) {}
        fn debug(&self, _: &str) {}
        fn set_tick_period_ms(&self, _: u32) {}
        fn set_header(&self, _: Map, _: &str, _: &[u8]) {}
        fn add_header(&self, _: Map, _: &str, _: &[u8]) {}
        fn remove_header(&self, _: Map, _: &str) {}
        fn set_property(&self, _: &str, _: &[u8]) {}
        fn declare_for_request(&self, _: &str) {}
        fn resume_request(&self) {}
        fn resume_response(&self) {}
        fn close_stream(&self, _: u32) {}
        fn cancel_stream(&self, _: u32) {}
        fn done(&self) {}
        fn add(&self, _: u32, _: i64) {}
        fn set_gauge(&self, _: u32, _: u64) {}
        fn is_debugging(&self) -> bool {
            false
        }
        fn buffer(&self, _: Buffer, _: usize) -> Vec<u8> {
            Vec::new()
        }
        fn map(&self, _: Map) -> Vec<(Vec<u8>, Vec<u8>)> {
            Vec::new()
        }
        fn property(&self, _: &[&str]) -> Option<Vec<u8>> {
            None
        }
        fn register_queue(&self, _: &str) -> Option<u32> {
            None
        }
        fn enqueue(&self, _: u32) -> bool {
            false
        }
        fn dequeue(&self, _: u32) -> bool {
            false
        }
        fn set_effective_context(&self, _: u32) -> bool {
            false
        }
        fn call(&self, _: &str, _: Vec<(&str, &[u8])>, _: &[u8], _: u32) -> Option<u32> {
            None
        }
        fn open_stream(&self, _: &str, _: &str, _: Option<&str>) -> Option<u32> {
            None
        }
        fn send_message(&self, _: u32, _: &[u8]) -> bool {
            false
        }
        fn define_metric(&self, _: MetricType, _: &str) -> Option<u32> {
            None
        }
        fn random(&self, _: &mut [u8]) -> bool {
            false
        }
        fn now_us(&self) -> u64 {
            0
        }
        fn unix_us(&self) -> u64 {
            0
        }
        fn shared_data(&self, _: &str) -> (Vec<u8>, u32) {
            (Vec::new(), 0)
        }
        fn set_shared_data(&self, _: &str, _: &[u8], _: u32) -> bool {
            false
        }
        fn environment(&self, _: &str) -> Option<String> {
            None
        }
    }
}
