//! The state that a worker's HTTP streams share with their Proxy-Wasm root context.
//!
//! A *stream* is one client's request and its response, and ends if the client hangs up. The *root
//! context* outlives the streams: it calls the server, and then answers or resumes them. An
//! *execution* is its work on one request. All of them run on one thread.
//!
//! Most of this state is saved by a stream's id in one callback, and needed in a later one. A panic
//! would end all of the worker's requests, so a failed `try_borrow` skips the step instead.
//! `replies` has the methods that adapt errors and replays to their client.

mod replies;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use latchkey_core::config::{Config, Execute, Limits, RuleMode};
use latchkey_core::fingerprint::Secret;
use latchkey_core::record::ExecutionId;
use latchkey_core::request::key_echo::KeyEcho;
use latchkey_core::request::recipient::Recipient;

use super::arriving::Arriving;
use super::bodies::BodyWatchdog;
use super::host::{Host, IdMap};
use super::logins::Logins;
use super::mailbox::Mailbox;
use super::metrics::Metrics;
use super::observations::Observations;
use super::reply::SentHeaders;
use super::results::Results;
use super::revisions::Revision;
use super::timings::Timings;
use super::uploads::Uploads;
use crate::engine::{Ledger, QUEUED_MAX, Usage};
use crate::responses::Reader;

/// The name of a value (filter state) that Envoy keeps with a forwarded request. If Envoy follows a
/// redirect itself, it starts a new stream, which this value tells from a new request.
pub(super) const REDIRECT_MARKER: &str = "latchkey_pass";

/// 2^64 and 2^128 divided by the golden ratio: the steps between one jitter or execution id and the
/// next. Both are odd, so a sequence repeats no value before it has had them all.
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
    /// The name under which the server knows this Envoy.
    pub(super) gateway: String,
    pub(super) mailbox: Mailbox,
    pub(super) metrics: Metrics,
    /// Background reports that wait for a call to the server.
    pub(super) observations: Observations,
    /// Counts requests by what their clients got.
    pub(super) results: Results,
    pub(super) body_watchdog: BodyWatchdog,
    /// The memory of request bodies that are not complete yet.
    pub(super) arriving: Arriving,
    /// The memory of whole requests that wait for the names of their clients.
    pub(super) unnamed: Arriving,
    /// The beginnings of large uploads whose rule is not known yet.
    pub(super) uploads: Uploads,
    /// What services have said about who calls, and what waits for that.
    pub(super) logins: Logins,
    /// The JSON of each rule, from which a server makes the rule that fits an observed request.
    /// Empty if no rule observes.
    pub(super) written_rules: Vec<String>,
    pub(super) timings: Timings,
    /// Set if the rules come from a file of their own.
    pub(super) revision: Option<Rc<Revision>>,
    /// Whether the configuration stops any request: a rule enforces, or something is paused.
    pub(super) may_stop_requests: bool,
    /// Whether Envoy's router may send a guarded request, and not the filter. That takes a rule in
    /// attached mode, or a direct rule that has met a route without a cluster.
    pub(super) uses_router: Cell<bool>,
    /// The worker's id. It is random, so that the filter state that marks a redirected request
    /// cannot be forged.
    worker: [u8; 16],
    requests: RefCell<IdMap<RequestState>>,
    /// The content types to restore on local replies, by stream. Envoy changes some of them.
    content_types: RefCell<IdMap<ContentType>>,
    /// The headers of the filter's replies that the route may repeat, by stream.
    reply_headers: RefCell<IdMap<SentHeaders>>,
    /// The guarded streams whose clients need errors as gRPC-Web, Connect or HTML. Saved early,
    /// because later filters change the request's headers.
    readers: RefCell<IdMap<Reader>>,
    /// The requests whose replay must be checked or adapted first (unauthenticated webhook events
    /// and JSON-RPC), by stream.
    recipients: RefCell<IdMap<SavedRecipient>>,
    /// The engine's memory use after it last ran, plus the requests that were submitted since.
    memory: RefCell<Ledger>,
    /// The clients for which the engine had no room after it last ran.
    refused_clients: RefCell<Rc<BTreeSet<String>>>,
    /// The jitter for the next Retry-After.
    jitter: Cell<u64>,
    /// The id of the next execution.
    next_execution: Cell<u128>,
}

/// The `Content-Type` that a local reply must have.
pub(super) enum ContentType {
    Present(Vec<u8>),
    Absent,
}

struct SavedRecipient {
    recipient: Recipient,
    /// The index of the request's rule.
    rule: usize,
}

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
        let may_stop_requests = !config.paused.is_empty()
            || config.rules.iter().any(|rule| rule.mode == RuleMode::Enforce);
        let has_attached_rule = config.rules.iter().any(|rule| rule.execute == Execute::Attached);
        let results = Results::new(Rc::clone(&host), &config);
        let metrics = Metrics::define(host);

        // Each worker starts its jitter sequence at a different value.
        let (seed, _) = u128::from_be_bytes(worker).overflowing_shr(u64::BITS);
        let first_jitter = u64::try_from(seed).unwrap_or(0);

        Self {
            config,
            secrets,
            gateway,
            mailbox: Mailbox::new(queue),
            metrics,
            observations: Observations::default(),
            results,
            body_watchdog: BodyWatchdog::default(),
            arriving: Arriving::default(),
            unnamed: Arriving::default(),
            uploads: Uploads::default(),
            logins: Logins::default(),
            written_rules: Vec::new(),
            timings: Timings::default(),
            revision: None,
            may_stop_requests,
            uses_router: Cell::new(has_attached_rule),
            worker,
            requests: RefCell::default(),
            content_types: RefCell::default(),
            reply_headers: RefCell::default(),
            readers: RefCell::default(),
            recipients: RefCell::default(),
            memory: RefCell::default(),
            refused_clients: RefCell::default(),
            jitter: Cell::new(first_jitter),
            next_execution: Cell::new(u128::from_be_bytes(first_execution)),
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

    /// Drops everything that is saved for an HTTP stream, and returns the last state of its
    /// request.
    pub(super) fn remove_stream(&self, stream: u32) -> Option<RequestState> {
        let _ = self.take_content_type(stream);
        let _ = self.take_reply_headers(stream);
        if let Ok(mut readers) = self.readers.try_borrow_mut() {
            readers.remove(&stream);
        }
        let _ = self.take_recipient(stream);
        self.timings.remove(stream);

        self.requests.try_borrow_mut().ok()?.remove(&stream)
    }

    /// Reserves room for a request of `client` with a body of `size` bytes, as an execution or in
    /// the engine's queue. Returns false if that would exceed a limit.
    ///
    /// This comes before copying the body, so that a refusal is cheap, and many large bodies cannot
    /// fill the VM before the engine counts them. Nothing releases a reservation:
    /// [`Self::set_usage`] replaces them all.
    pub(super) fn reserve_memory(&self, client: &str, size: usize) -> bool {
        if self.refused_clients.try_borrow().is_ok_and(|refused| refused.contains(client)) {
            return false;
        }

        let executions_max = self.config.limits.executions_max.saturating_add(QUEUED_MAX);
        let limits = Limits { executions_max, ..self.config.limits };
        let Ok(mut memory) = self.memory.try_borrow_mut() else { return false };
        memory.add(client, size as u64, &limits)
    }

    /// Replaces all reservations with the engine's own count, which by now includes their requests.
    pub(super) fn set_usage(&self, usage: Usage, refused_clients: &Rc<BTreeSet<String>>) {
        if let Ok(mut ledger) = self.memory.try_borrow_mut() {
            *ledger = Ledger::of(usage);
        }
        if let Ok(mut refused) = self.refused_clients.try_borrow_mut() {
            refused.clone_from(refused_clients);
        }
    }

    /// The jitter for the next `Retry-After`. Multiples of the golden ratio (a Weyl sequence)
    /// spread more evenly than random numbers.
    pub(super) fn next_jitter(&self) -> u64 {
        let jitter = self.jitter.get();
        self.jitter.set(jitter.wrapping_add(GOLDEN_RATIO));
        jitter
    }

    /// The id of a new execution. Each worker starts at a random 128-bit number, so ids do not
    /// collide.
    pub(super) fn next_execution_id(&self) -> ExecutionId {
        let id = self.next_execution.get();
        self.next_execution.set(id.wrapping_add(GOLDEN_RATIO_LONG));
        ExecutionId(id.to_be_bytes())
    }

    /// Encodes the filter state by which a forwarded request is recognised after an internal
    /// redirect.
    ///
    /// It has the worker's id (16 bytes), the execution's id and the limit of the response's body
    /// (8 bytes each), and then `key_echo`: what is needed to give the client its own key back if
    /// the response echoes the upstream's key.
    pub(super) fn encode_redirect_marker(&self, sent: Sent, key_echo: &KeyEcho) -> Vec<u8> {
        let execution = sent.execution.to_be_bytes();
        let body_max_bytes = (sent.response_body_max_bytes as u64).to_be_bytes();
        [&self.worker[..], &execution, &body_max_bytes, &key_echo.to_bytes()].concat()
    }

    /// `None` if the `marker` is invalid, or is not from this root context.
    pub(super) fn decode_redirect_marker(&self, marker: &[u8]) -> Option<(Sent, KeyEcho)> {
        let rest = marker.strip_prefix(&self.worker[..])?;
        let (execution, rest) = rest.split_first_chunk()?;
        let (body_max_bytes, key_echo) = rest.split_first_chunk()?;

        let sent = Sent {
            execution: u64::from_be_bytes(*execution),
            response_body_max_bytes: usize::try_from(u64::from_be_bytes(*body_max_bytes)).ok()?,
        };
        Some((sent, KeyEcho::from_bytes(key_echo)?))
    }
}
