//! Turns reports of requests in observe mode into statistics, findings and entries of the list of
//! duplicates.
//!
//! A rule in observe mode lets every request pass. A *forecast* says what enforcing would have
//! answered, and a *finding* is an entry for operators about that, such as "would have been
//! prevented". Reports arrive in any order, so a later report can replace a request's forecast.

use std::collections::BTreeSet;
use std::time::Duration;

use latchkey_core::budget::{Budget, Limits};
use latchkey_core::hex;
use latchkey_core::http::problem::Kind;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::journal::{CannotTell, ObservedRun};
use latchkey_core::record::{ExecutionId, Record, Subject};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::duplicates::Cause;
use latchkey_core::transition::observed::{Answer, Forecast, News, ObservedAs};
use latchkey_core::wire::state_v1::Observation;

use super::limits::{LimitList, OverLimit};
use super::list::{List, ListName, Listed, statistic};
use super::orders::{ListedOrder, OrderList};
use crate::driver::AddedRuns;
use crate::duplicates::Duplicate;
use crate::statistics::{
    Names, Statistic, Statistics, is_not_done_without_error, is_unknown_without_4xx, seconds,
};
use crate::tables::allowances::{Allowances, Share};
use crate::tables::buffered::Buffered;

/// How many leading bytes of an order's identity name it in the list of orders that were paid
/// twice.
const ORDER_ID_BYTES: usize = 12;

/// The most duplicates of a rule in observe mode that a server lists for operators in a day. Retry
/// budgets do not limit clients in observe mode.
const DAILY_DUPLICATES_MAX: u32 = 10_000;

/// Stands in the list of duplicates for the identity of a request that has no record.
const NO_RECORD: Identity = Identity([0; 32]);

/// For a finding that is listed by client, path and reason, and not by its key.
const NO_KEY: &[u8] = &[];

/// There is one list of orders that were paid twice, and one of requests over a limit. So they need
/// no name.
pub(super) const ONLY_LIST: &[u8] = &[];

/// The buffered findings and the quotas of observe mode, which a server keeps between gateways'
/// reports.
#[derive(Debug, Default)]
pub(super) struct Lists {
    pub(super) findings: Buffered<List>,
    pub(super) orders: Buffered<OrderList>,
    pub(super) limits: Buffered<LimitList>,
    /// Limits how many requests of unauthenticated senders are stored to find their retries.
    pub(super) unauthenticated_quota: Allowances,
    /// The retries that this server has seen in the current window of each retry budget.
    retries: Allowances,
}

/// Counts and lists what one call of a gateway reports about requests in observe mode. The server
/// makes a new `Tally` for each call.
pub(super) struct Tally<'a> {
    pub(super) lists: &'a Lists,
    statistics: &'a Statistics,
    pub(super) namespace: &'a str,
    pub(super) now: StoreTime,
    /// The new entries for the list of duplicates. The caller writes them to the store.
    pub(super) duplicates: Vec<Duplicate>,
    /// The statistics already counted for each request. It counts once, even if its forecast
    /// changes.
    counted: BTreeSet<(ExecutionId, Statistic)>,
}

impl<'a> Tally<'a> {
    pub(super) fn new(
        lists: &'a Lists,
        statistics: &'a Statistics,
        namespace: &'a str,
        now: StoreTime,
    ) -> Self {
        Self { lists, statistics, namespace, now, duplicates: Vec::new(), counted: BTreeSet::new() }
    }

    /// Counts the findings of observe mode that need no key record: rejections and Envoy's own
    /// retries. `key` has the key's identity and the request's details, if the request has a
    /// record.
    pub(super) fn add_observation(
        &mut self,
        observation: &Observation,
        key: Option<(Identity, &Subject)>,
    ) {
        let subject = observation.subject(self.namespace);
        self.count(&subject, Statistic::Observed, 1);
        if let Some(statistic) = Statistic::of_observed_headline(&observation.headline) {
            self.count(&subject, statistic, 1);
        }

        if !observation.rejected.is_empty() {
            self.add_rejection(observation);
        }

        if let Some(excess) = &observation.excess {
            let listed = OverLimit {
                namespace: self.namespace.to_owned(),
                rule: observation.rule.clone(),
                request: observation.request.clone(),
                request_id: observation.request_id.clone(),
                exceeded: excess.clone().into(),
                count: 1,
                last_at_us: self.now,
            };
            self.lists.limits.add(ONLY_LIST, self.now, |list| list.put(listed.entry_key(), listed));
        }

        if observation.resent {
            let (identity, subject) = key.unwrap_or((NO_RECORD, &subject));
            self.add_envoy_retry(observation, identity, subject);
        }
    }

    /// Lists and counts a request that Envoy has retried on its own. Envoy also retries after a
    /// failed connection. So this is no known duplicate, but somebody should check it.
    fn add_envoy_retry(
        &mut self,
        observation: &Observation,
        identity: Identity,
        subject: &Subject,
    ) {
        let what = if observation.may_resend { ObservedAs::Allowed } else { ObservedAs::Prevented };
        let listed = Listed { resent: true, ..self.entry(what, observation) };
        self.add_finding(&observation.name, listed, &[Statistic::ObservedResent]);

        let at = StoreTime(self.now.0.saturating_sub(observation.ago_us));
        self.add_duplicate(identity, subject, Cause::UnknownOutcome, at, at);
    }

    /// Lists and counts a request that enforcing would have rejected without asking the server.
    fn add_rejection(&self, observation: &Observation) {
        // The gateway names the error as its access log does. Find the code that clients get.
        let kind = Kind::ALL.into_iter().find(|kind| kind.outcome() == observation.rejected);
        let listed = Listed {
            rejected: observation.rejected.clone(),
            code: kind.map_or("", Kind::slug).to_owned(),
            ..self.entry(ObservedAs::Rejected, observation)
        };
        self.add_finding(
            NO_KEY,
            listed,
            &[Statistic::ObservedRejected, Statistic::ObservedStopped],
        );
    }

    /// Counts a response that leaves the outcome unknown without being a 4xx, and one that looks
    /// like a success, such as a 200, but means that nothing was done.
    pub(super) fn add_response(&self, run: &ObservedRun) {
        if is_unknown_without_4xx(run.result.as_ref()) {
            self.count(&run.claim.subject, Statistic::ObservedUnknownWithout4xx, 1);
        }
        if is_not_done_without_error(run.result.as_ref()) {
            self.count(&run.claim.subject, Statistic::NotDoneWithoutError, 1);
        }
    }

    /// Counts `count` requests of `rule` in observe mode that a gateway could not report.
    pub(super) fn add_lost(&self, rule: String, count: u64) {
        let subject = Subject { namespace: self.namespace.to_owned(), rule, ..Subject::default() };
        // Cap a false report, so that it cannot overflow the sums.
        let count = count.min(u32::MAX.into());
        self.count(&subject, Statistic::Observed, count);
        self.count(&subject, Statistic::ObservedCannotTell, count);

        let listed = Listed { count, ..self.cannot_tell_entry(&subject, CannotTell::ReportLost) };
        self.add_to_list(ListName::CannotTell, NO_KEY, listed);
    }

    /// Adds to the statistics and findings what enforce mode would have done with the observed
    /// requests that were just stored in the record of `identity`.
    pub(super) fn count_added_runs(&mut self, identity: Identity, added: AddedRuns) {
        let AddedRuns { news, record, payments_before } = added;

        for News { mut forecast, replaces } in news {
            // Only a request's first forecast counts against the budgets.
            let may_exceed_budget = replaces.is_none() && self.count_against_budgets(&forecast);
            if may_exceed_budget {
                forecast.cannot_tell.get_or_insert(CannotTell::RetryBudget);
            }

            let replaced = replaces.as_ref();
            self.list_forecast(identity, &forecast, replaced);
            self.count_forecast(&forecast, replaced);

            // A request enters the list of duplicates once, even if its forecast changes.
            if let Some(cause) = duplicate_cause(&forecast)
                && replaced.and_then(duplicate_cause).is_none()
            {
                let created_at = record.as_ref().and_then(first_try_at).unwrap_or(self.now);
                self.add_duplicate(
                    identity,
                    &forecast.subject,
                    cause,
                    created_at,
                    forecast.began_at,
                );
            }
        }

        if let Some(record) = &record {
            self.add_order_if_paid_again(identity, record, payments_before);
        }
    }

    /// Lists the findings of `forecast`. Those of the `replaced` forecast were wrong, so it
    /// subtracts them from their counts in the list.
    fn list_forecast(&self, identity: Identity, forecast: &Forecast, replaced: Option<&Forecast>) {
        if let Some(replaced) = replaced {
            for (list, listed) in self.entries(replaced) {
                self.add_to_list(list, &identity.0, listed.withdrawal());
            }
        }

        for (list, listed) in self.entries(forecast) {
            self.add_to_list(list, &identity.0, listed);
        }
    }

    /// Counts the statistics of `forecast` under which its request has not counted yet.
    fn count_forecast(&mut self, forecast: &Forecast, replaced: Option<&Forecast>) {
        if let Some(replaced) = replaced {
            for statistic in statistics_of(replaced) {
                self.counted.insert((forecast.execution, statistic));
            }
        }

        for statistic in statistics_of(forecast) {
            let is_new = self.counted.insert((forecast.execution, statistic));
            if is_new {
                self.count(&forecast.subject, statistic, 1);
            }
        }
    }

    /// Lists the order for operators if the new requests have added a payment to its `record`, and
    /// that is not the order's first payment.
    fn add_order_if_paid_again(&self, identity: Identity, record: &Record, payments_before: usize) {
        let is_paid_again = record.is_order() && record.payments() > payments_before.max(1);
        if !is_paid_again {
            return;
        }

        // An order counts once, however often it is paid.
        if payments_before < 2 {
            self.count(&record.subject, Statistic::ObservedOrdersPaidTwice, 1);
        }

        let key = hex::encode(&identity.0[..ORDER_ID_BYTES]);
        let listed = ListedOrder::of(record, self.now);
        self.lists.orders.add(ONLY_LIST, self.now, |list| list.put(key, listed));
    }

    /// Adds a finding of observe mode to the list for operators, and counts it in these
    /// `statistics`. `name` is the digest of the key or the request content that it is about.
    pub(super) fn add_finding(&self, name: &[u8], listed: Listed, statistics: &[Statistic]) {
        let names: Names<'_> = [self.namespace, &listed.rule, &listed.client];
        for statistic in statistics {
            self.statistics.add(seconds(self.now), names, *statistic, 1);
        }

        self.add_to_list(ListName::Findings, name, listed);
    }

    /// A new finding about `observation`, which is not listed yet.
    pub(super) fn entry(&self, what: ObservedAs, observation: &Observation) -> Listed {
        Listed::new(what, &observation.subject(self.namespace), self.now)
    }

    /// The findings that show what enforce mode would have done with a request, each with the name
    /// of the list of findings that it belongs in.
    fn entries(&self, forecast: &Forecast) -> Vec<(ListName, Listed)> {
        let subject = &forecast.subject;
        let mut entries = Vec::new();

        if let Some(reason) = forecast.cannot_tell {
            entries.push((ListName::CannotTell, self.cannot_tell_entry(subject, reason)));
        }

        // If enforce mode would stop the request and no other finding applies, report it as a
        // prevented duplicate.
        let code = stop_code(forecast);
        let default_finding = code.is_some().then_some(ObservedAs::Prevented);
        if let Some(finding) = forecast.finding.or(default_finding) {
            let listed = Listed {
                code: code.unwrap_or_default().to_owned(),
                other_request_id: forecast.earlier_request_id.clone(),
                ..Listed::new(finding, subject, self.now)
            };
            entries.push((ListName::Findings, listed));
        }

        entries
    }

    /// An entry for the list `CannotTell`. The request was not rejected: that list uses the format
    /// of rejections, with its `reason` in the field `rejected`.
    fn cannot_tell_entry(&self, subject: &Subject, reason: CannotTell) -> Listed {
        Listed {
            rejected: reason.name().to_owned(),
            ..Listed::new(ObservedAs::Rejected, subject, self.now)
        }
    }

    /// Counts the request against the retry budgets that it would need. Returns whether this server
    /// has now seen more retries in one window than a budget's `min_per_s` guarantees.
    fn count_against_budgets(&self, forecast: &Forecast) -> bool {
        let Forecast { answer, subject, execution, .. } = forecast;
        let Some(Answer::Runs(Budget { rule, client })) = answer else { return false };

        if let Some(limits) = *client {
            let account = format!("{} {}", subject.rule, subject.client);
            if !self.admit_retry(*execution, &account, limits) {
                return true;
            }
        }

        rule.is_some_and(|limits| !self.admit_retry(*execution, &subject.rule, limits))
    }

    /// Counts a retry against the retry budget named `account`. Returns whether the retry is within
    /// the number that this budget always allows.
    fn admit_retry(&self, execution: ExecutionId, account: &str, limits: Limits) -> bool {
        let lifetime = Duration::from_secs(limits.window_s.into());
        // A quota is identified by its `rule`, so the account's name goes there.
        let share = Share { namespace: self.namespace, rule: account, lifetime };

        let guaranteed = limits.min_per_s.saturating_mul(limits.window_s);
        self.lists.retries.admit(share, &execution.0, guaranteed, self.now)
    }

    /// Collects an entry for the list of duplicates. `created_at` is when the key was first used,
    /// and `at` is when the request ran again.
    fn add_duplicate(
        &mut self,
        identity: Identity,
        subject: &Subject,
        cause: Cause,
        created_at: StoreTime,
        at: StoreTime,
    ) {
        let Subject { namespace, rule, client, label, request_id, key, .. } = subject.clone();

        self.duplicates.push(Duplicate {
            identity: identity.to_hex(),
            namespace,
            rule,
            client,
            label,
            // In observe mode, the upstream got the client's own key. Store that key only if it
            // belongs to an order: any other key can decrypt its stored response.
            upstream_key: if subject.is_order() { key } else { String::new() },
            request_id,
            earlier_request_id: None,
            created_at_us: created_at,
            at_us: at,
            // An observed request was granted no fencing token, so its time tells it apart.
            fence: at.0,
            cause,
            is_observed: true,
            is_withdrawn: false,
            check: None,
            daily_limit: Some(DAILY_DUPLICATES_MAX),
        });
    }

    fn count(&self, subject: &Subject, statistic: Statistic, count: u64) {
        let names: Names<'_> = [self.namespace, &subject.rule, &subject.client];
        self.statistics.add(seconds(self.now), names, statistic, count);
    }

    fn add_to_list(&self, list: ListName, name: &[u8], listed: Listed) {
        self.lists.findings.add(list.subject(), self.now, |findings| findings.add(name, listed));
    }
}

/// What enforcing would have answered in place of running the request: an error's code, or
/// `replay`. `None` if the request would have run, or if observe mode cannot tell.
fn stop_code(forecast: &Forecast) -> Option<&'static str> {
    if forecast.cannot_tell.is_some() {
        return None;
    }
    forecast.answer?.code()
}

/// The statistics under which a request with this `forecast` counts.
fn statistics_of(forecast: &Forecast) -> impl Iterator<Item = Statistic> {
    let finding = forecast.finding.map(statistic);
    let stopped = stop_code(forecast).is_some().then_some(Statistic::ObservedStopped);
    let cannot_tell = forecast.cannot_tell.is_some().then_some(Statistic::ObservedCannotTell);
    [finding, stopped, cannot_tell].into_iter().flatten()
}

/// When the first key of `record` was first used. An order's record has a *try* for each key.
fn first_try_at(record: &Record) -> Option<StoreTime> {
    record.tries().map(|tried| tried.created_at).min()
}

/// Why the request belongs in the list of duplicates, if it does.
fn duplicate_cause(forecast: &Forecast) -> Option<Cause> {
    if forecast.pays_again {
        return Some(Cause::OrderPaidTwice);
    }

    let has_run_twice =
        matches!(forecast.finding, Some(ObservedAs::Prevented | ObservedAs::Allowed));
    has_run_twice.then_some(Cause::UnknownOutcome)
}
