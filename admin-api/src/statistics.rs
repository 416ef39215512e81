//! Statistics: sums by time, rule and client, with rates and latencies.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::latency::{BOUNDS_MS, BUCKETS, percentile};
use latchkey_api::problem::Code;
use latchkey_api::statistics::{
    By, ConflictList, Ever, KeyConflicts, Span, Statistics, StatisticsQuery, Sums, Whole,
};
use latchkey_core::counter::Counts;
use latchkey_state::statistics::{Clash, Row, Statistic, Width, read};

use super::Admin;
use super::extract::{QueryParams, Viewer};
use super::problem::{ApiResult, Refusal};

const MINUTES: u64 = 15;
const MINUTES_MAX: u64 = 1440;

/// Windows up to this length have spans of ten seconds, which are kept this long.
const FINE_MINUTES: u64 = 60;

/// Which span, rule and client.
type SpanKey = (u64, String, String);

/// Get statistics of requests
///
/// The response has numbers by rule, or by rule and client, with rates and latencies, and the
/// numbers of open keys. Requests of the last second may be missing.
#[utoipa::path(
    get, path = "/statistics", operation_id = "show_statistics", tag = "statistics", params(StatisticsQuery),
    responses((status = 200, body = Statistics), Refusal),
)]
pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    _viewer: Viewer,
    QueryParams(query): QueryParams<StatisticsQuery>,
) -> ApiResult<Json<Statistics>> {
    let minutes = query.minutes.unwrap_or(MINUTES);
    if !(1..=MINUTES_MAX).contains(&minutes) {
        let why = format!("minutes: {minutes} is out of range. Use 1 to {MINUTES_MAX}.");
        return Err(Refusal::new(Code::BadRequest, why));
    }
    let width = if minutes <= FINE_MINUTES { Width::TenSeconds } else { Width::Minute };
    let now = admin.driver.moment().now;
    let to_s = width.start(now.0 / 1_000_000) + width.seconds();
    let from_s = to_s.saturating_sub(minutes * 60);
    let rows = read(&admin.driver, width, from_s, to_s).await?;
    let mut spans = spans(rows, &query);
    let wholes = wholes(&spans);
    let is_wanted = query.spans.unwrap_or(true);
    spans
        .retain(|span| is_wanted && query.spans_from_s.is_none_or(|from_s| span.start_s >= from_s));
    Ok(Json(Statistics {
        width_s: width.seconds(),
        from_s,
        to_s,
        wholes,
        spans,
        open: admin.open().await?,
        ever: ever(&admin.driver.counts().await?),
        now_us: now.0,
    }))
}

/// List keys whose requests were rejected
///
/// Keys whose requests this server rejected in the last hour, because of another request with the
/// same key.
#[utoipa::path(
    get, path = "/conflicts", tag = "statistics",
    responses((status = 200, body = ConflictList), Refusal),
)]
pub(super) async fn conflicts(
    State(admin): State<Arc<Admin>>,
    _viewer: Viewer,
) -> ApiResult<Json<ConflictList>> {
    let now = admin.driver.moment().now;
    let key = |clash: Clash| KeyConflicts {
        identity: clash.identity.to_hex(),
        rule: clash.rule,
        client: clash.client,
        conflicts: clash.conflicts,
        mismatches: clash.mismatches,
        duplicates: clash.duplicates,
        last_at_us: clash.last.0,
    };
    let keys = admin.endpoint.statistics().clashes(now).into_iter().map(key).collect();
    Ok(Json(ConflictList { keys }))
}

fn ever(counts: &Counts) -> Ever {
    let Counts { restored, suspected_duplicates, take_overs, holds, expired_unresolved } = *counts;
    Ever { suspected_duplicates, take_overs, holds, restored, expired_unresolved }
}

fn spans(rows: Vec<Row>, query: &StatisticsQuery) -> Vec<Span> {
    let by = query.by.unwrap_or(By::Rule);
    let wanted = |row: &Row| {
        query.rule.as_ref().is_none_or(|rule| row.rule == *rule)
            && query.client.as_ref().is_none_or(|client| row.client == *client)
    };
    let mut sums = BTreeMap::<SpanKey, Sums>::new();
    for row in rows.into_iter().filter(wanted) {
        let (rule, client) = match by {
            By::Total => (String::new(), String::new()),
            By::Rule => (row.rule, String::new()),
            By::Client => (row.rule, row.client),
        };
        add(sums.entry((row.start_s, rule, client)).or_insert_with(none), row.what, row.n);
    }
    let span = |((start_s, rule, client), sums)| Span { start_s, rule, client, sums };
    sums.into_iter().map(span).collect()
}

/// The numbers of all `rows` together.
pub(super) fn sum(rows: Vec<Row>) -> Sums {
    let mut sums = none();
    rows.into_iter().for_each(|row| add(&mut sums, row.what, row.n));
    sums
}

fn none() -> Sums {
    let times = vec![0; BUCKETS];
    Sums { claim_ms: times.clone(), complete_ms: times, ..Sums::default() }
}

fn add(sums: &mut Sums, what: Statistic, n: u64) {
    if let Some(count) = sums.get_mut(what) {
        *count += n;
    }
}

fn wholes(spans: &[Span]) -> Vec<Whole> {
    let mut sums = BTreeMap::<(&str, &str), Sums>::new();
    for span in spans {
        sums.entry((&span.rule, &span.client)).or_insert_with(none).join(&span.sums);
    }
    let whole = |((rule, client), sums): ((&str, &str), Sums)| whole(rule, client, sums);
    sums.into_iter().map(whole).collect()
}

fn whole(rule: &str, client: &str, sums: Sums) -> Whole {
    let requests = sums.requests();
    let rate = |count: u64| if requests == 0 { 0.0 } else { count as f64 / requests as f64 };
    Whole {
        rule: rule.to_owned(),
        client: client.to_owned(),
        requests,
        conflict_rate: rate(sums.conflicts),
        replay_rate: rate(sums.replays),
        claim_p50_ms: quantile(&sums.claim_ms, 50),
        claim_p99_ms: quantile(&sums.claim_ms, 99),
        sums,
    }
}

/// The upper bound of the bucket with this percentile. The last bucket has no bound.
fn quantile(times: &[u64], percent: u64) -> Option<u64> {
    BOUNDS_MS.get(percentile(times, percent)?).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(start_s: u64, rule: &str, client: &str, what: Statistic, n: u64) -> Row {
        Row { start_s, rule: rule.to_owned(), client: client.to_owned(), what, n }
    }

    #[test]
    fn every_statistic_has_its_own_position_and_number() {
        let mut sums = none();
        for position in 0..Statistic::COUNT {
            let what = Statistic::at(position).unwrap();
            add(&mut sums, what, 3);
            assert_eq!((what.position(), sums.get_mut(what).copied()), (position, Some(3)));
        }
        assert_eq!(Statistic::at(Statistic::COUNT), None);
    }

    #[test]
    fn sums_are_grouped_as_the_query_says() {
        let rows = || {
            vec![
                row(0, "a", "x", Statistic::FirstExecutions, 2),
                row(0, "a", "y", Statistic::Conflicts, 1),
                row(0, "b", "x", Statistic::Replays, 4),
                row(10, "a", "x", Statistic::FirstExecutions, 1),
            ]
        };
        let count = |by, rule: Option<&str>| {
            let rule = rule.map(str::to_owned);
            spans(rows(), &StatisticsQuery { by: Some(by), rule, ..StatisticsQuery::default() })
                .len()
        };
        assert_eq!(
            (count(By::Total, None), count(By::Rule, None), count(By::Client, None)),
            (2, 3, 4)
        );
        assert_eq!(count(By::Client, Some("b")), 1);
        let total = StatisticsQuery { by: Some(By::Total), ..StatisticsQuery::default() };
        let whole = wholes(&spans(rows(), &total)).remove(0);
        assert_eq!((whole.requests, whole.conflict_rate, whole.replay_rate), (8, 0.125, 0.5));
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
