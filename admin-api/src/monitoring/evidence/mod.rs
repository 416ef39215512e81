//! The evidence behind the status: what each rule's and each client's requests got in the last day.
//! This file reads the statistics. `failing`, `rises`, `unguarded` and `silent` judge them.
//!
//! A `Series` is a number of requests over time, in buckets of ten seconds.

mod clients;
mod failing;
pub(super) mod measures;
pub(super) mod not_done;
mod outages;
pub(super) mod recovery;
mod rises;
mod series;
pub(super) mod silent;
pub(super) mod summary;
#[cfg(test)]
mod tests;
pub(crate) mod traffic;
pub(super) mod unguarded;

use std::collections::BTreeMap;
use std::ops::Range;

use futures_util::TryFutureExt as _;
use latchkey_api::statistics::Sums;
use latchkey_state::statistics::{Entry, Statistic, each_entry};

use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;
use crate::statistics::cache::Summary as _;
use crate::statistics::{MINUTES_MAX, add_counted};
pub(crate) use measures::RECENT_MINUTES;
pub(super) use series::Series;
use traffic::{AllTraffic, Namespaces, PERIOD_S, RuleTraffic, Traffic};

/// Fewer errors are no outage, and no run of stored errors.
const INCIDENT_MIN: u64 = 10;

/// How serious a line of the status is, the worst first. `Urgent` and `Act` need a person, and a
/// `Note` only informs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Urgent,
    Act,
    Note,
}

#[derive(Default)]
pub(super) struct Evidence {
    pub(super) now_s: u64,
    /// The last [`RECENT_MINUTES`].
    pub(super) recent: Range<u64>,
    /// Their sums for each ten seconds, and for each rule.
    pub(super) by_time: BTreeMap<u64, Sums>,
    pub(super) by_rule: BTreeMap<String, Sums>,
    /// The whole day's traffic, by namespace.
    pub(super) namespaces: Namespaces,
}

impl Evidence {
    pub(super) async fn read(admin: &Admin, scope: &Scope) -> ApiResult<Self> {
        let (_, day) = admin.statistics.window(MINUTES_MAX);
        let (_, recent) = admin.statistics.window(RECENT_MINUTES);
        // Whole periods before the recent minutes come from a cache. The rest is read from the
        // store.
        let past = day.start.next_multiple_of(PERIOD_S)..recent.start - recent.start % PERIOD_S;

        let mut evidence = Self { now_s: admin.statistics.now_s(), ..Self::default() };
        let Self { by_time, by_rule, namespaces, .. } = &mut evidence;
        // The traffic after the cached periods. It is joined last, to keep the order of time.
        let mut latest = Namespaces::new();
        let mut join = |period: &[(String, Traffic)]| {
            for (name, traffic) in period.iter().filter(|(name, _)| scope.has(name)) {
                namespaces.entry(name.clone()).or_default().join(traffic);
            }
            Ok(())
        };

        let add = |entry: Entry<'_>| match entry {
            // Where requests came from, such as gateways' workers and unguarded paths.
            Entry::Sources(sources) => AllTraffic.add_sources(&mut latest, sources),
            Entry::Counted(counted) => {
                let unused_from_s = 0;
                AllTraffic.add(&mut latest, unused_from_s, counted);
                if scope.has(counted.namespace) && recent.contains(&counted.at_s) {
                    add_counted(by_time.entry(counted.at_s).or_default(), &counted);
                    add_counted(by_rule.entry(counted.rule.to_owned()).or_default(), &counted);
                }
            }
        };

        tokio::try_join!(
            admin.past_traffic.each(&admin.driver, &AllTraffic, past.clone(), &mut join),
            each_entry(&admin.driver, past.end..recent.end, add).err_into(),
        )?;
        join(&Vec::from_iter(latest))?;
        Ok(Self { recent, ..evidence })
    }

    /// The rules with this name in all namespaces.
    pub(super) fn rules_named(&self, name: &str) -> impl Iterator<Item = &RuleTraffic> {
        self.namespaces.values().filter_map(move |traffic| traffic.rules.get(name))
    }

    pub(super) fn rules(&self) -> impl Iterator<Item = (&String, &RuleTraffic)> {
        self.namespaces.values().flat_map(|traffic| &traffic.rules)
    }

    /// Whether a working `rule` has had too few `errors` within `time` for an incident, if each
    /// stranger (a client without successes) counts once.
    pub(super) fn are_few(&self, rule: &str, errors: &[Statistic], time: &Range<u64>) -> bool {
        let mut counted = 0;
        for client in self.rules_named(rule).flat_map(|rule| rule.clients.values()) {
            let own = client.of(errors).sum(time);
            counted += if client.successes.total() == 0 { own.min(1) } else { own };
        }
        counted < INCIDENT_MIN && self.has_worked(rule)
    }

    /// Whether any service has answered with an error in the recent minutes.
    pub(super) fn has_recent_service_errors(&self) -> bool {
        self.by_rule.values().any(|sums| sums.service_errors() > 0)
    }

    /// Whether `rule` has had a sure success in the last day.
    pub(super) fn has_worked(&self, rule: &str) -> bool {
        self.rules_named(rule).any(|rule| rule.sure_successes.total() > 0)
    }
}
