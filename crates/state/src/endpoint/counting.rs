//! Adds the request counts that gateways send to the statistics, and to the reports that operators
//! read.
//!
//! A gateway repeats a call whose reply was lost, perhaps to another server. So a server first
//! stores a *receipt* with the call's id, and counts the call only if that receipt is new.

use std::time::Duration;

use futures_util::future::join_all;
use latchkey_core::time::{StoreTime, micros};
use latchkey_core::wire::state_v1::Observation;

use super::receipts::RECEIPTS_AT_ONCE;
use super::reports::Call;
use super::{Endpoint, Inner};
use crate::reports::observations::Reported;
use crate::reports::refused_events::Refusals;
use crate::statistics::{NO_RULE, Note, OTHERS, Report, Statistic, seconds};
use crate::{Name, StoreError};

/// The furthest that reported counts are backdated, in s, because readers of the statistics assume
/// that older time buckets no longer change.
const AGE_MAX_S: u64 = 90;

impl Endpoint {
    /// The step of [`Self::flush`] that adds up the gateways' counts of request results, and writes
    /// the statistics.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush_statistics(&self, is_last: bool) -> Result<(), StoreError> {
        let Inner { driver, statistics, receipts, .. } = &*self.0;
        let counted = self.count_once(&receipts.names()).await;
        statistics.flush(driver).await.inspect_err(|_| driver.forget_proof_of_space())?;
        statistics.flush_hours(driver, is_last).await?;
        counted
    }

    /// Counts a gateway's call, unless a server has counted it already. A call with observed
    /// requests or refused webhooks is stored before this returns. One with nothing but counts
    /// waits in memory for the next flush.
    pub(super) async fn take_call(&self, call: Call) -> Result<(), StoreError> {
        // An empty call has nothing to count twice, so it needs no receipt.
        if call.is_empty() {
            return self.count_call(call).await;
        }

        let needs_store = call.needs_store();
        let Some(name) = self.0.receipts.put(call) else {
            return Err(StoreError::Down("too many reports wait for it".to_owned()));
        };
        if !needs_store {
            return Ok(());
        }

        // Once the receipt is written, the work must go on even if the gateway hangs up.
        let endpoint = self.clone();
        let counted = tokio::spawn(async move { endpoint.count_once(&[name]).await }).await;
        counted.unwrap_or_else(|error| Err(StoreError::Down(error.to_string())))
    }

    /// Writes the receipts with these `names`, and counts the calls that no server has counted yet.
    async fn count_once(&self, names: &[Name]) -> Result<(), StoreError> {
        for chunk in names.chunks(RECEIPTS_AT_ONCE) {
            let calls = self.0.receipts.take_new(&self.0.driver, chunk).await;
            // A call is an error if its receipt could not be written.
            let counting =
                calls.into_iter().map(|call| async move { self.count_call(call?).await });
            for result in join_all(counting).await {
                result?;
            }
        }
        Ok(())
    }

    /// Adds `call` to the statistics, and stores its observed requests and refused webhooks. The
    /// caller has made sure that no other server counts it.
    async fn count_call(&self, mut call: Call) -> Result<(), StoreError> {
        let now = self.0.driver.moment().now;
        if self.0.stores_statistics {
            self.count_in_memory(&mut call, now);
        }

        let Call { bytes, arrived_at, mut reported, .. } = call;
        add_to_ages(&mut reported, now.since(arrived_at));

        let namespace = reported.namespace.clone();
        let refusals = std::mem::take(&mut reported.refusals);
        let result = self.store_reports(reported, &namespace, &refusals).await;

        // The gateway will repeat the failed call, but servers will skip that copy, because its
        // receipt exists. So queue the refused webhook events here, as a call with a new id.
        if result.is_err() && !refusals.is_empty() {
            self.0.receipts.put(Call {
                id: fastrand::u128(..).to_be_bytes().to_vec(),
                bytes,
                arrived_at: now,
                reported: Reported { namespace, refusals, ..Reported::default() },
                ..Call::default()
            });
        }
        result
    }

    /// Stores the requests that ran in observe mode, and then the refused events.
    async fn store_reports(
        &self,
        reported: Reported,
        namespace: &str,
        refusals: &[Observation],
    ) -> Result<(), StoreError> {
        let Inner { driver, statistics, observations, .. } = &*self.0;
        // `lost` counts the observed requests that the gateway could not report.
        if !reported.observations.is_empty() || !reported.lost.is_empty() {
            observations.note(driver, statistics, reported).await?;
        }
        Refusals::note(driver, namespace, refusals).await
    }

    /// Adds the counts in `call` to this server's statistics and reports, without asking the store.
    fn count_in_memory(&self, call: &mut Call, now: StoreTime) {
        let statistics = &self.0.statistics;
        let namespace = &call.reported.namespace;
        let now_s = seconds(now);

        statistics.note_waits(now, &call.waited);
        self.note_for_reports(now, &call.waited);

        for event in &call.differing_events {
            statistics.note_differing_event(now, [namespace, &event.rule, &event.client]);
        }

        if let Some(report) = &mut call.results {
            // A late report counts at a later time, but keeps its true time in `began_s`.
            let began_s = report.at_s;
            report.at_s = report.at_s.max(now_s.saturating_sub(AGE_MAX_S));
            statistics.note_report(report, began_s);
            self.0.client_reports.note_results(now, report);
        }

        if let Some(sender) = &call.sender {
            let requests = call.results.as_ref().map_or(0, Report::guarded_requests);
            // The time at which the report's requests were counted above.
            let first_s = call.results.as_ref().map_or(now_s, |report| report.at_s);
            statistics.with_sources(now_s, namespace, |sources| {
                sources.add_call(first_s, now_s, &sender.node, sender.worker, requests)
            });
        }
    }

    /// Passes `notes`, each about one answered operation, to the reports that name keys and
    /// clients.
    pub(super) fn note_for_reports(&self, now: StoreTime, notes: &[Note]) {
        self.0.conflicts.note(now, notes);
        self.0.client_reports.note(now, notes);
        self.0.replayed_errors.note(now, notes);
        self.0.replayed_keys.note(now, notes);
        self.0.stored_errors.note(now, notes);
    }

    /// Counts a call with a wrong token. Its gateway can report nothing, so this is the only sign
    /// that the gateway's clients get errors.
    pub(super) fn count_rejected_call(&self) {
        if self.0.stores_statistics {
            let now_s = seconds(self.0.driver.moment().now);
            let unknown_caller = ["", NO_RULE, OTHERS];
            self.0.statistics.add(now_s, unknown_caller, Statistic::RejectedCalls, 1);
        }
    }
}

/// Makes each report older by the time that its call has waited for its receipt.
fn add_to_ages(reported: &mut Reported, waited: Duration) {
    for (observation, _run) in &mut reported.observations {
        observation.ago_us = observation.ago_us.saturating_add(micros(waited));
    }
    for refusal in &mut reported.refusals {
        refusal.ago_us = refusal.ago_us.saturating_add(micros(waited));
    }
}
