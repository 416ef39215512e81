//! Sums up the requests that a check has counted: how many they are, what most of them got, and
//! which client has sent most of them.

use std::collections::BTreeMap;

use latchkey_state::statistics::Statistic;

use super::Level;
use super::clients::{Client, Setback};
use super::measures::Mix;
use super::series::Series;

/// In place of a client's name: the finding is about the whole rule.
pub(super) const NO_CLIENT: &str = "";

/// What a check has found: `failed` requests have not succeeded from `since_s` on.
pub(crate) struct Failing<'a> {
    pub(crate) level: Level,
    pub(crate) since_s: u64,
    pub(crate) failed: u64,
    /// What most of these requests got, such as an error's code or `Declined`.
    pub(crate) leading: Statistic,
    /// Whether most of the responses under `leading` had a 4xx.
    pub(crate) is_4xx: bool,
    /// The client that has most of the failures, and fails far more often than the others.
    /// [`NO_CLIENT`] if there is none.
    pub(crate) client: &'a str,
    /// For a rise: such requests and the rule's successes in the day before `since_s`.
    pub(crate) before: Option<Mix>,
}

/// The failures that a check has counted for each client.
pub(super) type ByClient<'a> = [(&'a Client, Series)];

/// Sums up the failures in `by_client` from `since_s` on, and finds their main cause and client.
pub(super) fn describe<'a>(level: Level, since_s: u64, by_client: &ByClient<'a>) -> Failing<'a> {
    describe_kinds(level, since_s, by_client, |_| true)
}

/// Like [`describe`], for a check that has counted only some kinds of setbacks.
pub(super) fn describe_kinds<'a>(
    level: Level,
    since_s: u64,
    by_client: &ByClient<'a>,
    is_counted: impl Fn(Statistic) -> bool,
) -> Failing<'a> {
    let failed = by_client.iter().map(|(_, own)| own.since(since_s)).sum();
    let mut by_kind = BTreeMap::<Statistic, u64>::new();
    let mut blamed = NO_CLIENT;
    for (client, own) in by_client {
        for (what, series) in client.counts.iter().filter(|(what, _)| is_counted(**what)) {
            *by_kind.entry(*what).or_default() += series.since(since_s).min(own.since(since_s));
        }
        if !client.is_shared && 2 * own.since(since_s) > failed {
            blamed = &client.name;
        }
    }

    let leading = leading_kind(by_kind, failed);
    let mut responses = 0;
    let mut with_4xx = 0;
    for (client, _) in by_client.iter().filter(|(_, own)| own.since(since_s) > 0) {
        responses += client.of(&[leading]).since(since_s);
        with_4xx += client.with_4xx(leading).since(since_s);
    }

    let is_4xx = 2 * with_4xx > responses;
    Failing { level, since_s, failed, leading, is_4xx, client: blamed, before: None }
}

/// What most of the `failed` requests got. `by_kind` has their number for each statistic.
fn leading_kind(mut by_kind: BTreeMap<Statistic, u64>, failed: u64) -> Statistic {
    by_kind.retain(|what, count| *count > 0 && Setback::of(*what).is_some());

    // Everyday declines and double clicks can be more frequent than the errors that a check has
    // counted. So an error leads whenever errors are at least half of `failed`.
    let errors: u64 =
        by_kind.iter().filter(|(what, _)| is_failure(**what)).map(|(_, count)| count).sum();
    let errors_lead = 2 * errors >= failed;
    let leading =
        by_kind.into_iter().max_by_key(|(what, count)| (errors_lead && is_failure(*what), *count));

    // The server counts a failed attempt some seconds before a gateway reports what it was.
    leading.map_or(Statistic::Unknown, |(what, _)| what)
}

pub(super) fn may_be_error(what: Statistic) -> bool {
    what != Statistic::RefusedByService
}

fn is_failure(what: Statistic) -> bool {
    matches!(Setback::of(what), Some(Setback::Rejection | Setback::Attempt))
}
