//! The queue in which new requests wait before their claim: for a place among the worker's
//! executions, or for the end of an outage. The parent module decides who enters and leaves it.
//!
//! Clients take turns, so a client with one request does not wait behind another's thousands.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};

use crate::engine::memory::Ledger;
use crate::request::Guarded;

/// A request that has no execution yet. Nothing about it has reached the server.
#[derive(Debug)]
pub(in crate::engine) struct NewRequest {
    pub(in crate::engine) stream: u32,
    pub(in crate::engine) guarded: Box<Guarded>,
    /// The cluster that the route chose.
    pub(in crate::engine) cluster: Option<String>,
    /// The memory that the request uses.
    pub(in crate::engine) bytes: u64,
    pub(in crate::engine) arrived_us: u64,
    /// The arrival on [`super::delay::Delay::working_us`]'s clock.
    pub(in crate::engine) arrived_working_us: u64,
    /// Whether the worker was waiting for the server when this request entered the queue. If not,
    /// other requests had taken its place, and no outage.
    pub(in crate::engine) was_server_awaited: bool,
}

#[derive(Debug, Default)]
pub(in crate::engine) struct Queue {
    /// Each client's requests, oldest first. No list is empty.
    by_client: BTreeMap<String, VecDeque<NewRequest>>,
    /// The client that had the last turn.
    last_served: String,
    ledger: Ledger,
    /// Streams whose clients have hung up since the last [`Self::drop_gone`].
    gone: BTreeSet<u32>,
}

impl NewRequest {
    pub(in crate::engine) fn client(&self) -> &str {
        &self.guarded.claim.subject.client
    }
}

impl Queue {
    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.by_client.is_empty()
    }

    /// The number and the memory of the queued requests.
    pub(in crate::engine) const fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    pub(in crate::engine) fn has_client(&self, client: &str) -> bool {
        self.by_client.contains_key(client)
    }

    pub(in crate::engine) fn push(&mut self, request: NewRequest) {
        self.ledger.add_unchecked(request.client(), request.bytes);
        self.by_client.entry(request.client().to_owned()).or_default().push_back(request);
    }

    /// Takes the oldest request of the next client in turn whose oldest request `fits`.
    pub(in crate::engine) fn pop_next(
        &mut self,
        fits: impl Fn(&NewRequest) -> bool,
    ) -> Option<NewRequest> {
        loop {
            let last = self.last_served.as_str();
            let later_clients = self.by_client.range::<str, _>((Excluded(last), Unbounded));
            let earlier_clients =
                self.by_client.iter().take_while(|(name, _)| name.as_str() <= last);
            let (client, _) = later_clients
                .chain(earlier_clients)
                .find(|(_, requests)| requests.front().is_some_and(&fits))?;
            self.last_served.clone_from(client);

            let requests = self.by_client.get_mut(&self.last_served)?;
            let request = requests.pop_front()?;
            if requests.is_empty() {
                self.by_client.remove(&self.last_served);
            }

            self.ledger.remove(request.client(), request.bytes);
            if !self.gone.remove(&request.stream) {
                return Some(request);
            }
        }
    }

    /// Takes each client's oldest requests, for as long as they are `overdue`.
    pub(in crate::engine) fn take_overdue(
        &mut self,
        is_overdue: impl Fn(&NewRequest) -> bool,
    ) -> Vec<NewRequest> {
        let mut overdue = Vec::new();
        self.by_client.retain(|client, requests| {
            while let Some(request) = requests.pop_front_if(|request| is_overdue(request)) {
                self.ledger.remove(client, request.bytes);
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

        self.by_client.retain(|client, requests| {
            requests.retain(|request| {
                let is_gone = gone.contains(&request.stream);
                if is_gone {
                    self.ledger.remove(client, request.bytes);
                }
                !is_gone
            });
            !requests.is_empty()
        });
    }
}
