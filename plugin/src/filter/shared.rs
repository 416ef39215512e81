//! The state that a worker's HTTP streams share with their Proxy-Wasm root context.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use latchkey_core::config::{Config, Execute, RuleMode};
use latchkey_core::fingerprint::Secret;
use latchkey_core::record::ExecutionId;
use latchkey_core::request::headers::{EXPOSE, RETRY_CONTROLS, SENT_ONCE, ours};
use latchkey_core::request::key_echo::KeyEcho;
use latchkey_core::request::recipient::Recipient;

use super::arriving::Arriving;
use super::bodies::Bodies;
use super::host::{Host, IdMap, Map};
use super::mailbox::Mailbox;
use super::metrics::Metrics;
use super::observations::Observations;
use super::results::Results;
use super::timings::Timings;
use super::uploads::Uploads;
use crate::engine::{Ledger, Usage};
use crate::responses::{HttpResponse, REPLAYED, Reader};

/// The filter state that tells a redirected request from a new one.
pub(super) const PASS_STATE: &str = "latchkey_pass";

/// 2^64 and 2^128 divided by the golden ratio.
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
const GOLDEN_RATIO_LONG: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;

/// The state of a request that its HTTP stream has submitted to the root context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestState {
    /// The request waits for the root context's decision.
    Waiting,
    /// Envoy's router has sent the request upstream.
    Sent(Sent),
    /// The response is paused until the outcome is stored.
    ResponsePaused,
    /// The response has streamed to the client, and only its last chunk is paused.
    Ending,
    /// The request has passed without a claim.
    Unguarded,
}

/// A guarded request that Envoy's router has forwarded to the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sent {
    /// The id of the execution that the forwarded request belongs to.
    pub(super) execution: u64,
    /// The largest response body that is buffered, in bytes.
    pub(super) response_body_max_bytes: usize,
}

/// The state that a root context shares with its HTTP streams.
pub(super) struct Shared {
    pub(super) config: Config,
    pub(super) secrets: Vec<Secret>,
    pub(super) gateway: String,
    pub(super) mailbox: Mailbox,
    pub(super) metrics: Metrics,
    pub(super) observations: Observations,
    pub(super) results: Results,
    pub(super) bodies: Bodies,
    pub(super) arriving: Arriving,
    pub(super) uploads: Uploads,
    pub(super) timings: Timings,
    /// Whether any rule is in enforce mode, and so stops duplicates.
    pub(super) guards: bool,
    /// Whether any rule uses attached mode, in which Envoy's router sends the request, and not the filter.
    pub(super) attaches: bool,
    /// The worker's id. It is random, so that the filter state that marks a redirected request cannot be forged.
    worker: [u8; 16],
    requests: RefCell<IdMap<RequestState>>,
    /// The content types to restore on local replies, by stream. Envoy changes some of them.
    types: RefCell<IdMap<Option<Vec<u8>>>>,
    /// The headers of replays that are on their way through later filters, by stream.
    replayed: RefCell<IdMap<HeaderLines>>,
    /// The guarded streams whose clients need errors as gRPC-Web, Connect or HTML. Saved early,
    /// because later filters change the request's headers.
    readers: RefCell<IdMap<Reader>>,
    /// The requests whose replay must be checked or adapted first (unauthenticated webhook events
    /// and JSON-RPC), by stream. Each has the index of its rule.
    recipients: RefCell<IdMap<(Recipient, usize)>>,
    /// The engine's memory use after it last ran, plus the requests that were submitted since.
    memory: RefCell<Ledger>,
    /// The jitter for the next Retry-After.
    lot: Cell<u64>,
    /// The id of the next execution.
    execution: Cell<u128>,
}

type HeaderLines = Vec<(String, Vec<u8>)>;

// === impl Shared ===

impl Shared {
    pub(super) fn new(
        config: Config,
        secrets: Vec<Secret>,
        gateway: String,
        worker: [u8; 16],
        first_execution: [u8; 16],
        queue: Option<u32>,
        host: Rc<dyn Host>,
    ) -> Self {
        let guards = config.rules.iter().any(|rule| rule.mode == RuleMode::Enforce);
        let attaches = config.rules.iter().any(|rule| rule.execute == Execute::Attached);
        let mailbox = Mailbox::default();
        mailbox.set_queue(queue);
        let (requests, types, memory) = Default::default();
        let results = Results::new(Rc::clone(&host), &config);
        let metrics = Metrics::define(host);
        // Each worker starts its jitter sequence at a different value.
        let (seed, _) = u128::from_be_bytes(worker).overflowing_shr(u64::BITS);
        let lot = Cell::new(u64::try_from(seed).unwrap_or(0));
        Self {
            config,
            secrets,
            gateway,
            mailbox,
            metrics,
            observations: Observations::default(),
            results,
            bodies: Bodies::default(),
            arriving: Arriving::default(),
            uploads: Uploads::default(),
            timings: Timings::default(),
            guards,
            attaches,
            worker,
            requests,
            types,
            replayed: RefCell::default(),
            readers: RefCell::default(),
            recipients: RefCell::default(),
            memory,
            lot,
            execution: Cell::new(u128::from_be_bytes(first_execution)),
        }
    }

    pub(super) fn request_state(&self, stream: u32) -> Option<RequestState> {
        self.requests.try_borrow().ok()?.get(&stream).copied()
    }

    pub(super) fn set_request_state(&self, stream: u32, request_state: RequestState) {
        if let Ok(mut requests) = self.requests.try_borrow_mut() {
            requests.insert(stream, request_state);
        }
    }

    /// Drops everything that is saved for an HTTP stream, and returns the last state of its request.
    pub(super) fn forget(&self, stream: u32) -> Option<RequestState> {
        let _ = self.take_type(stream);
        let _ = self.take_replayed(stream);
        if let Ok(mut readers) = self.readers.try_borrow_mut() {
            readers.remove(&stream);
        }
        let _ = self.take_recipient(stream);
        self.timings.forget(stream);
        self.requests.try_borrow_mut().ok()?.remove(&stream)
    }

    pub(super) fn keep_reader(&self, stream: u32, reader: Reader) {
        if let Ok(mut readers) = self.readers.try_borrow_mut() {
            readers.insert(stream, reader);
        }
    }

    /// Converts an error to the format that the stream's client needs. `None` if `answer` needs no change.
    pub(super) fn translated(&self, stream: u32, answer: &HttpResponse) -> Option<HttpResponse> {
        answer.for_reader(*self.readers.try_borrow().ok()?.get(&stream)?)
    }

    pub(super) fn keep_recipient(&self, stream: u32, recipient: Recipient, rule: usize) {
        if let Ok(mut recipients) = self.recipients.try_borrow_mut() {
            recipients.insert(stream, (recipient, rule));
        }
    }

    fn take_recipient(&self, stream: u32) -> Option<(Recipient, usize)> {
        self.recipients.try_borrow_mut().ok()?.remove(&stream)
    }

    /// Adapts a replay to the webhook event or JSON-RPC request on the active `stream`. `None` if it needs no change.
    pub(super) fn fitted(
        &self,
        host: &dyn Host,
        stream: u32,
        answer: &HttpResponse,
    ) -> Option<HttpResponse> {
        let (recipient, rule) = self.take_recipient(stream)?;
        if answer.outcome == REPLAYED && recipient.has_other_body(answer.made_for.as_deref()) {
            host.set_property(log::BODY_DIFFERS, b"true");
        }
        let mut fitted = answer.for_recipient(&recipient, self.config.rules.get(rule)?)?;
        fitted.draw(self.lot());
        Some(fitted)
    }

    /// Remembers the content type of an answer that Envoy gets wrong: it takes the type of an
    /// empty body away, and gives text/plain to a body without one (Envoy 1.40, local replies).
    pub(super) fn keep_type(&self, stream: u32, answer: &HttpResponse) {
        let named = answer.headers.iter().find(|(name, _)| name == "content-type");
        if answer.body.is_empty() == named.is_some()
            && let Ok(mut types) = self.types.try_borrow_mut()
        {
            types.insert(stream, named.map(|(_, value)| value.clone()));
        }
    }

    /// Takes the content type to restore on a stream's response. `Some(None)` means that the header must be removed.
    pub(super) fn take_type(&self, stream: u32) -> Option<Option<Vec<u8>>> {
        self.types.try_borrow_mut().ok()?.remove(&stream)
    }

    /// Saves a replay's headers if any rule sends requests through Envoy's router (attached mode), to remove the
    /// duplicate headers that the route and later filters add.
    pub(super) fn keep_replayed(&self, stream: u32, answer: &HttpResponse) {
        if self.attaches
            && !answer.is_problem
            && let Ok(mut replayed) = self.replayed.try_borrow_mut()
        {
            replayed.insert(stream, answer.headers.clone());
        }
    }

    pub(super) fn take_replayed(&self, stream: u32) -> Option<HeaderLines> {
        self.replayed.try_borrow_mut().ok()?.remove(&stream)
    }

    pub(super) fn is_sent_on(&self, stream: u32) -> bool {
        matches!(self.request_state(stream), Some(RequestState::Sent(_) | RequestState::Unguarded))
    }

    /// Reserves room for an execution of `client` with a body of `size` bytes, if possible. This
    /// comes before copying the body, so that many large ones cannot fill the VM before the engine
    /// counts them.
    pub(super) fn make_room(&self, client: &str, size: usize) -> bool {
        let memory = self.memory.try_borrow_mut();
        memory.is_ok_and(|mut memory| memory.add(client, size as u64, &self.config.limits))
    }

    pub(super) fn set_usage(&self, usage: Usage) {
        if let Ok(mut ledger) = self.memory.try_borrow_mut() {
            *ledger = Ledger::of(usage);
        }
    }

    /// The jitter for the next `Retry-After`. Multiples of the golden ratio (a Weyl sequence)
    /// spread more evenly than random numbers.
    pub(super) fn lot(&self) -> u64 {
        let lot = self.lot.get();
        self.lot.set(lot.wrapping_add(GOLDEN_RATIO));
        lot
    }

    /// The id of a new execution. Each worker starts at a random 128-bit number, so ids do not collide.
    pub(super) fn new_execution(&self) -> ExecutionId {
        let id = self.execution.get();
        self.execution.set(id.wrapping_add(GOLDEN_RATIO_LONG));
        ExecutionId(id.to_be_bytes())
    }

    /// Encodes the filter state by which a forwarded request is recognised after an internal redirect.
    pub(super) fn pass(&self, sent: Sent, key_echo: &KeyEcho) -> Vec<u8> {
        let max = sent.response_body_max_bytes as u64;
        let keys = key_echo.to_bytes();
        [&self.worker[..], &sent.execution.to_be_bytes(), &max.to_be_bytes(), &keys].concat()
    }

    pub(super) fn read_pass(&self, pass: &[u8]) -> Option<(Sent, KeyEcho)> {
        let rest = pass.strip_prefix(&self.worker[..])?;
        let (execution, rest) = rest.split_at_checked(8)?;
        let (max, keys) = rest.split_at_checked(8)?;
        let execution = u64::from_be_bytes(execution.try_into().ok()?);
        let max = u64::from_be_bytes(max.try_into().ok()?);
        let sent = Sent { execution, response_body_max_bytes: usize::try_from(max).ok()? };
        Some((sent, KeyEcho::from_bytes(keys)?))
    }
}

/// Disables Envoy's retries for the active stream's request, so that the router sends it at most once.
pub(super) fn send_once(host: &dyn Host) {
    for name in RETRY_CONTROLS {
        host.remove_header(Map::RequestHeaders, name);
    }
    host.set_header(Map::RequestHeaders, SENT_ONCE.0, SENT_ONCE.1.as_bytes());
}

/// Sets Latchkey's headers on the upstream's own response, as opposed to a replay.
pub(super) fn mark_fresh(host: &dyn Host, config: &Config, unstored: bool, expose: bool) {
    if config.mark_first_responses {
        host.set_header(Map::ResponseHeaders, ours::REPLAYED, b"false");
    }
    if unstored {
        host.set_header(Map::ResponseHeaders, ours::STATUS, b"unstored");
    }
    if expose {
        host.add_header(Map::ResponseHeaders, EXPOSE.0, EXPOSE.1.as_bytes());
    }
}

/// Filter state for the access log: `%FILTER_STATE(wasm.latchkey_outcome:PLAIN)%`.
pub(super) mod log {
    use super::Host;
    use crate::responses::{EXECUTED, REPLAYED};

    /// The rule's name.
    pub(in crate::filter) const RULE: &str = "latchkey_rule";
    /// The digest under which the key is stored, which a request shares with its retries.
    pub(in crate::filter) const IDENTITY: &str = "latchkey_identity";
    /// Set if a webhook event has got the replay of an earlier delivery with another body.
    pub(in crate::filter) const BODY_DIFFERS: &str = "latchkey_body_differs";
    /// The access log's field for how the request was handled, such as `executed` or `replayed`.
    const OUTCOME: &str = "latchkey_outcome";
    /// Whether the response is a replay: `true` or `false`.
    const IS_REPLAY: &str = "latchkey_replayed";
    /// The number of the attempt that this request caused.
    const ATTEMPT: &str = "latchkey_attempt";

    pub(in crate::filter) fn answered(host: &dyn Host, outcome: &str, attempt: Option<u32>) {
        host.set_property(OUTCOME, outcome.as_bytes());
        host.set_property(IS_REPLAY, if outcome == REPLAYED { b"true" } else { b"false" });
        if let Some(number) = attempt {
            self::attempt(host, number);
        }
    }

    pub(in crate::filter) fn executed(host: &dyn Host) {
        answered(host, EXECUTED, None);
    }

    pub(in crate::filter) fn attempt(host: &dyn Host, attempt: u32) {
        host.set_property(ATTEMPT, attempt.to_string().as_bytes());
    }
}
