//! The engine, the state machine for a worker's requests, does no I/O. The filter runs these
//! commands for it.
//!
//! An *execution* is the filter's work on one request, from claiming its key to reporting its
//! result.

use std::rc::Rc;

use latchkey_core::config::Rule;
use latchkey_core::http::classify::Meaning;
use latchkey_core::http::hint::Hint;
use latchkey_core::request::key_echo::KeyEcho;
use latchkey_core::wire::state_v1::Waited;

use crate::metric::Metric;
use crate::request::strips_retries;
use crate::responses::HttpResponse;

/// An action that the engine asks the filter to perform in Envoy.
#[derive(Debug, PartialEq, Eq)]
pub enum Command {
    /// Send a batch of operations to the server.
    CallState {
        /// The batch's id, which comes back with the server's reply.
        batch: u64,
        /// The encoded batch of operations.
        body: Vec<u8>,
        /// The timeout of the call to the server, in ms.
        timeout_ms: u32,
    },
    /// Call the upstream.
    CallUpstream {
        /// The execution's id, which comes back with the upstream's response.
        execution: u64,
        /// The request to send, with its cluster and timeout. The engine keeps it for repeats.
        call: Rc<Call>,
    },
    /// Send a local reply to the client of an HTTP stream.
    Answer {
        /// The id of the client's HTTP stream.
        stream: u32,
        /// The response for the client.
        answer: HttpResponse,
        /// The attempt's number, if the request has claimed its key.
        attempt: Option<u32>,
    },
    /// Give many streams the same response.
    AnswerAll {
        /// The ids of the HTTP streams of the waiting duplicates.
        streams: Vec<u32>,
        /// The response that all waiting duplicates get.
        answer: HttpResponse,
    },
    /// Let Envoy's router send a stream's request.
    Forward {
        /// The id of the HTTP stream with the paused request.
        stream: u32,
        /// The execution's id, which comes back with the upstream's response.
        execution: u64,
        /// The changes to make to the request first.
        forward: Forward,
    },
    /// Release the response that a stream has paused.
    Release {
        /// The id of the HTTP stream with the paused response.
        stream: u32,
        /// Whether the response could not be stored in time.
        unstored: bool,
        /// Whether to expose Latchkey's headers to cross-origin scripts (CORS).
        expose: bool,
        /// Headers that tell the client whether to retry. `None` keeps the upstream's own advice.
        hint: Option<Hint>,
    },
    /// Let a stream's request go upstream without protection against duplicates.
    Pass {
        /// The id of the HTTP stream with the paused request.
        stream: u32,
        /// Whether to disable Envoy's retries for the request.
        sent_once: bool,
    },
    /// Remember what the service's response means, for the statistics.
    NoteMeaning {
        /// The id of the HTTP stream whose request has run.
        stream: u32,
        /// The response's meaning.
        meaning: Meaning,
    },
    /// Remember that a request has found its key running, for the statistics. A repeat changes
    /// nothing.
    NoteConflict {
        /// The id of the request's HTTP stream.
        stream: u32,
    },
    /// Tell the server which response a duplicate got after it waited for its key's outcome.
    ReportWaited(Waited),
    /// Increment one of the filter's counters.
    Count(Metric),
    /// Log a warning.
    Warn(String),
    /// Log a step of one request.
    Debug(String),
}

impl Command {
    /// Counts the request of `stream`, and lets it pass because no server has answered.
    pub(super) fn pass(stream: u32, rule: &Rule) -> [Self; 2] {
        [Self::Count(Metric::Bypassed), Self::Pass { stream, sent_once: strips_retries(rule) }]
    }
}

/// A call to the upstream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The name of the Envoy cluster to call.
    pub cluster: String,
    /// The request's headers, including pseudo headers.
    pub headers: Vec<(String, String)>,
    /// The request's body.
    pub body: Vec<u8>,
    /// The timeout of the call to the upstream, in ms.
    pub timeout_ms: u32,
}

/// What to change of a request before Envoy's router sends it.
#[derive(Debug, PartialEq, Eq)]
pub struct Forward {
    /// Restores the client's key where the response echoes the key that was sent upstream. The HTTP
    /// stream does this, because the response does not pass through the engine.
    pub key_echo: Box<KeyEcho>,
    /// Headers to take out.
    pub remove: Vec<String>,
    /// Headers to set.
    pub set: Vec<(String, String)>,
    /// The attempt's number, starting at 1.
    pub attempt: u32,
    /// The largest response body that is buffered until it is stored, in bytes.
    pub response_body_max_bytes: u32,
}
