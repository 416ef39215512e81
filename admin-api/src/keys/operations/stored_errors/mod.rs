//! Lists the stored errors, and lets their requests run again.
//!
//! A preview stores nothing. It returns the keys that qualify, and a rerun checks each of them
//! again. [`latchkey_core::transition::stored_error`] says which keys qualify.
//!
//! For example, a broken deployment has answered 400, and retries still get that 400 as a replay. A
//! *rerun* deletes such keys. The API's field `run` counts a sudden burst of one error.

mod delete;
mod judge;

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use latchkey_api::keys::operations::{BULK_MAX, Selected};
use latchkey_api::keys::requests::count_requests;
use latchkey_api::keys::rerun::{RERUN_MAX, Rerun, RerunPreview, RerunResult, StoredErrors};
use latchkey_api::keys::stored_errors::{
    ListedError, ReplayedError, ReplayedErrorList, StoredCount,
};
use latchkey_api::problem::Code;
use latchkey_core::key::identity::Identity;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::stored_error::{can_qualify, needs_location};
use latchkey_state::reports::replayed_errors::{GROUPS_MAX, Replays};
use latchkey_state::reports::stored_errors::Tally;
use tokio::time::Instant;
use tracing::Instrument as _;

use super::Target;
use crate::auth::extract::{Operator, OperatorRole, Viewer};
use crate::auth::scope::Scope;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::names::identity;
use crate::{Admin, audit};
use judge::{Criteria, OwnVerdicts, QualifiedKey, RerunVerdict, count_skipped};

/// The overview shows this many errors, if their last replay is this recent.
const RECENT_MAX: usize = 10;
const RECENT: Duration = Duration::from_hours(1);

/// A preview ends after this many keys or this time, and says where the next one begins.
const READ_MAX: usize = 20_000;
const READ_TIME: Duration = Duration::from_secs(4);

/// How many labels, such as order numbers, a preview shows as examples.
const LABELS_MAX: usize = 5;

/// The longest request for a rerun, in bytes.
const RERUN_BYTES_MAX: u32 = 512 << 10;

/// List stored errors
///
/// The errors and redirects that were stored or replayed in the last day, by rule and status.
#[utoipa::path(
    get, path = "/stored-errors", operation_id = "list_stored_errors", tag = "keys",
    responses((status = 200, body = ReplayedErrorList), ApiError),
)]
pub(crate) async fn list(
    State(admin): State<Arc<Admin>>,
    Viewer(actor): Viewer,
) -> ApiResult<Json<ReplayedErrorList>> {
    let (mut replayed, stored) = tokio::try_join!(
        admin.endpoint.replayed_errors().read(&admin.driver),
        admin.endpoint.stored_errors().read(&admin.driver),
    )?;
    let is_cut = replayed.len().max(stored.len()) >= GROUPS_MAX;
    let since = recent_since(&admin);

    let mut errors = Vec::new();
    for group in stored {
        let Some(total) = group.total() else { continue };
        let no_replays = Replays::empty(&group.namespace, &group.rule, group.status);
        let replays = match replayed.iter().position(|replays| replays.is_same_group(&no_replays)) {
            Some(index) => replayed.swap_remove(index),
            None => no_replays,
        };
        errors.push(ListedError {
            error: shown(replays, total.last_at_us, since),
            stored: Some(stored_count(total)),
            hours: group.hours().map(stored_count).collect(),
        });
    }
    // These errors were stored earlier, and retries still get them.
    for replays in replayed.into_iter().filter(has_replays_or_burst) {
        let error = shown(replays, StoreTime(0), since);
        errors.push(ListedError { error, stored: None, hours: Vec::new() });
    }

    let scope = actor.sees();
    errors.retain(|listed| scope.has(&listed.error.namespace));
    errors.sort_by_key(|listed| rank(&listed.error));
    Ok(Json(ReplayedErrorList { errors, is_cut }))
}

/// The errors that retries are still getting, and those with a current burst.
pub(crate) async fn recent(admin: &Admin, scope: &Scope) -> ApiResult<Vec<ReplayedError>> {
    let replayed = admin.endpoint.replayed_errors().read(&admin.driver).await?;
    let since = recent_since(admin);

    let mut errors = Vec::new();
    for replays in replayed.into_iter().filter(has_replays_or_burst) {
        let error = shown(replays, StoreTime(0), since);
        let is_current = error.rerun_at_us.is_none() && error.last_at_us >= since;
        if is_current && scope.has(&error.namespace) {
            errors.push(error);
        }
    }

    errors.sort_by_key(rank);
    errors.truncate(RECENT_MAX);
    Ok(errors)
}

const fn stored_count(
    Tally { count, first_at_us: first_at, last_at_us: last_at }: Tally,
) -> StoredCount {
    StoredCount { keys: count, first_at_us: first_at, last_at_us: last_at }
}

fn recent_since(admin: &Admin) -> StoreTime {
    admin.driver.moment().now.minus(RECENT)
}

const fn has_replays_or_burst(replays: &Replays) -> bool {
    replays.count > 0 || replays.run > 0
}

/// Errors with a current burst come first.
const fn rank(error: &ReplayedError) -> Reverse<(u64, u64, u64)> {
    Reverse((error.run, error.replays, error.last_at_us.0))
}

/// What operators see of one rule and status. `stored_at` is when that status was last stored,
/// or 0 if that is not known.
fn shown(replays: Replays, stored_at: StoreTime, recent_since: StoreTime) -> ReplayedError {
    let last_at = replays.last_at_us.max(replays.run_at_us).max(stored_at);
    // A burst is open if it is recent, and no operator has let its keys run again since.
    let is_burst_open = replays.run_at_us > replays.rerun_at_us.max(recent_since);

    ReplayedError {
        namespace: replays.namespace,
        rule: replays.rule,
        status: replays.status,
        replays: replays.count,
        run: if is_burst_open { replays.run } else { 0 },
        first_at_us: if replays.count == 0 { last_at } else { replays.first_at_us },
        last_at_us: last_at,
        rerun_at_us: (replays.rerun_at_us > last_at).then_some(replays.rerun_at_us),
        can_rerun: can_qualify(replays.status),
        needs_location: needs_location(replays.status),
    }
}

/// Preview which stored errors can run again
///
/// Only a 4xx qualifies, or a redirect with the exact `location`. A key does not qualify if it was resolved,
/// if an attempt may have had an effect, or if another key may pay its order. This changes nothing.
#[utoipa::path(
    post, path = "/stored-errors/preview", operation_id = "preview_stored_errors", tag = "operations",
    request_body = StoredErrors,
    responses((status = 200, body = RerunPreview), ApiError),
)]
pub(crate) async fn preview(
    State(admin): State<Arc<Admin>>,
    OperatorRole(actor): OperatorRole,
    Body(errors, _memory_permit): Body<StoredErrors>,
) -> ApiResult<Json<RerunPreview>> {
    let criteria = Criteria::new(&errors)?;
    let after = errors.after.as_deref().map(identity).transpose()?;
    let search = &admin.driver.bookkeeping().search;
    let indexed = search.stored_errors(&errors.rule, errors.status, after, READ_MAX).await?;
    let deadline = Instant::now() + READ_TIME;

    let mut preview = RerunPreview::default();
    let mut qualified = Vec::new();
    let mut unread = indexed.identities.as_slice();
    let mut last_read = None;
    while !unread.is_empty() && preview.keys.len() < RERUN_MAX && Instant::now() < deadline {
        // Judge each key by its own record first, until enough are left to fill the preview. One
        // search then tells for all of them whether another key may pay the same order.
        let mut own = OwnVerdicts::default();
        let mut room = RERUN_MAX - preview.keys.len();
        while !unread.is_empty() && room > 0 && Instant::now() < deadline {
            let (chunk, rest) = unread.split_at(unread.len().min(BULK_MAX).min(room));
            criteria.judge_records(&admin, &actor, chunk, &mut own).await?;
            room = RERUN_MAX - preview.keys.len() - own.count_candidates();
            last_read = chunk.last();
            unread = rest;
        }

        for verdict in own.with_other_keys(&admin, &actor).await {
            match verdict {
                RerunVerdict::NotSelected => {}
                RerunVerdict::WordForId { path } => preview.left_out_by_path.add(&path),
                RerunVerdict::Skipped(reason) => count_skipped(&mut preview.skipped, reason),
                RerunVerdict::Qualifies(key) => {
                    add_to_preview(&mut preview, &key);
                    qualified.push(key);
                }
            }
        }
    }

    preview.requests = count_requests(qualified.iter().map(|key| (&*key.host, &*key.request)));
    if indexed.more || !unread.is_empty() {
        preview.next = last_read.map(Identity::to_hex);
    }
    Ok(Json(preview))
}

fn add_to_preview(preview: &mut RerunPreview, key: &QualifiedKey) {
    let at = key.stored_at;
    preview.first_at_us = Some(preview.first_at_us.unwrap_or(at).min(at));
    preview.last_at_us = preview.last_at_us.max(Some(at));

    let Target { identity, seen, proposal } = key.target.clone();
    preview.keys.push(Selected { identity: identity.to_hex(), seen, proposal });
    if !key.label.is_empty() && preview.labels.len() < LABELS_MAX {
        preview.labels.push(key.label.clone());
    }
}

/// Let stored errors run again
///
/// Deletes the keys of a preview that still qualify. The next retry of each runs once, as a new request.
/// The audit log gets an entry for each key, with the rule, the status and the time.
#[utoipa::path(
    post, path = "/stored-errors/rerun", operation_id = "rerun_stored_errors", tag = "operations",
    request_body = Rerun,
    responses((status = 200, body = RerunResult), ApiError),
)]
pub(crate) async fn rerun(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(Rerun { errors, keys, reason }, _memory_permit): Body<Rerun, RERUN_BYTES_MAX>,
) -> ApiResult<Json<RerunResult>> {
    let criteria = Criteria::new(&errors)?;
    let reason = format!("{} ({})", audit::reason(&reason)?, judge::description(&errors));
    if keys.is_empty() || keys.len() > RERUN_MAX {
        let why = format!("keys: {} is out of range. Select 1 to {RERUN_MAX} keys.", keys.len());
        return Err(ApiError::unprocessable(why));
    }

    let mut targets = keys.into_iter().map(Target::selected).collect::<ApiResult<Vec<_>>>()?;
    targets.sort_by_key(|target| target.identity);
    targets.dedup_by_key(|target| target.identity);

    // A separate task continues if the operator closes the tab.
    let deleting = delete::all(admin, actor, criteria, targets, reason);
    let Ok(result) = tokio::spawn(deleting.in_current_span()).await else {
        let why = "The change has failed. Preview again to see which keys are left.";
        return Err(ApiError::new(Code::Internal, why));
    };
    result.map(Json)
}
