//! Detects traffic that has slipped out of a rule, as after a change of path: misses have replaced
//! the successes of the rule, or of one of its clients.
//!
//! A *miss* is a request that passed unguarded. Its kind names the rule that came closest, and says
//! with `may_pay` whether it could be a payment.

use std::collections::BTreeMap;

use latchkey_core::request::misses::Reason;
use latchkey_state::statistics::{MissKind, NO_RULE};

use super::Level;
use super::measures::{ENOUGH, Rise, rise};
use super::series::Series;
use super::traffic::Traffic;

pub(crate) struct Unguarded<'a> {
    pub(crate) level: Level,
    pub(crate) rule: &'a str,
    pub(crate) kind: &'a MissKind,
    /// The method and path. Empty for rare paths.
    pub(crate) request: &'a str,
    pub(crate) since_s: u64,
    pub(crate) requests: u64,
}

/// Whether a miss only reads, such as the GET of a checkout page next to a rule for POST.
pub(crate) fn is_read(kind: &MissKind, request: &str) -> bool {
    kind.reason == Reason::Method.name() && request.starts_with("GET ")
}

impl Traffic {
    pub(crate) fn unguarded(&self, now_s: u64) -> Vec<Unguarded<'_>> {
        // Paths that are too rare to be judged alone, as with names in them, count together.
        let mut misses = BTreeMap::<_, Vec<_>>::new();
        for ((kind, request), series) in &self.misses {
            if !is_read(kind, request) {
                let request = if series.total() < ENOUGH { "" } else { request };
                misses.entry((kind, request)).or_default().push(series);
            }
        }

        let is_all_idle = self.rules.values().all(|rule| rule.successes.has_stopped(now_s));
        let mut found = Vec::new();
        for ((kind, request), paths) in misses {
            let bad = Series::sum_of(paths);
            let is_near = |name: &str| kind.rule == name || kind.rule == NO_RULE;
            for (rule, traffic) in self.rules.iter().filter(|(name, _)| is_near(name)) {
                // Whether the misses may be real customers' payments, and not a scanner's requests.
                let look_honest = kind.may_pay && (kind.rule == *rule || is_all_idle);
                let goods = traffic.successes(kind.may_pay && bad.still_comes(now_s));
                if let Some(Rise { level, since_s }) = rise(&bad, &goods, look_honest, now_s) {
                    let requests = bad.since(since_s);
                    found.push(Unguarded { level, rule, kind, request, since_s, requests });
                }
            }
        }

        found.retain(|miss| miss.level == Level::Urgent || miss.kind.may_pay);
        found
    }
}
