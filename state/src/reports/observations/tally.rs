//! Turns reports of requests in observe mode into statistics, findings and entries of the list of duplicates.

use std::collections::BTreeSet;

use latchkey_core::budget::{Budget, Limits};
use latchkey_core::hex;
use latchkey_core::http::problem::Kind;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::journal::{CannotTell, ObservedRun};
use latchkey_core::record::{ExecutionId, Subject};
use latchkey_core::time::{SECOND_US, StoreTime};
use latchkey_core::transition::duplicates::Cause;
use latchkey_core::transition::observed::{Answer, Finding, Forecast, News};
use latchkey_core::wire::state_v1::Observation;

use super::list::{List, Listed, What};
use super::orders::{ListedOrder, OrderList};
use crate::allowances::{Allowances, Share};
use crate::driver::Noted;
use crate::incidents::duplicates::Duplicate;
use crate::statistics::{Statistic, Statistics, is_not_done_without_error, seconds};
use crate::tables::buffered::Buffered;

/// The name of the list of requests whose result observe mode cannot predict. Older servers do not read it.
pub(super) const CANNOT_TELL: &[u8] = b"cannot tell";

/// The most duplicates of a rule in observe mode that a server lists for operators in a day. Retry budgets do
/// not limit clients in observe mode.
const DAILY_DUPLICATES_MAX: u32 = 10_000;

/// The buffered findings and the quotas of observe mode, which a server keeps between gateways' reports.
#[derive(Debug, Default)]
pub(super) struct Lists {
    pub(super) findings: Buffered<List>,
    pub(super) orders: Buffered<OrderList>,
    pub(super) strangers: Allowances,
    retries: Allowances,
}

/// Collects the statistics, findings and duplicates from one gateway's report of requests in observe mode.
pub(super) struct Tally<'a> {
    pub(super) lists: &'a Lists,
    pub(super) statistics: &'a Statistics,
    pub(super) namespace: &'a str,
    pub(super) now: StoreTime,
    pub(super) duplicates: Vec<Duplicate>,
    /// The statistics already counted for each request. It counts once, even if its forecast changes.
    pub(super) counted: BTreeSet<(ExecutionId, Statistic)>,
}

impl Tally<'_> {
    /// Counts the findings of observe mode that need no key record: rejections and Envoy's own retries. `named` has
    /// the key's identity and the request's details, if the request has a record.
    pub(super) fn add_observation(
        &mut self,
        observation: &Observation,
        named: Option<(Identity, &Subject)>,
    ) {
        let subject = observation.subject(self.namespace);
        self.count(&subject, Statistic::Observed, 1);
        if let Some(statistic) = Statistic::of_observed_headline(&observation.headline) {
            self.count(&subject, statistic, 1);
        }
        if !observation.rejected.is_empty() {
            let kind = Kind::ALL.into_iter().find(|kind| kind.outcome() == observation.rejected);
            let (rejected, code) =
                (observation.rejected.clone(), kind.map_or("", Kind::slug).to_owned());
            let listed = Listed { rejected, code, ..self.entry(What::Rejected, observation) };
            self.add(&[], listed, &[Statistic::ObservedRejected, Statistic::ObservedStopped]);
        }
        if observation.resent {
            let what = if observation.may_resend { What::Allowed } else { What::Prevented };
            let listed = Listed { resent: true, ..self.entry(what, observation) };
            // Envoy also retries after a failed connection. So this is no known duplicate, but somebody should check it.
            self.add(&observation.name, listed, &[Statistic::ObservedResent]);
            let (identity, subject) = named.unwrap_or((Identity([0; 32]), &subject));
            let at = StoreTime(self.now.0.saturating_sub(observation.ago_us));
            self.add_duplicate(identity, subject, Cause::UnknownOutcome, at, at);
        }
    }

    pub(super) fn add_response(&self, run: &ObservedRun) {
        if is_not_done_without_error(run.result.as_ref()) {
            self.count(&run.claim.subject, Statistic::NotDoneWithoutError, 1);
        }
    }

    /// Counts `count` requests of `rule` in observe mode that a gateway could not report.
    pub(super) fn add_lost(&self, rule: String, count: u64) {
        let subject = Subject { namespace: self.namespace.to_owned(), rule, ..Subject::default() };
        let count = count.min(u32::MAX.into());
        self.count(&subject, Statistic::Observed, count);
        self.count(&subject, Statistic::ObservedCannotTell, count);
        self.list(
            CANNOT_TELL,
            &[],
            Listed { count, ..self.unknown(&subject, CannotTell::ReportLost) },
        );
    }

    /// Adds to the statistics and findings what enforce mode would have done with the observed requests that were
    /// just stored in the record of `identity`.
    pub(super) fn add_noted(
        &mut self,
        identity: Identity,
        Noted { news, record, payments_before }: Noted,
    ) {
        for News { mut forecast, replaces } in news {
            if replaces.is_none() && self.may_exceed_budget(&forecast) {
                forecast.cannot_tell.get_or_insert(CannotTell::RetryBudget);
            }
            for (list, listed) in replaces.iter().flat_map(|replaced| self.entries(replaced)) {
                self.list(list, &identity.0, listed.withdrawal());
            }
            for (list, listed) in self.entries(&forecast) {
                self.list(list, &identity.0, listed);
            }
            self.counted.extend(
                replaces.iter().flat_map(statistics).map(|counted| (forecast.execution, counted)),
            );
            for statistic in statistics(&forecast) {
                if self.counted.insert((forecast.execution, statistic)) {
                    self.count(&forecast.subject, statistic, 1);
                }
            }
            if let Some(cause) = cause(&forecast)
                && replaces.as_ref().and_then(self::cause).is_none()
            {
                let created_at = record
                    .iter()
                    .flat_map(|record| record.tries())
                    .map(|tried| tried.created_at)
                    .min();
                self.add_duplicate(
                    identity,
                    &forecast.subject,
                    cause,
                    created_at.unwrap_or(self.now),
                    forecast.began_at,
                );
            }
        }
        if let Some(order) =
            record.filter(|order| order.is_order() && order.payments() > payments_before.max(1))
        {
            if payments_before < 2 {
                self.count(&order.subject, Statistic::ObservedOrdersPaidTwice, 1);
            }
            let (key, listed) = (hex::encode(&identity.0[..12]), ListedOrder::of(&order, self.now));
            self.lists.orders.add(&[], self.now, |list| list.put(key, listed));
        }
    }

    /// Adds a finding of observe mode to the list for operators, and counts it in these `statistics`.
    pub(super) fn add(&self, name: &[u8], listed: Listed, statistics: &[Statistic]) {
        for statistic in statistics {
            self.statistics.add(
                seconds(self.now),
                [self.namespace, &listed.rule, &listed.client],
                *statistic,
                1,
            );
        }
        self.list(&[], name, listed);
    }

    pub(super) fn entry(&self, what: What, observation: &Observation) -> Listed {
        Listed::new(what, &observation.subject(self.namespace), self.now)
    }

    /// The findings that show what enforce mode would have done with a request, each with the name of the list of
    /// findings that it belongs in.
    fn entries(&self, forecast: &Forecast) -> Vec<(&'static [u8], Listed)> {
        let Forecast { subject, cannot_tell, finding, .. } = forecast;
        let mut entries =
            Vec::from_iter(cannot_tell.map(|reason| (CANNOT_TELL, self.unknown(subject, reason))));
        // If enforce mode would stop the request and no other finding applies, report it as a prevented duplicate.
        if let Some(finding) = finding.or(code(forecast).map(|_| Finding::Prevented)) {
            let (code, other_request_id) = (
                code(forecast).unwrap_or_default().to_owned(),
                forecast.earlier_request_id.clone(),
            );
            entries.push((
                &[],
                Listed { code, other_request_id, ..Listed::new(finding.into(), subject, self.now) },
            ));
        }
        entries
    }

    fn unknown(&self, subject: &Subject, reason: CannotTell) -> Listed {
        Listed {
            rejected: reason.name().to_owned(),
            ..Listed::new(What::Rejected, subject, self.now)
        }
    }

    /// Whether this server has seen more retries in one window than a retry budget's `min_per_s` guarantees.
    fn may_exceed_budget(&self, Forecast { answer, subject, execution, .. }: &Forecast) -> bool {
        let Some(Answer::Runs(Budget { rule, client })) = answer else { return false };
        let exceeds = |Limits { min_per_s, window_s, .. }: Limits, account: &str| {
            let share = Share {
                namespace: self.namespace,
                rule: account,
                lifetime_us: u64::from(window_s) * SECOND_US,
            };
            !self.lists.retries.admit(
                share,
                &execution.0,
                min_per_s.saturating_mul(window_s),
                self.now,
            )
        };
        client
            .is_some_and(|limits| exceeds(limits, &format!("{} {}", subject.rule, subject.client)))
            || rule.is_some_and(|limits| exceeds(limits, &subject.rule))
    }

    fn add_duplicate(
        &mut self,
        identity: Identity,
        subject: &Subject,
        cause: Cause,
        created_at: StoreTime,
        at: StoreTime,
    ) {
        let Subject { namespace, rule, client, label, request_id, key, order, .. } =
            subject.clone();
        self.duplicates.push(Duplicate {
            identity: identity.to_hex(),
            namespace,
            rule,
            client,
            label,
            // In observe mode, the upstream got the client's own key. Store that key only if it belongs to an order:
            // any other key can decrypt its stored response.
            upstream_key: order.map(|_| key).unwrap_or_default(),
            request_id,
            earlier_request_id: None,
            created_at_us: created_at.0,
            at_us: at.0,
            fence: at.0,
            cause,
            is_observed: true,
            is_withdrawn: false,
            check: None,
            daily_limit: Some(DAILY_DUPLICATES_MAX),
        });
    }

    fn count(&self, subject: &Subject, statistic: Statistic, count: u64) {
        self.statistics.add(
            seconds(self.now),
            [self.namespace, &subject.rule, &subject.client],
            statistic,
            count,
        );
    }

    fn list(&self, list: &[u8], name: &[u8], listed: Listed) {
        self.lists.findings.add(list, self.now, |list| list.add(name, listed));
    }
}

fn code(forecast: &Forecast) -> Option<&'static str> {
    forecast.answer.filter(|_| forecast.cannot_tell.is_none())?.code()
}

fn statistics(forecast: &Forecast) -> impl Iterator<Item = Statistic> {
    let finding = forecast.finding.map(|finding| What::from(finding).statistic());
    let stopped = code(forecast).map(|_| Statistic::ObservedStopped);
    [finding, stopped, forecast.cannot_tell.map(|_| Statistic::ObservedCannotTell)]
        .into_iter()
        .flatten()
}

/// Why the request belongs in the list of duplicates, if it does.
fn cause(forecast: &Forecast) -> Option<Cause> {
    let has_run_twice = matches!(forecast.finding, Some(Finding::Prevented | Finding::Allowed));
    if forecast.pays_again {
        Some(Cause::OrderPaidTwice)
    } else {
        has_run_twice.then_some(Cause::UnknownOutcome)
    }
}
