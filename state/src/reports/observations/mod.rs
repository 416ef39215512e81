//! What rules that only observe would have done.
//!
//! Gateways report requests after their responses. The store keeps one run of each, so duplicates are
//! found over all gateways and servers. It also lists the latest findings.

mod list;
mod orders;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use latchkey_core::key::identity::Identity;
use latchkey_core::observe::{
    Comparison, Finding, PastRun, by_content, compare, is_counted, kept_us, mark,
    observed_runs_max, of_resending,
};
use latchkey_core::record::Record;
use latchkey_core::record::mark::Stored;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::Observation;
use sha2::{Digest as _, Sha256};

pub use list::{LISTED_MAX, Listed, What};
pub use orders::ListedOrder;

use list::Cause;
use orders::OrderList;

use crate::allowances::{Allowances, Share};

use crate::statistics::{Statistic, Statistics, seconds};
use crate::tables::buffered::Buffered;
use crate::tables::dropped::Dropped;
use crate::tables::{RowChange, Table};
use crate::{Collection, Driver, Kept, Name, StoreError};

/// What rules would have done.
#[derive(Debug, Default)]
pub struct Observations {
    findings: Buffered<list::List>,
    orders: Buffered<OrderList>,
    strangers_runs: Allowances,
}

/// The reports of a gateway.
#[derive(Debug)]
pub(crate) struct Reported {
    pub(crate) namespace: String,
    pub(crate) observations: Vec<Observation>,
    pub(crate) refusals: Vec<Observation>,
}

// === impl Observations ===

impl Observations {
    /// The findings of the last day, the latest first.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn list(&self, driver: &Driver) -> Result<Vec<Listed>, StoreError> {
        Ok(self.findings.read(driver.side_data(), &[]).await?.list())
    }

    /// The orders that were paid again in the last day, the latest first.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn orders_paid_twice(&self, driver: &Driver) -> Result<Vec<ListedOrder>, StoreError> {
        Ok(self.orders.read(driver.side_data(), &[]).await?.list())
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.findings.dropped("observations")
    }

    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        let orders = self.orders.flush(driver.side_data(), is_last).await;
        self.findings.flush(driver.side_data(), is_last).await.and(orders)
    }

    /// Whether the store may keep `run`. Unconfirmed runs of strangers have a limit.
    fn may_store(&self, namespace: &str, run: &Observation, now: StoreTime) -> bool {
        let share = Share { namespace, rule: &run.rule, lifetime_us: kept_us(run) };
        observed_runs_max(run)
            .is_none_or(|most| self.strangers_runs.admit(share, &run.name, most, now))
    }

    /// Counts a gateway's observations, and compares each run with the earlier runs of its name and order.
    pub(crate) async fn note(
        &self,
        driver: &Driver,
        statistics: &Statistics,
        reported: Reported,
    ) -> Result<(), StoreError> {
        let Reported { namespace, observations, .. } = reported;
        let now = driver.moment().now;
        let Self { findings, orders, .. } = self;
        let tally = Tally { findings, orders, statistics, namespace: &namespace, now };
        for observation in &observations {
            tally.count(observation, Statistic::Observed);
            if !observation.rejected.is_empty() {
                tally.count(observation, Statistic::ObservedRejected);
                tally.list(observation, What::Rejected, Cause::Request);
            }
            if let Some(what) = of_resending(observation).map(What::from) {
                tally.count(observation, Statistic::ObservedResent);
                tally.count(observation, what.statistic());
                tally.list(observation, what, Cause::EnvoysRetry);
            }
        }
        let runs_by_order = orders::group(&observations);
        let runs_by_name = self.group_runs(&namespace, observations, now);
        let keys = Self::note_runs(driver, &tally, &runs_by_name).await;
        orders::note(driver, &tally, &runs_by_order).await.and(keys)
    }

    /// Marks the keys that ran, and compares each run with the earlier runs of its name.
    async fn note_runs(
        driver: &Driver,
        tally: &Tally<'_>,
        runs_by_name: &BTreeMap<Name, Runs>,
    ) -> Result<(), StoreError> {
        let Tally { namespace, now, .. } = *tally;

        // The first run of each name goes to the store, unless another server has stored a run before.
        let past_runs = Table::<PastRun>::new(driver.side_data(), Collection::Observed);
        let mut first_runs = Vec::new();
        for (name, runs) in runs_by_name {
            first_runs.push((*name, PastRun::new(&runs.first, now), kept(&runs.first, now)));
        }
        let stored_runs = past_runs.add_all(first_runs).await;
        let Marking { mut records, mut result } = mark_keys(driver, namespace, runs_by_name).await;

        let mut names = Vec::new();
        let mut uncompared: Vec<Vec<&Observation>> = Vec::new();
        for ((name, runs), stored_run) in runs_by_name.iter().zip(stored_runs) {
            let runs_to_compare: Vec<_> = match stored_run {
                Ok(Some(_)) => runs.iter().collect(),
                Ok(None) => {
                    // The key may have run before, while its rule still enforced.
                    let first_run = PastRun::new(&runs.first, now);
                    let guarded_run = records
                        .remove(name)
                        .and_then(|record| PastRun::guarded(record, &first_run));
                    tally.add(&compare_runs(guarded_run, &[&runs.first], now).found);
                    runs.later.iter().collect()
                }
                // The other names are compared all the same.
                Err(error) => {
                    result = Err(error);
                    continue;
                }
            };
            if !runs_to_compare.is_empty() {
                names.push(*name);
                uncompared.push(runs_to_compare);
            }
        }

        // Another report can replace the stored run at any moment. So a comparison counts only once its swap is done.
        let comparing = past_runs.update_all(&names, |place, stored_run, _| {
            let Compared { found, replacement } = compare_runs(stored_run, &uncompared[place], now);
            let change =
                replacement.map(|run| RowChange::Put(PastRun::new(run, now), kept(run, now)));
            (change, found)
        });
        for found in comparing.await {
            match found {
                Ok(found) => tally.add(&found),
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// The observations that ran and may be stored, by their names in the store. A run with a key can also
    /// count under the name of its content, so that a retry with a new key is found.
    fn group_runs(
        &self,
        namespace: &str,
        observations: Vec<Observation>,
        now: StoreTime,
    ) -> BTreeMap<Name, Runs> {
        let mut runs_by_name = BTreeMap::<Name, Runs>::new();
        for observation in observations {
            let has_run_with_name = observation.ran && !observation.name.is_empty();
            if !has_run_with_name || !self.may_store(namespace, &observation, now) {
                continue;
            }
            for run in by_content(&observation).into_iter().chain([observation]) {
                match runs_by_name.entry(name(namespace, &run.name)) {
                    Entry::Occupied(runs) => runs.into_mut().later.push(run),
                    Entry::Vacant(free) => {
                        free.insert(Runs { first: run, later: Vec::new() });
                    }
                }
            }
        }
        runs_by_name
    }
}

/// The runs of one name, in the order of a gateway's report.
struct Runs {
    first: Observation,
    later: Vec<Observation>,
}

impl Runs {
    fn iter(&self) -> impl Iterator<Item = &Observation> {
        std::iter::once(&self.first).chain(&self.later)
    }
}

/// Where the results of one gateway's report go.
struct Tally<'a> {
    findings: &'a Buffered<list::List>,
    orders: &'a Buffered<OrderList>,
    statistics: &'a Statistics,
    namespace: &'a str,
    now: StoreTime,
}

impl Tally<'_> {
    fn count(&self, observation: &Observation, statistic: Statistic) {
        let names = [self.namespace, &observation.rule, &observation.client];
        self.statistics.add(seconds(self.now), names, statistic, 1);
    }

    fn list(&self, observation: &Observation, what: What, cause: Cause<'_>) {
        let Self { namespace, now, .. } = *self;
        self.findings.add(&[], now, |list| list.add(now, what, namespace, observation, cause));
    }

    fn add(&self, found: &[Found<'_>]) {
        for Found { observation, finding, earlier_request_id, later_request_id } in found {
            let cause = Cause::TwoRequests { earlier: earlier_request_id, later: later_request_id };
            let what = What::from(*finding);
            self.list(observation, what, cause);
            if is_counted(*finding, observation) {
                self.count(observation, what.statistic());
            }
        }
    }
}

/// What [`mark_keys`] has found.
struct Marking {
    /// The records that enforcing rules have of the keys, by the names of the keys' runs.
    records: BTreeMap<Name, Record>,
    /// The last error, if a key could not be marked.
    result: Result<(), StoreError>,
}

/// Leaves a mark for each key that ran, so that the key does not run again once its rule enforces.
async fn mark_keys(
    driver: &Driver,
    namespace: &str,
    runs_by_name: &BTreeMap<Name, Runs>,
) -> Marking {
    let mut run_by_key = BTreeMap::new();
    for runs in runs_by_name.values() {
        let runs_with_key = runs.iter().filter(|run| !run.fingerprint.is_empty());
        // A success counts before a failure, and a known status before an unknown one.
        let best_run = runs_with_key.min_by_key(|run| (run.failed, run.status == 0));
        if let Some(run) = best_run
            && let Ok(identity) = run.name[..].try_into()
        {
            run_by_key.insert(Identity(identity), run);
        }
    }
    let answers =
        driver.mark(&run_by_key, |run, found, now| mark(found, namespace, run, now)).await;
    let mut marking = Marking { records: BTreeMap::new(), result: Ok(()) };
    for (key, answer) in answers {
        match answer.map(|marked| marked.before.and_then(Stored::record)) {
            Ok(Some(record)) if record.subject.namespace == namespace => {
                marking.records.insert(name(namespace, &key.0), record);
            }
            Ok(_) => {}
            Err(error) => marking.result = Err(error),
        }
    }
    marking
}

/// What [`compare_runs`] has found.
struct Compared<'a> {
    found: Vec<Found<'a>>,
    /// The run that the store should have from now on, if that is another one.
    replacement: Option<&'a Observation>,
}

/// A finding about two runs, one of which is `observation`.
struct Found<'a> {
    observation: &'a Observation,
    finding: Finding,
    earlier_request_id: String,
    later_request_id: String,
}

/// Compares each of `runs` with the run that stands for their name, which at first is `earlier_run`.
fn compare_runs<'a>(
    earlier_run: Option<PastRun>,
    runs: &[&'a Observation],
    now: StoreTime,
) -> Compared<'a> {
    let mut compared = Compared { found: Vec::new(), replacement: None };
    let mut standing_run = earlier_run;
    for &observation in runs {
        let run = PastRun::new(observation, now);
        if let Some(standing_run) = &standing_run {
            let Comparison { finding, is_later, replaces } =
                compare(standing_run, &run, kept_us(observation));
            // Gateways report after the response, so a slow first run can arrive after its retry.
            let (earlier, later) =
                if is_later { (standing_run, &run) } else { (&run, standing_run) };
            compared.found.extend(finding.map(|finding| Found {
                observation,
                finding,
                earlier_request_id: earlier.request_id.clone(),
                later_request_id: later.request_id.clone(),
            }));
            if !replaces {
                continue;
            }
        }
        compared.replacement = Some(observation);
        standing_run = Some(run);
    }
    compared
}

fn kept(observation: &Observation, now: StoreTime) -> Kept {
    Kept::Until(now.plus(kept_us(observation)))
}

/// Namespaces share a store, but no names.
fn name(namespace: &str, name: &[u8]) -> Name {
    let digest = Sha256::new().chain_update(Sha256::digest(namespace)).chain_update(name);
    Name(digest.finalize().into())
}
