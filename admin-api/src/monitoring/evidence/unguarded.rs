//! Detects traffic that has slipped out of a rule, as after a change of path: misses have replaced the successes of
//! the rule, or of one of its clients.

use std::collections::BTreeMap;

use latchkey_core::request::misses::Reason;
use latchkey_state::statistics::{MissKind, NO_RULE};

use super::Level;
use super::measures::{ENOUGH, Rise, in_a_row, rise};
use super::series::Series;
use super::traffic::Traffic;

#[derive(Debug)]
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
        let misses =
            Vec::from_iter(misses.into_iter().map(|(miss, all)| (miss, Series::sum_of(all))));
        let is_all_idle = self.rules.values().all(|rule| rule.successes.has_stopped(now_s));
        let mut found = Vec::new();
        for (rule, traffic) in &self.rules {
            let stopped = traffic.stopped_clients(now_s);
            for &((kind, request), ref bad) in &misses {
                let is_own = kind.rule == *rule;
                if !is_own && kind.rule != NO_RULE {
                    continue;
                }
                let look_honest = kind.may_pay && (is_own || is_all_idle);
                let clients = stopped.iter().filter(|_| kind.may_pay);
                let of_clients = clients.filter_map(|own| rise(bad, own, false, now_s));
                // A slow drift to another path has no rise, and ends like a night with a scanner.
                let has_ended =
                    traffic.successes.total() > 0 && traffic.successes.has_stopped(now_s);
                let drift = in_a_row(bad, &traffic.successes, now_s)
                    .filter(|_| look_honest && has_ended)
                    .map(|since_s| Rise { since_s, replaces_good: false });
                let of_rule = rise(bad, &traffic.successes, look_honest, now_s).or(drift);
                for risen in of_clients.chain(of_rule) {
                    let level = if risen.replaces_good { Level::Urgent } else { Level::Note };
                    let since_s = risen.since_s;
                    let requests = bad.since(since_s);
                    if risen.replaces_good || kind.may_pay {
                        found.push(Unguarded { level, rule, kind, request, since_s, requests });
                    }
                }
            }
        }
        found
    }
}
