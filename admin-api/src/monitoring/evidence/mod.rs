//! The evidence behind the status: what each rule's and each client's requests got in the last day. This file reads
//! the statistics. `failing`, `unguarded` and `silent` judge them.

mod clients;
pub(super) mod failing;
mod measures;
mod outages;
mod series;
pub(super) mod silent;
#[cfg(test)]
mod tests;
mod traffic;
pub(super) mod unguarded;

use std::collections::BTreeMap;
use std::ops::Range;

use futures_util::TryFutureExt as _;
use latchkey_api::statistics::Sums;
use latchkey_core::time::HOUR_S;
use latchkey_state::statistics::{Counted, Entry, Statistic, StoredSources, each_entry};

use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;
use crate::statistics::cache::{PeriodCache, Summary};
use crate::statistics::{MINUTES_MAX, add_counted};
pub(super) use clients::Caller;
pub(super) use series::Series;
use traffic::{RuleTraffic, Traffic};

/// The minutes that the status counts. They are read anew each time, with all their clients.
pub(crate) const RECENT_MINUTES: u64 = 15;

/// Fewer errors are no outage, and no run of stored errors.
const INCIDENT_MIN: u64 = 10;

const PERIOD_S: u64 = 10 * 60;

/// How a line of the status reaches people, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Urgent,
    Act,
    Note,
}

type Namespaces = BTreeMap<String, Traffic>;

/// Asks for the traffic of these namespaces.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct TrafficIn(Scope);

pub(crate) type PastTraffic = PeriodCache<TrafficIn>;

#[derive(Default)]
pub(super) struct Evidence {
    pub(super) now_s: u64,
    /// The last [`RECENT_MINUTES`].
    pub(super) recent: Range<u64>,
    /// Their sums for each ten seconds, and for each rule.
    pub(super) by_time: BTreeMap<u64, Sums>,
    pub(super) by_rule: BTreeMap<String, Sums>,
    namespaces: Namespaces,
}

impl Evidence {
    pub(super) async fn read(admin: &Admin, scope: &Scope) -> ApiResult<Self> {
        let (now_s, question) = (admin.statistics.now_s(), TrafficIn(scope.clone()));
        let ((_, day), (_, recent)) =
            (admin.statistics.window(MINUTES_MAX), admin.statistics.window(RECENT_MINUTES));
        let past = day.start.next_multiple_of(PERIOD_S)..recent.start - recent.start % PERIOD_S;
        let (mut evidence, mut latest) =
            (Self { now_s, recent: recent.clone(), ..Self::default() }, Namespaces::new());
        let Self { by_time, by_rule, namespaces, .. } = &mut evidence;
        let mut join = |period: &[(String, Traffic)]| {
            for (name, traffic) in period {
                namespaces
                    .entry(name.clone())
                    .or_default()
                    .join(traffic, now_s.saturating_sub(HOUR_S));
            }
            Ok(())
        };
        let add = |entry: Entry<'_>| match entry {
            Entry::Sources(sources) => question.add_sources(&mut latest, sources),
            Entry::Counted(counted) => {
                question.add(&mut latest, 0, counted);
                if scope.has(counted.namespace) && recent.contains(&counted.at_s) {
                    add_counted(by_time.entry(counted.at_s).or_default(), &counted);
                    add_counted(by_rule.entry(counted.rule.to_owned()).or_default(), &counted);
                }
            }
        };
        tokio::try_join!(
            admin.past_traffic.each(&admin.driver, &question, past.clone(), &mut join),
            each_entry(&admin.driver, past.end..recent.end, add).err_into(),
        )?;
        join(&Vec::from_iter(latest))?;
        Ok(evidence)
    }

    pub(super) fn traffic(&self) -> impl Iterator<Item = &Traffic> {
        self.namespaces.values()
    }

    /// The rules with this name in all namespaces.
    pub(super) fn rules_named(&self, name: &str) -> impl Iterator<Item = &RuleTraffic> {
        self.traffic().filter_map(move |traffic| traffic.rules.get(name))
    }

    pub(super) fn rules(&self) -> impl Iterator<Item = (&str, &RuleTraffic)> {
        self.traffic().flat_map(|traffic| &traffic.rules).map(|(name, rule)| (name.as_str(), rule))
    }

    /// Whether a working `rule` has had too few `errors` within `time` for an incident, if each stranger counts once.
    pub(super) fn are_few(&self, rule: &str, errors: &[Statistic], time: &Range<u64>) -> bool {
        let mut counted = 0;
        for client in self.rules_named(rule).flat_map(RuleTraffic::callers) {
            let own = client.of(errors).sum(time);
            counted += if client.caller == Caller::Stranger { own.min(1) } else { own };
        }
        counted < INCIDENT_MIN && self.has_worked(rule)
    }

    pub(super) fn has_worked(&self, rule: &str) -> bool {
        self.rules_named(rule).any(|rule| rule.sure_successes.total() > 0)
    }

    pub(super) const fn is_in_last_minute(&self, at_s: u64) -> bool {
        at_s + 60 >= self.now_s
    }
}

impl Summary for TrafficIn {
    type Sums = Namespaces;
    type Item = (String, Traffic);

    fn period_s(&self) -> u64 {
        PERIOD_S
    }

    fn add(&self, all: &mut Namespaces, _: u64, counted: Counted<'_>) {
        if self.0.has(counted.namespace) {
            let mut sums = Sums::default();
            add_counted(&mut sums, &counted);
            all.entry(counted.namespace.to_owned()).or_default().add_counted(&counted, &sums);
        }
    }

    fn add_sources(&self, all: &mut Namespaces, sources: StoredSources<'_>) {
        if self.0.has(sources.namespace) {
            all.entry(sources.namespace.to_owned())
                .or_default()
                .add_sources(sources.start_s, sources.parse());
        }
    }

    fn items(&self, mut all: Namespaces) -> Vec<Self::Item> {
        all.values_mut().for_each(Traffic::shorten);
        all.into_iter().collect()
    }
}
