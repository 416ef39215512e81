//! How many keys need a decision, wait for the service's answer, or are out of attempts, by rule.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_core::questions::AskedRules;
use latchkey_state::driver::ReadLimits;
use latchkey_state::statistics::{NO_RULE, RULES_MAX};
use latchkey_state::{Driver, StoreError};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// How old the numbers may be. Prometheus usually asks every 15 s or more.
const FRESH: Duration = Duration::from_secs(10);

/// How old they may be if counting takes longer than [`PATIENCE`]. That happens until the sweep has
/// unlisted a flood of keys that wait for a retry.
const STALE: Duration = Duration::from_secs(90);
const PATIENCE: Duration = Duration::from_millis(1_500);

type ByRule = BTreeMap<String, u64>;

/// The numbers of the first [`RULES_MAX`] rules by name. [`NO_RULE`] has those of all others, and is always there.
#[derive(Clone)]
pub(super) struct StuckCounts {
    pub(super) held: ByRule,
    pub(super) asking: ByRule,
    pub(super) out_of_attempts: ByRule,
    counted_at: Instant,
}

/// Counts stuck keys, at most once within [`FRESH`].
pub(super) struct StuckKeys {
    driver: Arc<Driver>,
    asked: AskedRules,
    last: Arc<Mutex<Option<StuckCounts>>>,
    /// Locked while the keys are counted.
    turn: Arc<Mutex<()>>,
}

impl StuckKeys {
    pub(super) fn new(driver: Arc<Driver>, asked: AskedRules) -> Self {
        Self { driver, asked, last: Arc::default(), turn: Arc::default() }
    }

    /// `None` if the store fails, or if it is slow and there are no recent numbers.
    pub(super) async fn by_rule(&self) -> Option<StuckCounts> {
        let Ok(turn) = timeout(PATIENCE, self.turn.clone().lock_owned()).await else {
            return self.last_within(STALE).await;
        };
        if let Some(counts) = self.last_within(FRESH).await {
            return Some(counts);
        }
        // A separate task goes on if this scrape gives up, so that the next one gets the numbers.
        let (driver, asked, last) = (self.driver.clone(), self.asked.clone(), self.last.clone());
        let counting = tokio::spawn(async move {
            let counts = count(&driver, &asked).await.ok();
            last.lock().await.clone_from(&counts);
            drop(turn);
            counts
        });
        match timeout(PATIENCE, counting).await {
            Ok(counted) => counted.ok().flatten(),
            Err(_) => self.last_within(STALE).await,
        }
    }

    async fn last_within(&self, age: Duration) -> Option<StuckCounts> {
        self.last.lock().await.clone().filter(|counts| counts.counted_at.elapsed() < age)
    }
}

async fn count(driver: &Driver, asked: &AskedRules) -> Result<StuckCounts, StoreError> {
    let (mut held, mut out_of_attempts) = (ByRule::new(), ByRule::new());
    // The alerts see by these series that the server asks, also if the service answers between two scrapes.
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
    let (held, asking, out_of_attempts) =
        (bounded(held), bounded(asking), bounded(out_of_attempts));
    Ok(StuckCounts { held, asking, out_of_attempts, counted_at: Instant::now() })
}

/// Gateways name the rules, so there may be any number.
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
