//! The rules that say whether payments fail. `docs/status.md` has one sentence for each.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::results::RequestResult::{ClientUnknown, KeyMissing, OrderCompleted};
use latchkey_state::statistics::{OTHERS, Statistic};

use super::Level;
use super::clients::{Caller, Client, Setback};
use super::measures::{ENOUGH, high_share, in_a_row, rise};
use super::series::{MINUTE_S, Series};
use super::traffic::RuleTraffic;

/// Scanners send fewer requests in a minute to a rule that nobody uses.
const NAMELESS_IN_A_MINUTE: u64 = 20;

#[derive(Debug)]
pub(crate) struct Failing<'a> {
    pub(crate) level: Level,
    pub(crate) since_s: u64,
    pub(crate) failed: u64,
    pub(crate) succeeded: u64,
    /// The most frequent result or headline.
    pub(crate) leading: Statistic,
    /// The client that has most of the failures. Empty if none has.
    pub(crate) client: &'a str,
}

/// The failures that one of the rules below counts.
struct Failures<'a> {
    by_client: Vec<(Client<'a>, Series)>,
    all: Series,
}

impl RuleTraffic {
    /// The worst that the rules find.
    pub(crate) fn failing(&self, now_s: u64) -> Option<Failing<'_>> {
        let mut found = Vec::from_iter(self.a_tenth_fails(now_s));
        found.extend(self.nobody_succeeds(now_s));
        found.extend(self.setup_is_wrong(now_s));
        found.extend(self.callers().filter_map(|client| self.client_fails(client, now_s)));
        let kinds = self.clients.values().flat_map(|client| client.counts.keys());
        found.extend(
            BTreeSet::from_iter(kinds)
                .into_iter()
                .filter_map(|what| self.successes_give_way(*what, now_s)),
        );
        found.into_iter().min_by_key(|failing| failing.level)
    }

    fn a_tenth_fails(&self, now_s: u64) -> Option<Failing<'_>> {
        let failures = self.count(|client| match client.caller {
            Caller::Known => client.failed(),
            Caller::Shared => client.faults(),
            Caller::Stranger => client.failed().latest(client.weight()),
        });
        let since_s = high_share(&failures.all, &self.successes, now_s)?;
        // The text has all failures of known clients, but one customer's must not decide.
        let weighed = failures.by_client.iter().map(|(client, own)| own.latest(client.weight()));
        high_share(&Series::sum_of(&Vec::from_iter(weighed)), &self.successes, now_s)?;
        Some(self.describe(Level::Urgent, since_s, &failures, is_error))
    }

    fn nobody_succeeds(&self, now_s: u64) -> Option<Failing<'_>> {
        if !self.successes.has_stopped(now_s) {
            return None;
        }
        let is_unused = self.successes.total() == 0;
        let failures = self.count(|client| {
            let all = client.failed_or_declined();
            let is_flood = all.since(now_s.saturating_sub(MINUTE_S)) >= NAMELESS_IN_A_MINUTE;
            match client.caller {
                Caller::Known => all,
                Caller::Stranger if is_unused && (client.name != OTHERS || is_flood) => all,
                Caller::Stranger => all.latest(client.weight()),
                Caller::Shared => client.faults(),
            }
        });
        let since_s = in_a_row(&failures.all, &self.successes, now_s)?;
        Some(self.describe(Level::Urgent, since_s, &failures, |_| true))
    }

    fn setup_is_wrong(&self, now_s: u64) -> Option<Failing<'_>> {
        let is_setup = |what| Setback::of(what) == Some(Setback::Setup);
        let failures = self.count(|client| client.sum(is_setup));
        let since_s = high_share(&failures.all, &Series::default(), now_s)?;
        Some(self.describe(Level::Urgent, since_s, &failures, is_setup))
    }

    fn client_fails<'a>(&self, client: Client<'a>, now_s: u64) -> Option<Failing<'a>> {
        if client.caller == Caller::Stranger || client.sum(|_| true).total() < ENOUGH {
            return None;
        }
        let judge = |level, all: Series, measure: fn(&Series, &Series, u64) -> Option<u64>| {
            let since_s = measure(&all, client.successes, now_s)?;
            let failures = Failures { by_client: vec![(client, all.clone())], all };
            Some(self.describe(level, since_s, &failures, |_| true))
        };
        // A rejected request leaves no key, so one customer's retries look like different payments.
        let are_different =
            client.successes.total() >= ENOUGH || client.failed_at_service().total() >= ENOUGH;
        let is_known = client.caller == Caller::Known;
        let is_urgent = is_known && (are_different || self.successes.has_stopped(now_s));
        let level = if is_urgent { Level::Urgent } else { Level::Act };
        // A customer's second tabs end within a minute. If they go on, the orders' numbers are wrong.
        let repeats = client.of(&[Statistic::Result(OrderCompleted)]);
        let late = repeats.since(client.successes.end_before(u64::MAX) + MINUTE_S);
        let level_of_declines = if is_known { Level::Note } else { Level::Act };
        judge(level, client.failed(), in_a_row)
            .or_else(|| judge(level, repeats.latest(late), in_a_row))
            .or_else(|| judge(Level::Act, client.failed(), high_share))
            .or_else(|| judge(level_of_declines, client.failed_or_declined(), in_a_row))
    }

    /// Judges what the other rules leave out, because it may be a bot's or harmless.
    fn successes_give_way(&self, what: Statistic, now_s: u64) -> Option<Failing<'_>> {
        let setback = Setback::of(what)?;
        let failures = self.count(|client| match client.caller {
            Caller::Known if is_error(what) => Series::default(),
            Caller::Known | Caller::Shared | Caller::Stranger => client.of(&[what]),
        });
        // A client whose authentication breaks fails under no name.
        let has_lost_name = what == Statistic::Result(ClientUnknown);
        let is_harmless = setback == Setback::Harmless;
        let look_honest = has_lost_name
            || self.has_fixed_client && !is_harmless && what != Statistic::Result(KeyMissing);
        let successes =
            if what == Statistic::Redirected { &self.sure_successes } else { &self.successes };
        let stopped = if has_lost_name { self.stopped_clients(now_s) } else { Vec::new() };
        let of_clients = stopped.iter().filter_map(|own| rise(&failures.all, own, false, now_s));
        let risen = of_clients
            .chain(rise(&failures.all, successes, look_honest, now_s))
            .max_by_key(|risen| risen.replaces_good)?;
        let counts =
            risen.replaces_good && (setback != Setback::Decline || successes.has_stopped(now_s));
        let level = if counts { Level::Urgent } else { Level::Note };
        (counts || !is_harmless)
            .then(|| self.describe(level, risen.since_s, &failures, |other| other == what))
    }

    fn count(&self, failures: impl Fn(&Client<'_>) -> Series) -> Failures<'_> {
        let clients = self.callers().filter(|client| !client.counts.is_empty());
        let by_client: Vec<_> = clients.map(|client| (client, failures(&client))).collect();
        Failures { all: Series::sum_of(by_client.iter().map(|(_, own)| own)), by_client }
    }

    fn describe<'a>(
        &self,
        level: Level,
        since_s: u64,
        failures: &Failures<'a>,
        may_lead: impl Fn(Statistic) -> bool,
    ) -> Failing<'a> {
        let failed = failures.all.since(since_s);
        let mut by_kind = BTreeMap::<Statistic, u64>::new();
        let mut blamed = "";
        for (client, own) in &failures.by_client {
            for (what, series) in client.counts {
                *by_kind.entry(*what).or_default() += series.since(since_s).min(own.since(since_s));
            }
            if client.caller != Caller::Shared && 2 * own.since(since_s) > failed {
                blamed = client.name;
            }
        }
        by_kind.retain(|what, count| *count > 0 && Setback::of(*what).is_some() && may_lead(*what));
        let leading = by_kind.into_iter().max_by_key(|(what, count)| (*count, is_error(*what)));
        // The server counts a failed attempt some seconds before a gateway reports what it was.
        let leading = leading.map_or(Statistic::Unknown, |(what, _)| what);
        let succeeded = self.sure_successes.since(since_s);
        Failing { level, since_s, failed, succeeded, leading, client: blamed }
    }
}

fn is_error(what: Statistic) -> bool {
    !matches!(Setback::of(what), None | Some(Setback::Decline | Setback::Harmless))
}
