//! Adds up the stored statistics while they are read, by time, rule and client.
//!
//! It has no handlers, and knows neither keys nor the pages that show the sums.
//!
//! A [`Span`] has the sums of a short time, such as a minute, and a [`Whole`] those of a whole
//! window.

pub(crate) mod cache;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use latchkey_api::latency::{BOUNDS_MS, BUCKETS, percentile};
use latchkey_api::problem::Code;
use latchkey_api::statistics::{By, Span, Sums, Whole, span_s};
use latchkey_core::time::HOUR_S;
use latchkey_state::Driver;
use latchkey_state::statistics::{Counted, Width, each, each_hour};

use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};
use cache::{PeriodCache, Summary};

/// Minutes are kept for a day. Longer windows have spans of an hour.
pub(crate) const MINUTES_MAX: u64 = 1440;

/// Questions with a longer name of a rule or a client bypass the cache, because each cached period
/// has a copy of these names.
const REMEMBERED_BYTES_MAX: usize = 128;

/// What is added up.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Question {
    pub(crate) scope: Scope,
    /// Whether there is one sum in total, one for each rule, or one for each rule and client.
    pub(crate) by: By,
    pub(crate) rule: Option<String>,
    pub(crate) client: Option<String>,
    /// The length of a span. `None` if only the whole time matters.
    pub(crate) width: Option<Width>,
}

/// Sums by rule and client.
#[derive(Default)]
pub(super) struct Wholes(BTreeMap<(String, String), Sums>);

/// Reads the statistics of one store.
pub(crate) struct StatisticsReader {
    driver: Arc<Driver>,
    spans: PeriodCache<Question>,
}

impl StatisticsReader {
    pub(crate) fn new(driver: Arc<Driver>) -> Self {
        Self { driver, spans: PeriodCache::default() }
    }

    /// The store's time, in s.
    pub(crate) fn now_s(&self) -> u64 {
        self.driver.moment().now.unix_s()
    }

    /// The length of a span for a window of the last `minutes`, and that window in s. It has whole
    /// spans, and ends with the current one.
    pub(crate) fn window(&self, minutes: u64) -> (Width, Range<u64>) {
        let width = [Width::TenSeconds, Width::Minute]
            .into_iter()
            .find(|width| width.seconds() == span_s(minutes))
            .unwrap_or(Width::Hour);
        let to_s = width.start(self.now_s()) + width.seconds();
        (width, width.start(to_s.saturating_sub(minutes * 60))..to_s)
    }

    /// The same for the part of the window from `from_s` until `to_s`, which grows to whole spans.
    pub(crate) fn part_of_window(
        &self,
        minutes: u64,
        from_s: Option<u64>,
        to_s: Option<u64>,
    ) -> ApiResult<(Width, Range<u64>)> {
        let (from_s, to_s) = (from_s.unwrap_or(0), to_s.unwrap_or(u64::MAX));
        if from_s > to_s {
            return Err(ApiError::new(Code::BadRequest, "to_s: use a time after from_s."));
        }

        let (width, window) = self.window(minutes);
        let start_s = width.start(from_s.clamp(window.start, window.end));
        let end_s = to_s.clamp(window.start, window.end).next_multiple_of(width.seconds());
        Ok((width, start_s..end_s))
    }

    /// Calls `take` with the spans within `range`, in their order.
    ///
    /// Servers write their minutes every second, and their hourly totals every 30 s, so a crash
    /// leaves the two unequal. Every window therefore reads the minutes as far as they are kept, and
    /// no window has fewer requests than a shorter one.
    pub(crate) async fn spans(
        &self,
        question: &Question,
        range: Range<u64>,
        mut take: impl FnMut(&[Span]) -> ApiResult<()>,
    ) -> ApiResult<()> {
        let oldest_minute_s = Width::Minute.oldest(self.driver.moment().now);
        let mut minutes = range.clone();
        if range.start < oldest_minute_s {
            minutes.start = oldest_minute_s.next_multiple_of(HOUR_S).min(range.end);

            let mut sums = BTreeMap::new();
            let add = |counted: Counted<'_>| question.add(&mut sums, range.start, counted);
            each_hour(&self.driver, range.start..minutes.start, add).await?;
            take(&question.items(sums))?;
        }
        if minutes.is_empty() {
            return Ok(());
        }

        let has_long_name = question
            .rule
            .iter()
            .chain(&question.client)
            .any(|name| name.len() > REMEMBERED_BYTES_MAX);
        if !has_long_name {
            return self.spans.each(&self.driver, question, minutes, take).await;
        }

        let mut sums = BTreeMap::new();
        let add = |counted: Counted<'_>| question.add(&mut sums, range.start, counted);
        each(&self.driver, minutes, add).await?;
        take(&question.items(sums))
    }

    /// The numbers of the last `minutes`.
    pub(crate) async fn wholes(
        &self,
        scope: &Scope,
        by: By,
        minutes: u64,
    ) -> ApiResult<Vec<Whole>> {
        self.wholes_of(&Question { by, ..Question::total(scope.clone()) }, minutes).await
    }

    /// The same for the requests that `question` selects.
    pub(crate) async fn wholes_of(
        &self,
        question: &Question,
        minutes: u64,
    ) -> ApiResult<Vec<Whole>> {
        let mut wholes = Wholes::default();
        let add = |spans: &[Span]| {
            wholes.add(spans);
            Ok(())
        };
        let (_width, window) = self.window(minutes);
        self.spans(question, window, add).await?;
        Ok(wholes.list())
    }

    /// A number of the requests that `question` selects, for each of the last 24 hours. The latest
    /// is at the end.
    pub(crate) async fn hours(
        &self,
        question: &Question,
        number: fn(&Span) -> u64,
    ) -> ApiResult<Vec<u64>> {
        let (width, day) = self.window(MINUTES_MAX);
        let by_minute = Question { width: Some(width), ..question.clone() };

        let mut hours = vec![0; 24];
        let add = |spans: &[Span]| {
            for span in spans {
                let hour = span.start_s.saturating_sub(day.start) / HOUR_S;
                if let Some(sum) = hours.get_mut(hour as usize) {
                    *sum += number(span);
                }
            }
            Ok(())
        };
        self.spans(&by_minute, day.clone(), add).await?;
        Ok(hours)
    }
}

impl Question {
    /// One sum of all requests in `scope`.
    pub(crate) const fn total(scope: Scope) -> Self {
        Self { scope, by: By::Total, rule: None, client: None, width: None }
    }

    /// Whether the question selects requests of this namespace and rule.
    pub(crate) fn has_rule(&self, namespace: &str, rule: &str) -> bool {
        self.scope.has(namespace) && self.rule.as_ref().is_none_or(|wanted| wanted == rule)
    }

    /// Whether the question selects the requests of this namespace, rule and client.
    pub(crate) fn has(&self, namespace: &str, rule: &str, client: &str) -> bool {
        self.has_rule(namespace, rule) && self.client.as_ref().is_none_or(|wanted| wanted == client)
    }
}

impl Summary for Question {
    /// By the span's start, rule and client.
    type Sums = BTreeMap<(u64, String, String), Sums>;
    type Item = Span;

    fn period_s(&self) -> u64 {
        // The length of the pieces in which sums are cached. By client, a period has a span for
        // each client, so longer periods save room. No span may be longer than its period.
        if self.by == By::Client || self.width == Some(Width::Hour) { HOUR_S } else { HOUR_S / 6 }
    }

    fn add(&self, all: &mut Self::Sums, from_s: u64, counted: Counted<'_>) {
        if !self.has(counted.namespace, counted.rule, counted.client) {
            return;
        }

        let (rule, client) = match self.by {
            By::Total => ("", ""),
            By::Rule => (counted.rule, ""),
            By::Client => (counted.rule, counted.client),
        };
        // Without a width, all counts go into one span, which begins at `from_s`.
        let start_s = self.width.map_or(from_s, |width| width.start(counted.at_s));
        add_counted(
            all.entry((start_s, rule.to_owned(), client.to_owned())).or_insert_with(empty_sums),
            &counted,
        );
    }

    fn items(&self, all: Self::Sums) -> Vec<Span> {
        let span = |((start_s, rule, client), sums)| Span { start_s, rule, client, sums };
        all.into_iter().map(span).collect()
    }
}

pub(crate) fn add_counted(sums: &mut Sums, counted: &Counted<'_>) {
    counted.numbers().for_each(|(what, number)| sums.add(what, number));
}

impl Wholes {
    pub(super) fn add(&mut self, spans: &[Span]) {
        for Span { rule, client, sums, .. } in spans {
            self.0.entry((rule.clone(), client.clone())).or_insert_with(empty_sums).join(sums);
        }
    }

    pub(super) fn list(self) -> Vec<Whole> {
        self.0.into_iter().map(|((rule, client), sums)| whole(rule, client, sums)).collect()
    }
}

fn empty_sums() -> Sums {
    let times = vec![0; BUCKETS];
    Sums { claim_ms: times.clone(), complete_ms: times, ..Sums::default() }
}

fn whole(rule: String, client: String, mut sums: Sums) -> Whole {
    let requests = sums.requests();
    let conflict_rate = sums.conflict_rate();
    sums.replays = sums.true_replays();
    Whole {
        rule,
        client,
        requests,
        conflict_rate,
        replay_rate: sums.replays as f64 / requests.max(1) as f64,
        claim_p50_ms: quantile(&sums.claim_ms, 50),
        claim_p99_ms: quantile(&sums.claim_ms, 99),
        sums,
    }
}

/// The upper bound in ms of the histogram's bucket with this percentile. `None` without any times,
/// and for the last bucket, which has no bound.
fn quantile(times: &[u64], percent: u64) -> Option<u64> {
    BOUNDS_MS.get(percentile(times, percent)?).copied()
}

#[cfg(test)]
mod tests {
    use latchkey_api::statistics::Statistic;

    use super::*;

    #[test]
    fn every_statistic_has_its_own_position_and_number() {
        let mut sums = empty_sums();
        for position in 0..Statistic::COUNT {
            let what = Statistic::at(position).unwrap();
            *sums.get_mut(what).unwrap() += 3;
            assert_eq!((what.position(), sums.get_mut(what).copied()), (position, Some(3)));
        }
        assert_eq!(Statistic::at(Statistic::COUNT), None);
    }

    #[test]
    fn quantiles_are_upper_bounds() {
        let mut times = vec![0; 11];
        assert_eq!(quantile(&times, 50), None);
        times[0] = 98;
        times[4] = 2;
        assert_eq!((quantile(&times, 50), quantile(&times, 99)), (Some(1), Some(20)));
        times[10] = 1_000;
        assert_eq!(quantile(&times, 50), None, "more than a second");
    }
}
