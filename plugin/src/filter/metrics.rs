//! The filter's metrics in Envoy's statistics.
//!
//! Each `define` makes a new id, even for the same name, so they are defined once per root context.
//! Envoy never deletes metrics, so they have no names of keys, clients or paths.

use std::cell::Cell;
use std::rc::Rc;

use latchkey_core::config::checksum;

use super::host::{Host, MetricType};
use crate::metric::{
    EXECUTIONS_IN_FLIGHT, EXECUTIONS_LISTENING, Metric, REJECTED_CONFIGURATION, SAFE_REQUESTS,
    STATE_REACHED_AT, UNSAFE_REQUESTS, Unguarded, WORKERS_REPORTING,
};

/// The value of the gauge [`REJECTED_CONFIGURATION`] if the latest configuration is valid. No
/// checksum is 0.
const NOTHING_REJECTED: u64 = 0;

/// Whether a request can change something, so that a drain must wait for it.
#[derive(Clone, Copy)]
pub(super) enum Effect {
    Safe,
    Unsafe,
}

pub(super) struct Metrics {
    host: Rc<dyn Host>,
    /// Each counter, with its id in Envoy.
    counters: Vec<(Metric, u32)>,
    in_flight: Gauge,
    /// Requests that have timed out, and only wait for the upstream's late response.
    listening: Gauge,
    safe_requests: Option<u32>,
    unsafe_requests: Option<u32>,
    /// Workers that have reports which no server has taken yet.
    reporting: Gauge,
    state_reached_at: Option<u32>,
    /// Counts of requests that had no key, or could not claim it, for the next call to the server.
    unguarded: Cell<Unguarded>,
}

/// One worker's contribution to an Envoy gauge. All workers share the gauge, so each adds only its
/// own delta.
pub(super) struct Gauge {
    id: Option<u32>,
    own_part: Cell<i64>,
}

impl Metrics {
    pub(super) fn define(host: Rc<dyn Host>) -> Self {
        let counters = Metric::ALL
            .into_iter()
            .filter_map(|metric| {
                Some((metric, host.define_metric(MetricType::Counter, metric.name())?))
            })
            .collect();

        Self {
            counters,
            in_flight: Gauge::define(host.as_ref(), EXECUTIONS_IN_FLIGHT),
            listening: Gauge::define(host.as_ref(), EXECUTIONS_LISTENING),
            safe_requests: host.define_metric(MetricType::Gauge, SAFE_REQUESTS),
            unsafe_requests: host.define_metric(MetricType::Gauge, UNSAFE_REQUESTS),
            reporting: Gauge::define(host.as_ref(), WORKERS_REPORTING),
            state_reached_at: host.define_metric(MetricType::Gauge, STATE_REACHED_AT),
            unguarded: Cell::default(),
            host,
        }
    }

    /// Increments the counter. A request that had no key, or could not claim it, is also added to
    /// the counts for the server.
    pub(super) fn count(&self, metric: Metric) {
        self.unguarded.set(self.unguarded.get().with(metric));
        self.add(metric, 1);
    }

    pub(super) fn add(&self, metric: Metric, count: usize) {
        if let Some((_, id)) = self.counters.iter().find(|(counter, _)| *counter == metric)
            && count > 0
        {
            self.host.add(*id, i64::try_from(count).unwrap_or(i64::MAX));
        }
    }

    /// Returns and resets the counts of requests that had no key, or could not claim it.
    pub(super) fn take_unguarded(&self) -> Unguarded {
        self.unguarded.take()
    }

    /// Publishes when a server last answered, or 0 after a failed call. `latchkey check` reads this
    /// gauge to tell whether the filter works.
    pub(super) fn state_call_ended(&self, has_succeeded: bool) {
        if let Some(id) = self.state_reached_at {
            self.host.set_gauge(id, if has_succeeded { self.host.unix_s() } else { 0 });
        }
    }

    /// Sets this root context's share of the gauges of requests in flight, and of those that wait
    /// for a late response.
    pub(super) fn set_executions(&self, in_flight: usize, listening: usize) {
        self.in_flight.set(self.host.as_ref(), in_flight);
        self.listening.set(self.host.as_ref(), listening);
    }

    /// Adds `change` to the open requests with this `effect`.
    pub(super) fn add_open_requests(&self, effect: Effect, change: i64) {
        let gauge = match effect {
            Effect::Safe => self.safe_requests,
            Effect::Unsafe => self.unsafe_requests,
        };
        if let Some(id) = gauge {
            self.host.add(id, change);
        }
    }

    /// Publishes whether this worker would lose reports if Envoy stopped now.
    pub(super) fn set_reporting(&self, has_unsent_reports: bool) {
        self.reporting.set(self.host.as_ref(), has_unsent_reports.into());
    }
}

impl Gauge {
    pub(super) fn define(host: &dyn Host, name: &str) -> Self {
        Self { id: host.define_metric(MetricType::Gauge, name), own_part: Cell::new(0) }
    }

    pub(super) fn set(&self, host: &dyn Host, own_part: usize) {
        let own_part = i64::try_from(own_part).unwrap_or(i64::MAX);
        let change = own_part.saturating_sub(self.own_part.get());
        if change != 0
            && let Some(id) = self.id
        {
            host.add(id, change);
            self.own_part.set(own_part);
        }
    }
}

/// Publishes the checksum of a `rejected` configuration as a gauge. It tells `latchkey check` that
/// the filter still runs an older configuration than the one in Envoy's config dump.
///
/// `None` means that the configuration was accepted, and resets the gauge.
pub(super) fn publish_rejection(host: &dyn Host, rejected: Option<&[u8]>) {
    if let Some(id) = host.define_metric(MetricType::Gauge, REJECTED_CONFIGURATION) {
        host.set_gauge(id, rejected.map_or(NOTHING_REJECTED, checksum));
    }
}
