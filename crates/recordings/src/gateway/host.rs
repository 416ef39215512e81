//! A fake Envoy for playing a browser's recorded requests in memory. It hands messages to the real
//! filter, and notes what the filter does. It decides nothing.
//!
//! A *stream* is one client's request, and its id is also the filter's *context* for it. A *token*
//! identifies a call that the filter makes, to Latchkey's *server* or to the shop's *service*.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::request::misses::Reason;
use latchkey_core::time::StoreTime;
use latchkey_plugin::filter::host::{Buffer, Host, Map, MetricType};
use latchkey_plugin::responses::{HttpResponse, REPLAYED};
use latchkey_plugin::time::Instant;

use super::results::{ClientResult, ResponseMeaning};

/// The name of a client that only Envoy's authentication would know.
pub(super) const STAND_IN: &str = "recorded-customer";

/// We add this header, with the stream's id, to each request. The filter copies it into its call to
/// the service, which tells us whose recorded response to return.
pub(super) const STREAM_HEADER: &str = "x-recorded-stream";

/// The id of the filter's root context, which belongs to no request.
pub(super) const ROOT: u32 = 0;

pub(super) type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

#[derive(Clone, Default)]
pub(super) struct WireMessage {
    pub(super) headers: Pairs,
    pub(super) body: Vec<u8>,
}

/// What the filter has done with a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Handling {
    /// The name of the rule that has taken the request.
    pub(crate) rule: Option<String>,
    /// The digest under which its key, order or session is stored.
    pub(crate) identity: Option<String>,
    /// Why the request has passed unguarded, each with the index of the rule that came close.
    pub(crate) misses: Vec<(Option<usize>, Reason)>,
    pub(crate) result: ClientResult,
    /// What the service's response means, if the request has run.
    pub(crate) meaning: Option<ResponseMeaning>,
    /// The details of the gateway's error.
    pub(crate) detail: Option<String>,
}

#[derive(Default)]
pub(super) struct StreamData {
    pub(super) request: WireMessage,
    pub(super) response: WireMessage,
    /// The rule that the request's route names in its metadata.
    pub(super) route_rule: Option<String>,
    pub(super) code_details: &'static str,
    pub(super) filter_state: BTreeMap<String, Vec<u8>>,
    pub(super) handling: Handling,
}

/// Something that the filter has sent.
pub(super) enum Outgoing {
    ToServer {
        token: u32,
        is_batch: bool,
        body: Vec<u8>,
    },
    /// Without a token, the filter has let Envoy's router send the request.
    ToService {
        token: Option<u32>,
        stream: u32,
    },
}

#[derive(Default)]
pub(super) struct MemoryHost {
    pub(super) configuration: Vec<u8>,
    pub(super) now_us: Cell<u64>,
    /// The stream on which the filter's calls to the host act, or [`ROOT`].
    pub(super) context: Cell<u32>,
    pub(super) streams: RefCell<BTreeMap<u32, StreamData>>,
    pub(super) outgoing: RefCell<Vec<Outgoing>>,
    /// The response to one of the filter's calls, while the filter reads it.
    pub(super) call_response: RefCell<WireMessage>,
    /// Whether the filter has written to its queue, and so waits for `on_queue_ready`.
    pub(super) is_woken: Cell<bool>,
    pub(super) last_id: Cell<u32>,
}

impl MemoryHost {
    pub(super) fn new_id(&self) -> u32 {
        self.last_id.update(|id| id + 1);
        self.last_id.get()
    }

    /// Acts on the active stream, if there is one.
    pub(super) fn stream<T: Default>(&self, act: impl FnOnce(&mut StreamData) -> T) -> T {
        self.streams.borrow_mut().get_mut(&self.context.get()).map(act).unwrap_or_default()
    }

    fn headers<T: Default>(&self, map: Map, act: impl FnOnce(&mut Pairs) -> T) -> T {
        match map {
            Map::RequestHeaders => self.stream(|stream| act(&mut stream.request.headers)),
            Map::ResponseHeaders => self.stream(|stream| act(&mut stream.response.headers)),
            Map::CallHeaders => act(&mut self.call_response.borrow_mut().headers),
        }
    }
}

impl Host for MemoryHost {
    fn is_debugging(&self) -> bool {
        true
    }

    fn note_result(&self, result: &'static str, headline: &'static str) {
        self.stream(|stream| {
            stream.handling.result = ClientResult::from_name(result);
            stream.handling.meaning = headline.parse().ok();
        });
    }

    fn note_miss(&self, rule: Option<usize>, reason: Reason) {
        self.stream(|stream| stream.handling.misses.push((rule, reason)));
    }

    fn answer(&self, answer: &HttpResponse) -> bool {
        self.stream(|StreamData { handling, .. }| {
            handling.detail = answer.problem.as_ref().map(|problem| problem.detail.clone());
            // The filter also counts a duplicate as replayed if it has waited, and got the first
            // request's failure. Only a true replay has the outcome `REPLAYED`.
            if handling.result == ClientResult::Replayed && answer.outcome != REPLAYED {
                handling.result = ClientResult::SharedFailure;
            }
        });
        true
    }

    fn buffer(&self, buffer: Buffer, max: usize) -> Vec<u8> {
        let start = |bytes: &[u8]| bytes[..bytes.len().min(max)].to_vec();
        match buffer {
            Buffer::Configuration => start(&self.configuration),
            Buffer::RequestBody => self.stream(|stream| start(&stream.request.body)),
            Buffer::ResponseBody => self.stream(|stream| start(&stream.response.body)),
            Buffer::CallBody | Buffer::Message => start(&self.call_response.borrow().body),
        }
    }

    fn map(&self, map: Map) -> Pairs {
        self.headers(map, |headers| headers.clone())
    }

    fn set_header(&self, map: Map, name: &str, value: &[u8]) {
        self.remove_header(map, name);
        self.add_header(map, name, value);
    }

    fn add_header(&self, map: Map, name: &str, value: &[u8]) {
        self.headers(map, |headers| headers.push((name.into(), value.into())));
    }

    fn remove_header(&self, map: Map, name: &str) {
        self.headers(map, |headers| headers.retain(|(other, _)| other != name.as_bytes()));
    }

    fn property(&self, path: &[&str]) -> Option<Vec<u8>> {
        self.stream(|stream| match path {
            ["xds", "cluster_name"] => Some("service".into()),
            ["xds", "route_metadata", ..] => stream.route_rule.clone().map(Vec::from),
            // Any claim of a token, and any name in a certificate.
            ["metadata" | "connection", ..] => Some(STAND_IN.into()),
            ["response", "code_details"] => Some(stream.code_details.into()),
            ["upstream", "request_attempt_count"] => Some(1_u64.to_le_bytes().into()),
            [name] => stream.filter_state.get(*name).cloned(),
            _ => None,
        })
    }

    fn set_property(&self, name: &str, value: &[u8]) {
        let text = || Some(String::from_utf8_lossy(value).into_owned());
        self.stream(|stream| match name {
            "latchkey_rule" => stream.handling.rule = text(),
            "latchkey_identity" => stream.handling.identity = text(),
            _ => drop(stream.filter_state.insert(name.to_owned(), value.to_vec())),
        });
    }

    fn set_effective_context(&self, context: u32) -> bool {
        let exists = context == ROOT || self.streams.borrow().contains_key(&context);
        if exists {
            self.context.set(context);
        }
        exists
    }

    fn resume_request(&self) {
        let request = Outgoing::ToService { token: None, stream: self.context.get() };
        self.outgoing.borrow_mut().push(request);
    }

    fn call(&self, _: &str, headers: Vec<(&str, &[u8])>, body: &[u8], _: u32) -> Option<u32> {
        let header = |wanted| {
            let &(_, value) = headers.iter().find(|(name, _)| *name == wanted)?;
            std::str::from_utf8(value).ok()
        };
        let token = self.new_id();

        let call = match header(STREAM_HEADER) {
            Some(stream) => {
                Outgoing::ToService { token: Some(token), stream: stream.parse().ok()? }
            }
            None => Outgoing::ToServer {
                token,
                is_batch: header(":path")? == latchkey_core::wire::BATCH_PATH,
                body: body.to_vec(),
            },
        };
        self.outgoing.borrow_mut().push(call);
        Some(token)
    }

    fn register_queue(&self, _: &str) -> Option<u32> {
        Some(0)
    }

    fn enqueue(&self, _: u32) -> bool {
        self.is_woken.set(true);
        true
    }

    fn dequeue(&self, _: u32) -> bool {
        self.is_woken.take()
    }

    fn random(&self, bytes: &mut [u8]) -> bool {
        fastrand::Rng::with_seed(self.new_id().into()).fill(bytes);
        true
    }

    fn now(&self) -> Instant {
        Instant::START.plus(Duration::from_micros(self.now_us.get()))
    }

    fn time_of_day(&self) -> StoreTime {
        StoreTime(self.now_us.get())
    }

    fn environment(&self, _: &str) -> Option<String> {
        Some("nothing-leaves-this-process".to_owned())
    }

    // One gateway in memory needs no log, metrics, streams to the server, or data of other workers.
    fn warn(&self, _: &str) {}
    fn info(&self, _: &str) {}
    fn debug(&self, _: &str) {}
    fn set_tick_period_ms(&self, _: u32) {}
    fn declare_for_request(&self, _: &str) {}
    fn resume_response(&self) {}
    fn close_stream(&self, _: u32) {}
    fn cancel_stream(&self, _: u32) {}
    fn done(&self) {}
    fn add(&self, _: u32, _: i64) {}
    fn set_gauge(&self, _: u32, _: u64) {}
    fn open_stream(&self, _: &str, _: &str, _: Option<&str>) -> Option<u32> {
        None
    }
    fn send_message(&self, _: u32, _: &[u8]) -> bool {
        false
    }
    fn define_metric(&self, _: MetricType, _: &str) -> Option<u32> {
        None
    }
    fn shared_data(&self, _: &str) -> (Vec<u8>, u32) {
        (Vec::new(), 0)
    }
    fn set_shared_data(&self, _: &str, _: &[u8], _: u32) -> bool {
        true
    }
}
