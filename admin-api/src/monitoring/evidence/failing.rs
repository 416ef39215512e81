//! The checks by which the status page says that the requests of a rule fail. `docs/status.md`
//! lists the urgent ones. The module `rises` has the checks for requests that may be harmless.
//!
//! Each check compares failures with successes, both as a [`Series`] of requests over time. It
//! returns `None` if it finds nothing. A *setback* is any way not to succeed, also a decline or a
//! stopped duplicate. A finding's [`Level`] is `Urgent`, `Act` or only a `Note`.
//!
//! Bots and single customers must not raise an alarm, so clients count differently. A *shared*
//! client is one name for many callers. A *known* one has its own name and has had a success. A
//! client without successes may be a bot. [`OTHERS`] groups the clients that have no statistics of
//! their own.

use latchkey_api::results::RequestResult::OrderCompleted;
use latchkey_state::statistics::{OTHERS, Statistic};

use super::Level;
use super::clients::{Client, Setback};
use super::measures::{CHANGE, ENOUGH, Mix, high_share, in_a_row, only_bad};
use super::series::{MINUTE_S, STEP_S, Series};
use super::summary::{Failing, NO_CLIENT, describe, describe_kinds, may_be_error};
use super::traffic::RuleTraffic;

/// This many failures in a minute without a client's name are real traffic. Scanners send fewer to
/// a rule that nobody uses.
const NAMELESS_IN_A_MINUTE: u64 = 20;

impl RuleTraffic {
    /// The most urgent finding of all checks.
    pub(crate) fn failing(&self, now_s: u64) -> Option<Failing<'_>> {
        let mut found = vec![self.a_tenth_fails(now_s), self.nobody_succeeds(now_s)];
        found.extend(self.clients.values().map(|client| self.client_fails(client, now_s)));
        found.push(self.only_rejections_come(now_s));
        found.push(self.setup_fails(now_s));
        found.extend(self.rises(now_s).into_iter().map(Some));

        let worst = found.into_iter().flatten().min_by_key(|failing| failing.level)?;
        Some(self.without_false_blame(worst))
    }

    /// Describes `failing` as the whole rule's if the other clients fared hardly better than the
    /// one that it names. That client may only be the busiest, or the last to recover.
    fn without_false_blame<'a>(&self, failing: Failing<'a>) -> Failing<'a> {
        let Some(blamed) = self.clients.get(failing.client).filter(|_| failing.client != NO_CLIENT)
        else {
            return failing;
        };
        let own_failures = blamed.of(&[failing.leading]);
        let time = failing.since_s..own_failures.end_before(u64::MAX);
        let own = Mix::of(&own_failures, &blamed.successes, &time);

        let mut others = Mix { bad: 0, good: self.successes.sum(&time).saturating_sub(own.good) };
        for client in self.clients.values().filter(|client| client.name != blamed.name) {
            let failures = client.of(&[failing.leading]).sum(&time);
            others.bad += if client.successes.total() == 0 { failures.min(1) } else { failures };
        }
        if others.bad == 0 || own.share() >= CHANGE * others.share() {
            return failing;
        }

        let (all, _) = self.count(|client| client.counted(client.failed()));
        Failing {
            client: NO_CLIENT,
            failed: failing.failed.max(all.since(failing.since_s)),
            before: failing
                .before
                .map(|before| Mix { bad: all.sum(&(0..failing.since_s)), ..before }),
            ..failing
        }
    }

    /// Whether at least a tenth of the rule's requests get errors.
    fn a_tenth_fails(&self, now_s: u64) -> Option<Failing<'_>> {
        let (all, by_client) = self.count(|client| client.counted(client.errors()));
        // The finding's text counts all failures of known clients. But one customer must not decide
        // that there is a finding, so a client first counts with at most one failure more than it
        // has successes.
        let capped: Vec<Series> = by_client
            .iter()
            .map(|(client, own)| own.latest(client.successes.total() + 1))
            .collect();
        let _high_even_if_capped = high_share(&Series::sum_of(&capped), &self.successes, now_s)?;

        let since_s = high_share(&all, &self.successes, now_s)?;
        Some(describe_kinds(Level::Urgent, since_s, &by_client, may_be_error))
    }

    /// Whether only failures and declines have come since the last success.
    fn nobody_succeeds(&self, now_s: u64) -> Option<Failing<'_>> {
        let (all, by_client) = self.count(|client| {
            let own = client.failed_or_declined();
            let is_flood = own.since(now_s.saturating_sub(MINUTE_S)) >= NAMELESS_IN_A_MINUTE;
            // A client without successes usually counts once. But if the rule has never had a
            // success, all failures count, except for a few without a client's name (`OTHERS`).
            let is_first_user = self.successes.total() == 0 && (client.name != OTHERS || is_flood);
            if is_first_user {
                return own;
            }

            // No bot can cause a 5xx, so each of them counts.
            let counted = client.counted(own);
            let faults = client.faults();
            if faults.total() > counted.total() { faults } else { counted }
        });
        let since_s = only_bad(&all, &self.successes, now_s)?;
        Some(describe(Level::Urgent, since_s, &by_client))
    }

    /// Whether the gateway has rejected named clients since the last success, also new ones. That
    /// is not urgent, because these may be one caller's retries.
    fn only_rejections_come(&self, now_s: u64) -> Option<Failing<'_>> {
        if !self.successes.has_stopped(now_s) {
            return None;
        }

        let (all, by_client) =
            self.count(
                |client| {
                    if client.name == OTHERS { Series::default() } else { client.rejected() }
                },
            );
        let since_s = in_a_row(&all, &self.successes, now_s)?;
        Some(describe_kinds(Level::Act, since_s, &by_client, is_rejection))
    }

    /// Whether the requests of one client that has succeeded before now fail.
    fn client_fails<'a>(&self, client: &'a Client, now_s: u64) -> Option<Failing<'a>> {
        if client.counts.is_empty() {
            return None;
        }
        let last_success_s = client.successes.last()?;

        // Whether the failures are surely different requests. A rejected request leaves no key, so
        // one customer's retries would look like different requests too.
        let are_different =
            client.successes.total() >= ENOUGH || client.failed_at_service().total() >= ENOUGH;
        let is_urgent = !client.is_shared && (are_different || self.successes.has_stopped(now_s));
        let level = if is_urgent { Level::Urgent } else { Level::Act };

        let errors = client.errors();
        if let Some(since_s) = in_a_row(&errors, &client.successes, now_s) {
            return Some(describe_kinds(level, since_s, &[(client, errors)], may_be_error));
        }

        // A customer's second tab gets `OrderCompleted` within a minute of the success. If such
        // errors go on after that, different orders have one number.
        let repeats = client.of(&[Statistic::Result(OrderCompleted)]);
        let late_repeats = repeats.latest(repeats.since(last_success_s + STEP_S + MINUTE_S));
        if let Some(since_s) = in_a_row(&late_repeats, &client.successes, now_s) {
            return Some(describe(level, since_s, &[(client, late_repeats)]));
        }

        if let Some(since_s) = high_share(&errors, &client.successes, now_s) {
            return Some(describe_kinds(Level::Act, since_s, &[(client, errors)], may_be_error));
        }

        // Refusals are answers to this client, so they are not urgent while others succeed.
        let failed = client.failed();
        if let Some(since_s) = in_a_row(&failed, &client.successes, now_s) {
            return Some(describe(Level::Act, since_s, &[(client, failed)]));
        }

        let failed_or_declined = client.failed_or_declined();
        let since_s = in_a_row(&failed_or_declined, &client.successes, now_s)?;
        let level_of_declines = if client.is_shared { Level::Act } else { Level::Note };
        Some(describe(level_of_declines, since_s, &[(client, failed_or_declined)]))
    }

    /// Whether one error of the gateways' setup keeps coming. No success excuses such an error, so
    /// it is compared with none.
    fn setup_fails(&self, now_s: u64) -> Option<Failing<'_>> {
        let mut errors = self.kinds().filter(|what| Setback::of(*what) == Some(Setback::Setup));
        errors.find_map(|what| {
            let (all, by_client) = self.count(|client| client.of(&[what]));
            let since_s = high_share(&all, &Series::default(), now_s)?;
            Some(describe_kinds(Level::Urgent, since_s, &by_client, |kind| kind == what))
        })
    }
}

fn is_rejection(what: Statistic) -> bool {
    Setback::of(what) == Some(Setback::Rejection)
}
