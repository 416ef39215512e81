//! Detects for the status page that traffic has slipped out of a rule, as after a change of path
//! from `/pay` to `/v2/pay`.
//!
//! A *miss* is a request that passed unguarded. Scanners cause misses all day, so misses are urgent
//! only if they have replaced the successes of a rule, or of one of its clients.
//!
//! A miss's kind names the rule that came closest, or [`NO_RULE`] if none did. It also says with
//! `may_pay` whether the request could be a payment.

use std::collections::BTreeMap;

use latchkey_core::request::misses::Reason;
use latchkey_state::statistics::{MissKind, NO_RULE};

use super::Level;
use super::measures::{ENOUGH, Rise, rise};
use super::series::Series;
use super::traffic::Traffic;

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
                // Otherwise the misses are probably a scanner's requests.
                let may_be_customers = kind.may_pay && (kind.rule == *rule || is_all_idle);

                // Possible payments may all come from one client that has changed its path. So
                // they are also compared with the successes of each large client.
                let with_clients = kind.may_pay && misses.still_comes(now_s);
                let successes = traffic.successes(with_clients);

                let risen = rise(&misses, &successes, may_be_customers, now_s);
                if let Some(Rise { level, since_s }) = risen {
                    let requests = misses.since(since_s);
                    found.push(Unguarded { level, rule, kind, request, since_s, requests });
                }
            }
        }

        found.retain(|miss| miss.level == Level::Urgent || miss.kind.may_pay);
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
