//! The filter's metrics in Envoy's statistics.
//!
//! Each `define` makes a new id, even for the same name, so they are defined once per root context.
//! Envoy never deletes metrics, so they have no names of keys, clients or paths.

use std::cell::Cell;
use std::rc::Rc;

use super::host::{Host, MetricType};
use crate::metric::{EXECUTIONS_IN_FLIGHT, Metric, Unguarded};

pub(super) struct Metrics {
    host: Rc<dyn Host>,
    counters: Vec<(Metric, u32)>,
    executions_in_flight: Option<u32>,
    in_flight: Cell<i64>,
    /// Counts for the next call to the state.
    unguarded: Cell<Unguarded>,
}

impl Metrics {
    pub(super) fn define(host: Rc<dyn Host>) -> Self {
        let counter = |metric: Metric| {
            host.define_metric(MetricType::Counter, metric.name()).map(|id| (metric, id))
        };
        Self {
            counters: Metric::ALL.into_iter().filter_map(counter).collect(),
            executions_in_flight: host.define_metric(MetricType::Gauge, EXECUTIONS_IN_FLIGHT),
            in_flight: Cell::new(0),
            unguarded: Cell::default(),
            host,
        }
    }

    pub(super) fn count(&self, metric: Metric) {
        self.unguarded.set(self.unguarded.get().with(metric));
        self.add(metric, 1);
    }

    pub(super) fn add(&self, metric: Metric, n: usize) {
        if let Some((_, id)) = self.counters.iter().find(|(it, _)| *it == metric)
            && n > 0
        {
            self.host.add(*id, i64::try_from(n).unwrap_or(i64::MAX));
        }
    }

    /// Takes the counts of requests without a claim.
    pub(super) fn take_unguarded(&self) -> Unguarded {
        self.unguarded.take()
    }

    /// All workers share the gauge, so each adds only its own change.
    pub(super) fn in_flight(&self, now: usize) {
        let now = i64::try_from(now).unwrap_or(i64::MAX);
        let change = now.saturating_sub(self.in_flight.get());
        if change != 0
            && let Some(id) = self.executions_in_flight
        {
            self.host.add(id, change);
            self.in_flight.set(now);
        }
    }
}
