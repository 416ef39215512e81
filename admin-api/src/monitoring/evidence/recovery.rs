//! Tells whether a rule's errors have ended with its outage.
//!
//! An outage ends once less than half of the attempts fail, so errors can go on after it. But the
//! checks in `failing` look back for a minute, so they also find errors that have ended.

use latchkey_api::outages::Outage;
use latchkey_state::statistics::Statistic;

use super::Evidence;
use super::measures::{CALM_SHARE, Mix};
use super::series::STEP_S;

/// How a rule has fared since the end of an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Recovery {
    /// Requests still get errors, or none has finished since.
    NotSeen,
    /// Requests work, but as many have worked during the outage too.
    Begun,
    Complete,
}

impl Evidence {
    pub(crate) fn recovery_from(&self, outage: &Outage) -> Recovery {
        if self.has_errors_since(&outage.rule, outage.to_s) {
            return Recovery::NotSeen;
        }

        // An outage begins and ends in the middle of a bucket.
        let whole_buckets = outage.from_s + STEP_S..outage.to_s.saturating_sub(STEP_S);
        let completed = self.total(&outage.rule, &[Statistic::Completions]);
        match completed.since(outage.to_s) {
            0 => Recovery::NotSeen,
            since if since <= completed.sum(&whole_buckets) => Recovery::Begun,
            _ => Recovery::Complete,
        }
    }

    /// Whether the share of errors since `from_s` is too high for a finding to end: among all
    /// requests of `rule`, or among those of a client that has ever succeeded.
    fn has_errors_since(&self, rule: &str, from_s: u64) -> bool {
        let time = from_s..u64::MAX;
        let mut all = Mix { bad: 0, good: 0 };
        for client in self.rules_named(rule).flat_map(|rule| rule.clients.values()) {
            let own = Mix::of(&client.counted(client.errors()), &client.successes, &time);
            if client.successes.total() > 0 && own.share() >= CALM_SHARE {
                return true;
            }
            all.bad += own.bad;
            all.good += own.good;
        }
        all.share() >= CALM_SHARE
    }
}
