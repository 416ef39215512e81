//! The queue in which new requests wait before their claim: for a place among the worker's
//! executions, for memory for a large response, or for the end of an outage. The parent module
//! decides who enters and leaves it.
//!
//! Clients take turns, so a client with one request does not wait behind another's thousands.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use super::response_sizes::Endpoint;
use crate::engine::memory::Ledger;
use crate::request::Guarded;
use crate::time::Instant;

/// A request that has no execution yet. Nothing about it has reached the server.
#[derive(Debug)]
pub(in crate::engine) struct NewRequest {
    pub(in crate::engine) stream: u32,
    pub(in crate::engine) guarded: Box<Guarded>,
    pub(in crate::engine) endpoint: Endpoint,
    /// The cluster that the route chose.
    pub(in crate::engine) cluster: Option<String>,
    /// The memory that the request uses.
    pub(in crate::engine) bytes: u64,
    pub(in crate::engine) arrived_at: Instant,
    /// The arrival on [`super::delay::Delay::working`]'s clock.
    pub(in crate::engine) arrived_working: Duration,
    /// Whether the worker was waiting for the server when this request entered the queue. If not,
    /// the request was queued because of other requests, and not because of an outage.
    pub(in crate::engine) was_server_awaited: bool,
}

/// What a queued request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) enum WaitsFor {
    Place,
    /// Memory for its large response.
    Memory,
}

#[derive(Debug, Default)]
pub(in crate::engine) struct Queue {
    /// One line for each client.
    for_place: Lines,
    /// One line for each client and endpoint, so that no payment waits behind exports.
    for_memory: Lines,
    ledger: Ledger,
    /// Streams whose clients have hung up since the last [`Self::drop_gone`].
    gone: BTreeSet<u32>,
}

/// Lines of requests that take turns.
#[derive(Debug, Default)]
struct Lines {
    /// Each line's requests, oldest first. No line is empty.
    by_name: BTreeMap<String, VecDeque<NewRequest>>,
    /// The line that had the last turn.
    last_served: String,
}

impl NewRequest {
    pub(in crate::engine) fn client(&self) -> &str {
        &self.guarded.claim.subject.client
    }

    fn line(&self, waits_for: WaitsFor) -> Cow<'_, str> {
        match waits_for {
            WaitsFor::Place => self.client().into(),
            WaitsFor::Memory => format!("{} {}", self.client(), self.endpoint.digest).into(),
        }
    }
}

impl Lines {
    /// Takes the oldest request of the next line in turn whose oldest request `fits`.
    fn pop_next(&mut self, fits: impl Fn(&NewRequest) -> bool) -> Option<NewRequest> {
        let last = self.last_served.as_str();
        let later_lines = self.by_name.range::<str, _>((Excluded(last), Unbounded));
        let earlier_lines = self.by_name.iter().take_while(|(name, _)| name.as_str() <= last);
        let (name, _) = later_lines
            .chain(earlier_lines)
            .find(|(_, requests)| requests.front().is_some_and(&fits))?;
        self.last_served.clone_from(name);

        let requests = self.by_name.get_mut(&self.last_served)?;
        let request = requests.pop_front();
        if requests.is_empty() {
            self.by_name.remove(&self.last_served);
        }
        request
    }
}

impl Queue {
    pub(in crate::engine) fn is_empty(&self) -> bool {
        !self.has_any(WaitsFor::Place) && !self.has_any(WaitsFor::Memory)
    }

    /// The number and the memory of the queued requests.
    pub(in crate::engine) const fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Whether a request of `client` waits for a place.
    pub(in crate::engine) fn has_client(&self, client: &str) -> bool {
        self.for_place.by_name.contains_key(client)
    }

    pub(in crate::engine) fn has_any(&self, waits_for: WaitsFor) -> bool {
        match waits_for {
            WaitsFor::Place => !self.for_place.by_name.is_empty(),
            WaitsFor::Memory => !self.for_memory.by_name.is_empty(),
        }
    }

    /// Whether a request with the client and the endpoint of `request` waits for memory.
    pub(in crate::engine) fn waits_for_memory_like(&self, request: &NewRequest) -> bool {
        self.has_any(WaitsFor::Memory)
            && self.for_memory.by_name.contains_key(&*request.line(WaitsFor::Memory))
    }

    /// Puts `request` behind those in its line that have arrived before it.
    pub(in crate::engine) fn push(&mut self, request: NewRequest, waits_for: WaitsFor) {
        self.ledger.add_unchecked(request.client(), request.bytes);
        let name = request.line(waits_for).into_owned();
        let line = self.parts(waits_for).0.by_name.entry(name).or_default();
        line.insert(line.partition_point(|other| other.arrived_at <= request.arrived_at), request);
    }

    /// Takes the next request in turn that `fits`, and whose client is still there.
    pub(in crate::engine) fn pop_next(
        &mut self,
        waits_for: WaitsFor,
        fits: impl Fn(&NewRequest) -> bool,
    ) -> Option<NewRequest> {
        loop {
            let request = self.parts(waits_for).0.pop_next(&fits)?;
            self.ledger.remove(request.client(), request.bytes);
            if !self.gone.remove(&request.stream) {
                return Some(request);
            }
        }
    }

    /// Takes each line's oldest requests, for as long as they are `overdue`.
    pub(in crate::engine) fn take_overdue(
        &mut self,
        waits_for: WaitsFor,
        is_overdue: impl Fn(&NewRequest) -> bool,
    ) -> Vec<NewRequest> {
        let (lines, ledger) = self.parts(waits_for);
        let mut overdue = Vec::new();
        lines.by_name.retain(|_, requests| {
            while let Some(request) = requests.pop_front_if(|request| is_overdue(request)) {
                ledger.remove(request.client(), request.bytes);
                overdue.push(request);
            }
            !requests.is_empty()
        });
        overdue
    }

    /// Notes that the client of `stream` has hung up. If its request is queued, it will not run.
    pub(in crate::engine) fn note_gone(&mut self, stream: u32) {
        if !self.is_empty() {
            self.gone.insert(stream);
        }
    }

    /// Frees the requests whose clients have hung up. This reads the whole queue, so it waits for a
    /// tick.
    pub(in crate::engine) fn drop_gone(&mut self) {
        let gone = std::mem::take(&mut self.gone);
        if gone.is_empty() {
            return;
        }

        for lines in [&mut self.for_place, &mut self.for_memory] {
            lines.by_name.retain(|_, requests| {
                requests.retain(|request| {
                    let is_gone = gone.contains(&request.stream);
                    if is_gone {
                        self.ledger.remove(request.client(), request.bytes);
                    }
                    !is_gone
                });
                !requests.is_empty()
            });
        }
    }

    const fn parts(&mut self, waits_for: WaitsFor) -> (&mut Lines, &mut Ledger) {
        match waits_for {
            WaitsFor::Place => (&mut self.for_place, &mut self.ledger),
            WaitsFor::Memory => (&mut self.for_memory, &mut self.ledger),
        }
    }
}
