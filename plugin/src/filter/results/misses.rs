//! Counts a worker's *misses*: the requests that have passed unguarded, such as a POST without a
//! rule or without a key. Operators use them to find gaps in their rules.

use latchkey_core::request::misses::{IgnoredKey, MissCounts, Missed, Reason, keep_leading};
use latchkey_core::wire::state_v1::MissCount;

use super::Results;

/// The most paths that a report names.
const PATHS_MAX: usize = 64;

/// More paths are counted between two reports, so that a payment's path can stand out among a
/// scanner's.
const PATHS_BEFORE_TRIM: usize = 8 * PATHS_MAX;

/// The most kinds of misses for one rule. An ignored key implies its reason, so the two add up.
/// Each comes with both values of `may_pay`.
const KINDS_OF_RULE_MAX: usize = 2 * (Reason::ALL.len() + IgnoredKey::KINDS_MAX);

/// Counts by kind, and by a text such as `POST /pay`. The empty text collects the misses whose path
/// is rare, unknown or not stored. The server shares this type, and has several counters in each
/// entry. A worker needs only one.
pub(super) type Misses = MissCounts<MissKind, 1>;

/// What some misses have in common, apart from their path.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MissKind {
    rule: Option<usize>,
    reason: Reason,
    /// Whether the request may have been a payment.
    may_pay: bool,
    /// If the request had a key: the settings with which the rule would guard it.
    ignored_key: Option<Box<IgnoredKey>>,
}

impl Results {
    /// Counts the active stream's unguarded request once for each rule that it has nearly matched,
    /// or once if there is none. Its response's `status` helps to tell whether it may have paid.
    pub(in crate::filter) fn count_missed(&self, mut missed: Missed, status: Option<u16>) {
        let Ok(mut misses) = self.misses.try_borrow_mut() else { return };
        let may_pay = missed.may_pay(status);

        // Each reason needs the request's text. `repeat_n` moves it into the last copy.
        let copies = std::iter::repeat_n(missed.request, missed.reasons.len());
        for ((rule, reason), request) in missed.reasons.into_iter().zip(copies) {
            if self.is_debugging.get() {
                self.host.note_miss(rule, reason);
                self.log("missed", rule, &format!("reason={} request={request:?}", reason.name()));
            }

            let ignored_by_rule = missed.ignored_key.take_if(|(index, _)| rule == Some(*index));
            let ignored_key = ignored_by_rule.map(|(_, ignored)| ignored);
            let kind = MissKind { rule, reason, may_pay, ignored_key };
            let [requests] = misses.entry((kind, request)).or_default();
            *requests = requests.saturating_add(1);
        }

        self.trim_misses(&mut misses);
    }

    /// Bounds the memory of `misses`: keeps the most frequent paths, and sums up the others under
    /// an empty path. Each kind needs room for that sum.
    fn trim_misses(&self, misses: &mut Misses) {
        let sums = self.rule_names.len().saturating_mul(KINDS_OF_RULE_MAX);
        if misses.len() > sums.saturating_add(PATHS_BEFORE_TRIM) {
            keep_leading(misses, PATHS_MAX);
        }
    }

    /// Takes the counts for a report.
    pub(super) fn take_misses(&self) -> Vec<MissCount> {
        let mut misses = self.misses.take();
        keep_leading(&mut misses, PATHS_MAX);

        let mut counts = Vec::new();
        for ((kind, request), [requests]) in misses {
            let needed = kind.ignored_key.unwrap_or_default();
            counts.push(MissCount {
                rule: self.rule_name(kind.rule).to_owned(),
                reason: kind.reason.name().to_owned(),
                request,
                may_pay: kind.may_pay,
                requests,
                needed_methods: needed.methods,
                needed_key_headers: needed.also,
            });
        }
        counts
    }
}
