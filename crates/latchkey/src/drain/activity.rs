//! Reads from Envoy's statistics what a stop would cut off or lose.
//!
//! An *execution* is the filter's work on one request. It ends with a *report*, which tells a
//! server the result. After a timeout, an execution still waits for the service's *late answer*.
//! A gauge is `None` if Envoy has not shown it.

use std::collections::BTreeMap;

use latchkey_api::text::many;

use super::listeners::Managers;

/// A regular expression for the gauges that [`Activity::parse`] reads.
pub(super) const GAUGES: &str =
    "latchkey_executions|safe_requests|latchkey_workers_reporting|downstream_.._active";

#[derive(Debug, Default)]
pub(super) struct Activity {
    /// Clients' connections, also idle ones.
    pub(super) connections: u64,
    /// For each `stat_prefix`, all requests with a client: guarded, observed, and without a key.
    requests: BTreeMap<String, u64>,
    /// The requests that have passed the filter, and change nothing.
    safe_requests: u64,
    /// The requests that have passed the filter, and can change something.
    unsafe_requests: Option<u64>,
    /// The filter's executions, which outlive their clients.
    executions: Option<u64>,
    late_answers: Option<u64>,
    /// The filter's workers with reports that no server has taken yet.
    workers_reporting: Option<u64>,
    /// The Unix time of a server's last answer, or 0 after a failed call.
    state_reached_at: Option<u64>,
}

impl Activity {
    pub(super) fn parse(statistics: &str) -> Self {
        let mut activity = Self::default();
        for line in statistics.lines() {
            if let Some((name, value)) = line.rsplit_once(": ")
                && let Ok(value) = value.parse()
            {
                activity.add(name, value);
            }
        }
        activity
    }

    fn add(&mut self, name: &str, value: u64) {
        match name {
            "wasmcustom.latchkey_executions_in_flight" => self.executions = Some(value),
            "wasmcustom.latchkey_executions_listening" => self.late_answers = Some(value),
            "wasmcustom.latchkey_safe_requests" => self.safe_requests = value,
            "wasmcustom.latchkey_unsafe_requests" => self.unsafe_requests = Some(value),
            "wasmcustom.latchkey_workers_reporting" => self.workers_reporting = Some(value),
            "wasmcustom.latchkey_state_reached_at" => self.state_reached_at = Some(value),
            // Our own request. A user's listener with the prefix `admin` shares this gauge.
            "http.admin.downstream_rq_active" => {
                self.requests.insert("http.admin".to_owned(), value.saturating_sub(1));
            }
            _ if let Some(prefix) = name.strip_suffix(".downstream_rq_active") => {
                *self.requests.entry(Managers::spelled(prefix)).or_default() += value;
            }
            _ if counts_clients_connections(name) => self.connections += value,
            _ => {}
        }
    }

    /// The gauges that a drain of these `managers` needs, but that Envoy has not shown.
    pub(super) fn missing_gauges(&self, managers: &Managers) -> Vec<String> {
        let hidden = managers.prefixes.iter().filter(|prefix| !self.requests.contains_key(*prefix));
        let mut missing: Vec<_> =
            hidden.map(|prefix| format!("{prefix}.downstream_rq_active")).collect();

        let of_filter = [self.executions, self.late_answers, self.workers_reporting];
        if managers.has_filter && of_filter.contains(&None) {
            missing.push("wasmcustom.latchkey_*".to_owned());
        }
        missing
    }

    /// Whether the filter's last call to a server has failed.
    pub(super) fn reaches_no_server(&self) -> bool {
        self.state_reached_at == Some(0)
    }

    /// The work that is left, in words.
    pub(super) fn unfinished(&self) -> Vec<String> {
        let mut work = Vec::new();
        // A request that the filter has not seen may change something: its route or its listener
        // may have no filter. A crash of the filter leaves both of its gauges too high, so the
        // safe requests count only while the other gauge is shown, and is zero.
        let safe_requests = if self.unsafe_requests.is_some() { self.safe_requests } else { 0 };
        if self.requests.values().sum::<u64>() > safe_requests || self.unsafe_requests > Some(0) {
            work.push("running requests that can change something".to_owned());
        }
        if work.is_empty() && self.executions > Some(0) {
            work.push("running requests whose results are not stored yet".to_owned());
        }
        if let Some(late_answers @ 1..) = self.late_answers {
            work.push(many(late_answers, "late answer"));
        }
        if self.workers_reporting > Some(0) {
            work.push("reports that no server has taken".to_owned());
        }
        work
    }
}

fn counts_clients_connections(gauge: &str) -> bool {
    let Some(listener) = gauge.strip_prefix("listener.") else { return false };
    let is_envoys_own = listener.starts_with("admin.") || listener.starts_with("envoy_internal_");
    !is_envoys_own && listener.ends_with(".downstream_cx_active")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pods_hook_reads_the_same_gauges() {
        let deployment = include_str!("../../../../deploy/kubernetes/gateway.yaml");
        assert!(deployment.contains(&format!("/stats?filter={GAUGES}'")));
    }

    #[test]
    fn only_one_request_under_the_prefix_admin_is_our_own() {
        assert!(Activity::parse("http.admin.downstream_rq_active: 1").unfinished().is_empty());
        assert!(!Activity::parse("http.admin.downstream_rq_active: 2").unfinished().is_empty());
    }

    #[test]
    fn each_request_counts_unless_the_filter_knows_that_it_changes_nothing() {
        let has_work = |all: u64, safe: u64, not_safe: u64| {
            let gauges = format!(
                "http.edge.downstream_rq_active: {all}\n\
                 wasmcustom.latchkey_safe_requests: {safe}\n\
                 wasmcustom.latchkey_unsafe_requests: {not_safe}"
            );
            !Activity::parse(&gauges).unfinished().is_empty()
        };
        assert!(!has_work(2, 2, 0));
        assert!(has_work(2, 1, 0), "one request has skipped the filter");
        assert!(has_work(1, 5, 1), "a crash has left the gauge of safe requests too high");

        let hidden = "http.edge.downstream_rq_active: 1\nwasmcustom.latchkey_safe_requests: 5";
        assert!(!Activity::parse(hidden).unfinished().is_empty());
    }

    #[test]
    fn a_prefix_with_a_colon_is_found_in_either_spelling() {
        let mut managers = Managers::default();
        managers.add_from(&serde_json::json!({ "stat_prefix": "edge:80", "http_filters": [] }));
        for prefix in ["edge:80", "edge_80"] {
            let activity = Activity::parse(&format!("http.{prefix}.downstream_rq_active: 0"));
            assert_eq!(activity.missing_gauges(&managers), [""; 0]);
        }
    }
}
