//! The connection pool. When latency is low, each connection carries one request at a time. When latency is high,
//! requests are pipelined.
//!
//! `deadpool-postgres` does not fit, because it lends each connection to one caller. This pool shares connections by
//! load, and drops those on an old [timeline](super::primary) after a failover.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::connection::Connection;

/// The pipeline depth grows by one for each `SPACING_US` of round-trip time.
const SPACING_US: u64 = 5_000;
const DEPTH_MAX: u64 = 64;

/// Connections older than this are closed at the next periodic reconnect.
const LIFETIME: Duration = Duration::from_secs(60);

/// How much of a connection's pipeline a request occupies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Weight {
    Swap,
    /// A statement other than a compare-and-swap. It can take long, so compare-and-swaps prefer other connections.
    Query,
    /// A large write. No request is pipelined behind it.
    Large,
    /// A scan that can take seconds. No request is pipelined behind it.
    Slow,
}

#[derive(Default)]
pub(super) struct Pool {
    /// The open connections, the oldest first.
    open: VecDeque<Arc<Pooled>>,
    /// Identifies the Postgres process behind the connections, by its start time.
    instance: String,
    /// The lowest latency since the last connection was made. An average would include the disk time of writes.
    round_trip: Duration,
}

struct Pooled {
    connection: Connection,
    since: Instant,
    load: AtomicU64,
}

/// A request's slot in a connection's pipeline. Dropping it frees the slot.
pub(super) struct Place {
    on: Arc<Pooled>,
    load: u64,
    /// Whether the connection was idle when the request took this slot.
    pub(super) is_first: bool,
}

impl Pool {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    /// Adds a connection. If it reaches a different Postgres instance, the store has moved, so drops all the others.
    pub(super) fn add(&mut self, connection: Connection, instance: String, round_trip: Duration) {
        self.round_trip = round_trip;
        if self.instance != instance {
            self.open.clear();
            self.instance = instance;
        }
        self.open.push_back(Arc::new(Pooled {
            connection,
            since: Instant::now(),
            load: AtomicU64::new(0),
        }));
    }

    pub(super) const fn round_trip(&self) -> Duration {
        self.round_trip
    }

    pub(super) fn answered(&mut self, took: Duration) {
        self.round_trip = self.round_trip.min(took);
    }

    /// Ends the oldest connection, and all that are too old, but not the newest.
    pub(super) fn retire(&mut self) {
        let old = self.open.iter().filter(|it| it.since.elapsed() > LIFETIME).count();
        self.open.drain(..old.max(1).min(self.open.len().saturating_sub(1)));
    }

    /// Takes a slot on the least loaded connection. `None` if no connection has room.
    pub(super) fn take(&mut self, timeline: u32, weight: Weight) -> Option<Place> {
        self.open
            .retain(|it| !it.connection.client.is_closed() && it.connection.timeline == timeline);
        let depth = (1 + self.round_trip.as_micros() as u64 / SPACING_US).min(DEPTH_MAX);
        let loads = self.open.iter().rev().map(|it| (it.load.load(Ordering::Relaxed), it));
        let (before, on) = loads.min_by_key(|(load, _)| *load).filter(|(load, _)| *load < depth)?;
        let load = match weight {
            Weight::Swap => 1,
            Weight::Query => depth.div_ceil(4),
            Weight::Large | Weight::Slow => DEPTH_MAX,
        };
        on.load.fetch_add(load, Ordering::Relaxed);
        Some(Place { on: Arc::clone(on), load, is_first: before == 0 })
    }

    /// Removes the connection of `place` from the pool. Requests in flight continue.
    pub(super) fn close(&mut self, place: &Place) {
        self.open.retain(|it| !Arc::ptr_eq(it, &place.on));
    }

    /// Removes all connections that were opened before `time`.
    pub(super) fn close_older(&mut self, time: Instant) {
        self.open.retain(|it| it.since > time);
    }
}

impl Place {
    pub(super) fn connection(&self) -> &Connection {
        &self.on.connection
    }

    pub(super) fn is_alone(&self) -> bool {
        self.is_first && self.on.load.load(Ordering::Relaxed) == self.load
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.on.load.fetch_sub(self.load, Ordering::Relaxed);
    }
}
