//! How many keys need a decision, by rule.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::statistics::{NO_RULE, RULES_MAX};
use latchkey_state::{Driver, StoreError};
use tokio::sync::Mutex;

use latchkey_admin_api::{OPEN_CHUNK, OPEN_READ_MAX};

/// How old the numbers may be. Prometheus usually asks every 15 s or more.
const FRESH: Duration = Duration::from_secs(10);

type ByRule = BTreeMap<String, u64>;

/// Counts held keys, at most once within [`FRESH`].
pub(super) struct HeldKeys {
    driver: Arc<Driver>,
    last: Mutex<Option<(Instant, ByRule)>>,
}

impl HeldKeys {
    pub(super) fn new(driver: Arc<Driver>) -> Self {
        Self { driver, last: Mutex::default() }
    }

    /// The numbers of the first [`RULES_MAX`] rules by name. [`NO_RULE`] has those of all others,
    /// and is always there.
    pub(super) async fn by_rule(&self) -> Result<ByRule, StoreError> {
        let mut last = self.last.lock().await;
        if let Some((began, held)) = &*last
            && began.elapsed() < FRESH
        {
            return Ok(held.clone());
        }
        let began = Instant::now();
        let held = bounded(self.read().await?);
        *last = Some((began, held.clone()));
        Ok(held)
    }

    async fn read(&self) -> Result<ByRule, StoreError> {
        let (mut held, mut read, mut after) = (ByRule::new(), 0, None);
        loop {
            let (records, next) = self.driver.open(after, OPEN_CHUNK).await?;
            let moment = self.driver.moment();
            read += OPEN_CHUNK;
            for (_, record) in records {
                if record.needs_decision(moment.now, moment.resumed_at) {
                    *held.entry(record.subject.rule).or_default() += 1;
                }
            }
            after = next;
            if after.is_none() || read >= OPEN_READ_MAX {
                return Ok(held);
            }
        }
    }
}

/// Gateways name the rules, so there may be any number.
fn bounded(held: ByRule) -> ByRule {
    let others: u64 = held.values().skip(RULES_MAX).sum();
    let mut named: ByRule = held.into_iter().take(RULES_MAX).collect();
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
