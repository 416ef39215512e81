//! Whether requests that pass unguarded have taken the place of guarded ones, as when clients move to a new path.
//!
//! Many clients send a key with every request, so unguarded requests alone mean nothing. They count if guarded
//! requests have halved, while unguarded ones have doubled.

use latchkey_api::results::RequestResult;
use latchkey_api::statistics::Sums;

/// The fewest unguarded requests in a minute that are reported.
pub(super) const UNGUARDED_MIN: u64 = 10;

/// The requests within some seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Traffic {
    pub(super) seconds: u64,
    /// Those that a rule has guarded or observed.
    pub(super) covered: u64,
    pub(super) unmatched: u64,
    pub(super) bypassed: u64,
    pub(super) unkeyed: u64,
}

impl Traffic {
    pub(super) fn of(sums: &Sums, seconds: u64) -> Self {
        let count = |wanted| sums.count_results(|result| result == wanted);
        Self {
            seconds,
            covered: guarded(sums) + sums.observed.requests,
            unmatched: count(RequestResult::Unmatched),
            bypassed: count(RequestResult::Bypassed),
            unkeyed: count(RequestResult::Unkeyed),
        }
    }

    pub(super) const fn unguarded(self) -> u64 {
        self.unmatched + self.bypassed + self.unkeyed
    }

    const fn plus(self, other: Self) -> Self {
        Self {
            seconds: self.seconds + other.seconds,
            covered: self.covered + other.covered,
            unmatched: self.unmatched + other.unmatched,
            bypassed: self.bypassed + other.bypassed,
            unkeyed: self.unkeyed + other.unkeyed,
        }
    }
}

/// The requests that a rule has enforced. The server counts a claim some seconds before its gateway reports the result.
pub(super) fn guarded(sums: &Sums) -> u64 {
    sums.count_results(|result| !result.is_unguarded()).max(sums.requests())
}

/// The leading kind of unguarded request in the last `minute` and its count, if such requests have replaced guarded
/// ones. `earlier` has the spans before that minute, the oldest first.
pub(super) fn replacing(minute: Traffic, earlier: &[Traffic]) -> Option<(u64, RequestResult)> {
    // What is usual follows from the times with guarded requests, so a finding does not become usual by lasting.
    let covered: Vec<_> = earlier.iter().copied().filter(|span| span.covered > 0).collect();
    // The last of these spans may have the change in it.
    let usual = covered.iter().rev().skip(1).copied().fold(Traffic::default(), Traffic::plus);
    let per_minute = |requests: u64| 60.0 * requests as f64 / usual.seconds.max(1) as f64;
    // Where no client has ever sent a key, a rule that needs none does what its author wants.
    let unkeyed = if covered.is_empty() { 0 } else { minute.unkeyed };
    let unguarded = Traffic { unkeyed, ..minute }.unguarded();
    let has_halved = 2.0 * minute.covered as f64 <= per_minute(usual.covered);
    let has_doubled = unguarded as f64 > 2.0 * per_minute(usual.unguarded());
    let kinds = [
        (minute.unmatched, RequestResult::Unmatched),
        (minute.bypassed, RequestResult::Bypassed),
        (unkeyed, RequestResult::Unkeyed),
    ];
    kinds.into_iter().max().filter(|_| unguarded >= UNGUARDED_MIN && has_halved && has_doubled)
}
