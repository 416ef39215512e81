//! The admin API's list of keys without a final result: its filters, sorting, groups and default
//! page size.
//!
//! A key is *stuck* if it needs an operator's decision, and *asking* if the server asks its service
//! what happened. It is *in flight* unless it only waits for its client's retry. A *group* counts
//! the keys with one value of a filter, such as one rule. [`stuck_groups`] are another matter: each
//! has the stuck keys of one incident.

use std::cmp::{Ordering, Reverse};
use std::collections::HashMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::keys::endpoint::{PathMatch, RequestLine};
use latchkey_api::keys::list::{Group, Groups, KeyPage, PAGE_MAX};
use latchkey_api::keys::requests::LeftOutByPath;
use latchkey_api::keys::stuck_groups::stuck_groups;
use latchkey_api::keys::{Cause, KeyQuery, KeyState, KeySummary, SortBy};
use latchkey_core::http::syntax::plain_host;
use latchkey_core::time::StoreTime;

use super::open::{WaitingKeys, open_keys, urgency};
use crate::Admin;
use crate::auth::extract::Viewer;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::query::{QueryParams, within};

/// The default page size.
const LIMIT: usize = 50;

/// The last page that can be asked for.
const PAGES_MAX: usize = 10_000;

/// The largest groups of each kind that are listed.
const GROUPS_MAX: usize = 50;

/// List the keys without a final result
///
/// Completed keys are not listed, because there are too many. Find them by name. Only
/// `needs_approval=true` also lists the completed keys with a proposal.
#[utoipa::path(
    get, path = "/keys", operation_id = "list_keys", tag = "keys", params(KeyQuery),
    responses((status = 200, body = KeyPage), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
    QueryParams(query): QueryParams<KeyQuery>,
) -> ApiResult<Json<KeyPage>> {
    let limit = within("limit", query.limit.unwrap_or(LIMIT), PAGE_MAX)?;
    let page = within("page", query.page.unwrap_or(1), PAGES_MAX)?;
    check_period(query.from_us, query.until_us)?;

    let open = open_keys(&admin, waiting_keys(&query)).await?;
    let all: Vec<_> = if query.needs_approval == Some(true) {
        open.with_proposed(&actor.sees())
    } else {
        open.within(&actor.sees()).collect()
    };

    let mut keys: Vec<_> =
        all.iter().copied().filter(|key| matches(key, &query, open.now)).collect();
    keys.sort_unstable_by(|a, b| {
        let order = order(a, b, query.sort).then_with(|| urgency(a).cmp(&urgency(b)));
        if query.reverse == Some(true) { order.reverse() } else { order }
    });

    let mut stuck_groups = stuck_groups(keys.iter().copied());
    let stuck_groups_total = stuck_groups.len();
    stuck_groups.truncate(GROUPS_MAX);

    let start = (page - 1) * limit;
    Ok(Json(KeyPage {
        total: keys.len(),
        groups: groups(&all, &query, open.now),
        stuck_groups,
        stuck_groups_total,
        left_out_by_path: left_out_by_path(&all, &query, open.now),
        keys: keys.iter().skip(start).take(limit).copied().cloned().collect(),
        more: open.more,
        now_us: admin.driver.moment().now,
    }))
}

pub(super) fn check_period(from: Option<StoreTime>, until: Option<StoreTime>) -> ApiResult<()> {
    if from.unwrap_or(StoreTime(0)) > until.unwrap_or(StoreTime(u64::MAX)) {
        return Err(ApiError::unprocessable("The time ends before it begins. Swap both times."));
    }
    Ok(())
}

/// How many of the keys that wait for a retry must be read. Only a list that asks for such keys
/// takes the time to read all of them.
const fn waiting_keys(query: &KeyQuery) -> WaitingKeys {
    let excludes_waiting_keys = matches!(query.stuck, Some(true))
        || matches!(query.needs_approval, Some(true))
        || matches!(query.asking, Some(true))
        || matches!(query.in_flight, Some(true));
    if excludes_waiting_keys {
        return WaitingKeys::Skipped;
    }

    let wants_waiting_keys =
        matches!(query.stuck, Some(false)) || matches!(query.in_flight, Some(false));
    match query.state {
        Some(KeyState::Retryable) => WaitingKeys::All,
        Some(_) => WaitingKeys::Skipped,
        None if wants_waiting_keys => WaitingKeys::All,
        None => WaitingKeys::Some,
    }
}

fn matches(key: &KeySummary, query: &KeyQuery, now: StoreTime) -> bool {
    let age_s = now.since(key.created_at_us).as_secs();
    query.state.is_none_or(|state| key.state == state)
        && query.in_flight.is_none_or(|wanted| (key.state != KeyState::Retryable) == wanted)
        && query.stuck.is_none_or(|stuck| key.stuck == stuck)
        && query.needs_approval.is_none_or(|wanted| key.proposed_by.is_some() == wanted)
        && query.asking.is_none_or(|asking| key.asking == asking)
        && query.cause.is_none_or(|cause| key.cause == Some(cause.into()))
        && query.rule.as_ref().is_none_or(|rule| key.rule == *rule)
        && query.client.as_ref().is_none_or(|client| key.client == *client)
        && query.gateway.as_ref().is_none_or(|gateway| key.gateway == *gateway)
        && query.age_min_s.is_none_or(|least| age_s >= least)
        && query.attempt_min.is_none_or(|least| key.attempt >= least)
        && query.namespace.as_ref().is_none_or(|namespace| key.namespace == *namespace)
        && matches_last_attempt(key, query)
}

fn matches_last_attempt(key: &KeySummary, query: &KeyQuery) -> bool {
    let request = RequestLine::parse(&key.request);
    query.from_us.is_none_or(|from| key.attempt_at_us >= from)
        && query.until_us.is_none_or(|until| key.attempt_at_us <= until)
        && query.status.is_none_or(|status| key.error_status() == Some(status))
        && query.earlier_unknown.is_none_or(|wanted| key.earlier_unknown == wanted)
        && query.host.as_ref().is_none_or(|host| is_host(host, &key.host))
        && request.has_method(query.method.as_deref())
        && request.compare_path(query.path.as_deref()) == PathMatch::Yes
}

/// Whether the host that an operator has `typed`, perhaps with a port, is the `stored` one.
pub(super) fn is_host(typed: &str, stored: &str) -> bool {
    plain_host(typed.as_bytes()) == stored.as_bytes()
}

fn left_out_by_path(all: &[&KeySummary], query: &KeyQuery, now: StoreTime) -> LeftOutByPath {
    let any_path = KeyQuery { path: None, ..query.clone() };
    let mut left_out = LeftOutByPath::default();
    for key in all {
        let request = RequestLine::parse(&key.request);
        if request.compare_path(query.path.as_deref()) == PathMatch::WordForId
            && matches(key, &any_path, now)
        {
            left_out.add(request.path);
        }
    }
    left_out
}

fn order(a: &KeySummary, b: &KeySummary, sort: Option<SortBy>) -> Ordering {
    let state =
        |key: &KeySummary| (key.state_label(), key.cause.map(|cause| cause.text(Cause::label)));
    match sort {
        None => Ordering::Equal,
        Some(SortBy::Key) => a.name().cmp(b.name()),
        Some(SortBy::State) => state(a).cmp(&state(b)),
        Some(SortBy::Age) => a.created_at_us.cmp(&b.created_at_us),
        Some(SortBy::Attempts) => b.attempt.cmp(&a.attempt),
        Some(SortBy::Rule) => a.rule.cmp(&b.rule),
        Some(SortBy::Client) => a.client.cmp(&b.client),
        Some(SortBy::Gateway) => a.gateway.cmp(&b.gateway),
    }
}

/// Counts the keys for each value of four filters. Each count ignores its own filter: with `rule=a`
/// you still see how many keys rule `b` has.
fn groups(all: &[&KeySummary], query: &KeyQuery, now: StoreTime) -> Groups {
    let without_cause = KeyQuery { cause: None, ..query.clone() };
    let without_rule = KeyQuery { rule: None, ..query.clone() };
    let without_client = KeyQuery { client: None, ..query.clone() };
    let without_gateway = KeyQuery { gateway: None, ..query.clone() };

    Groups {
        causes: group_by(all, &without_cause, now, |key| key.cause.map(|cause| cause.name())),
        rules: group_by(all, &without_rule, now, |key| Some(&key.rule)),
        clients: group_by(all, &without_client, now, |key| Some(&key.client)),
        gateways: group_by(all, &without_gateway, now, |key| Some(&key.gateway)),
    }
}

/// Counts the keys that match `query` by their name, and returns the largest groups first.
fn group_by(
    all: &[&KeySummary],
    query: &KeyQuery,
    now: StoreTime,
    name_of: fn(&KeySummary) -> Option<&str>,
) -> Vec<Group> {
    let mut counts = HashMap::<_, usize>::new();
    let keys = all.iter().copied().filter(|key| matches(key, query, now));
    for name in keys.filter_map(name_of) {
        *counts.entry(name).or_default() += 1;
    }

    let mut groups: Vec<_> = counts.into_iter().collect();
    groups.sort_by_key(|(name, keys)| (Reverse(*keys), *name));
    groups
        .into_iter()
        .take(GROUPS_MAX)
        .map(|(name, keys)| Group { name: name.to_owned(), keys })
        .collect()
}
