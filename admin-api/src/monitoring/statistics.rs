//! The handlers for statistics, saved retries and conflicts.
//!
//! A *span* has the sums of a short time, such as a minute, for charts. A *whole* has those of the
//! whole window.

use std::ops::Range;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::TryFutureExt as _;
use latchkey_api::problem::Code;
use latchkey_api::statistics::{
    By, ConflictList, ConflictQuery, Ever, HISTORY_MINUTES, KeyConflicts, Savings, Span,
    Statistics, StatisticsQuery, WindowRejections,
};
use latchkey_core::record::counter::Counts;
use latchkey_state::reports::conflicts::{CLASHES_MAX, Clash};

use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::{QueryParams, within};
use crate::keys::open::count_open_keys;
use crate::statistics::{MINUTES_MAX, Question, Wholes};

/// The default window.
const MINUTES: u64 = 15;

/// The most spans in a response: a day of 70 clients, in 60 MB.
const SPANS_MAX: usize = 100_000;

/// Get statistics of requests
///
/// The response has numbers by rule, or by rule and client, with rates and latencies, and the
/// numbers of open keys. Requests of the last second may be missing.
#[utoipa::path(
    get, path = "/statistics", operation_id = "show_statistics", tag = "statistics", params(StatisticsQuery),
    responses((status = 200, body = Statistics), ApiError),
)]
pub(crate) async fn show(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<StatisticsQuery>,
) -> ApiResult<Json<Statistics>> {
    let StatisticsQuery { by, rule, client, spans_from_s, .. } = query;
    let minutes = within("minutes", query.minutes.unwrap_or(MINUTES), HISTORY_MINUTES)?;
    let (width, range) = admin.statistics.part_of_window(minutes, query.from_s, query.to_s)?;

    // The server stores its counts in the background. If it has never done so, do it now: whoever
    // has just sent a first request must not read that there were none.
    if admin.endpoint.statistics().awaits_first_flush() {
        let _flushed_later = admin.endpoint.statistics().flush(&admin.driver).await;
    }

    let has_spans = query.spans.unwrap_or(true);
    let by = by.unwrap_or(By::Rule);
    let question =
        Question { scope: actor.sees(), by, rule, client, width: has_spans.then_some(width) };

    let mut spans = Vec::new();
    let mut wholes = Wholes::default();
    let take = |more: &[Span]| {
        wholes.add(more);
        // Without `spans_from_s`, all spans pass, because `None` is less than any `Some`.
        let is_wanted = |span: &&Span| has_spans && Some(span.start_s) >= spans_from_s;
        spans.extend(more.iter().filter(is_wanted).cloned());
        if spans.len() > SPANS_MAX {
            let why = format!(
                "The response would have more than {SPANS_MAX} spans. Send spans=false, fewer \
                 minutes, a rule or a client."
            );
            return Err(ApiError::new(Code::BadRequest, why));
        }
        Ok(())
    };

    let ((), open, counts) = tokio::try_join!(
        admin.statistics.spans(&question, range.clone(), take),
        count_open_keys(&admin, &question.scope),
        admin.driver.counts().err_into(),
    )?;

    // The server's own count of replays includes those with only a status. The API shows the
    // corrected number.
    spans.iter_mut().for_each(|span: &mut Span| span.sums.replays = span.sums.true_replays());
    Ok(Json(Statistics {
        width_s: width.seconds(),
        from_s: range.start,
        to_s: range.end,
        wholes: wholes.list(),
        spans,
        open,
        ever: ever(&counts),
        now_us: admin.driver.moment().now,
    }))
}

/// Count the retries that did not run again
///
/// Replays in each of the last 24 hours.
#[utoipa::path(
    get, path = "/savings", tag = "statistics",
    responses((status = 200, body = Savings), ApiError),
)]
pub(crate) async fn savings(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> ApiResult<Json<Savings>> {
    let all = Question::total(actor.sees());
    Ok(Json(Savings {
        hours: admin.statistics.hours(&all, |span| span.sums.true_replays()).await?,
    }))
}

/// List keys whose requests were rejected
///
/// Keys with requests that were rejected because of another request with the same key, or that may have
/// run twice. Other servers add theirs within seconds.
#[utoipa::path(
    get, path = "/conflicts", tag = "statistics", params(ConflictQuery),
    responses((status = 200, body = ConflictList), ApiError),
)]
pub(crate) async fn conflicts(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<ConflictQuery>,
) -> ApiResult<Json<ConflictList>> {
    let minutes = minutes(query.minutes.unwrap_or(60))?;
    let (_, window) = admin.statistics.part_of_window(minutes, query.from_s, query.to_s)?;
    let mut clashes = admin.endpoint.conflicts().clashes(&admin.driver).await?;
    let is_cut = clashes.len() >= CLASHES_MAX;
    let scope = actor.sees();
    clashes.retain(|(_, clash)| scope.has(&clash.namespace));
    let keys = clashes
        .into_iter()
        .map(|(identity, clash)| key_conflicts(identity, clash, &window))
        .filter(|key| {
            let may_have_run_twice =
                key.duplicates > 0 && window.contains(&(key.last_at_us.unix_s()));
            key.in_window.requests > 0 || may_have_run_twice
        });
    Ok(Json(ConflictList { keys: keys.collect(), is_cut }))
}

fn key_conflicts(identity: String, clash: Clash, window: &Range<u64>) -> KeyConflicts {
    let in_window = clash.rejections_during(window).map(|burst| WindowRejections {
        requests: burst.requests,
        last_at_us: burst.last_at_us,
        is_upper_bound: !burst.is_within(window),
    });
    KeyConflicts {
        identity,
        rule: clash.rule,
        client: clash.client,
        label: clash.label,
        rejected_label: clash.rejected_label,
        conflicts: clash.conflicts,
        mismatches: clash.mismatches,
        duplicates: clash.duplicates,
        last_at_us: clash.last_at_us,
        in_window: in_window.unwrap_or_default(),
    }
}

/// `minutes`, if they are within the last day.
pub(crate) fn minutes(minutes: u64) -> ApiResult<u64> {
    within("minutes", minutes, MINUTES_MAX)
}

/// The store's counters for all time, not only for the window.
fn ever(counts: &Counts) -> Ever {
    let Counts { restored, suspected_duplicates, take_overs, holds, expired_unresolved } = *counts;
    Ever { suspected_duplicates, take_overs, holds, restored, expired_unresolved }
}
