//! Detects for the status page that traffic has slipped out of a rule, as after a change of path
//! from `/pay` to `/v2/pay`.
//!
//! A *miss* is a request that passed unguarded. Scanners cause misses all day, so misses are urgent
//! only if they have replaced all successes of a rule, or of one of its clients.
//!
//! A miss's kind names the rule that came closest, or [`NO_RULE`] if none did. It also says with
//! `may_pay` whether the request could be a payment.

use std::collections::BTreeMap;

use latchkey_core::request::misses::Reason;
use latchkey_state::statistics::{MissKind, NO_RULE};

use super::Level;
use super::measures::{ENOUGH, new_today, only_bad, replacement, rise, slow_replacement};
use super::series::Series;
use super::traffic::{RuleTraffic, Traffic};

/// A rise of misses that operators should hear of.
pub(crate) struct Unguarded<'a> {
    pub(crate) level: Level,
    /// The rule with whose successes the misses were compared.
    pub(crate) rule: &'a str,
    pub(crate) kind: &'a MissKind,
    /// The method and path. Empty for rare paths.
    pub(crate) request: &'a str,
    /// When the rise began.
    pub(crate) since_s: u64,
    /// How many misses have come since then.
    pub(crate) requests: u64,
}

/// Whether a miss only reads, such as the GET of a checkout page next to a rule for POST.
pub(crate) fn is_read(kind: &MissKind, request: &str) -> bool {
    kind.reason == Reason::Method.name() && request.starts_with("GET ")
}

impl Traffic {
    /// Compares each group of misses with the successes of each rule that it may have slipped out
    /// of. Returns the rises that are urgent, or whose requests could be payments.
    pub(crate) fn unguarded(&self, now_s: u64) -> Vec<Unguarded<'_>> {
        let groups = self.grouped_misses();
        let is_all_idle = self.rules.values().all(|rule| rule.successes.has_stopped(now_s));

        let mut found = Vec::new();
        for ((kind, request), paths) in groups {
            let misses = Series::sum_of(paths);
            // Misses that came close to no rule may have slipped out of any.
            let is_near = |name: &str| kind.rule == name || kind.rule == NO_RULE;
            for (rule, traffic) in self.rules.iter().filter(|(name, _)| is_near(name)) {
                // An idle rule says nothing about other paths, as long as another rule works.
                let may_be_own = kind.rule == *rule || is_all_idle;
                if let Some((level, since_s)) = judge(&misses, kind, traffic, may_be_own, now_s) {
                    let requests = misses.since(since_s);
                    found.push(Unguarded { level, rule, kind, request, since_s, requests });
                }
            }
        }
        found
    }

    /// The misses that do not only read, by their kind and by their method and path. Paths that are
    /// too rare to be judged alone, as with names in them, count together under an empty path.
    fn grouped_misses(&self) -> BTreeMap<(&MissKind, &str), Vec<&Series>> {
        let mut misses = BTreeMap::<_, Vec<_>>::new();
        for ((kind, request), series) in &self.misses {
            if !is_read(kind, request) {
                let request = if series.total() < ENOUGH { "" } else { request };
                misses.entry((kind, request)).or_default().push(series);
            }
        }
        misses
    }
}

/// How serious these `misses` are for `rule`, and when they began. They `may_be_own` if they can be
/// the rule's requests even though they did not begin just as its successes ended.
fn judge(
    misses: &Series,
    kind: &MissKind,
    rule: &RuleTraffic,
    may_be_own: bool,
    now_s: u64,
) -> Option<(Level, u64)> {
    if let Some(since_s) = replacement(misses, &rule.successes, now_s) {
        return Some((Level::Urgent, since_s));
    }
    let is_unrelated = rule.successes.has_stopped(now_s) && !may_be_own;
    if !kind.may_pay || is_unrelated || !misses.still_comes(now_s) {
        return None;
    }

    if let Some(since_s) = slow_replacement(misses, &rule.successes, now_s) {
        return Some((Level::Urgent, since_s));
    }
    // One client may have changed its path.
    for successes in rule.successes_of_regular_clients() {
        if let Some(since_s) = replacement(misses, successes, now_s) {
            return Some((Level::Urgent, since_s));
        }
    }

    // A rule with misses and no success at all has a note of its own.
    rule.successes.last()?;
    let since_s = rise(misses, &rule.successes, now_s)
        .or_else(|| new_today(misses, &rule.successes, now_s))
        .or_else(|| only_bad(misses, &rule.successes, now_s))?;
    Some((Level::Note, since_s))
}
