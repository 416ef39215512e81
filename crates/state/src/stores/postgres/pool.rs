//! The connection pool. When latency is low, each connection carries one request at a time. When
//! latency is high, requests are pipelined.
//!
//! `deadpool-postgres` does not fit, because it lends each connection to one caller. This pool
//! shares connections by load, and drops those on an old [timeline](super::primary) after a
//! failover.
//!
//! A connection's *load* is the sum of the weights of its requests in flight. It takes another
//! request while its load is below the pipeline's *depth*: 1 if a round trip takes less than 5 ms,
//! and for example 5 if it takes 20 ms.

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
    /// A batch of compare-and-swaps, or of plain reads.
    Swap,
    /// A statement other than a compare-and-swap. It can take long, so compare-and-swaps prefer
    /// other connections.
    Query,
    /// A large write. No request is pipelined behind it.
    Large,
    /// A scan that can take seconds. No request is pipelined behind it.
    Slow,
}

#[derive(Default)]
pub(super) struct Pool {
    /// The open connections, the oldest first.
    open: VecDeque<Arc<PooledConnection>>,
    /// Identifies the Postgres process behind the connections, by its start time.
    instance: String,
    /// The lowest latency since the last connection was made. An average would include the disk
    /// time of writes.
    round_trip: Duration,
}

struct PooledConnection {
    connection: Connection,
    opened_at: Instant,
    /// How much of the pipeline the requests in flight occupy. A compare-and-swap counts as 1.
    load: AtomicU64,
}

/// A request's slot in a connection's pipeline. Dropping it frees the slot.
pub(super) struct Slot {
    pooled: Arc<PooledConnection>,
    load: u64,
    /// Whether the connection was idle when the request took this slot.
    pub(super) was_idle: bool,
}

impl Pool {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    /// Adds a connection. If it reaches a different Postgres instance, the store has moved, so
    /// drops all the others.
    pub(super) fn add(&mut self, connection: Connection, instance: String, round_trip: Duration) {
        self.round_trip = round_trip;
        if self.instance != instance {
            self.open.clear();
            self.instance = instance;
        }
        self.open.push_back(Arc::new(PooledConnection {
            connection,
            opened_at: Instant::now(),
            load: AtomicU64::new(0),
        }));
    }

    pub(super) const fn round_trip(&self) -> Duration {
        self.round_trip
    }

    pub(super) fn record_latency(&mut self, took: Duration) {
        self.round_trip = self.round_trip.min(took);
    }

    /// Ends the oldest connection, and all that are too old, but not the newest.
    pub(super) fn retire(&mut self) {
        let too_old =
            self.open.iter().filter(|pooled| pooled.opened_at.elapsed() > LIFETIME).count();
        let all_but_newest = self.open.len().saturating_sub(1);
        let at_least_oldest = too_old.max(1);
        self.open.drain(..at_least_oldest.min(all_but_newest));
    }

    /// Takes a slot on the least loaded connection. `None` if no connection has room. First drops
    /// the connections that are closed, or that were opened before a failover raised the
    /// `timeline`.
    pub(super) fn take(&mut self, timeline: u32, weight: Weight) -> Option<Slot> {
        self.open.retain(|pooled| {
            !pooled.connection.client.is_closed() && pooled.connection.timeline == timeline
        });

        // Of several connections with the same load, the newest wins.
        let (load_before, pooled) = self
            .open
            .iter()
            .rev()
            .map(|pooled| (pooled.load.load(Ordering::Relaxed), pooled))
            .min_by_key(|(load, _)| *load)?;
        let depth = (1 + self.round_trip.as_micros() as u64 / SPACING_US).min(DEPTH_MAX);
        if load_before >= depth {
            return None;
        }

        // A connection has room for `depth` swaps at once. A query takes a quarter of that room,
        // and a large or slow request takes all of it.
        let load = match weight {
            Weight::Swap => 1,
            Weight::Query => depth.div_ceil(4),
            Weight::Large | Weight::Slow => DEPTH_MAX,
        };
        pooled.load.fetch_add(load, Ordering::Relaxed);
        Some(Slot { pooled: Arc::clone(pooled), load, was_idle: load_before == 0 })
    }

    /// Removes the connection of `slot` from the pool. Requests in flight continue.
    pub(super) fn close(&mut self, slot: &Slot) {
        self.open.retain(|pooled| !Arc::ptr_eq(pooled, &slot.pooled));
    }

    /// Removes all connections that were opened before `time`.
    pub(super) fn close_older(&mut self, time: Instant) {
        self.open.retain(|pooled| pooled.opened_at > time);
    }
}

impl Slot {
    pub(super) fn connection(&self) -> &Connection {
        &self.pooled.connection
    }

    /// Whether this slot's request found the connection idle, and is still its only request.
    pub(super) fn is_alone(&self) -> bool {
        self.was_idle && self.pooled.load.load(Ordering::Relaxed) == self.load
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.pooled.load.fetch_sub(self.load, Ordering::Relaxed);
    }
}
