//! The names, types and help texts of the server's metrics. `docs/metrics.md` is generated from
//! them.

use latchkey_core::record::counter::Counter;

/// A metric, without its samples.
pub(super) struct Family {
    pub(super) name: &'static str,
    /// Its type in Prometheus.
    pub(super) kind: &'static str,
    pub(super) help: &'static str,
}

const fn counter(name: &'static str, help: &'static str) -> Family {
    Family { name, kind: "counter", help }
}

const fn gauge(name: &'static str, help: &'static str) -> Family {
    Family { name, kind: "gauge", help }
}

const fn histogram(name: &'static str, help: &'static str) -> Family {
    Family { name, kind: "histogram", help }
}

pub(super) const MUST_ACT: Family = gauge(
    "latchkey_must_act",
    "1 if `latchkey status` has a finding, or cannot be read. A server without the admin API does \
     not have it.",
);
pub(super) const FINDING: Family = gauge(
    "latchkey_finding",
    "1 for each finding of `latchkey status`. `urgent` is `true` or `false`. A status that cannot \
     be read is `unavailable`.",
);
pub(super) const BUILD_INFO: Family =
    gauge("latchkey_build_info", "Always 1. The label has the version.");
pub(super) const STORE_UP: Family =
    gauge("latchkey_store_up", "1 if the store answers and takes new keys, otherwise 0.");
pub(super) const UNWRITABLE: Family = gauge(
    "latchkey_store_unwritable",
    "1 if the store answers but takes no new keys, for example because it is full.",
);
pub(super) const EXPIRY: Family = gauge(
    "latchkey_expiry_timestamp_seconds",
    "When a `certificate`, a `gateway_token`, or an `admin_token` that was made for over 14 days \
     expires.",
);
pub(super) const STORE_SIZE: Family =
    gauge("latchkey_store_size_bytes", "The disk or memory that the store takes.");
pub(super) const STORE_CAPACITY: Family = gauge(
    "latchkey_store_capacity_bytes",
    "The disk of SQLite, or the maxmemory of the fullest Redis. Postgres does not tell it.",
);
pub(super) const STORE_FREE: Family =
    gauge("latchkey_store_free_bytes", "What is left of that capacity.");
pub(super) const ORDERS_PAID_TWICE: Family = counter(
    "latchkey_orders_paid_twice_total",
    "Keys that this server has listed because another key had paid the same order.",
);
pub(super) const CLOCK_JUMPS: Family = counter(
    "latchkey_store_clock_jumps_total",
    "How often the store's clock jumped by more than 2 s.",
);
pub(super) const STORE_LOST: Family = counter(
    "latchkey_store_lost_total",
    "How often the store was found empty, older, damaged or replaced.",
);
pub(super) const LOSS_OPEN: Family = gauge(
    "latchkey_store_loss_open",
    "1 while the store is damaged, or a loss is not acknowledged.",
);
pub(super) const CONNECTIONS: Family =
    gauge("latchkey_connections", "Connections to the state endpoint.");
pub(super) const GATEWAY_WORKERS: Family = gauge(
    "latchkey_gateway_workers",
    "Workers of gateways that called this server within the last minute.",
);
pub(super) const GATEWAY_EXECUTIONS: Family = gauge(
    "latchkey_gateway_executions_in_flight",
    "Running attempts of those workers at their last call to this server. They may have ended \
     since, and a worker calls several servers, so do not sum this gauge. Sum Envoy's \
     `latchkey_executions_in_flight` instead.",
);
pub(super) const BATCHES: Family =
    counter("latchkey_batches_total", "Batches of operations, by result.");
pub(super) const OPERATIONS: Family =
    counter("latchkey_operations_total", "Operations in answered batches, by kind and result.");

pub(super) const STORE_TIME: Family = histogram(
    "latchkey_store_duration_seconds",
    "How long the store took over a batch, also if it failed.",
);
pub(super) const CLAIMS: Family =
    counter("latchkey_claims_total", "Attempts that this server allowed, by rule.");
pub(super) const REQUESTS: Family = counter(
    "latchkey_requests_total",
    "Guarded requests that gateways reported to this server, by rule and outcome: `succeeded`, \
     `declined`, `failed`, `duplicates_stopped` or `unclear`.",
);
pub(super) const FOUND_RUNNING: Family = counter(
    "latchkey_found_running_total",
    "Conflicts, by rule: the part of `latchkey_requests_total` that found its key running, and \
     waited or got 409.",
);
pub(super) const MISSED: Family = counter(
    "latchkey_missed_requests_total",
    "Requests that no rule guarded, by the rule that comes close and the reason.",
);
pub(super) const UNKNOWN_RESULTS: Family = counter(
    "latchkey_unknown_results_total",
    "Requests that ended without a known result, by rule.",
);
pub(super) const QUESTIONS: Family = counter(
    "latchkey_questions_total",
    "Questions that this server has sent to services, by rule and answer: `done`, `not_done`, \
     `still_working`, `not_found`, `unclear` or `no_answer`.",
);
pub(super) const ASK_ADDRESS_FAILING: Family = gauge(
    "latchkey_ask_address_failing",
    "1 if the rule's address for questions has given no valid answer for a minute.",
);
pub(super) const DUPLICATES: Family =
    counter("latchkey_duplicates_total", "Requests that may have run twice, by rule.");
pub(super) const HELD_KEYS: Family =
    gauge("latchkey_held_keys", "Keys that need a decision, by rule.");
pub(super) const ASKING_KEYS: Family =
    gauge("latchkey_asking_keys", "Keys that wait for the service's answer, by rule.");
pub(super) const EXHAUSTED_KEYS: Family =
    gauge("latchkey_exhausted_keys", "Keys that are out of attempts, by rule.");

pub(super) const DROPPED_KEYS: Family = counter(
    "latchkey_stranger_keys_dropped_total",
    "Keys that this server dropped at `stranger_keys_max`, by rule and kind: `refused`, `failed` \
     or `held`.",
);

pub(super) const BUFFER_DROPS: Family = counter(
    "latchkey_buffer_dropped_total",
    "What this server gathered for reports and searches, and dropped instead of storing it, by \
     buffer.",
);

pub(super) const REFUSED_EVENTS: Family = counter(
    "latchkey_refused_events_total",
    "Deliveries of events that gateways refused for good, by rule and reason.",
);

pub(super) const LAST_REFUSED_EVENT: Family = gauge(
    "latchkey_last_refused_event_timestamp_seconds",
    "The Unix time of the last such delivery, if it was within a week.",
);

pub(super) const TASK_RUNS: Family = counter(
    "latchkey_background_task_runs_total",
    "Finished runs of a background task, also failed ones.",
);
pub(super) const TASK_FAILURES: Family =
    counter("latchkey_background_task_failures_total", "Runs of a background task that failed.");
pub(super) const TASK_FAILING: Family =
    gauge("latchkey_background_task_failing", "1 if the task's last run failed, otherwise 0.");
pub(super) const TASK_LAST_SUCCESS: Family = gauge(
    "latchkey_background_task_last_success_timestamp_seconds",
    "The Unix time of the task's last successful run, or 0.",
);
pub(super) const TASK_LAST_ERROR: Family = gauge(
    "latchkey_background_task_last_error",
    "Always 1. The label has the kind of the task's last error, or `none`.",
);

/// The metric of a count in the store, which is the same on all servers.
pub(super) const fn of_stored_count(count: Counter) -> Family {
    let (name, help) = match count {
        Counter::Restored => {
            ("latchkey_restored_total", "Records re-created after data loss in the store.")
        }
        Counter::SuspectedDuplicates => {
            ("latchkey_suspected_duplicates_total", "Requests that may have run twice.")
        }
        Counter::TakeOvers => (
            "latchkey_take_overs_total",
            "Retries that took over from an attempt whose lease was lost.",
        ),
        Counter::Holds => ("latchkey_holds_total", "Keys that were held."),
        Counter::ExpiredUnresolved => (
            "latchkey_expired_unresolved_total",
            "Keys that expired although their request may have had an effect, and nobody had \
             released them.",
        ),
    };
    counter(name, help)
}
