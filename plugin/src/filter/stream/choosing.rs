//! A request whose body decides about its rule, because of `match.when`.
//!
//! If one of the possible rules enforces, Envoy buffers the body. Otherwise the body passes, and the filter copies it.

use latchkey_core::config::Rule;
use latchkey_core::request::find_key::Arrived;

use super::{HostAttributes, Progress, Stream, StreamState};
use crate::engine::Input;
use crate::filter::host::{Buffer, Turn};
use crate::filter::observations::Copied;
use crate::filter::shared::Shared;
use crate::request::{self, BodySoFar, Undecided};
use crate::responses;

/// The client to which a body is charged until its rule is known. No real client has a control character in its name.
pub(super) const UNKNOWN_CLIENT: &str = "\0";

/// A request whose rule is unknown until its body has arrived.
pub(super) struct Choosing {
    request: Box<Undecided>,
    /// The index of the first rule that may match once the body has arrived.
    rule: usize,
    /// The size of the body in Envoy's buffer.
    pub(super) buffered: usize,
    /// A copy of the request body. Set if all rules that may match are in observe mode, because Envoy then does not
    /// buffer the body.
    passed: Option<Copied>,
}

impl Stream {
    /// Starts collecting the body of a request whose headers are not enough to choose its rule.
    pub(super) fn expect_body(
        &mut self,
        shared: &Shared,
        request: Box<Undecided>,
        rule: usize,
    ) -> Turn {
        let must_wait = request.must_wait;
        if must_wait && shared.bodies.expect(self.host.as_ref(), self.id, rule) {
            return self.reject(&request::body_unavailable(), shared.config.rules.get(rule));
        }
        if must_wait {
            shared.results.begin(self.id, self.origin(shared));
        }
        let passed = (!must_wait).then(|| shared.observations.copy());
        self.state = StreamState::Choosing(Choosing { request, rule, buffered: 0, passed });
        if must_wait { Turn::Pause } else { Turn::Continue }
    }

    /// Chooses the request's rule once enough of its body has arrived. Envoy's buffer has `size`
    /// bytes: the whole body so far if the request is paused, and otherwise the next chunk.
    pub(super) fn choose(&mut self, size: usize, is_whole: bool) -> Turn {
        let state = std::mem::replace(&mut self.state, StreamState::Passed);
        let (StreamState::Choosing(mut choosing), Some(shared)) = (state, self.shared.clone())
        else {
            return Turn::Pause;
        };
        let Some(rule) = shared.config.rules.get(choosing.rule) else { return Turn::Pause };
        let bytes_max = choosing.request.bytes_max;
        let mut buffered = Vec::new();
        if let Some(passed) = &mut choosing.passed {
            if !self.body_start(size).is_some_and(|piece| passed.add(&piece)) {
                shared.observations.lose(&shared.metrics, &rule.name);
                return Turn::Continue;
            }
            if !is_whole && passed.bytes.len() <= bytes_max {
                self.state = StreamState::Choosing(choosing);
                return Turn::Continue;
            }
        } else {
            shared.bodies.came();
            choosing.buffered = size;
            if !is_whole && size <= bytes_max {
                if !shared.arriving.add(UNKNOWN_CLIENT, size, &shared.config.limits) {
                    return self.reject_overloaded(&shared, rule);
                }
                (self.state, self.arrived) = (StreamState::Choosing(choosing), Some(size));
                return Turn::Pause;
            }
            let Some(start) = self.body_start(size.min(bytes_max.saturating_add(1))) else {
                return self.reject_overloaded(&shared, rule);
            };
            buffered = start;
        }
        let bytes = choosing.passed.as_ref().map_or(&buffered, |passed| &passed.bytes);
        let arrived = if bytes.len() > bytes_max { Arrived::TooMuch } else { Arrived::Whole };
        let attributes = HostAttributes(self.host.as_ref());
        let admission = request::admit_with(
            &shared.config,
            choosing.request.headers,
            &attributes,
            BodySoFar { arrived, bytes },
        );
        // Drop the provisional rule from the statistics: with its body, the request may match another rule, or none.
        shared.results.cancel(self.id);
        self.follow(
            &shared,
            admission,
            Progress { buffered: choosing.buffered, passed: choosing.passed, is_whole },
        )
    }

    /// The first `size` bytes of the buffered request body. `None` if Envoy returns fewer bytes.
    pub(super) fn body_start(&self, size: usize) -> Option<Vec<u8>> {
        let bytes =
            if size == 0 { Vec::new() } else { self.host.buffer(Buffer::RequestBody, size) };
        (bytes.len() == size).then_some(bytes)
    }

    pub(super) fn reject_overloaded(&mut self, shared: &Shared, rule: &Rule) -> Turn {
        shared.mailbox.put(self.host.as_ref(), Input::Overloaded);
        self.reject(&responses::overloaded(rule.retry.backoff), Some(rule))
    }
}
