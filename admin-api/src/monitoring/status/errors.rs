//! Whether guarded requests get their answers: finds a high share of errors, whatever their cause.
//!
//! The share is judged for each rule and for each client, so that healthy traffic cannot hide a broken client.

use std::collections::BTreeMap;

use latchkey_api::results::RequestResult;
use latchkey_state::statistics::{Counted, OTHERS, Statistic};

/// The windows that are judged, in minutes. The longer ones are for a shop with little traffic.
pub(super) const WINDOWS: [u64; 3] = [1, 5, 15];

/// Fewer errors than this are a scanner's, or one customer's.
const ERRORS_MIN: u64 = 20;

/// The share of errors that is too high for a rule and for a client, in per cent.
const RULE_PERCENT: u64 = 25;
const CLIENT_PERCENT: u64 = 50;

/// More stopped payments than this for each one that runs are no second tabs. The orders' numbers are wrong then.
const STOPPED_PER_PAYMENT_MAX: u64 = 10;

/// What one client of one rule has got within one window.
type Results = BTreeMap<RequestResult, u64>;

/// The results of the last minutes: by rule, by client, and for each of [`WINDOWS`].
#[derive(Default)]
pub(super) struct RecentResults(BTreeMap<String, BTreeMap<String, [Results; WINDOWS.len()]>>);

/// A share of errors that is too high.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ManyErrors<'a> {
    pub(super) rule: &'a str,
    pub(super) minutes: u64,
    pub(super) errors: u64,
    pub(super) requests: u64,
    /// The most frequent error, and the client that has got it.
    pub(super) code: RequestResult,
    pub(super) client: &'a str,
}

/// The guarded requests of some clients within one window.
#[derive(Default)]
struct Share<'a> {
    requests: u64,
    errors: u64,
    /// The most frequent error: its count, its code and its client.
    leading: Option<(u64, RequestResult, &'a str)>,
}

impl RecentResults {
    pub(super) fn add_counted(&mut self, counted: &Counted<'_>, now_s: u64) {
        for (what, requests) in counted.numbers() {
            if let Statistic::Result(result) = what {
                self.add(
                    [counted.rule, counted.client],
                    now_s.saturating_sub(counted.at_s),
                    result,
                    requests,
                );
            }
        }
    }

    pub(super) fn add(
        &mut self,
        [rule, client]: [&str; 2],
        age_s: u64,
        result: RequestResult,
        requests: u64,
    ) {
        let windows =
            self.0.entry(rule.to_owned()).or_default().entry(client.to_owned()).or_default();
        for (results, minutes) in windows.iter_mut().zip(WINDOWS) {
            if age_s <= minutes * 60 {
                *results.entry(result).or_default() += requests;
            }
        }
    }

    /// The rule or the client with the most errors, if their share is too high. The shortest window comes first.
    pub(super) fn many_errors(&self) -> Option<ManyErrors<'_>> {
        (0..WINDOWS.len()).find_map(|window| {
            let found = self.0.iter().flat_map(|(rule, clients)| {
                high_shares(clients, window).into_iter().filter_map(move |share| {
                    let (_, code, client) = share.leading?;
                    let Share { errors, requests, .. } = share;
                    Some(ManyErrors {
                        rule,
                        minutes: WINDOWS[window],
                        errors,
                        requests,
                        code,
                        client,
                    })
                })
            });
            found.max_by_key(|found| found.errors)
        })
    }
}

/// The shares of one rule that are too high in the window with this index.
fn high_shares(
    clients: &BTreeMap<String, [Results; WINDOWS.len()]>,
    window: usize,
) -> Vec<Share<'_>> {
    let (mut of_rule, mut of_named, mut high) = (Share::default(), Share::default(), Vec::new());
    for (client, windows) in clients {
        let mut own = Share::default();
        let is_order_wrong = has_wrong_orders(windows);
        for (&result, &requests) in
            windows[window].iter().filter(|(result, _)| !result.is_unguarded())
        {
            let is_expected = result.is_stopped_duplicate()
                && !(is_order_wrong && result == RequestResult::OrderCompleted);
            let error = (result.is_error() && !is_expected).then_some(result);
            of_rule.add(client, error, requests);
            own.add(client, error, requests);
            // A scanner has no name, and its errors add up over a quiet night.
            if client != OTHERS || error.is_none() {
                of_named.add(client, error, requests);
            }
        }
        if window == 0 && client != OTHERS && own.is_at_least(CLIENT_PERCENT) {
            high.push(own);
        }
    }
    // A longer window counts only if nothing has worked in it. So the finding ends a minute after the remedy.
    let (share, percent) = if window == 0 { (of_rule, RULE_PERCENT) } else { (of_named, 100) };
    high.extend(share.is_at_least(percent).then_some(share));
    high
}

/// Whether nearly all of a client's payments have been stopped as duplicates, for longer than a minute.
fn has_wrong_orders([minute, longer, _]: &[Results; WINDOWS.len()]) -> bool {
    let count = |results: &Results, result| results.get(&result).copied().unwrap_or(0);
    let stopped_now = count(minute, RequestResult::OrderCompleted);
    let stopped_before = count(longer, RequestResult::OrderCompleted) - stopped_now;
    stopped_before >= ERRORS_MIN
        && stopped_now > STOPPED_PER_PAYMENT_MAX * count(minute, RequestResult::Executed)
}

impl<'a> Share<'a> {
    fn add(&mut self, client: &'a str, error: Option<RequestResult>, requests: u64) {
        self.requests += requests;
        if let Some(code) = error {
            self.errors += requests;
            self.leading = self.leading.max(Some((requests, code, client)));
        }
    }

    const fn is_at_least(&self, percent: u64) -> bool {
        self.errors >= ERRORS_MIN && 100 * self.errors >= percent * self.requests
    }
}
