//! What the rules in observe mode would have done if they were enforced.
//!
//! Such a rule lets every request pass, and its gateway reports the request to a server after the
//! response. The server writes each request into its key's record, so duplicates are found over all
//! gateways and servers. This module counts what the records show, and lists the latest *findings*
//! for operators, such as "would have been prevented".

mod alike;
mod latest;
mod limits;
mod list;
mod orders;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::record::journal::ObservedRun;
use latchkey_core::wire::state_v1::Observation;

pub use latest::LISTED_MAX;
pub use limits::OverLimit;
pub use list::Listed;
pub use orders::ListedOrder;

use list::ListName;
use tally::{Lists, ONLY_LIST, Tally};

use crate::statistics::Statistics;
use crate::tables::dropped::Dropped;
use crate::{Driver, StoreError};

/// What the rules in observe mode would have done if they were enforced.
#[derive(Debug, Default)]
pub struct Observations(Lists);

/// What a gateway reports in one call about requests in observe mode and refused webhooks.
#[derive(Debug, Default)]
pub(crate) struct Reported {
    pub(crate) namespace: String,
    /// Each observed request, with its *run* if it has a key or an order: the claim and the result
    /// that an enforcing gateway would have sent.
    pub(crate) observations: Vec<(Observation, Option<ObservedRun>)>,
    /// The webhook events that the gateway has refused for good.
    pub(crate) refusals: Vec<Observation>,
    /// For each rule, how many requests in observe mode the gateway could not report.
    pub(crate) lost: BTreeMap<String, u64>,
}

impl Reported {
    /// The namespaces that these reports write to.
    pub(crate) fn namespaces(&self) -> impl Iterator<Item = &String> {
        let subjects =
            self.observations.iter().flat_map(|(_, run)| run).flat_map(|run| run.claim.subjects());
        [&self.namespace].into_iter().chain(subjects.map(|subject| &subject.namespace))
    }
}

// === impl Observations ===

impl Observations {
    /// The findings of observe mode in the last day, the latest first.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn list(&self, driver: &Driver) -> Result<Vec<Listed>, StoreError> {
        self.read_findings(driver, ListName::Findings).await
    }

    /// The last day's requests whose result observe mode cannot predict, with the reason in
    /// `rejected`.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn cannot_tell(&self, driver: &Driver) -> Result<Vec<Listed>, StoreError> {
        self.read_findings(driver, ListName::CannotTell).await
    }

    async fn read_findings(
        &self,
        driver: &Driver,
        name: ListName,
    ) -> Result<Vec<Listed>, StoreError> {
        let findings = self.0.findings.read(driver.side_data(), name.subject()).await?;
        Ok(findings.list())
    }

    /// The orders that were paid again in the last day, the latest first.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn orders_paid_twice(&self, driver: &Driver) -> Result<Vec<ListedOrder>, StoreError> {
        let orders = self.0.orders.read(driver.side_data(), ONLY_LIST).await?;
        Ok(orders.into_latest_first())
    }

    /// The last day's requests that would exceed a limit of their rule, the latest first.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn over_limits(&self, driver: &Driver) -> Result<Vec<OverLimit>, StoreError> {
        Ok(self.0.limits.read(driver.side_data(), ONLY_LIST).await?.into_latest_first())
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.0.findings.dropped("observations")
    }

    /// Writes the buffered lists to the store if they are due. The server's last flush (`is_last`)
    /// writes them in any case.
    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        let orders = self.0.orders.flush(driver.side_data(), is_last).await;
        let findings = self.0.findings.flush(driver.side_data(), is_last).await;
        let limits = self.0.limits.flush(driver.side_data(), is_last).await;
        findings.and(orders).and(limits)
    }

    /// Stores and counts the requests that a gateway let pass in observe mode.
    pub(crate) async fn note(
        &self,
        driver: &Driver,
        statistics: &Statistics,
        reported: Reported,
    ) -> Result<(), StoreError> {
        let namespace = &reported.namespace;
        let now = driver.moment().now;
        let mut tally = Tally::new(&self.0, statistics, namespace, now);

        // Count what the reports show without the keys' records.
        let mut observations = Vec::new();
        let mut runs = Vec::new();
        for (observation, run) in reported.observations {
            if let Some(mut run) = run {
                tally.add_response(&run);
                run.move_to_store_clock(now, Duration::from_micros(observation.ago_us));
                let identity = Identity::of(&run.claim.subject);
                tally.add_observation(&observation, Some((identity, &run.claim.subject)));
                runs.push((identity, run));
            } else {
                tally.add_observation(&observation, None);
            }
            observations.push(observation);
        }

        for (rule, count) in reported.lost {
            tally.add_lost(rule, count);
        }

        // Write the requests into their records, and count what enforcing would have done.
        for (identity, added) in driver.observe(runs).await {
            tally.count_added_runs(identity, added);
        }
        driver.bookkeeping().duplicates.note(std::mem::take(&mut tally.duplicates)).await;

        // Look for retries that no record shows, because they have a new key or none.
        alike::store_and_find_retries(driver, &tally, &observations).await
    }
}
