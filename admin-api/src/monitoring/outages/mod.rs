//! Reports outages, their effect on retry budgets, and the keys that still wait. An outage is a
//! time in which at least half of a rule's attempts failed.
//!
//! Outages are found in the statistics, so all servers agree, and a restart changes nothing. A
//! `Whole` has the sums of one rule or client over a window of time.

mod summary;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::future::try_join_all;
use latchkey_api::keys::{Cause, KeyState, KeySummary};
use latchkey_api::outages::{Outage, OutageList, OutageQuery, WaitingClient};
use latchkey_api::statistics::{By, Sums, Whole};
use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;
use latchkey_state::endpoint::STORE_TIMEOUT;
use tokio::try_join;

use super::evidence::Evidence;
use super::statistics::minutes;
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::QueryParams;
use crate::keys::open::recent_keys;
use crate::statistics::MINUTES_MAX;

const OUTAGES_MAX: usize = 20;
const CLIENTS_MAX: usize = 10;

/// A client has given up if it has not retried for this long.
const RECENT_MINUTES: u64 = 2;
/// An attempt that began this long before an outage may have timed out in it.
const SLOW_S: u64 = 60;

/// How many of a client's keys are checked for retries.
const SAMPLE: usize = 16;

/// List outages
///
/// Times in which a rule's service was down, what the retry budgets did, and which clients still wait.
#[utoipa::path(
    get, path = "/outages", operation_id = "list_outages", tag = "statistics", params(OutageQuery),
    responses((status = 200, body = OutageList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<OutageQuery>,
) -> ApiResult<Json<OutageList>> {
    let scope = actor.sees();
    let minutes = minutes(query.minutes.unwrap_or(MINUTES_MAX))?;
    let evidence = Evidence::read(&admin, &scope).await?;
    Ok(Json(describe(&admin, &scope, &evidence, minutes).await?))
}

/// The outages of the last `minutes`, with the keys that still wait.
pub(super) async fn describe(
    admin: &Arc<Admin>,
    scope: &Scope,
    evidence: &Evidence,
    minutes: u64,
) -> ApiResult<OutageList> {
    let (_, window) = admin.statistics.window(minutes);
    let mut outages = evidence.outages();
    if outages.is_empty() {
        return Ok(OutageList::default());
    }
    outages.sort_by_key(|outage| Reverse((outage.ongoing, outage.to_s)));

    let (open, recent_by_client, last_minute_by_client) = try_join!(
        recent_keys(admin),
        admin.statistics.wholes(scope, By::Client, RECENT_MINUTES),
        admin.statistics.wholes(scope, By::Client, 1),
    )?;

    // The failed keys of each outage. A key that is `asking` waits for its service's answer, and
    // not for a retry or a person.
    let mut keys = vec![Vec::new(); outages.len()];
    for key in open.within(scope).filter(|key| has_failed(key) && !key.asking) {
        // A key belongs to the last outage that it has met.
        if let Some(index) = outages.iter().position(|outage| is_left_by(key, outage)) {
            keys[index].push(key);
        }
    }

    // An outage before the window is still listed while it goes on, or has such keys.
    let is_listed = |(outage, keys): &(Outage, Vec<_>)| {
        outage.ongoing || outage.to_s > window.start || !keys.is_empty()
    };
    let listed: Vec<_> = outages.into_iter().zip(keys).filter(is_listed).collect();
    let total = listed.len();
    let listed: Vec<_> = listed.into_iter().take(OUTAGES_MAX).collect();

    let waiting =
        try_join_all(listed.iter().map(|(_, keys)| clients(admin, keys, &recent_by_client)))
            .await?;
    let mut outages: Vec<Outage> = Vec::new();
    for ((mut outage, keys), clients) in listed.into_iter().zip(waiting) {
        outage.clients = clients;
        outage.stuck = keys.iter().filter(|key| key.stuck).count() as u64;
        outage.waiting = keys.len() as u64 - outage.stuck;

        let after = latest_older_attempt(&outage, open.within(scope));
        let own_attempts =
            keys.iter().filter(|key| is_own(key, &outage)).map(|key| key.attempt_at_us);
        let attempts = Vec::from_iter(own_attempts.filter(|&at| at > after));
        outage.keys_from_us = attempts.iter().min().copied();
        outage.keys_until_us = attempts.iter().max().copied();

        let last_minute = retries_of(&outage, &last_minute_by_client);
        outage.is_limited = last_minute.over_budget > 0;

        // The statistics do not say which keys a client retries. So they give a pace only if no
        // later outage competes, and all keys have a client that still retries.
        let is_latest = outages.iter().all(|later| later.rule != outage.rule);
        let retrying = outage.clients.iter().filter(|client| client.is_retrying);
        let retried_keys: u64 = retrying.map(|client| client.keys).sum();
        let has_pace = is_latest && retried_keys == keys.len() as u64;
        let pace = if has_pace { last_minute.re_executions } else { 0 };

        outage.summary = summary::sentences(&outage, pace);
        outage.summary.extend(summary::left_out(&outage, &keys));
        outages.push(outage);
    }
    Ok(OutageList { outages, total })
}

/// The part of the `recent` sums that concerns `outage`. Once it is over, that is only the sums of
/// the clients that still retry its keys. The others' retries belong to later incidents.
fn retries_of(outage: &Outage, recent: &[Whole]) -> Sums {
    let mut sums = Sums::default();
    for whole in recent.iter().filter(|whole| whole.rule == outage.rule) {
        let still_retries =
            outage.clients.iter().any(|client| client.client == whole.client && client.is_retrying);
        if outage.ongoing || still_retries {
            sums.join(&whole.sums);
        }
    }
    sums
}

/// Whether `key` was open during `outage`.
///
/// A key has the time from before its write, and the statistics have the time of the store's
/// answer. So the first keys of an outage can seem older than it, by up to [`STORE_TIMEOUT`].
fn has_met(key: &KeySummary, outage: &Outage) -> bool {
    let counted_by_s = key.changed_at_us.unix_s() + STORE_TIMEOUT.as_secs();
    key.rule == outage.rule
        && key.created_at_us.unix_s() < outage.to_s
        && counted_by_s >= outage.from_s
}

/// Whether `outage` has left `key` open. An older key that was only released meanwhile is not.
fn is_left_by(key: &KeySummary, outage: &Outage) -> bool {
    let is_recent = key.attempt_at_us.unix_s() + SLOW_S >= outage.from_s;
    is_own(key, outage) || (has_met(key, outage) && is_recent)
}

fn is_own(key: &KeySummary, outage: &Outage) -> bool {
    has_met(key, outage) && has_failed_during(key, outage)
}

/// When the latest attempt began among the rule's stuck keys that are older than `outage`, or 0.
///
/// The period of an outage's keys selects them for a release. So it reaches back for a slow attempt
/// only as far as this time.
fn latest_older_attempt<'a>(
    outage: &Outage,
    open: impl Iterator<Item = &'a KeySummary>,
) -> StoreTime {
    let older_stuck_keys = open.filter(|key| {
        key.stuck && key.rule == outage.rule && began_before(key, outage) && !is_own(key, outage)
    });
    older_stuck_keys.map(|key| key.attempt_at_us).max().unwrap_or_default()
}

fn began_before(key: &KeySummary, outage: &Outage) -> bool {
    key.attempt_at_us.unix_s() + STORE_TIMEOUT.as_secs() < outage.from_s
}

/// Whether the last attempt of a `key` that has met `outage` belongs to that outage. An older key
/// can change during an outage too, as when a retry finds that its gateway was lost. It must not
/// stretch the outage's period over other incidents.
fn has_failed_during(key: &KeySummary, outage: &Outage) -> bool {
    if !began_before(key, outage) {
        return key.attempt_at_us.unix_s() < outage.to_s;
    }

    // A slow attempt begins before the outage, and its end is its key's last change.
    let is_lost = key.cause == Some(Cause::GatewayLost.into());
    !key.released && !is_lost && key.changed_at_us.unix_s() < outage.to_s
}

/// Whether the key's last attempt got no response, a 429 or a 5xx. A declined payment also waits
/// for a retry, but its client has an answer.
fn has_failed(key: &KeySummary) -> bool {
    key.state != KeyState::InProgress && matches!(key.last_status, None | Some(429 | 500..))
}

/// The clients with the most of these `keys`, and whether each still retries.
async fn clients(
    admin: &Admin,
    keys: &[&KeySummary],
    recent: &[Whole],
) -> ApiResult<Vec<WaitingClient>> {
    let mut by_client = BTreeMap::<&str, Vec<&KeySummary>>::new();
    keys.iter().for_each(|key| by_client.entry(&key.client).or_default().push(key));
    let mut by_client: Vec<_> = by_client.into_iter().collect();
    by_client.sort_by_key(|(_, keys)| Reverse(keys.len()));
    let largest = by_client.into_iter().take(CLIENTS_MAX);
    try_join_all(largest.map(|(client, keys)| waiting_client(admin, client, keys, recent))).await
}

async fn waiting_client(
    admin: &Admin,
    client: &str,
    mut keys: Vec<&KeySummary>,
    recent: &[Whole],
) -> ApiResult<WaitingClient> {
    keys.sort_by_key(|key| Reverse(key.created_at_us));
    let now = recent.iter().find(|whole| whole.rule == keys[0].rule && whole.client == client);
    let has_retries = now.is_some_and(|whole| whole.sums.re_executions + whole.sums.refused() > 0);
    Ok(WaitingClient {
        client: client.to_owned(),
        keys: keys.len() as u64,
        since_us: keys.last().map_or(StoreTime(0), |key| key.created_at_us),
        is_retrying: has_retries && is_retried(admin, &keys).await?,
    })
}

/// Whether one of `keys` was retried recently. A rejected retry does not change its key, so a
/// sample of the keys is also looked up in the list of conflicts.
async fn is_retried(admin: &Admin, keys: &[&KeySummary]) -> ApiResult<bool> {
    let is_recent = |at: StoreTime| at.unix_s() + 60 * RECENT_MINUTES >= admin.statistics.now_s();
    if keys.iter().any(|key| key.attempt > 1 && is_recent(key.changed_at_us)) {
        return Ok(true);
    }

    let sample = keys
        .chunks(keys.len().div_ceil(SAMPLE))
        .filter_map(|chunk| Identity::from_hex(&chunk[0].identity));
    let blocked =
        admin.endpoint.conflicts().of_keys(&admin.driver, &sample.collect::<Vec<_>>()).await?;
    Ok(blocked.iter().any(|blocked| is_recent(blocked.last_at_us)))
}
