//! How many keys need a decision, wait for the service's answer, or are out of attempts, by rule.

use std::collections::BTreeMap;
use std::sync::Arc;

use latchkey_core::questions::AskedRules;
use latchkey_state::driver::ReadLimits;
use latchkey_state::statistics::{NO_RULE, RULES_MAX};
use latchkey_state::{Driver, StoreError};

use super::cached::Cached;

type ByRule = BTreeMap<String, u64>;

/// The numbers of the first [`RULES_MAX`] rules by name. [`NO_RULE`] has those of all others, and
/// is always there.
#[derive(Clone)]
pub(super) struct StuckCounts {
    pub(super) held: ByRule,
    pub(super) asking: ByRule,
    pub(super) out_of_attempts: ByRule,
}

/// Counts stuck keys.
pub(super) struct StuckKeys {
    driver: Arc<Driver>,
    asked: AskedRules,
    counts: Cached<StuckCounts>,
}

impl StuckKeys {
    pub(super) fn new(driver: Arc<Driver>, asked: AskedRules) -> Self {
        Self { driver, asked, counts: Cached::default() }
    }

    /// `None` if the store fails, or if it is slow and there are no recent numbers.
    pub(super) async fn by_rule(&self) -> Option<StuckCounts> {
        let driver = self.driver.clone();
        let asked = self.asked.clone();
        self.counts.get(async move { count(&driver, &asked).await.ok() }).await
    }
}

async fn count(driver: &Driver, asked: &AskedRules) -> Result<StuckCounts, StoreError> {
    let mut held = ByRule::new();
    let mut out_of_attempts = ByRule::new();
    // Each rule whose service is asked gets a series, even with 0 keys. Alerts then know that the
    // server asks, also if the service always answers between two scrapes.
    let mut asking: ByRule = asked.deciding_rules().map(|rule| (rule.to_owned(), 0)).collect();

    let mut records = driver.open_records(ReadLimits::STUCK);
    while let Some(page) = records.next().await? {
        let moment = driver.moment();
        for (_, record) in page {
            if record.is_being_asked_about(moment.now, moment.resumed_at)
                && asked.decides(&record.subject.namespace, &record.subject.rule)
            {
                *asking.entry(record.subject.rule).or_default() += 1;
            } else if record.needs_decision(moment.now, moment.resumed_at) {
                *held.entry(record.subject.rule).or_default() += 1;
            } else if record.is_out_of_attempts(moment.now, moment.resumed_at) {
                *out_of_attempts.entry(record.subject.rule).or_default() += 1;
            }
        }
    }

    Ok(StuckCounts {
        held: bounded(held),
        asking: bounded(asking),
        out_of_attempts: bounded(out_of_attempts),
    })
}

/// Keeps [`RULES_MAX`] rules, and sums up the others under [`NO_RULE`]. Gateways name the rules, so
/// there could otherwise be any number of series.
fn bounded(counts: ByRule) -> ByRule {
    let others: u64 = counts.values().skip(RULES_MAX).sum();
    let mut named: ByRule = counts.into_iter().take(RULES_MAX).collect();
    *named.entry(NO_RULE.to_owned()).or_default() += others;
    named
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_beyond_the_limit_count_together() {
        let held = (0..RULES_MAX + 3).map(|rule| (format!("rule {rule:03}"), 2)).collect();
        let held = bounded(held);
        assert_eq!(held.len(), RULES_MAX + 1);
        assert_eq!((held[NO_RULE], held["rule 000"]), (6, 2));
        assert_eq!(bounded(ByRule::new()), ByRule::from([(NO_RULE.to_owned(), 0)]));
    }
}
