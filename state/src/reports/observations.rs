//! What rules that only observe would have done.
//!
//! Gateways report requests after their responses. The store keeps one run of each, so duplicates are
//! found over all gateways and servers. It also lists the latest findings.

mod list;

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::observe::{Comparison, PastRun, by_content, compare, kept_us, mark};
use latchkey_core::record::Record;
use latchkey_core::record::mark::Stored;
use latchkey_core::strangers::observed_runs_max;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::Observation;
use sha2::{Digest as _, Sha256};

pub use list::{LISTED_MAX, Listed, What};

use crate::allowances::{Allowances, Share};
use crate::driver::Text;
use crate::statistics::{Statistic, Statistics, seconds};
use crate::tables::buffered::Pending;
use crate::tables::dropped::Dropped;
use crate::{Collection, Driver, Kept, Name, StoreError};

/// What rules would have done.
#[derive(Debug, Default)]
pub struct Observations {
    findings: Pending<list::List>,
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
        Ok(self.findings.read(driver, &[]).await?.list())
    }

    pub(crate) fn dropped(&self) -> Dropped {
        self.findings.dropped("observations")
    }

    pub(crate) async fn flush(&self, driver: &Driver, is_last: bool) -> Result<(), StoreError> {
        self.findings.flush(driver, is_last).await
    }

    /// Whether the store may keep `run`. Unconfirmed runs of strangers have a limit.
    fn may_store(&self, namespace: &str, run: &Observation, now: StoreTime) -> bool {
        let share = Share { namespace, rule: &run.rule, lifetime_us: kept_us(run) };
        observed_runs_max(run)
            .is_none_or(|most| self.strangers_runs.admit(share, &run.name, most, now))
    }

    pub(crate) async fn note(
        &self,
        driver: &Driver,
        statistics: &Statistics,
        reported: Reported,
    ) -> Result<(), StoreError> {
        let Reported { namespace, observations, .. } = reported;
        let now = driver.moment().now;
        let found = |it: &Observation, what: What, ids: [&str; 2]| {
            statistics.add(seconds(now), [&namespace, &it.rule, &it.client], what.statistic(), 1);
            self.findings.add(&[], now, |list| list.add(now, what, (&namespace, it), ids));
        };
        let mut requests = BTreeMap::<Name, Vec<Observation>>::new();
        for it in observations {
            statistics.add(
                seconds(now),
                [&namespace, &it.rule, &it.client],
                Statistic::Observed,
                1,
            );
            if !it.rejected.is_empty() {
                found(&it, What::Rejected, ["", &it.request_id]);
            }
            if it.ran && !it.name.is_empty() && self.may_store(&namespace, &it, now) {
                for it in by_content(&it).into_iter().chain([it]) {
                    requests.entry(name(&namespace, &it.name)).or_default().push(it);
                }
            }
        }
        let firsts = requests.iter().filter_map(|(name, runs)| {
            runs.first().map(|it| (*name, text(&PastRun::new(it, now)), kept(it, now)))
        });
        let taken = driver.side_data().add_all(Collection::Observed, firsts.collect()).await;
        let (mut guarded, mut result) = mark_all(driver, &namespace, &requests).await;
        for ((name, runs), taken) in requests.into_iter().zip(taken) {
            let known = match taken {
                Ok(text) => text.and_then(|text| serde_json::from_str(&text).ok()),
                // The others are noted all the same.
                Err(error) => {
                    result = Err(error);
                    continue;
                }
            };
            let guarded = guarded.remove(&name).zip(runs.first());
            let guarded =
                guarded.and_then(|(record, it)| PastRun::guarded(record, &PastRun::new(it, now)));
            if let Some((run, kept)) = compare_all(known.or(guarded), &runs, now, found) {
                let put = |_: Option<&str>, _| (Some(Text::Put(text(&run), kept)), ());
                driver.side_data().update(Collection::Observed, name, put).await?;
            }
        }
        result
    }
}

/// Reports the runs with keys to enforcing rules. Returns the records that such rules have of them.
async fn mark_all(
    driver: &Driver,
    namespace: &str,
    requests: &BTreeMap<Name, Vec<Observation>>,
) -> (BTreeMap<Name, Record>, Result<(), StoreError>) {
    let mut keys = BTreeMap::new();
    for runs in requests.values() {
        let keyed = runs.iter().filter(|it| !it.fingerprint.is_empty());
        let success = keyed.min_by_key(|it| (it.failed, it.status == 0));
        keys.extend(success.and_then(|it| Some((Identity(it.name[..].try_into().ok()?), it))));
    }
    let (mut records, mut result) = (BTreeMap::new(), Ok(()));
    for (key, marked) in
        driver.mark(&keys, |run, found, now| mark(found, namespace, run, now)).await
    {
        match marked.map(|it| it.before.and_then(Stored::record)) {
            Ok(Some(it)) if it.subject.namespace == namespace => {
                drop(records.insert(name(namespace, &key.0), it))
            }
            Ok(_) => {}
            Err(error) => result = Err(error),
        }
    }
    (records, result)
}

/// Compares runs of one name, first with the one that is `known`. Returns the one to keep instead.
fn compare_all(
    known: Option<PastRun>,
    runs: &[Observation],
    now: StoreTime,
    found: impl Fn(&Observation, What, [&str; 2]),
) -> Option<(PastRun, Kept)> {
    let (mut last, mut replaced) = (known, None);
    for it in runs {
        let run = PastRun::new(it, now);
        let Some(before) = &last else {
            last = Some(run);
            continue;
        };
        let Comparison { finding, is_later, replaces } = compare(before, &run, kept_us(it));
        if let Some(finding) = finding {
            let ids = [before, &run].map(|it| it.request_id.as_str());
            let [first, later] = if is_later { ids } else { [ids[1], ids[0]] };
            found(it, finding.into(), [first, later]);
        }
        if replaces {
            replaced = Some((run.clone(), kept(it, now)));
            last = Some(run);
        }
    }
    replaced
}

// Texts and numbers serialise.
fn text(run: &PastRun) -> String {
    serde_json::to_string(run).unwrap_or_default()
}

fn kept(observation: &Observation, now: StoreTime) -> Kept {
    Kept::Until(now.plus(kept_us(observation)))
}

/// Namespaces share a store, but no names.
fn name(namespace: &str, name: &[u8]) -> Name {
    let digest = Sha256::new().chain_update(Sha256::digest(namespace)).chain_update(name);
    Name(digest.finalize().into())
}
