//! Detects failing payments for the status page: rules and clients that used to succeed, still call, and now fail.
//!
//! A client that has succeeded speaks for itself. Other callers may be scanners, so their failures count only if the
//! rule's successes have given way to them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use latchkey_api::results::RequestResult;
use latchkey_state::statistics::{NO_RULE, OTHERS, Statistic};

use super::series::{STEP_S, Series, seconds};
use super::shift::{Shift, Stop, growth};
use super::traffic::{Caller, ClientTraffic, RuleTraffic, Setback, Traffic};

/// This many failures without a success are a finding. That leaves room below 20 for reports that are on their way.
pub(super) const FAILURES_MIN: u64 = 12;

/// Next to successes, the gateway's errors need this number in a minute, and this share of a rule or a client.
const ERRORS_MIN: u64 = 20;
const RULE_PERCENT: u64 = 25;
const CLIENT_PERCENT: u64 = 50;

/// An impatient client may time out several times before it gets its answer.
const HANG_UPS_PER_ANSWER: u64 = 5;

/// More new callers than this are customers, and no bot.
pub(super) const BOTS_MAX: usize = 2;

/// Requests that no longer succeed.
#[derive(Debug)]
pub(crate) struct Failing<'a> {
    pub(crate) rule: &'a str,
    pub(crate) since_s: u64,
    pub(crate) failed: u64,
    /// The most frequent result or headline, and the client that has got it most.
    pub(crate) leading: Statistic,
    pub(crate) client: &'a str,
}

/// The requests of one client that have had one kind of setback.
#[derive(Clone, Copy)]
struct Line<'a> {
    name: &'a str,
    client: &'a ClientTraffic,
    caller: Caller,
    what: Statistic,
    setback: Setback,
    series: &'a Series,
}

struct Judge<'a> {
    name: &'a str,
    rule: &'a RuleTraffic,
    /// Sorted by client.
    lines: Vec<Line<'a>>,
    now_s: u64,
}

impl Traffic {
    /// At most one for each rule.
    pub(crate) fn failing(&self, now_s: u64) -> impl Iterator<Item = Failing<'_>> {
        let has_successes = self.rules.values().any(|rule| rule.successes.total() > 0);
        self.judges(now_s).filter_map(move |judge| {
            // With `on_unmatched: reject`, each scanner gets errors under no rule. They count as misses.
            if judge.rule.successes.total() == 0 && !(judge.name == NO_RULE && has_successes) {
                return judge.without_any_success();
            }
            judge
                .stopped_rule()
                .or_else(|| judge.stopped_client())
                .or_else(|| judge.client_without_name())
                .or_else(|| judge.many_errors())
                .or_else(|| judge.replaced_successes())
        })
    }

    /// The clients that used to succeed, and now get only declines.
    pub(crate) fn declined_clients(&self, now_s: u64) -> impl Iterator<Item = Failing<'_>> {
        self.judges(now_s).filter_map(|judge| {
            judge.known_client_with(|line| line.setback == Setback::Decline, FAILURES_MIN, 30)
        })
    }

    fn judges(&self, now_s: u64) -> impl Iterator<Item = Judge<'_>> {
        self.rules.iter().map(move |(name, rule)| Judge { name, rule, lines: lines(rule), now_s })
    }
}

fn lines(rule: &RuleTraffic) -> Vec<Line<'_>> {
    let mut lines = Vec::new();
    for (name, client, caller) in rule.callers() {
        for (&what, series) in &client.others {
            lines.extend(Setback::of(what).map(|setback| Line {
                name,
                client,
                caller,
                what,
                setback,
                series,
            }));
        }
    }
    lines
}

impl Line<'_> {
    fn is(&self, result: RequestResult) -> bool {
        self.what == Statistic::Result(result)
    }

    fn sum(&self, time: &Range<u64>) -> u64 {
        // After a double click or a timeout, the client's next request gets the answer.
        let answered = if self.is(RequestResult::Abandoned) {
            HANG_UPS_PER_ANSWER * self.client.later_answers.sum(time)
        } else {
            0
        };
        self.series.sum(time).saturating_sub(answered)
    }

    /// It has neither a name nor a key, where all customers have both.
    fn is_scanner(&self) -> bool {
        self.caller == Caller::Stranger && self.name == OTHERS && self.is(RequestResult::KeyMissing)
    }
}

impl<'a> Judge<'a> {
    fn select(&self, is_wanted: impl Fn(&Line<'a>) -> bool) -> Vec<Line<'a>> {
        self.lines.iter().copied().filter(is_wanted).collect()
    }

    /// What `lines` have got since `since_s`, if that is at least `minimum` requests.
    fn describe(&self, lines: &[Line<'a>], since_s: u64, minimum: u64) -> Option<Failing<'a>> {
        let (time, mut by_kind) = (since_s..u64::MAX, BTreeMap::<Statistic, u64>::new());
        lines.iter().for_each(|line| *by_kind.entry(line.what).or_default() += line.sum(&time));
        let failed = by_kind.values().sum();
        let leading = lines.iter().max_by_key(|line| (by_kind[&line.what], line.sum(&time)))?;
        (failed >= minimum).then_some(Failing {
            rule: self.name,
            since_s,
            failed,
            leading: leading.what,
            client: leading.name,
        })
    }

    /// The same if they still come, and have done so for `seconds` since the last of the `successes`.
    fn streak(
        &self,
        lines: &[Line<'a>],
        successes: &Series,
        minimum: u64,
        seconds: u64,
    ) -> Option<Failing<'a>> {
        let from_s = successes.last().map_or(0, |last_s| last_s + STEP_S);
        self.describe(lines, from_s, minimum)?;
        let all = Series::sum_of(lines.iter().map(|line| line.series));
        let run = all
            .going_on(from_s, self.now_s)
            .filter(|run| all.last() >= Some(run.start + seconds))?;
        // To make the key optional is a remedy.
        let is_mended = lines.iter().all(|line| {
            line.client.unguarded.last() > all.last() && line.is(RequestResult::KeyMissing)
        });
        self.describe(lines, run.start, minimum).filter(|_| !is_mended)
    }

    fn known_client_with(
        &self,
        is_wanted: fn(&Line<'_>) -> bool,
        minimum: u64,
        seconds: u64,
    ) -> Option<Failing<'a>> {
        let lines = self.select(|line| line.caller == Caller::Known && is_wanted(line));
        let clients = lines.chunk_by(|one, other| one.name == other.name);
        clients
            .filter_map(|own| self.streak(own, &own[0].client.successes, minimum, seconds))
            .max_by_key(|found| found.failed)
    }

    fn stopped_client(&self) -> Option<Failing<'a>> {
        // A customer's second tabs end within a minute. If they go on, the orders' numbers are wrong.
        let has_wrong_orders = |line: &Line<'_>| line.is(RequestResult::OrderCompleted);
        self.known_client_with(|line| line.setback.is_error(), FAILURES_MIN, 20)
            .or_else(|| self.known_client_with(has_wrong_orders, FAILURES_MIN, 60))
    }

    /// A client whose authentication breaks fails under no name.
    fn client_without_name(&self) -> Option<Failing<'a>> {
        let line = self.lines.iter().find(|line| line.is(RequestResult::ClientUnknown))?;
        let since_s =
            self.rule.stopped_clients(self.now_s).iter().find_map(|(stop, good, _)| {
                Shift { good, bad: line.series, now_s: self.now_s }.whole(stop, false)
            })?;
        self.describe(&[*line], since_s, FAILURES_MIN)
    }

    fn stopped_rule(&self) -> Option<Failing<'a>> {
        let stop = Stop::of(&self.rule.successes, self.now_s);
        // Declines count once nobody else succeeds.
        let counts_declines = stop.is_some()
            || self.rule.callers().filter(|(.., caller)| *caller != Caller::Stranger).count() == 1;
        let is_sure = |line: &Line<'_>| match line.setback {
            Setback::Fault => true,
            Setback::GatewayError | Setback::ServiceError => line.caller == Caller::Known,
            Setback::Decline => line.caller == Caller::Known && counts_declines,
            Setback::Harmless => false,
        };
        let mut lines = self.select(is_sure);
        if let Some(stop) = &stop {
            lines.extend(self.grown_since(
                stop,
                self.select(|line| !is_sure(line) && line.setback != Setback::Harmless),
            ));
        }
        self.streak(&lines, &self.rule.successes, FAILURES_MIN, 20)
    }

    /// Those `lines` of strangers and shared names that may be the customers who no longer succeed.
    fn grown_since(&self, stop: &Stop, mut lines: Vec<Line<'a>>) -> Vec<Line<'a>> {
        let (before, after) = (0..stop.at_s - STEP_S, stop.at_s..u64::MAX);
        let is_old_bot = |line: &Line<'_>| {
            line.caller == Caller::Stranger
                && line.name != OTHERS
                && line.series.sum(&before) >= FAILURES_MIN
        };
        lines.retain(|line| !line.is_scanner() && !is_old_bot(line));
        let names: BTreeSet<_> =
            lines.iter().filter(|line| line.sum(&after) > 0).map(|line| line.name).collect();
        lines.retain(|line| {
            let has_taken_over =
                line.series.first_from(stop.at_s).is_some_and(|first_s| stop.is_near(first_s));
            line.caller == Caller::Shared
                || line.name == OTHERS
                || names.len() > BOTS_MAX
                || has_taken_over
        });
        let has_grown = |series: &Series| {
            series
                .going_on(stop.at_s, self.now_s)
                .is_some_and(|run| growth(series, &stop.usual, &run) * seconds(&run) >= 1.0)
        };
        by_kind(lines)
            .filter(|(series, _)| has_grown(series))
            .flat_map(|(_, lines)| lines)
            .collect()
    }

    /// A high share of the gateway's errors, while other requests succeed.
    fn many_errors(&self) -> Option<Failing<'a>> {
        let lines = self.select(|line| {
            line.setback == Setback::Fault
                || line.setback == Setback::GatewayError && line.caller == Caller::Known
        });
        let mut clients = lines.chunk_by(|one, other| one.name == other.name);
        self.share(&lines, &self.rule.covered, RULE_PERCENT).or_else(|| {
            clients.find_map(|own| self.share(own, &own[0].client.covered, CLIENT_PERCENT))
        })
    }

    fn share(&self, lines: &[Line<'a>], requests: &Series, percent: u64) -> Option<Failing<'a>> {
        let since_s = self.now_s.saturating_sub(60);
        self.describe(
            lines,
            since_s,
            ERRORS_MIN.max((percent * requests.sum(&(since_s..u64::MAX))).div_ceil(100)),
        )
    }

    /// Successes that have given way to errors in part, or to stopped duplicates, as when sessions stay taken.
    fn replaced_successes(&self) -> Option<Failing<'a>> {
        by_kind(self.select(|line| line.setback != Setback::Decline)).find_map(|(bad, lines)| {
            let is_redirect = lines[0].what == Statistic::Redirected;
            let good = if is_redirect { &self.rule.sure_successes } else { &self.rule.successes };
            let (shift, are_scanners) =
                (Shift { good, bad: &bad, now_s: self.now_s }, lines.iter().all(Line::is_scanner));
            // These look harmless, so they must have replaced regular successes exactly.
            let stop = Stop::of(good, self.now_s).filter(|stop| {
                (are_scanners || lines[0].setback == Setback::Harmless)
                    && good.sum(&stop.usual) >= FAILURES_MIN
            });
            let part = shift.part().filter(|_| !are_scanners && !is_redirect);
            self.describe(&lines, part.or_else(|| shift.whole(&stop?, false))?, FAILURES_MIN)
        })
    }

    /// Nothing tells this rule's customers from strangers. Only callers without a name add up over a quiet night.
    fn without_any_success(&self) -> Option<Failing<'a>> {
        let errors =
            self.select(|line| matches!(line.setback, Setback::Fault | Setback::GatewayError));
        let named = self.select(|line| {
            line.setback.is_error() && (line.name != OTHERS || line.setback == Setback::Fault)
        });
        self.share(&errors, &self.rule.covered, RULE_PERCENT)
            .or_else(|| self.streak(&named, &self.rule.successes, ERRORS_MIN, 60))
    }
}

/// The lines of each result or headline, and their sum.
fn by_kind(lines: Vec<Line<'_>>) -> impl Iterator<Item = (Series, Vec<Line<'_>>)> {
    let mut kinds = BTreeMap::<Statistic, Vec<_>>::new();
    lines.into_iter().for_each(|line| kinds.entry(line.what).or_default().push(line));
    kinds.into_values().map(|lines| (Series::sum_of(lines.iter().map(|line| line.series)), lines))
}
