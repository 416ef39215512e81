//! The checks by which the status page says that the requests of a rule fail. `docs/status.md` has
//! one sentence for each. The module `refusals` has the checks for the service's own 4xx.
//!
//! Each check compares failures with successes, both as a [`Series`] of requests over time. It
//! returns `None` if it finds nothing. A *setback* is any way not to succeed, also a decline or a
//! stopped duplicate. A finding's [`Level`] is `Urgent`, `Act` or only a `Note`.
//!
//! Bots and single customers must not raise an alarm, so clients count differently. A *shared*
//! client is one name for many callers. A *known* one has its own name and has had a success. A
//! client without successes may be a bot. [`OTHERS`] groups the clients that have no statistics of
//! their own.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::results::RequestResult::{ClientUnknown, KeyMissing, OrderCompleted};
use latchkey_state::statistics::{OTHERS, Statistic};

use super::Level;
use super::clients::{Client, Setback};
use super::measures::{CHANGE, ENOUGH, Mix, Rise, high_share, in_a_row, rise};
use super::series::{MINUTE_S, STEP_S, Series};
use super::traffic::RuleTraffic;

/// This many failures in a minute without a client's name are real traffic. Scanners send fewer to
/// a rule that nobody uses.
const NAMELESS_IN_A_MINUTE: u64 = 20;

/// In place of a client's name: the finding is about the whole rule.
const NO_CLIENT: &str = "";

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
}

/// The failures that a check has counted for each client.
pub(super) type ByClient<'a> = [(&'a Client, Series)];

impl RuleTraffic {
    /// The most urgent finding of all checks.
    pub(crate) fn failing(&self, now_s: u64) -> Option<Failing<'_>> {
        let mut found = vec![self.a_tenth_fails(now_s), self.nobody_succeeds(now_s)];
        found.extend(self.rising_refusals(now_s).into_iter().map(Some));
        found.extend(self.clients.values().map(|client| self.client_fails(client, now_s)));
        found.push(self.only_rejections_come(now_s));
        let kinds =
            BTreeSet::from_iter(self.clients.values().flat_map(|client| client.counts.keys()));
        found.extend(kinds.into_iter().map(|what| self.one_kind_grows(*what, now_s)));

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
        let since_s = in_a_row(&all, &self.successes, now_s)?;
        self.successes.has_stopped(now_s).then(|| describe(Level::Urgent, since_s, &by_client))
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

    /// Whether the setbacks that `what` counts have grown. This covers what the other checks leave
    /// out: errors of the setup, and requests that may be a bot's or harmless.
    fn one_kind_grows(&self, what: Statistic, now_s: u64) -> Option<Failing<'_>> {
        let setback = Setback::of(what)?;
        let (all, by_client) = self.count(|client| {
            // The other checks have judged the failures of known clients.
            let is_known = !client.is_shared && client.successes.total() > 0;
            if is_known && is_failure(what) { Series::default() } else { client.of(&[what]) }
        });

        let risen = self.rise_of_kind(what, setback, &all, now_s);
        let is_idle = self.successes.has_stopped(now_s);
        let Rise { level, since_s } = match setback {
            // No success excuses an error of the setup, so it is compared with none.
            Setback::Setup => {
                Rise { level: Level::Urgent, since_s: high_share(&all, &Series::default(), now_s)? }
            }
            Setback::Harmless => risen.filter(|rise| rise.level == Level::Urgent)?,
            Setback::Decline if !is_idle => Rise { level: Level::Note, ..risen? },
            Setback::Decline | Setback::Rejection | Setback::Attempt => risen?,
        };
        Some(describe_kinds(level, since_s, &by_client, |kind| kind == what))
    }

    /// Compares the `requests` with this `setback`, which `what` counts, with the successes that
    /// they may have replaced.
    fn rise_of_kind(
        &self,
        what: Statistic,
        setback: Setback,
        requests: &Series,
        now_s: u64,
    ) -> Option<Rise> {
        // If a client's authentication breaks, its failures no longer have its name. They must then
        // be compared with each client's successes.
        let has_lost_name = what == Statistic::Result(ClientUnknown);
        // Redirects count among the `successes`, so compare them only with the sure ones.
        let is_redirect = what == Statistic::Redirected;
        let successes =
            if is_redirect { vec![&self.sure_successes] } else { self.successes(has_lost_name) };

        // If the rule gives all callers one name, a bot and a customer look alike. Only a missing
        // key shows a scanner.
        let may_be_anyone = self.has_fixed_client && what != Statistic::Result(KeyMissing);
        let may_have_ended_successes =
            setback != Setback::Harmless && self.successes.has_stopped(now_s);
        let may_be_customers = has_lost_name || (may_be_anyone && may_have_ended_successes);

        rise(requests, &successes, may_be_customers, now_s)
    }

    /// The `failures` of all clients together, and of each.
    pub(super) fn count(
        &self,
        failures: impl Fn(&Client) -> Series,
    ) -> (Series, Vec<(&Client, Series)>) {
        let clients = self.clients.values().filter(|client| !client.counts.is_empty());
        let by_client: Vec<_> = clients.map(|client| (client, failures(client))).collect();
        (Series::sum_of(by_client.iter().map(|(_, own)| own)), by_client)
    }
}

/// Sums up the failures in `by_client` from `since_s` on, and finds their main cause and client.
fn describe<'a>(level: Level, since_s: u64, by_client: &ByClient<'a>) -> Failing<'a> {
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

    Failing { level, since_s, failed, leading, is_4xx: 2 * with_4xx > responses, client: blamed }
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

fn may_be_error(what: Statistic) -> bool {
    what != Statistic::RefusedByService
}

fn is_rejection(what: Statistic) -> bool {
    Setback::of(what) == Some(Setback::Rejection)
}

fn is_failure(what: Statistic) -> bool {
    matches!(Setback::of(what), Some(Setback::Rejection | Setback::Attempt))
}
