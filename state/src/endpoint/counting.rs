//! Adds the request counts that gateways send to the statistics, and to the reports that operators read.

use latchkey_core::time::StoreTime;

use super::reports::{Counted, Results};
use super::{Endpoint, Inner};
use crate::StoreError;
use crate::statistics::{NO_RULE, Note, OTHERS, Report, Statistic, seconds};

impl Endpoint {
    /// The step of [`Self::flush`] that adds up the gateways' counts of request results, and writes the statistics.
    ///
    /// # Errors
    /// If the store cannot be reached. The next call writes the rest.
    pub async fn flush_statistics(&self, is_last: bool) -> Result<(), StoreError> {
        let Inner { driver, statistics, result_reports, client_reports, .. } = &*self.0;
        let count = |report: &Report| {
            for count in &report.counts {
                let names = [&*report.namespace, &count.rule, &count.client];
                statistics.add(report.at_s, names, Statistic::Result(count.result), count.requests);
            }
            client_reports.note_results(driver.moment().now, report);
        };
        let counted = result_reports.flush(driver, count).await;
        statistics.flush(driver).await?;
        statistics.flush_hours(driver, is_last).await?;
        counted
    }

    pub(super) fn count_reports(&self, namespace: &str, counted: Counted) {
        if !self.0.notes {
            return;
        }
        let Inner { driver, statistics, result_reports, .. } = &*self.0;
        let now = driver.moment().now;
        statistics.note_waits(now, &counted.waited);
        self.note_for_reports(now, &counted.waited);
        for event in &counted.differing_events {
            statistics.note_differing_event(now, [namespace, &event.rule, &event.client]);
        }
        let Some(results) = counted.results else {
            return statistics.infer_results(now, &counted.waited);
        };
        for Results { id, ago_us, counts } in results {
            let at_s = seconds(StoreTime(now.0.saturating_sub(ago_us)));
            result_reports.put(&id, Report { namespace: namespace.to_owned(), at_s, counts });
        }
    }

    pub(super) fn note_for_reports(&self, now: StoreTime, notes: &[Note]) {
        self.0.conflicts.note(now, notes);
        self.0.client_reports.note(now, notes);
        self.0.replayed_errors.note(now, notes);
    }

    /// Counts a call with a wrong token. Its gateway can report nothing, so this is the only sign that the gateway's
    /// clients get errors.
    pub(super) fn count_rejected_call(&self) {
        if self.0.notes {
            let now_s = seconds(self.0.driver.moment().now);
            self.0.statistics.add(now_s, ["", NO_RULE, OTHERS], Statistic::RejectedCalls, 1);
        }
    }
}
